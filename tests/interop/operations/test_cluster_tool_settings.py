"""pollis-cluster changes directives, users and passwords on all members."""
import pathlib

import pytest

from lab import wait_until
from lab.backup import standalone
from lab.managed import PASSWORD, LoggedIn, Managed, run_tool
from lab.mock_settings import MockSettings
from lab.replica_set import PASSWORD as SET_PASSWORD, ReplicaSet
from lab.resp import Connection, Refusal
from lab.tls import Certificates

NEW_PASSWORD = "the second password"


def accepts(lab, who, *login):
    try:
        LoggedIn(lab.address(who), login).close()
    except Refusal as error:
        assert error.kind == "WRONGPASS"
        return False
    return True


def test_a_directive_is_set_saved_and_read_back():
    with Managed(3) as lab:
        seed = lab.endpoint(1)
        lab.run("create", *lab.endpoints(1, 2, 3))
        before = lab.state()
        assert "Set maxmemory" in lab.run("set", seed, "maxmemory", "100mb", "--dry-run") and lab.state() == before
        for words, reason in ((["maxmemory", "much"], "'maxmemory'"), (["timeout", 5, "no-such", 1], "no-such"), (["databases", 3], "immutable"),
                              (["maxmemory"], "with one value"), (["masterauth", "secret"], "add-password"), (["cluster-announce-ip", "10.78.0.9"], "its own"),
                              (["service-address", "10.78.0.100"], "of its own")):
            assert reason in lab.refuses("set", seed, *words)
        assert 'maxmemory is "104857600"' in lab.run("set", seed, "maxmemory", "100mb", "slowlog-log-slower-than", -1)
        lab.run("set", seed, "timeout", 77, "--shard", lab.endpoint(2))
        assert [lab.config(who)["timeout"] for who in (1, 2, 3)] == ["0", "77", "0"]

        lab.kill(3)
        text = lab.run("set", ",".join(lab.endpoints(3, 1)), "timeout", 88, "--timeout", 0.5, "--wait", 0.1, status=1)
        assert f"missed {lab.endpoint(3)}" in text and "2 of 3 nodes are done" in text
        lab.start(3)
        assert [lab.config(3)[name] for name in ("maxmemory", "slowlog-log-slower-than", "timeout")] == ["104857600", "-1", "0"]
        lab.run("set", seed, "timeout", 88)
        assert all("timeout 88" in lab.file(who).read_text() for who in (1, 2, 3))


def test_users_and_passwords_reach_all_members(tmp_path):
    """The third node has an ACL file."""
    (tmp_path / "users.acl").touch()
    with Managed(3, lines=lambda who: f"aclfile {tmp_path}/users.acl" if who == 3 else f"user pollis-probe on >probe-{who} +ping") as lab:
        seed, nodes = lab.endpoint(1), (1, 2, 3)
        lab.run("create", *lab.endpoints(*nodes))
        assert "--with-password" in lab.refuses("set-user", seed, "team", ">secret")
        assert "Unknown command" in lab.refuses("set-user", seed, "team", "+no-such")
        assert "could lock itself out" in lab.refuses("set-user", seed, "default", "off")
        assert "makes its own" in lab.refuses("delete-user", seed, "pollis-probe")
        assert "is empty" in lab.refuses("add-password", seed)
        assert "Run add-password with it first" in lab.refuses("remove-old-passwords", seed, new="a typing error")

        lab.run("set-user", seed, "team", "~*", "+@all", "--with-password", new="team-one")
        lab.run("set-user", seed, "team", "~shop:*", "+@all", "-@dangerous")
        lab.run("add-password", seed, "team", POLLIS_NEW_PASSWORD="team-two")
        assert all(accepts(lab, who, "team", password) for who in nodes for password in ("team-one", "team-two"))
        lab.run("remove-old-passwords", seed, "team", new="team-two")

        lab.kill(2)
        briefly = ("--timeout", 0.5, "--wait", 0.1)
        assert f"missed {lab.endpoint(2)}" in lab.run("add-password", seed, *briefly, new=NEW_PASSWORD, status=1)
        assert [lab.config(who)["masterauth"] for who in (1, 3)] == [PASSWORD] * 2
        assert f"missed {lab.endpoint(2)}" in lab.refuses("remove-old-passwords", seed, *briefly, new=NEW_PASSWORD)
        lab.start(2)
        lab.run("add-password", seed, new=NEW_PASSWORD)
        for _ in range(2):
            lab.run("remove-old-passwords", seed, new=NEW_PASSWORD)
        Connection.password = NEW_PASSWORD
        for who in nodes:
            lab.kill(who)
        lab.start(*nodes)
        for who in nodes:
            assert [accepts(lab, who, *login) for login in ([PASSWORD], ["team", "team-one"], ["team", "team-two"])] == [False, False, True]
            assert lab.config(who)["masterauth"] == NEW_PASSWORD and PASSWORD not in lab.file(who).read_text()
            assert b" ~shop:* " in next(line for line in lab.ask(who, "ACL", "LIST") if line.startswith(b"user team"))
        lab.run("delete-user", seed, "team")
        assert [lab.ask(who, "ACL", "USERS") for who in nodes] == [[b"default", b"pollis-probe"]] * 2 + [[b"default"]]
        assert accepts(lab, 2, "pollis-probe", "probe-2")


