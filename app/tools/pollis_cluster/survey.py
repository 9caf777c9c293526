"""The members and shards of a cluster, as its nodes describe them."""
from __future__ import annotations

import argparse
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from pollis_backup.report import Failure
from pollis_cluster.node import Login, Node, Silent, each, endpoint, pairs, resolve
from pollis_tool import SLOT_COUNT, Member, Peer, decode, read_members

ID_PREFIX = re.compile(r"[0-9a-f]{8,40}")


@dataclass
class Shard:
    primary: Node
    replicas: list[Node]

    def __str__(self) -> str:
        return str(self.primary)

    @property
    def nodes(self) -> list[Node]:
        return [self.primary, *self.replicas]

    @property
    def slots(self) -> frozenset[int]:
        return self.primary.slots

    @property
    def is_synchronous(self) -> bool:
        return any(node.number("sync_replication") for node in self.nodes)


class Cluster:
    """members are those that the contact lists. Guests are nodes that are to join or have just left."""

    def __init__(self, args: argparse.Namespace, more_logins: Sequence[Login] = ()) -> None:
        self.args = args
        self.logins: list[Login] = [(args.user, args.password), *more_logins]
        self.members: dict[str, Node] = {}
        self.guests: dict[str, Node] = {}
        self.leaving: set[str] = set()  # their views do not count
        self.in_transit: set[str] = set()  # while their shard has no slots, only some members may know them
        self.contact: Node

    # ---- asking ----

    def reach(self, address: str, logins: Sequence[Login] = ()) -> Node:
        """Returns the node that answers at the address now, or one with an error."""
        node = Node(Peer((address,)), self.args, [*self.logins, *logins])
        node.look()
        return node

    def enter(self, addresses: Sequence[str]) -> None:
        """Finds the members through the first address that answers. Standalone servers list none, so all addresses count then."""
        errors = []
        for address in addresses:
            self.contact = first = self.reach(address)
            if first.error:
                errors.append(str(first.error))
            elif first.info.get("replica_set_state") == "new":
                errors.append(f"{first} has not joined its replica set. Its log says why")
            elif not first.is_member_kind:
                self.members = {other: first if other == address else Node(Peer((other,)), self.args, self.logins) for other in addresses}
                return
            else:
                self.list_members()
                first.close()  # the address may be a service address, which moves
                self.contact = self.members[first.id]
                return
        raise Failure("\n".join(errors))

    def list_members(self) -> None:
        listed = self.contact.talk(lambda client: read_members(client, bool(self.args.tls)))
        known = {**self.guests, **self.members}
        self.members = {member.id: known.get(member.id) or Node(Peer((), member.id), self.args, self.logins) for member in listed}
        for member in listed:
            node = self.members[member.id]
            node.listed = member
            if "myself" in member.flags and member.address.startswith(":") and self.contact.bus[0]:  # a node learns its IP address from others
                member.address = endpoint(self.contact.bus[0], int(member.address[1:]))
            if member.id not in self.guests:
                has_own_address = not member.address.startswith(":") and not member.needs_tls
                is_only_reached_here = "myself" in member.flags and (not has_own_address or len(listed) == 1)
                node.peer = Peer(self.contact.peer.addresses if is_only_reached_here else (member.address,), member.id)

    def look(self) -> None:
        """Asks all nodes. One that is marked as failed is not asked, because a lost host would cost a timeout each time."""
        if not self.members:
            each(self.guests.values(), Node.look)
            return
        self.find_contact()
        if self.contact.view.keys() != self.members.keys() or any(node.error for node in self.members.values()):
            self.list_members()
        each((node for node in self.everybody() if node is not self.contact), self.look_at)

    def find_contact(self) -> None:
        staying = [node for node in self.members.values() if node.id not in self.leaving]
        for node in sorted(staying, key=lambda node: (bool(node.error), node is not self.contact)):
            node.look()
            if not node.error:
                self.contact = node
                return
        raise self.contact.error or Silent("no member answers")

    def look_at(self, node: Node) -> None:
        seen = self.contact.view.get(node.id)
        if seen and "fail" in seen.flags:
            node.listed, node.info, node.view, node.error = seen, {}, {}, Silent(f"{node} is marked as failed")
        else:
            node.look()

    def invite(self, addresses: Sequence[str]) -> list[Node]:
        """Returns the nodes at these addresses, which need not be members."""
        logins = [(None, self.args.join_password)] if self.args.join_password else []
        nodes = [Node(Peer((address,)), self.args, [*self.logins, *logins]) for address in addresses]
        each(nodes, Node.look)
        if errors := [str(node.error) for node in nodes if node.error]:
            raise Failure("\n".join(errors))
        seen: dict[str, Node] = {}
        for node in nodes:
            if not node.is_member_kind:
                raise Failure(f"{node} is a standalone server. Start it with cluster-enabled yes")
            if seen.setdefault(node.id, node) is not node:
                raise Failure(f"{seen[node.id]} and {node} are the same node, or have copies of one nodes.conf")
        self.guests |= {node.id: self.members.get(node.id, node) for node in nodes}
        return [self.guests[node.id] for node in nodes]

    # ---- what the last look has shown ----

    def everybody(self) -> list[Node]:
        return list({**self.members, **self.guests}.values())

    def staying(self) -> list[Node]:
        return [node for node in self.everybody() if node.id not in self.leaving]

    def shards(self) -> list[Shard]:
        """In the order of their slots. Those without slots come last."""
        nodes = self.everybody()
        shards = {node.id: Shard(node, []) for node in nodes if not node.row.primary}
        strays = []  # during a failover, a replica can name a node that is no primary
        for node in nodes:
            if node.row.primary in shards:
                shards[node.row.primary].replicas.append(node)
            elif node.row.primary:
                strays.append(Shard(node, []))
        return sorted([*shards.values(), *strays], key=lambda shard: (min(shard.primary.row.slots, default=(SLOT_COUNT,)), str(shard)))

    def serving(self) -> list[Shard]:
        return [shard for shard in self.shards() if shard.primary.row.slots]

    def shard_of(self, nodes: Collection[Node]) -> Shard:
        """Finds a shard again by its former nodes, also after a failover."""
        found = [shard for shard in self.shards() if any(node in nodes for node in shard.nodes)]
        if not found:
            raise Failure(f"{next(iter(nodes))} is no longer a member")
        return max(found, key=lambda shard: (bool(shard.primary.row.slots), not shard.primary.error, sum(node in nodes for node in shard.nodes)))

    def find(self, name: str, other_than: Iterable[Node] = ()) -> Node | None:
        """Returns the node with this address or ID. It may be one that only some members still list."""
        rows: dict[str, Member] = {node.id: node.listed for node in self.members.values() if node.listed}
        for node in self.members.values():
            rows |= {key: node.view[key] for key in node.view.keys() - rows.keys()}
        for node in other_than:
            rows.pop(node.id, None)
        found = [row for row in rows.values() if ID_PREFIX.fullmatch(name) and row.id.startswith(name)]
        if not found:
            addresses = {endpoint(ip, port) for ip, port in resolve(name)}
            found = [row for row in rows.values() if row.address in addresses]
        if found[1:]:
            raise Failure(f"{name} can mean several nodes. Give one of these IDs: {' '.join(row.id for row in found)}")
        if not found:
            return None
        return self.members.get(found[0].id) or Node(Peer((found[0].address,), found[0].id), self.args, self.logins)

    def member(self, name: str) -> Node:
        node = self.find(name)
        if not node or node.id not in self.members:
            raise Failure(f"no member has the address or ID {name}. pollis-status lists the members")
        return node

    def former_shard(self, lost: Node) -> Shard | None:
        """A failed primary that has been replaced is nobody's replica.

        A synchronous shard still has it as a member, and CLUSTER SHARDS of some servers lists it with its shard.
        Otherwise its shard is the one that has had a failover, and has the fewest nodes left.
        """
        shards = self.serving()
        if found := [shard for shard in shards if lost.id in shard.primary.info.get("sync_members", "")]:
            return found[0]
        witnesses = {node.server: node for node in self.members.values() if not node.error}
        for witness in witnesses.values():
            for entry in witness.ask("CLUSTER", "SHARDS", kind=list):
                ids = {decode(pairs(fields)["id"]) for fields in pairs(entry)["nodes"]}
                if lost.id in ids and (others := [self.members[key] for key in ids - {lost.id} if key in self.members]):
                    return self.shard_of(others)
        fewest = min(len(shard.nodes) for shard in shards)
        found = [shard for shard in shards if len(shard.nodes) == fewest]
        found = [shard for shard in found if not found[1:] or shard.primary.number("second_repl_offset") > 0]
        return found[0] if len(found) == 1 else None
