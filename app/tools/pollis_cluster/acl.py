"""Reads, compares and copies the users of nodes. Passwords travel as their hashes."""
from __future__ import annotations

import hashlib
import os
import re
from dataclasses import dataclass

from pollis_backup.report import Failure
from pollis_cluster.node import Node, Refused, Word
from pollis_tool import decode

PROBE_USER = b"pollis-probe"  # each container makes its own
DEFAULT = b"default"
LOGIN_DIRECTIVES = ("requirepass", "masteruser", "masterauth")
NO_RULE = "no-such-rule"
# Only some servers know these words, and they say nothing that "reset" does not.
IMPLIED = re.compile(rb"(?<=\()alldbs | (alldbs|sanitize-payload)(?=[ )]|$)")

Users = dict[bytes, list[bytes]]  # the rules of each user, as in ACL LIST


def read_users(node: Node) -> Users:
    lines = (IMPLIED.sub(b"", line).split(b" ") for line in node.ask("ACL", "LIST", kind=list))
    return {name: [rule for rule in rules if rule] for _, name, *rules in lines if name != PROBE_USER}


def hash_rule(password: str) -> bytes:
    return b"#" + hashlib.sha256(os.fsencode(password)).hexdigest().encode()


def proofs(rules: list[bytes]) -> frozenset[bytes]:
    """The hashes of a user's passwords, or "nopass"."""
    return frozenset(rule for rule in rules if rule.startswith(b"#") or rule == b"nopass")


def proofs_in_order(rules: list[bytes]) -> list[bytes]:
    """All servers list the newest password last."""
    return [rule for rule in rules if rule in proofs(rules)]


def is_open(rules: list[bytes]) -> bool:
    return b"on" in rules and b"nopass" in rules


def essence(rules: list[bytes] | None, with_commands: bool) -> object:
    """Different servers describe the same rights to commands in different words."""
    if rules is None:
        return None
    rights = [rule for rule in rules if rule not in proofs(rules) and rule != b"resetchannels"]
    return proofs(rules), rights if with_commands else sorted(rule.strip(b"()") for rule in rights if rule.lstrip(b"(")[:1] not in (b"+", b"-"))


def differing(ours: Users, theirs: Users, same_server: bool) -> list[bytes]:
    return sorted(name for name in ours.keys() | theirs.keys() if essence(ours.get(name), same_server) != essence(theirs.get(name), same_server))


def user_names(users: list[bytes]) -> str:
    return ", ".join(map(decode, users))


def try_rules(node: Node, name: Word, rules: list[bytes]) -> None:
    """ACL SETUSER changes nothing if a rule is wrong, and names the first such rule."""
    try:
        node.ask("ACL", "SETUSER", name, *rules, NO_RULE)
    except Refused as error:
        if NO_RULE not in error.reply:
            raise Refused(str(node), re.sub(r"#\w{64}", "#...", error.reply)) from error


@dataclass
class Accounts:
    """The users of a node, and the directives with which it logs in to others."""
    node: Node
    users: Users
    logins: dict[str, bytes]

    @classmethod
    def of(cls, node: Node) -> Accounts:
        return cls(node, read_users(node), node.config(*LOGIN_DIRECTIVES))

    def lacking_in(self, other: Accounts) -> tuple[list[bytes], list[str]]:
        """Returns the users and the directives in which the other differs."""
        return (differing(self.users, other.users, self.node.server == other.node.server),
                [name for name in LOGIN_DIRECTIVES if self.logins.get(name) != other.logins.get(name)])

    @property
    def login(self) -> tuple[bytes, bytes]:
        """The user and the password that it sends to its primary. In a replica set, requirepass stands in for masterauth."""
        user, password = self.logins.get("masteruser", b""), self.logins.get("masterauth", b"")
        if self.node.in_set and not user and not password:
            password = self.logins.get("requirepass", b"")
        return user if password else b"", password

    def admits(self, login: tuple[bytes, bytes]) -> bool:
        """A password without a user is an error if the default user needs none."""
        user, password = login
        rules = self.users.get(user or DEFAULT, [])
        if is_open(rules):
            return bool(user or not password)
        return b"on" in rules and hash_rule(os.fsdecode(password)) in rules

    def would_revert(self, logins: dict[str, bytes]) -> bool:
        """Whether a restart may undo these saved directives, because POLLIS_PASSWORD sets both passwords. No server tells if it is set."""
        changes = any(logins.get(name, self.logins.get(name)) != self.logins.get(name) for name in ("requirepass", "masterauth"))
        return changes and bool(self.logins.get("requirepass")) and not self.node.args.no_save and self.node.is_in_container()

    def check_can_save(self, logins: dict[str, bytes]) -> None:
        if self.would_revert(logins) and not self.node.args.force:
            raise Failure(f"{self.node} runs in a container, whose POLLIS_PASSWORD would bring the old password back at its next start. "
                          "Set that variable to the new password, and restart the container first. If it has no such variable, use --force")

    def check_keeps_passwords(self, other: Accounts) -> None:
        if opened := [name for name, rules in other.users.items() if not is_open(rules) and is_open(self.users.get(name, []))]:
            raise Failure(f"{other.node} would lose its password, because these users need none on {self.node}: {user_names(opened)}. "
                          f"Give them one on {self.node}, or name another node first")
        if other.admits(other.login) and other.login[1] and not self.admits(self.login):
            raise Failure(f"{other.node} would get the masteruser and masterauth of {self.node}, with which no replica can log in. Correct them on {self.node}")

    def plan_copy(self, node: Node) -> list[str]:
        """Fails if the node cannot take these users, or would lose a password."""
        other = Accounts.of(node)
        self.check_keeps_passwords(other)
        users, directives = self.lacking_in(other)
        other.check_can_save(self.logins)
        given, deleted = ([name for name in users if (name in self.users) == is_given] for is_given in (True, False))
        for name in given:
            try_rules(node, name, [b"reset", *self.users[name]])
        return ([f"Give {node} these users of {self.node}: {user_names(given)}"] * bool(given)
                + [f"Delete these users of {node}, which {self.node} lacks: {user_names(deleted)}"] * bool(deleted)
                + [f"Give {node} the {' and '.join(directives)} of {self.node}"] * bool(directives))

    def copy_to(self, node: Node) -> bool:
        """Returns whether anything has changed. The caller saves. The user with which a new node was reached may lose its rights, so it comes last."""
        users, directives = self.lacking_in(Accounts.of(node))
        if "requirepass" in directives:  # it replaces the passwords of the default user
            users = sorted({*users, DEFAULT})
        for name in users:
            if name in self.users and name != DEFAULT:
                node.ask("ACL", "SETUSER", name, "reset", *self.users[name])
        last: list[list[Word]] = [["ACL", "DELUSER", name] for name in users if name not in self.users]
        last += [["CONFIG", "SET", name, self.logins[name]] for name in directives]
        last += [["ACL", "SETUSER", DEFAULT, "reset", *self.users[DEFAULT]]] * (DEFAULT in users)
        for command in last:
            node.ask(*command)
        if last:
            node.close()
        if any(left := self.lacking_in(Accounts.of(node))):
            raise Failure(f"{node}: it still differs from {self.node} in {user_names(left[0]) or ', '.join(left[1])}")
        return bool(users or directives)
