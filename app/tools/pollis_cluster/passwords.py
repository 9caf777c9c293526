"""The commands add-password and remove-old-passwords.

No node logs in with the new password before all accept it, and none gives up the old one before all log in with the new.
"""
from __future__ import annotations

import os

from pollis_backup.report import Failure
from pollis_cluster.acl import DEFAULT, Accounts, hash_rule, proofs, proofs_in_order, read_users
from pollis_cluster.job import Job
from pollis_cluster.node import Node, names
from pollis_cluster.rollout import Rollout, new_password
from pollis_cluster.users import chosen_user, copies_as
from pollis_tool import counted


class Change:
    def __init__(self, job: Job) -> None:
        self.name, self.password = chosen_user(job.args.name), new_password()
        self.proof = hash_rule(self.password)
        if job.args.name == (job.args.user or "default"):
            job.cluster.logins.append((job.args.user, self.password))
        self.rollout = Rollout(job)
        self.accounts = self.rollout.check(Accounts.of)
        if lacking := [node for node, account in self.accounts.items() if self.name not in account.users]:
            raise Failure(f"there is no user {job.args.name} on {names(lacking)}. Define it with set-user")
        self.copiers = [node for node, account in self.accounts.items() if self.logs_in_with_it(account)]

    def logs_in_with_it(self, account: Accounts) -> bool:
        """A replica set without masterauth uses requirepass, which can have only one value."""
        return copies_as(account) == self.name and bool(account.logins.get("masterauth") or (self.name == DEFAULT and b"on" in account.users[DEFAULT]))

    def proofs_at(self, node: Node) -> frozenset[bytes]:
        return proofs(self.accounts[node].users[self.name])

    def add(self, node: Node) -> None:
        """A password that the user has already is removed and added in one step, which makes it the newest."""
        node.ask("ACL", "SETUSER", self.name, self.proof, b"!" + self.proof[1:], self.proof)
        if self.proof not in proofs(read_users(node).get(self.name, [])):
            raise Failure(f"{node}: it does not show the new password")

    def put(self, node: Node, directive: str) -> None:
        node.ask("CONFIG", "SET", directive, self.password)
        if node.config(directive).get(directive) != os.fsencode(self.password):
            raise Failure(f"{node}: its {directive} is not the new password")

    def switch_logins(self) -> None:
        def switch(node: Node) -> None:
            self.put(node, "masterauth")
            node.save()

        self.rollout.step(switch, "Changing masterauth", self.copiers)

    def keep_only_new(self, node: Node) -> None:
        if self.name == DEFAULT and self.accounts[node].logins.get("requirepass"):
            self.put(node, "requirepass")
        node.ask("ACL", "SETUSER", self.name, "resetpass", self.proof)
        if proofs(read_users(node).get(self.name, [])) != {self.proof}:
            raise Failure(f"{node}: it still shows another password")


def add_password(job: Job) -> str:
    change = Change(job)
    rollout = change.rollout
    if any(b"nopass" in change.proofs_at(node) for node in rollout.nodes):
        job.object_to([f"{job.args.name} needs no password now, so its first one locks out all new connections that give none"])
    rollout.announce([f"Let {counted(len(rollout.nodes), 'node')} accept the new password of {job.args.name} beside the old"]
                     + [f"Then make it the masterauth of {counted(len(change.copiers), 'node')}"] * bool(change.copiers))
    rollout.change(change.add)
    rollout.save(users=True, directives=False)
    rollout.need_all("Give the new password to no application yet.")
    change.switch_logins()
    has_variable = change.name == DEFAULT and rollout.has_containers
    return (rollout.finish("The new password is valid") + " Give it to your applications, "
            + "restart each container with it in POLLIS_PASSWORD, " * has_variable + "and then run remove-old-passwords.")


def remove_old_passwords(job: Job) -> str:
    change = Change(job)
    rollout = change.rollout
    rollout.need_all("A node that returns with the old password could not log in to the others. Start it, or remove it from the cluster.")
    if lacking := [node for node in rollout.nodes if change.proof not in change.proofs_at(node)]:
        raise Failure(f"this is no password of {job.args.name} on {names(lacking)}. Run add-password with it first")
    if newer := [node for node in rollout.nodes if proofs_in_order(change.accounts[node].users[change.name])[-1] != change.proof]:
        raise Failure(f"this is an old password: {job.args.name} has a newer one on {names(newer)}, which would be removed. "
                      "Give the new password. To return to this one, run add-password with it first")
    if change.name == DEFAULT:
        rollout.check(lambda node: change.accounts[node].check_can_save({"requirepass": os.fsencode(change.password)}))
    rollout.announce([f"Remove all other passwords of {job.args.name} from {counted(len(rollout.nodes), 'node')}. Open connections stay"])
    change.switch_logins()
    rollout.need_all("No password was removed.")
    rollout.change(change.keep_only_new)
    rollout.save(users=True, directives=change.name == DEFAULT)
    return rollout.finish("Only the new password is valid")
