"""The command set."""
from __future__ import annotations

import os
import re
from collections.abc import Iterator

from pollis_backup.report import Failure
from pollis_cluster.acl import DEFAULT, LOGIN_DIRECTIVES, Accounts, hash_rule, proofs
from pollis_cluster.job import Job
from pollis_cluster.joining import check_address_is_free
from pollis_cluster.node import Node, Refused, service_addresses
from pollis_cluster.rollout import Rollout, new_password
from pollis_tool import counted, decode, size

SECRETS = {"requirepass", "masterauth", "primaryauth", "tls-key-file-pass", "tls-client-key-file-pass"}
OWN = re.compile(r"(cluster|replica|slave)-announce-(ip|hostname|human-nodename|client-ipv[46])|bind-source-addr")
ALIASES = {"primaryauth": "masterauth", "primaryuser": "masteruser"}
UNITS = {"": 1, "b": 1, "k": 10 ** 3, "kb": 1 << 10, "m": 10 ** 6, "mb": 1 << 20, "g": 10 ** 9, "gb": 1 << 30}
CLIENT_MEMORY_MIN = 1 << 20  # idle clients may have no buffers
EXCESS_MAX = 1.1  # of maxmemory, on a node that is simply full
NUMERIC = ("timeout", "maxclients", "tcp-keepalive", "slowlog-max-len")  # all servers have these


def parse_directives(words: list[str]) -> dict[str, str]:
    directives = {name.lower(): value for name, value in zip(words[::2], words[1::2])}
    if len(directives) * 2 != len(words):
        raise Failure("give each directive once, and with one value. Put a value of several words in quotes")
    for name, value in directives.items():
        if not re.fullmatch(r"[\w.-]+", name):
            raise Failure(f"{name!r} is not the name of a directive")
        if name in SECRETS and value not in ("", "-"):
            raise Failure(f"other users can read arguments, so give - as the value of {name}, and the password on standard input. "
                          "To change the password while clients run, use add-password")
    secret = new_password() if any(directives.get(name) for name in SECRETS) else ""
    return {name: secret if name in SECRETS and value else value for name, value in directives.items()}


def try_directives(node: Node, directives: dict[str, str]) -> None:
    """CONFIG SET changes nothing if a value is wrong, and names the first such directive."""
    wrong = next(name for name in NUMERIC if name not in directives)
    try:
        node.ask("CONFIG", "SET", *(word for pair in directives.items() for word in pair), wrong, "no-number")
    except Refused as error:
        if f"'{wrong}'" not in error.reply:
            raise


def choose_nodes(job: Job, rollout: Rollout, directives: dict[str, str]) -> None:
    cluster = job.cluster
    shard = cluster.shard_of([cluster.member(job.args.shard)]) if job.args.shard else None
    if directives.get("service-address") and cluster.contact.id:
        if not shard and not cluster.contact.in_set and len(cluster.serving()) > 1:
            raise Failure("each shard needs a service-address of its own. Name one shard with --shard")
        if not cluster.contact.in_set:
            shard = shard or next(iter(cluster.serving()), None)
            check_address_is_free(cluster, service_addresses(directives["service-address"]), shard.nodes if shard else rollout.nodes)
    if shard:
        rollout.nodes = [node for node in rollout.nodes if node in shard.nodes]
        rollout.missed = {node: error for node, error in rollout.missed.items() if node in shard.nodes}
    for name, value in directives.items():
        if value and OWN.fullmatch(name) and len(rollout.nodes) + len(rollout.missed) > 1:
            raise Failure(f"each node needs its own {name}. Use CONFIG SET")


def with_logins(account: Accounts, logins: dict[str, bytes]) -> Accounts:
    """requirepass replaces the passwords of the default user, unless it has that value already."""
    users = dict(account.users)
    if (password := logins.get("requirepass")) not in (None, account.logins.get("requirepass")):
        rights = [rule for rule in users[DEFAULT] if rule not in proofs(users[DEFAULT])]
        users[DEFAULT] = [*rights, hash_rule(os.fsdecode(password)) if password else b"nopass"]
    return Accounts(account.node, users, account.logins | logins)


