"""The modules of pollis-backup.

    save.py         pauses writes, and begins all snapshots at one instant
    serving.py      checks that no other node has replaced a primary
    snapshot.py     gets a node's snapshot, as a replica would
    restore.py      copies the keys of each file to their present owners
    recover.py      adds only those keys of a kept file that are missing
    target.py       a primary that gets keys, and the trials before the first write
    contents.py     what a file holds, slot by slot
    verify.py       checks files without a cluster
    loader.py       a temporary node, which reads a file and sends its keys
    keys.py         batches of key names
    relay.py        carries that node's connections to the primaries
    files.py        a backup's folder and manifest, and plain RDB files
    shards.py       finds the primaries and their slots
    report.py       failures and progress
"""
