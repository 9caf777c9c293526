"""The members of a chaos run's cluster: how they are joined, and what they say of themselves."""
from typing import NamedTuple

from lab import SLOTS, Connection, Down, check, fields, wait_until

ASK_S = 1.5
OPTIONS = ("--enable-debug-command", "yes", "--maxclients", "200")


class Member(NamedTuple):
    """What a node says of itself."""
    who: object
    role: str  # "master" or "slave"
    primary: str  # ip:port it follows, or ""
    link: bool  # is up
    ok: bool  # cluster_state
    replicas: int  # online
    reign: str
    view: frozenset  # (address, flags, primary's id, epoch, slots) of everybody
    offset: int


def heal(lab):
    """Ends all cuts, and lets stopped and dead nodes run again."""
    lab.network.heal()
    for who in list(lab.frozen):
        lab.recover("stop", who)
    for who in lab.everybody():
        if not lab.alive(who):
            lab.start(who)


def describe(lab, who):
    """None: does not answer."""
    if who in lab.frozen or not lab.alive(who):
        return None
    try:
        with Connection(lab.address(who), ASK_S) as node:
            info = fields(node.call("INFO", "replication"))
            cluster = fields(node.call("CLUSTER", "INFO"))
            lines = [line.split() for line in node.call("CLUSTER", "NODES").decode().splitlines()]
    except Down:
        return None
    view = frozenset((words[1].split("@")[0], frozenset(words[2].split(",")) - {"myself"}, words[3], words[6], tuple(words[8:])) for words in lines)
    return Member(who, info.get("role", ""), f"{info['master_host']}:{info['master_port']}" if "master_host" in info else "",
                  info.get("master_link_status") == "up", cluster.get("cluster_state") == "ok",
                  sum("state=online" in value for name, value in info.items() if name.startswith("slave")),
                  f"{who}/{info.get('master_replid', '?')[:8]}", view, int(info.get("master_repl_offset", 0)))


def survey(lab):
    return {who: describe(lab, who) for who in lab.everybody()}


def whole(lab):
    """None when every shard has a primary and a replica in sync and all agree; else what is missing."""
    members = survey(lab)
    silent = [who for who, member in members.items() if member is None]
    if silent:
        return f"{silent} do not answer"
    for who, member in members.items():
        if not member.ok:
            return f"{who} says cluster_state fail"
        if member.role == "slave" and not (member.link and lab.at(member.primary) in members and
                                           members[lab.at(member.primary)].role == "master"):
            return f"{who} follows {member.primary}, link {'up' if member.link else 'down'}"
        if member.role == "master" and member.replicas != 1:
            return f"{who} has {member.replicas} replicas"
    views = {who: member.view for who, member in members.items()}
    first = next(iter(views.values()))
    for who, view in views.items():
        if view != first:
            return f"{who} has another view: {sorted(map(str, view ^ first))}"
    bad = [entry[0] for entry in first if entry[1] & {"fail", "fail?", "handshake", "noaddr"}]
    return f"{bad} are suspected" if bad else None


def misplaced_address(lab, services):
    """None when the primaries of a whole cluster hold the addresses, clients reach them there, and all maps name them."""
    try:
        for pair, service in zip(shards(lab), services):
            states = [fields(lab.ask(who, "INFO", "replication")).get("service_address_state") for who in pair]
            if states != ["holding", "standby"]:
                return f"{pair} are {states}"
            with Connection(service, ASK_S) as node:
                if node.call("CLUSTER", "MYID") != lab.ask(pair[0], "CLUSTER", "MYID"):
                    return f"{service} does not lead to {pair[0]}"
        maps = {who: [(owner[0].decode(), owner[1]) for _, _, owner, *_ in lab.ask(who, "CLUSTER", "SLOTS")] for who in lab.everybody()}
    except Down as down:
        return f"no answer: {down}"
    return next((f"{who} names {named}" for who, named in maps.items() if named != services), None)


def shards(lab):
    """[(primary, replica)] of a whole cluster, by the first slot."""
    members = survey(lab)
    pairs = [(lab.at(member.primary), who) for who, member in members.items() if member and member.role == "slave"]
    first = {}
    for address, _, _, _, slots in members[pairs[0][0]].view:
        first[lab.at(address)] = int(slots[0].split("-")[0]) if slots else SLOTS
    return sorted(pairs, key=lambda pair: first[pair[0]])


def form(lab, pairs):
    """pairs: [(primary, replica)]"""
    first = pairs[0][0]
    ip, port = lab.address(first)
    for i, (primary, _) in enumerate(pairs):
        low, high = i * SLOTS // len(pairs), (i + 1) * SLOTS // len(pairs) - 1
        check(lab.ask(primary, "CLUSTER", "ADDSLOTSRANGE", low, high) == b"OK", f"slots of {primary}")
        check(lab.ask(primary, "CLUSTER", "SET-CONFIG-EPOCH", i + 1) == b"OK", f"epoch of {primary}")
    for who in lab.everybody():
        if who != first:
            check(lab.ask(who, "CLUSTER", "MEET", ip, port) == b"OK", f"{who} meets {first}")
    everybody = lab.everybody()
    wait_until(lambda: all(m and len(m.view) == len(everybody) and m.ok for m in survey(lab).values()), "everybody knows everybody", 40)
    for primary, replica in pairs:
        answer = lab.ask(replica, "CLUSTER", "REPLICATE", lab.ask(primary, "CLUSTER", "MYID"))
        check(answer == b"OK", f"REPLICATE at {replica}: {answer}")
    wait_until(lambda: whole(lab) is None, lambda: f"the cluster forms: {whole(lab)}", 40, every=0.1)