class SetWithFiles(ReplicaSet):
    def command(self, who):
        pathlib.Path(self.path(who, "conf")).touch()
        return [*super().command(who), "--config", self.path(who, "conf")]


@pytest.mark.long
def test_a_replica_set_changes_its_password_and_replaces_a_host():
    with SetWithFiles(count=4, lines={4: ("shop", (1, 2, 4))}) as lab:
        lab.found(at=3)
        seed, login = lab.endpoint(1), {"password": SET_PASSWORD}
        lab.ask(lab.primary(), "SET", "key", "value")
        run_tool("set-user", seed, "team", "~*", "+get", "--with-password", new="team-one", **login)
        assert "always has one shard" in run_tool("add-replica", seed, lab.endpoint(4), status=1, **login)
        assert "Stop it first" in run_tool("replace", seed, *map(lab.endpoint, (3, 4)), status=1, **login)
        lab.kill(3)
        for _ in range(2):
            run_tool("replace", seed, *map(lab.endpoint, (3, 4)), "--timeout", 2, **login)
        lab.settle(1, 2, 4)
        assert accepts(lab, 4, "team", "team-one") and lab.endpoint(4) in pathlib.Path(lab.path(2, "conf")).read_text()
        for command in "add-password", "remove-old-passwords":
            run_tool(command, seed, new=NEW_PASSWORD, **login)
        Connection.password = NEW_PASSWORD
        lab.ask(lab.primary(1, 2, 4), "CLIENT", "KILL", "TYPE", "replica")
        assert lab.ask(lab.settle(1, 2, 4)[0], "GET", "key") == b"value"
        assert not any(accepts(lab, who, SET_PASSWORD) for who in (1, 2, 4))


def test_standalone_servers_are_all_named_and_a_failed_save_is_reported():
    with standalone(version="redis-7.0") as (first, _, one), standalone(version="redis-7.0") as (second, _, other):
        text = run_tool("set", f"{one},{other}", "timeout", 77, status=1)
        assert all(f"missed {endpoint}: it has the change, but cannot save it" in text for endpoint in (one, other))
        assert "on 2 nodes, not saved" in run_tool("set", f"{one},{other}", "timeout", 88, "--no-save")
        assert first.config_get("timeout") == second.config_get("timeout") == {"timeout": "88"}
        assert "locks out" in run_tool("add-password", one, new=NEW_PASSWORD, status=1)
        assert "has no cluster" in run_tool("rebalance", one, status=1)


@pytest.mark.long
def test_a_cluster_with_only_tls_ports():
    certificates = Certificates()
    options = (*certificates.directives(), "--port", "0", "--tls-port", "6379", "--tls-cluster", "yes")
    with Managed(4, 0, *options, tls=certificates.context(certificates)) as lab:
        tls = certificates.cli_options()
        lab.run("create", *lab.endpoints(1, 2, 3), *tls)
        assert "--tls" in lab.run("rebalance", lab.endpoint(1), status=1)
        lab.run("add-shard", lab.endpoint(1), lab.endpoint(4), *tls)
        lab.run("set", lab.endpoint(1), "timeout", 77, *tls)
        wait_until(lambda: lab.shards(1, 2, 3, 4)[4] == (1, set()) and lab.config(4)["timeout"] == "77", "the new shard has the directive")


def test_a_change_asks_each_of_many_members_only_a_few_short_questions():
    with MockSettings(200) as mocks:
        assert "on 200 nodes, and saved" in run_tool("set", mocks.endpoints[0], "maxmemory", 5, "--timeout", 60)
        assert mocks.values == dict.fromkeys(range(200), "5") and mocks.requests["CONFIG REWRITE"] == 200
        assert mocks.requests["CLUSTER NODES"] <= 2 and mocks.requests.total() < 200 * 7
