"""What stock primaries once sent their replicas, sent to ours: it comes to the same offsets, and asks for what the stock replica asked for.

tests/golden/repl has the answers to PSYNC of four versions, with payloads and streams. The test plays the primary. When a stock replica
went on after a failover, ours is sent the same continuation, and must have asked for it with the same id and offset.
"""
import glob
import re
import tempfile
import time

from lab import ROOT, Node, check, wait_until
from lab.fake_primary import SECONDS, Primary, write_conf


def read_links(path):
    """[(asked id, asked offset, last ACK, bytes)]"""
    out = []
    with open(path, "rb") as f:
        while line := f.readline():
            _, id_, offset, acknowledged, length = line.split()
            out.append((id_.decode(), int(offset), int(acknowledged), f.read(int(length))))
    return out


def lives(links):
    """Lists of links that one replica could have had: a whole sync, then what goes on exactly there."""
    out = []
    for link in links:
        if link[3].startswith(b"+FULLRESYNC"):
            out.append([link])
            continue
        before = next(life for life in out if life[-1][3].split()[1].decode() == link[0] and life[-1][2] + 1 == link[1])
        before.append(link)
    return out


def reached(client, offset):
    """Sooner than the next ACK, which comes each second."""
    wait_until(lambda: client.info("replication")["slave_repl_offset"] == offset,
               f"it reaches offset {offset}", SECONDS, every=0.01)


def send(primary, answer):
    """As redis-server does: behind a payload that ends with a mark its stream begins when the replica has acknowledged that."""
    if begins := re.match(rb"\+FULLRESYNC [^\r]*\r\n\n*\$EOF:([0-9a-f]{40})\r\n", answer):
        split = answer.index(begins.group(1), begins.end()) + len(begins.group(1))
        primary.link.sendall(answer[:split])
        while primary.words()[:2] != ["REPLCONF", "ACK"]:
            pass
        answer = answer[split:]
    primary.link.sendall(answer)


def play(lab, primary, path):
    count, client = 0, lab.redis()
    for life in lives(read_links(path)):
        for i, (id_, offset, acknowledged, answer) in enumerate(life):
            asked = primary.asked()
            check(i == 0 or asked == (id_, offset), f"{path}: asked for {asked}, the stock replica for {(id_, offset)}")
            send(primary, answer)
            try:
                reached(client, acknowledged)
            except (AssertionError, OSError) as e:
                raise AssertionError(f"{path}, {answer[:30]}: {e}; {lab.cli('INFO', 'replication').decode()}") from e
            count += 1
    primary.acknowledged(acknowledged)
    return count


def test_recorded_streams_lead_to_the_offsets_of_stock_replicas():
    begun = time.monotonic()
    with tempfile.TemporaryDirectory() as home:
        write_conf(home)
        with Node("--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--dir", home) as node:
            player = Primary()
            played = [play(node, player, path) for path in sorted(glob.glob(f"{ROOT}/tests/golden/repl/*.bin"))]
            check(len(played) == 4, f"{len(played)} files")
            print(f"{sum(played)} links of stock primaries of four versions replayed to the same offsets ({time.monotonic() - begun:.1f} s)")
