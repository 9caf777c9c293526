"""The remedies of the risks can be followed as they are written."""
import pathlib
import re

from lab import ROOT
from lab.risk_table import RISKS

TABLE = pathlib.Path(ROOT, "app/db/config/config_table.c").read_text()
# CONFIG SET can only lower maxclients. The other words are also ordinary nouns.
FIXED = {*re.findall(r'DIRECTIVE\("([\w-]+)",[^"]*\bFIXED\b', TABLE), "maxclients"} - {"ip", "device", "interface"}


def test_a_remedy_that_needs_a_restart_says_so():
    needing = {name: risk.remedy for name, risk in RISKS.items() if FIXED & set(re.findall(r"[\w-]+", risk.remedy))}
    assert {"many_clients", "slow_failover"} <= needing.keys()
    assert not {name: remedy for name, remedy in needing.items() if "restart" not in remedy.lower()}
