"""What a full sync does with the replica's disk."""
import os

from twin import check, same_data, story, wait_until


def lose_power_and_start(primary, replica):
    primary.kill()
    replica.kill()
    replica.start()


def force_full_sync(primary):
    primary.ask("DEBUG", "CHANGE-REPL-ID")
    primary.ask("CLIENT", "KILL", "TYPE", "replica")


@story("A", spare="X", cluster=False, quick=True)
def a_full_sync_leaves_a_file(a, x):
    """An empty X syncs. Both machines lose power, and X comes back alone."""
    written = a.write(5000, size=200)
    x.replicate(a)
    wait_until(lambda: os.path.exists(x.file()), "X has a file", 3)
    lose_power_and_start(a, x)
    x.must_have(written)


@story("A, X", cluster=False, quick=True)
def a_full_sync_replaces_the_old_file(a, x):
    """X has a file with other keys, and syncs. It comes back with the keys of the sync."""
    x.write(300, "old")
    x.ask("SAVE")
    old = os.stat(x.file()).st_ino
    written = a.write(500, size=2000)
    x.replicate(a)
    wait_until(lambda: os.stat(x.file()).st_ino != old, "X has a new file", 3)
    lose_power_and_start(a, x)
    x.must_have(written)
    check(x.ask("DBSIZE") == len(written), "X has old keys")


@story("A, X", cluster=False)
def a_slow_save_does_not_put_old_keys_over_a_full_sync(a, x):
    """X is saving its old keys while the sync ends."""
    x.write(300, "old")
    x.ask("CONFIG", "SET", "rdb-key-save-delay", 20000)
    x.ask("BGSAVE")
    x.ask("CONFIG", "SET", "rdb-key-save-delay", 0)
    written = a.write(500)
    x.replicate(a)
    wait_until(lambda: os.path.exists(x.file()) and x.info("rdb_bgsave_in_progress") == "0",
               "X has a file")
    lose_power_and_start(a, x)
    x.must_have(written)


@story("A X", cluster=False)
def swapdb_needs_no_disk(a, x):
    """X has keys and a full disk, and needs a full sync."""
    x.ask("CONFIG", "SET", "repl-diskless-load", "swapdb")
    a.write(500, size=2000)
    same_data(a, x)
    x.fill_disk()
    force_full_sync(a)
    a.write(10, "more")
    same_data(a, x, seconds=10)


@story("A X", cluster=False)
def on_empty_db_needs_no_disk(a, x):
    """X is empty and has a full disk, and needs a full sync."""
    x.ask("CONFIG", "SET", "repl-diskless-load", "on-empty-db")
    x.fill_disk()
    a.ask("DEBUG", "POPULATE", 50000)
    force_full_sync(a)
    same_data(a, x, seconds=10)


@story("A X", cluster=False, config="repl-backlog-size 16kb")
def swapdb_serves_the_old_keys_and_keeps_them_if_the_sync_breaks(a, x):
    """X falls out of the backlog. A dies in the middle of the full sync."""
    x.ask("CONFIG", "SET", "repl-diskless-load", "swapdb",
          "loading-process-events-interval-bytes", 1024)
    written = a.write(100)
    same_data(a, x)
    a.ask("CONFIG", "SET", "rdb-key-save-delay", 20000, "rdbcompression", "no")
    a.pipeline([("MULTI",), ("CLIENT", "KILL", "TYPE", "replica"),
                *(("SET", f"big{n}", "x" * 5000) for n in range(400)), ("EXEC",)])
    wait_until(lambda: x.info("async_loading") == "1", "X receives the snapshot", 10)
    x.must_have(written)
    a.kill()
    wait_until(lambda: x.info("async_loading") == "0", "the sync has ended")
    x.must_have(written)


def join_as_replica(primary, node):
    """A new node of a cluster has no data set, so it loads the snapshot while it arrives."""
    primary.ask("CLUSTER", "MEET", *node.address)
    wait_until(lambda: "master" in node.sees(primary)[0], f"{node} knows {primary}")
    node.replicate(primary)


@story("A", spare="X")
def the_first_sync_of_a_cluster_node_leaves_a_file(a, x):
    """The snapshot has several megabytes."""
    a.write(2000, size=2000)
    join_as_replica(a, x)
    wait_until(lambda: os.path.exists(x.file()), "X has a file", 3)
    digest = a.digest()
    lose_power_and_start(a, x)
    wait_until(lambda: x.digest() == digest, "X has the keys", 5)


@story("A", spare="X", beyond_stock=True)
def a_new_node_syncs_although_its_disk_is_full(a, x):
    """X has nothing to lose, so it does without the file."""
    a.write(1000, size=2000)
    x.fill_disk()
    join_as_replica(a, x)
    same_data(a, x)
    check(not os.path.exists(x.file()), "X has a part of the snapshot as its file")


@story("A", spare="X", cluster=False, config="rdb-del-sync-files yes")
def rdb_del_sync_files_leaves_no_file(a, x):
    """Without save points the operator wants no keys on X's disk."""
    x.ask("SAVE")
    a.write(100)
    x.replicate(a)
    wait_until(lambda: not os.path.exists(x.file()), "X has no file", 3)
