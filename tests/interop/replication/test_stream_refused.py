"""A write that our replica cannot carry out begins a whole sync, with a reason. If that ends the same way, the primary is asked less and less often,
and the replica keeps the data that it had, as of the write before. The write is one to a second database, which only the primary has."""
from lab import KERNEL_IP, Node, RedisServer, check, say, stays, wait_until

KEYS = 50
SECONDS, ASKED_MAX = 6, 5  # after 0.2, 0.4, 0.8, 1.6 and 3.2 s


def test_a_refused_write_keeps_the_old_data_and_syncs_back_off(tmp_path):
    with Node("--dir", str(tmp_path), "--databases", "1") as lab:  # what starts from now on is in its namespace
        stock = RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no", "--dbfilename", "primary.rdb",
                            "--repl-diskless-sync-delay", "0")
        with stock as primary:
            run(lab.redis(), primary, stock.port)


def run(replica, primary, port):
    def link():
        return replica.info("replication")

    for i in range(KEYS):
        primary.set(f"key:{i}", i)
    check(say(replica, f"REPLICAOF {KERNEL_IP} {port}") == b"OK", "REPLICAOF")
    wait_until(lambda: link().get("master_link_status") == "up", "the first whole sync", 20)
    before = primary.info("stats")["sync_full"]
    with primary.pipeline(transaction=False) as pipe:
        check(pipe.incr("n").execute_command("SELECT", 1).set("other", 1).execute_command("SELECT", 0).incr("n").execute()[-1] == 2, "the primary has counted")
    wait_until(lambda: "database" in link().get("master_link_error", ""), "the whole sync's end has a reason", 10)
    check("set: err database 1" in link()["master_last_failed_command"].lower(), f"the command is named: {link()}")
    kept = link()["slave_repl_offset"]

    def unchanged():
        check(link()["slave_repl_offset"] == kept != 1, f"it answers for its data up to {kept}: {link()}")
        return (replica.dbsize(), replica.get("n")) == (KEYS + 1, b"1")

    stays(unchanged, "no key is lost, and none is newer", SECONDS)
    asked = primary.info("stats")["sync_full"] - before
    check(0 < asked <= ASKED_MAX + 1, f"{asked} whole syncs in {SECONDS} s")
    check(say(primary, "SWAPDB 0 1") == b"OK" and say(primary, "FLUSHDB") == b"OK" and say(primary, "SWAPDB 0 1") == b"OK", "the second database is empty")
    wait_until(lambda: link().get("master_link_status") == "up", "then the next whole sync is complete", 30)
    wait_until(lambda: replica.get("n") == b"2", "it has what was written meanwhile", 5)
    print(f"refused: {asked} whole syncs in vain after a write to database 1; complete when that was empty")
