"""The harness of the live tests, the twin scenarios and the benchmarks. See README.md."""
from lab import stock
from lab.cluster import Cluster
from lab.expect import became, check, stays, wait_until
from lab.faults import Routers, Wires
from lab.needs import Hugepages, Missing, npm_modules, require
from lab.network import NET, SLOTS, Bridge, Bridge6, Namespace, Who
from lab.node import KERNEL_IP, NODE_IP, Node
from lab.process import Processes, die_with_parent, freeze, run, run_script
from lab.resp import Connection, Down, Refusal, fields, say
from lab.settings import BUILD, OPEN, PORT, ROOT, SHAPES, drawn_from, shape
from lab.stock import RedisServer

__all__ = [
    "BUILD", "KERNEL_IP", "NET", "NODE_IP", "OPEN", "PORT", "ROOT", "SHAPES", "SLOTS", "Bridge",
    "Bridge6", "Cluster", "Connection", "Down", "Hugepages", "Missing", "Namespace", "Node", "Processes",
    "RedisServer", "Refusal", "Routers", "Who", "Wires", "became", "check", "die_with_parent",
    "drawn_from", "fields", "freeze", "npm_modules", "require", "run", "run_script", "say", "shape",
    "stays", "stock", "wait_until",
]
