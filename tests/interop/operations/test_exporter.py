"""What monitoring reads: Debian's prometheus-redis-exporter scrapes a node and a stock redis-server, and finds the same metrics; the fields
that Zabbix, Datadog, Netdata and Telegraf read are in the same sections of INFO. What is missing has its reason."""
import contextlib
import re
import subprocess
import tempfile
import urllib.request

from lab import NODE_IP, PORT, Node, RedisServer, check, die_with_parent, require, wait_until
from lab.monitoring_tools import faults

EXPORTER = "prometheus-redis-exporter"
# What a stock server has and we have not: pattern of names -> why.
MISSING = {
    r"redis_cpu_(sys|user)_main_thread_seconds_total": "several lcores serve commands: INFO dpdk has busy_share of each",
}


class Exporter:
    def __init__(self, target, port):
        self.url = f"http://127.0.0.1:{port}/metrics"
        self.process = subprocess.Popen([EXPORTER, "-redis.addr", f"redis://{target}", "-web.listen-address", f"127.0.0.1:{port}"],
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)

    def scrape(self):
        def metrics():
            text = urllib.request.urlopen(self.url, timeout=10).read().decode()
            return "redis_up 1" in text and text

        text = wait_until(metrics, f"{self.url} says redis_up 1", tolerate=(OSError,))
        return {m.group(1): m.group(2) for m in re.finditer(r"^(redis_\w+)(?:\{[^}]*\})? (\S+)$", text, re.M)}

    def close(self):
        self.process.terminate()
        self.process.wait(10)


def scrape(target, port):
    exporter = Exporter(target, port)
    try:
        return exporter.scrape()
    finally:
        exporter.close()


def sections(host, port):
    """Field -> section of INFO ALL."""
    text = subprocess.run(["redis-cli", "-h", host, "-p", str(port), "INFO", "ALL"], capture_output=True, text=True, check=True, timeout=10).stdout
    out, section = {}, None
    for line in text.splitlines():
        section = line[2:] if line.startswith("# ") else section
        out.setdefault(line.partition(":")[0], section)
    return out


@contextlib.contextmanager
def used_servers():
    """A node and a redis-server that have answered a few commands. Yields the port of the latter."""
    with Node(), tempfile.TemporaryDirectory(prefix="pollis-exporter") as folder:
        stock = RedisServer(folder)
        with stock:
            for port, host in ((PORT, NODE_IP), (stock.port, "127.0.0.1")):
                for args in (["SET", "k", "v"], ["GET", "k"], ["NOSUCH"]):
                    subprocess.run(["redis-cli", "-h", host, "-p", str(port), *args], capture_output=True, check=False, timeout=10)
            yield stock.port


def test_info_has_the_fields_that_monitoring_tools_read():
    with used_servers() as port:
        wrong = list(faults(sections(NODE_IP, PORT), sections("127.0.0.1", port)))
    check(not wrong, "\n".join(wrong))


def test_the_exporter_finds_the_metrics_of_redis_server():
    require(EXPORTER)
    with used_servers() as port:
        ours, theirs = scrape(f"{NODE_IP}:{PORT}", 9121), scrape(f"127.0.0.1:{port}", 9122)
    missing = [name for name in sorted(set(theirs) - set(ours)) if not any(re.fullmatch(p, name) for p in MISSING)]
    check(not missing, f"metrics that a stock node has and we have not, without a reason: {missing}")
    for name in ("redis_commands_processed_total", "redis_connected_clients", "redis_keyspace_hits_total", "redis_commands_total",
                 "redis_db_keys", "redis_uptime_in_seconds", "redis_net_input_bytes_total", "redis_errors_total"):
        check(name in ours, f"{name} is missing")
    check(float(ours["redis_db_keys"]) >= 0 and float(ours["redis_commands_processed_total"]) > 0, "figures are missing")
