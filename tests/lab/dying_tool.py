"""dying_tool.py FILE TOOL ARGUMENTS: runs a tool, and kills it after the first change that FILE does not list yet, which it adds there."""
import os
import re
import runpy
import signal
import sys
from typing import Any

CHANGES = re.compile(r"CLUSTER (MEET|REPLICATE|FORGET|RESET|FAILOVER|ADDSLOTS|SET-|MIGRATESLOTS)|CONFIG (SET|REWRITE)|ACL (SETUSER|DELUSER|SAVE)")


def main() -> None:
    path, *sys.argv = sys.argv[1:]
    sys.path[0] = os.path.dirname(os.path.dirname(sys.argv[0]))
    client = __import__("pollis_client").Client
    ask = client.ask

    def ask_and_die(self: Any, *words: str | bytes) -> Any:
        reply = ask(self, *words)
        command = " ".join(map(os.fsdecode, words))
        if CHANGES.match(command) and not reply.startswith(b"-"):
            with open(path, "r+", encoding="utf-8") as file:
                if (line := f"{self.socket.getpeername()} {command}\n") not in file.readlines():
                    file.write(line)
                    file.flush()
                    os.kill(os.getpid(), signal.SIGKILL)
        return reply

    client.ask = ask_and_die
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
