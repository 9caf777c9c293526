"""A node that is killed during a whole sync leaves a temporary file. The next start in that folder removes it, and nothing else."""
import os
import subprocess

from lab import Cluster, check


def ended_process():
    process = subprocess.Popen(["true"])
    process.wait()
    return process.pid


class Folder(Cluster):
    """Files of the folder before the first node starts there."""

    def lay_out(self):
        super().lay_out()
        gone = ended_process()
        self.stale = f"temp-sync-{gone}.rdb"
        self.others = [f"temp-sync-{os.getpid()}.rdb", f"temp-sync-0{gone}.rdb", f"temp-sync-{gone}.rdb.bak", "temp-sync-.rdb", f"temp-{gone}.rdb", "keep.rdb"]
        for name in [self.stale, *self.others]:
            with open(os.path.join(self.folder, name), "wb") as file:
                file.write(b"REDIS0010")


def test_sync_leftovers():
    with Folder(1) as lab:
        left = os.listdir(lab.folder)
        check(lab.stale not in left, f"the file of an ended process is still there: {left}")
        check(set(lab.others) <= set(left), f"{set(lab.others) - set(left)} were none of ours")
        check(f"Removed {lab.folder}/{lab.stale}" in lab.log(1), "the log tells")
    print("leftovers: the file of an ended process was removed, others stay")
