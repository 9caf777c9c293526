"""sync-replication with appendfsync always: when a member is whole after a crash, and when not
(app/doc/operate/durability.md)."""
import contextlib
import pathlib
import shutil

import pytest

from lab import ROOT, SLOTS, Cluster, Down, RedisServer, Refusal, check, fields, stock, wait_until

OPTIONS = ["--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0",
           "--sync-replication", "yes", "--appendonly", "yes", "--appendfsync", "always"]
GOLDEN = pathlib.Path(ROOT) / "tests/golden/claim"
WHOLE = "the append-only file has all that this node has acknowledged"
WAIT_S = 60


def info(lab, who):
    return fields(lab.ask(who, "INFO"))


def becomes(lab, who, **expected):
    wait_until(lambda: expected.items() <= info(lab, who).items(), f"{who} shows {expected}", WAIT_S,
               tolerate=(Down,))


def write(lab, *words):
    """Runs a command on whichever member leads."""
    def attempt():
        for who in filter(lab.alive, lab.everybody()):
            with contextlib.suppress(Refusal, Down):
                return [lab.ask(who, *words)]
        return None
    return wait_until(attempt, f"a member runs {words}", WAIT_S)[0]


@contextlib.contextmanager
def shard(count, own_options=lambda who: ()):
    with Cluster(count, 0, OPTIONS, own_options=own_options) as lab:
        lab.assign_slots({1: (0, SLOTS - 1)})
        lab.meet()
        lab.replicate(1, *range(2, count + 1))
        becomes(lab, 1, sync_set_linked=str(count - 1), sync_set_changing="0", sync_refusal="none")
        yield lab


def incr_file(lab, who):
    return max(pathlib.Path(lab.path(who, "appendonlydir")).glob("*.incr.aof"))


def claim(lab, who):
    return pathlib.Path(lab.path(who, "nodes.conf.claim"))


def restarts_whole(lab, who):
    logged = len(lab.log(who))
    lab.start(who)
    wait_until(lambda: "Connecting to MASTER" in lab.log(who)[logged:], f"{who} has loaded", WAIT_S)
    return WHOLE in lab.log(who)[logged:]


def test_members_that_are_behind_continue_after_all_have_crashed():
    with shard(3) as lab:
        write(lab, "SET", "early", "1")
        lab.kill(3)
        for n in range(20):
            write(lab, "SET", f"key{n}", n)
            write(lab, "PUBLISH", "channel", "message" * n)
        lab.kill(2)
        lab.kill(1)
        lab.start(1, 2, 3)
        write(lab, "SET", "late", "1")
        for who in lab.everybody():
            wait_until(lambda who=who: lab.ask(who, "DBSIZE") == 22, f"{who} has all keys", WAIT_S,
                       tolerate=(Refusal,))
            becomes(lab, who, aof_claims_whole="1", sync_full="0")


@pytest.mark.long
def test_a_member_is_whole_only_with_the_files_that_it_has_synced(tmp_path):
    options = []
    with shard(2, lambda who: options) as lab:
        folder = pathlib.Path(lab.path(2, "appendonlydir"))

        def crash():
            write(lab, "SET", "key", "value")
            becomes(lab, 2, aof_claims_whole="1")
            write(lab, "SET", "key", "acknowledged")
            lab.kill(2)

        def append(data):
            with incr_file(lab, 2).open("ab") as file:
                file.write(data)

        crash()
        append(b"*3\r\n$3\r\nSET\r\n$3\r\nke")
        check(restarts_whole(lab, 2), "a torn command was never acknowledged")

        crash()
        shutil.copytree(folder, tmp_path / "backup")
        append(bytes(700))
        check(not restarts_whole(lab, 2), "zeros may hide anything")
        check(next(folder.glob("*.damaged")).read_bytes() == bytes(700), "they are kept")
        becomes(lab, 2, aof_damaged_tail_bytes="700")

        crash()
        shutil.rmtree(folder)
        shutil.copytree(tmp_path / "backup", folder)
        check(not restarts_whole(lab, 2), "a backup lacks writes")

        crash()
        options[:] = ["--appendonly", "no"]
        lab.start(2)
        check(not claim(lab, 2).exists(), "a start without the files retracts the claim")
        lab.ask(2, "CONFIG", "SET", "appendonly", "yes")
        options.clear()

        for name, away, back in (("appendfsync", "everysec", "always"), ("appendonly", "no", "yes")):
            becomes(lab, 2, aof_claims_whole="1")
            lab.ask(2, "CONFIG", "SET", name, away)
            write(lab, "SET", "key", name)
            check(not claim(lab, 2).exists(), f"with {name} {away}, the claim goes before an ACK")
            lab.ask(2, "CONFIG", "SET", name, back)
        crash()
        check(restarts_whole(lab, 2), "the claim has been made again")


def test_a_copy_of_a_members_files_has_its_position_but_is_not_whole():
    def restore(lab):
        shutil.copytree(GOLDEN / "appendonlydir", lab.path(1, "appendonlydir"))
        for name in ("nodes.conf", "nodes.conf.claim"):
            shutil.copy(GOLDEN / name, lab.path(1, name))

    with Cluster(1, 0, OPTIONS, prepare=restore) as lab:
        becomes(lab, 1, loading="0", sync_epoch="2", master_repl_offset="1946", sync_whole="0")
        check("is damaged or a copy" in lab.log(1) and not claim(lab, 1).exists(), "the claim is void")


@pytest.mark.parametrize("version", (stock.DEBIAN, *stock.CURRENT))
def test_a_stock_server_loads_a_file_with_records(tmp_path, version):
    shutil.copytree(GOLDEN / "appendonlydir", tmp_path / "appendonlydir")
    with RedisServer(str(tmp_path), "--appendonly", "yes", version=version) as other:
        wait_until(lambda: not other.info("persistence")["loading"], "the files are loaded")
        check(other.mget("a", "b", "c") == [b"1", b"2", b"3"], f"{version} has the keys")
