"""The user pollis-probe, with which the container's probe logs in."""
import os
import pathlib

import pytest
import redis

from lab import Node


def test_no_change_of_users_affects_the_probe_and_it_has_no_other_rights():
    def probe(password="random"):
        return redis.Redis(unix_socket_path=path, username="pollis-probe", password=password, socket_timeout=30)

    path, users = os.path.abspath("socket"), pathlib.Path("users.acl").absolute()
    users.write_text("user default off\nuser admin on >secret ~* +@all\n")
    with Node("--unixsocket", path, "--aclfile", str(users), "--probe-password", "random") as node:
        admin = node.redis(username="admin", password="secret")
        admin.acl_load()
        assert admin.acl_deluser("pollis-probe") == 0
        admin.acl_save()
        assert "probe" not in users.read_text() + " ".join(admin.acl_list())
        assert probe().ping() and probe().info("replication")["role"] == "master"
        for words in ("GET", "key"), ("CONFIG", "GET", "probe-password"), ("PSYNC", "?", -1):
            with pytest.raises(redis.exceptions.NoPermissionError):
                probe().execute_command(*words)
        for refused in probe("wrong"), node.redis(username="pollis-probe", password="random"):
            with pytest.raises(redis.RedisError, match="invalid username-password"):
                refused.ping()


def test_without_the_directive_there_is_no_such_user():
    with Node("--unixsocket", os.path.abspath("socket"), "--requirepass", "secret"):
        with pytest.raises(redis.RedisError, match="invalid username-password"):
            redis.Redis(unix_socket_path="socket", socket_timeout=30).execute_command("AUTH", "pollis-probe", "")
