"""The commands set-user, delete-user and copy-users."""
from __future__ import annotations

import os
from collections.abc import Iterator

from pollis_backup.report import Failure
from pollis_cluster.acl import DEFAULT, PROBE_USER, Accounts, essence, hash_rule, proofs, proofs_in_order, read_users, try_rules
from pollis_cluster.job import Job
from pollis_cluster.node import Node
from pollis_cluster.rollout import Rollout, new_password
from pollis_tool import counted, decode


def chosen_user(name: str) -> bytes:
    if os.fsencode(name) == PROBE_USER:
        raise Failure(f"each container makes its own user {name}")
    return os.fsencode(name)


def copies_as(accounts: Accounts) -> bytes:
    """The user with which the node logs in to its primary."""
    return accounts.logins.get("masteruser") or DEFAULT


def dependents(job: Job, name: bytes, accounts: dict[Node, Accounts]) -> Iterator[str]:
    if name == os.fsencode(job.args.user or "default"):
        yield f"this tool logs in as {decode(name)}, and could lock itself out"
    if any(copies_as(account) == name for account in accounts.values()):
        yield f"replicas log in as {decode(name)}, and could be locked out"


def kept_proofs(name: bytes, accounts: dict[Node, Accounts]) -> list[bytes]:
    found = {proofs(account.users[name]): node for node, account in accounts.items() if name in account.users}
    if len(found) > 1:
        first, second, *_ = found.values()
        raise Failure(f"{first} and {second} have different passwords for {decode(name)}. Use --with-password, or copy-users")
    return next((proofs_in_order(accounts[node].users[name]) for node in found.values()), [])


def set_user(job: Job) -> str:
    name, given = chosen_user(job.args.name), [os.fsencode(rule) for rule in job.args.rules]
    if any(word[:1] in (b">", b"<") for rule in given for word in rule.split()):
        raise Failure("other users can read arguments, so use --with-password, and give the password on standard input")
    password = new_password() if job.args.with_password else None
    if password and job.args.name == (job.args.user or "default"):
        job.cluster.logins.append((job.args.user, password))
    rollout = Rollout(job)
    accounts = rollout.check(Accounts.of)
    if password and any(copies_as(account) == name and account.login[1] for account in accounts.values()):
        raise Failure(f"replicas log in as {job.args.name}, so change its password with add-password")
    job.object_to(dependents(job, name, accounts))
    states_proofs = bool(proofs(given)) or b"resetpass" in given
    secrets = [hash_rule(password)] if password else [] if states_proofs else kept_proofs(name, accounts)
    rules = [b"reset", b"on", *given, *secrets]
    if not proofs(rules):
        job.notes.append(f"{job.args.name} has no password, so only a certificate can log in as it. --with-password sets one")
    rollout.check(lambda node: try_rules(node, name, rules))
    described = " ".join("#..." if rule.startswith("#") else rule for rule in job.args.rules)
    rollout.announce([f"Define the user {job.args.name} on {counted(len(rollout.nodes), 'node')}: {described}"]
                     + ["Give it only the new password" if password else "Keep its passwords"] * bool(secrets))

    def change(node: Node) -> object:
        node.ask("ACL", "SETUSER", name, *rules)
        return essence(read_users(node).get(name), with_commands=True)

    rollout.change(change)
    rollout.save(users=True, directives=False)
    return rollout.finish(f"The user {job.args.name} is defined")


def delete_user(job: Job) -> str:
    name = chosen_user(job.args.name)
    if name == DEFAULT:
        raise Failure("the user default cannot be deleted. Switch it off with set-user")
    rollout = Rollout(job)
    accounts = rollout.check(Accounts.of)
    if reasons := list(dependents(job, name, accounts)):
        raise Failure("\n".join(reasons))
    holders = sum(name in account.users for account in accounts.values())
    if not holders:
        job.notes.append(f"no node that answers has a user {job.args.name}")
    rollout.announce([f"Delete the user {job.args.name} on {counted(holders, 'node')}, and close its connections"])

    def change(node: Node) -> None:
        node.ask("ACL", "DELUSER", name)
        if name in read_users(node):
            raise Failure(f"{node}: it still has the user")

    rollout.change(change)
    rollout.save(users=True, directives=False)
    return rollout.finish(f"The user {job.args.name} is gone")


def copy_users(job: Job) -> str:
    if error := job.cluster.reach(job.args.members[0]).error:  # no other may stand in for it
        raise error
    rollout = Rollout(job)
    source = job.cluster.contact
    model = Accounts.of(source)
    steps = [step for steps in rollout.check(model.plan_copy).values() for step in steps]
    rollout.announce(steps or [f"Change no user, because all are as on {source}"])
    rollout.step(model.copy_to, "Changing")
    rollout.save(users=True)
    return rollout.finish(f"The users of {source} are")