def check_logins(before: dict[Node, Accounts], chosen: list[Node], logins: dict[str, bytes]) -> None:
    """Any member may come to follow any other. A login that fails already may be changed."""
    if not any(node.is_member_kind or node.number("connected_slaves") for node in before):
        return
    after = {node: with_logins(account, logins) if node in chosen else account for node, account in before.items()}
    nodes = [node for node in before if node.is_member_kind or node.number("connected_slaves") or node.info.get("role") == "slave"]
    for old, new in {(before[node].login, after[node].login) for node in nodes}:
        for node in nodes:
            is_admitted = after[node].admits(new)
            if is_admitted and new[0] and new[0] != old[0]:
                is_admitted = node.ask("ACL", "DRYRUN", new[0], "PSYNC", "?", "-1") == "+OK"
            if before[node].admits(old) and not is_admitted:
                raise Failure(f"replicas could no longer log in to {node}. To change the password, use add-password and then remove-old-passwords. "
                              "Otherwise set the directives of the login together")


def amount(value: str) -> int:
    """Returns 0 for anything but a number with an optional unit."""
    match = re.fullmatch(r"(\d+)([kmg]?b?)", value.lower())
    return int(match[1]) * UNITS[match[2]] if match else 0


def limit_risks(node: Node, directives: dict[str, str]) -> Iterator[str]:
    """A full cache is at its limit or slightly above, so a limit that does not fall is no risk."""
    used, present = node.counted_memory, node.number("maxmemory")
    limit = amount(directives["maxmemory"]) if "maxmemory" in directives else present
    begins_to_evict = node.info.get("maxmemory_policy") == "noeviction" != directives.get("maxmemory-policy", "noeviction").lower()
    if 0 < limit < used and (not present or limit < present or (begins_to_evict and limit * EXCESS_MAX < used)):
        yield f"{node} uses {size(used)}, so a maxmemory of {size(limit)} makes it evict keys or refuse writes"
    if 0 < (limit := amount(directives.get("maxmemory-clients", ""))) < (used := max(node.number("mem_clients_normal"), CLIENT_MEMORY_MIN)):
        yield f"the clients of {node} need about {size(used)}, so a maxmemory-clients of {size(limit)} disconnects them"
    if 0 < (limit := amount(directives.get("maxclients", ""))) <= (used := node.number("connected_clients")):
        yield f"{node} has {counted(used, 'client')}, so a maxclients of {limit} refuses new ones"


def shown(name: str, value: str) -> str:
    return "the new password" if name in SECRETS and value else f'"{value}"'


def set_directives(job: Job) -> str:
    directives = parse_directives(job.args.words)
    if set(NUMERIC) <= directives.keys():
        raise Failure(f"set one of {', '.join(NUMERIC)} by a command of its own")
    if directives.get("requirepass") and job.args.user in (None, "default"):
        job.cluster.logins.append((None, directives["requirepass"]))
    rollout = Rollout(job)
    logins = {own: os.fsencode(value) for name, value in directives.items() if (own := ALIASES.get(name, name)) in LOGIN_DIRECTIVES}
    accounts = rollout.check(Accounts.of) if logins else {}
    if "requirepass" in logins:
        rollout.need_all("A node that returns with the old password could not log in to the others. Start it, or remove it from the cluster.")
    choose_nodes(job, rollout, directives)
    rollout.check(lambda node: try_directives(node, directives))
    check_logins(accounts, rollout.nodes, logins)
    if logins:
        rollout.check(lambda node: accounts[node].check_can_save(logins))
    job.object_to(risk for node in rollout.nodes for risk in limit_risks(node, directives))
    rollout.announce([f"Set {name} to {shown(name, value)} on {counted(len(rollout.nodes), 'node')}" for name, value in directives.items()])

    def change(node: Node) -> tuple[bytes | None, ...]:
        node.ask("CONFIG", "SET", *(word for pair in directives.items() for word in pair))
        return tuple(map(node.config(*directives).get, directives))

    results = rollout.change(change)
    rollout.save(users="requirepass" in directives)
    values = next(iter(results.values()), ())
    return rollout.finish(", ".join(f"{name} is {shown(name, decode(value or b''))}" for name, value in zip(directives, values)))
