"""go-redis learns of a new primary by MOVED, and not by a refused connection."""
import signal
import subprocess

import pytest

from lab import Cluster, Processes, Refusal, became, wait_until
from lab.client_programs import go_program
from lab.quick_election import KEY, NEVER, form

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]  # the first run compiles Go's library
SILENT_S = 3


@pytest.mark.parametrize("end", ("handover", "manual failover", "crash"))
def test_a_quiet_client_finds_the_new_primary(end, tmp_path):
    def increment():
        print(file=client.stdin, flush=True)
        return client.stdout.readline().strip()

    program = go_program("counter.go", str(tmp_path))
    options = (*NEVER, "--shutdown-on-sigterm", "failover", "--shutdown-timeout", "600")
    with Cluster(4, options=options) as lab, Processes() as programs:
        form(lab, (1, 2, 3), (4,))
        client = programs.start("go-redis", [*program, lab.endpoint(2), KEY], text=True,
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert increment() == "1"
        if end == "manual failover":
            lab.ask_to_take_over(4, 1, 2, 3)
            lab.await_primary(1, 4)
        lab.processes[1].send_signal(signal.SIGKILL if end == "crash" else signal.SIGTERM)
        wait_until(lambda: lab.ask(4, "GET", KEY) and all("master" in lab.flags(who, 4) for who in (2, 3)),
                   "node 4 takes over", tolerate=(Refusal,))
        became(lambda: not lab.alive(1), SILENT_S)
        if end == "crash":  # the first error makes it reload its map, in the background
            wait_until(lambda: increment() == "2", "go-redis finds node 4", 120)
        else:
            assert increment() == "2"
        wait_until(lambda: not lab.alive(1), "the old primary ends")
        assert increment() == "3"
