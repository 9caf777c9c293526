"""The job that jobs_celery.py and jobs_rq.py run, and their producer. See lab/job_queues.py."""
import os
import sys
import time
from collections.abc import Callable


def note(line: str) -> None:
    with open("notes", "a", encoding="ascii") as notes:
        notes.write(f"{line}\n")


def run(token: str) -> None:
    note(f"began {token}")
    while "-idle-" in token and os.path.exists("hold"):
        time.sleep(0.05)
    note(f"ran {token}")


def produce(add: Callable[[str, str], object]) -> None:
    for line in sys.stdin:
        try:
            add(*line.split())
            print("added", flush=True)
        except Exception as error:  # an application would report any to its user
            print(f"refused {error!r}", flush=True)
