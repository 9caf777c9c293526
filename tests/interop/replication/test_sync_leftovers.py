"""A node that is killed during a whole sync leaves a temporary file. The next start in that folder removes it, and nothing else."""
import os
import subprocess

from lab import Cluster, check


def ended_process():
    process = subprocess.Popen(["true"])
    process.wait()
    return process.pid


def test_a_start_removes_only_the_temporary_file_of_an_ended_process():
    gone = ended_process()
    stale = f"temp-sync-{gone}.rdb"
    others = {f"temp-sync-{os.getpid()}.rdb", f"temp-sync-0{gone}.rdb", f"temp-sync-{gone}.rdb.bak",
              "temp-sync-.rdb", f"temp-{gone}.rdb", "keep.rdb"}

    def write_files(lab):
        for name in [stale, *others]:
            with open(os.path.join(lab.folder, name), "wb") as file:
                file.write(b"REDIS0010")

    with Cluster(1, prepare=write_files) as lab:
        left = set(os.listdir(lab.folder))
        check(stale not in left, f"the file of an ended process is still there: {left}")
        check(others <= left, f"{others - left} were none of ours")
        check(f"Removed {lab.folder}/{stale}" in lab.log(1), "the log tells")
