"""Two shards with one id, as Redis leaves them (cluster/RULES.md "Namesakes")."""
import time

import pytest

from lab.expect import stays
from lab.imports import POLLIS, REDIS, Site, tag_of

BAN_S = 65  # a forgotten node is banned for 60 s, and no command shows the end


def manage(site, *words):
    out = site.lab.tool("redis-cli", "--cluster", *words, "--cluster-yes")
    assert "ERR" not in out, out


def reshard(site, source, target, count):
    manage(site, "reshard", site.lab.endpoint(source), "--cluster-from", site.ids[source],
           "--cluster-to", site.ids[target], "--cluster-slots", str(count))
    site.settle()


def shard_ids(site, *nodes):
    return {site.lab.ask(who, "CLUSTER", "MYSHARDID") for who in nodes}


def split_off(site):
    """The last replica of the first shard returns as a primary, and gets slot 0."""
    first, node = site.shards[0][0], site.shards[0].pop()
    manage(site, "del-node", site.lab.endpoint(first), site.ids[node])
    time.sleep(BAN_S)
    manage(site, "add-node", site.lab.endpoint(node), site.lab.endpoint(first))
    site.shards.append([node])
    site.settle()
    reshard(site, first, node, 1)
    assert len(shard_ids(site, first, node)) == 1
    return node


@pytest.mark.long
def test_an_inherited_shard_takes_a_new_id_once_its_replicas_are_up():
    with Site([REDIS, POLLIS, REDIS, REDIS], [REDIS], [REDIS]) as site:
        lab, namesake = site.lab, split_off(site)
        (old, heir, absent), (bystander,), *_ = site.shards
        lab.ask(old, "SET", tag_of(1), "moves")
        lab.ask(old, "SET", tag_of(2), "stays")
        lab.kill(absent)
        lab.ask_to_take_over(heir, old, bystander, namesake)
        lab.await_primary(old, heir)
        stays(lambda: len(shard_ids(site, heir, namesake)) == 1, "the id is kept", 4)
        lab.start(absent)
        stays(lambda: len(shard_ids(site, heir, namesake)) == 1
              or site.view(heir)[site.ids[absent]][1] == site.ids[heir], "the id is still kept", 2)
        lab.replicate(heir, absent)  # Redis may go on following the old primary
        site.wait(lambda: shard_ids(site, heir) == shard_ids(site, old, absent)
                  != shard_ids(site, namesake), "the shard has a new id")
        lab.recover("kill", bystander)
        site.settle()
        reshard(site, heir, namesake, 1)
        lab.kill(heir)
        successor = site.wait(lambda: site.primary(0), "a replica takes over")
        for who, slot, value in (namesake, 1, b"moves"), (successor, 2, b"stays"):
            assert site.wait(lambda: lab.ask(who, "GET", tag_of(slot)), "it is served") == value
