"""The data of scripts/bench memory and jobs, which looks like that of applications.

Python makes data slowly. So it makes one tenant's share, which is sent many times, each time with
another number in the place of TENANT. No server shares memory between values.

HELD_OUT shows whether a gain is general: do not profile those sets, and do not tune to them.
"""
import base64
import itertools
import json
import random
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from lab.resp import request

TENANT = "@@"
NOW = 1_790_000_000  # seconds
DAY = 86400
Commands = Iterable[Sequence[object]]


class Source(random.Random):
    """Seeded, so every run has the same data."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        syllables = [a + b for a in ("", *"bcdfghklmnprstvw", "st", "th", "ch") for b in (*"aeiou", "er", "in", "on", "an")]
        self.words = ["".join(self.choices(syllables, k=self.randint(1, 4))) for _ in range(5000)]
        self.zipf = list(itertools.accumulate(1 / rank for rank in range(1, len(self.words) + 1)))

    def below(self, limit: float) -> int:
        return int(self.random() * limit)

    def skewed(self, least: int, most: int) -> int:
        """Each doubling is equally likely."""
        return int(least * (most / least) ** self.random())

    def text(self, words: int, between: str = " ") -> str:
        return between.join(self.choices(self.words, cum_weights=self.zipf, k=words))

    def hex(self, digits: int) -> str:
        return self.randbytes(digits // 2).hex()

    def uuid(self) -> str:
        digits = self.hex(32)
        return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"

    def token(self, size: int) -> str:
        return base64.urlsafe_b64encode(self.randbytes(size))[:size].decode()

    def ip(self) -> str:
        return ".".join(map(str, self.randbytes(4)))

    def mail(self) -> str:
        return f"{self.choice(self.words)}.{self.choice(self.words)}@{self.text(1)}.com"

    def past(self) -> int:
        return NOW - self.below(365 * DAY)


class DataSet(NamedTuple):
    name: str
    element: str  # what the bytes are divided by
    make: Callable[[Source, int], Commands]  # gets the number of elements
    elements: int  # of one tenant
    tenants: int
    options: tuple[str, ...] = ()  # of the servers

    def share(self) -> bytes:
        return b"".join(map(request, self.make(Source(self.make.__name__), self.elements)))


def copies(share: bytes, tenants: int, first: int = 0) -> Iterator[bytes]:
    return (share.replace(TENANT.encode(), b"%02x" % number) for number in range(first, first + tenants))


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def flat(pairs: Iterable[tuple[object, object]]) -> Iterator[object]:
    return itertools.chain.from_iterable(pairs)


def sessions(s: Source, count: int) -> Commands:
    for _ in range(count):
        cart = [{"sku": f"SKU-{s.below(1e6):06}", "title": s.text(4), "quantity": 1 + s.below(3), "price": s.below(20000) / 100}
                for _ in range(s.skewed(1, 60) - 1)]
        yield "SET", f"sess:{TENANT}{s.token(30)}", compact({
            "cookie": {"maxAge": DAY * 1000, "httpOnly": True, "path": "/"}, "user": s.below(1e7), "email": s.mail(),
            "csrf": s.token(32), "ip": s.ip(), "seen": s.past(), "cart": cart}), "EX", DAY


def pages(s: Source, count: int) -> Commands:
    for n in range(count):
        size, page = s.skewed(4 << 10, 64 << 10), f"<!DOCTYPE html><html><head><title>{s.text(6)}</title></head><body>"
        while len(page) < size:
            page += (f'<div class="card card-{s.text(1)}"><a href="/{s.text(2, "/")}/{s.below(1e6)}">{s.text(4)}</a>'
                     f'<p class="text-muted">{s.text(20)}</p></div>\n')
        yield "SET", f"page:{TENANT}:/{s.text(2, '/')}/{n}", page[:size], "EX", DAY


def profiles(s: Source, count: int) -> Commands:
    for n in range(count):
        yield "HSET", f"user:{TENANT}{n:06}", *flat({
            "name": s.text(2), "email": s.mail(), "country": s.choice(("DE", "US", "IN", "BR")), "created_at": s.past(),
            "last_login": s.past(), "logins": s.skewed(1, 5000), "plan": s.choice(("free", "pro", "team")), "ip": s.ip(),
            "balance": s.below(1e5) / 100, "api_key": s.hex(32)}.items())


def bullmq_jobs(s: Source, count: int) -> Commands:
    for n in range(count):
        key, at = f"bull:mail-{TENANT}:{n}", NOW * 1000 + 7 * n
        yield ("HSET", key, "name", "send", "data", compact({"to": s.mail(), "id": s.uuid(), "subject": s.text(5), "body": s.text(s.skewed(10, 80))}),
               "opts", compact({"attempts": 3, "backoff": {"type": "exponential", "delay": 1000}, "removeOnComplete": 100000}),
               "timestamp", at, "delay", 0, "priority", 0)
        yield "HSET", key, "processedOn", at + s.below(900), "ats", 1
        yield "HSET", key, "returnvalue", compact({"messageId": s.uuid()}), "finishedOn", at + 900 + s.below(900), "atm", 1


def sidekiq_jobs(s: Source, count: int) -> Commands:
    for n in range(count):
        at = NOW + n / 50 + s.random()
        job = {"job_class": s.choice(("OrderMailer", "SyncAccountJob", "WebhookDeliveryJob")), "job_id": s.uuid(), "queue_name": "default",
               "arguments": [{"_aj_globalid": f"gid://shop/Order/{s.below(1e8)}"}, s.text(s.skewed(1, 30))], "executions": 0,
               "locale": "en", "timezone": "UTC"}
        yield "LPUSH", f"queue:{TENANT}:{s.below(2)}", compact({
            "retry": True, "queue": "default", "class": "ActiveJob::QueueAdapters::SidekiqAdapter::JobWrapper", "wrapped": job["job_class"],
            "args": [job], "jid": s.hex(24), "created_at": at, "enqueued_at": at + s.random() / 1000})


def events(s: Source, count: int) -> Commands:
    for n in range(count):
        yield ("XADD", f"events:{TENANT}", f"{NOW * 1000 + 3 * n}-0", "type", s.choice(("view", "click", "purchase")), "user", s.uuid(),
               "path", "/" + s.text(3, "/"), "ip", s.ip(), "ms", s.skewed(1, 3000), "agent", s.choice(("Firefox/140.0", "Chrome/138.0.7204.49")))


def large_sets(s: Source, count: int) -> Commands:
    return (("SADD", f"seen:{TENANT}", *(s.uuid() for _ in range(100))) for _ in range(count // 100))


def counters(s: Source, count: int) -> Commands:
    for _ in range(count):
        yield "SET", f"ratelimit:{TENANT}:api:{s.ip()}:GET:{NOW // 60}", s.skewed(1, 1000), "EX", DAY


def random_strings(s: Source, count: int, key_size: Callable[[], int], value_size: Callable[[], int]) -> Commands:
    return (("SET", TENANT + s.token(key_size() - len(TENANT)), s.randbytes(value_size())) for _ in range(count))


def twitter_small(s: Source, count: int) -> Commands:
    return random_strings(s, count, lambda: 18, lambda: 19 + s.below(37))


def twitter_large(s: Source, count: int) -> Commands:
    return random_strings(s, count, lambda: 36, lambda: 400 + s.below(799))


def meta_sizes(s: Source, count: int) -> Commands:
    """The values have a generalised Pareto distribution, with a mean of 330 bytes."""
    return random_strings(s, count, lambda: 20 + s.below(25), lambda: 1 + int(616 * ((1 - s.random()) ** -0.348 - 1)))


def vectors(s: Source, count: int) -> Commands:
    return (("SET", f"e{TENANT}:{s.uuid()}", s.randbytes(4096)) for _ in range(count))


def tags(s: Source, count: int) -> Commands:
    return (("SADD", f"article:{TENANT}{n:06}:tags", *s.sample(s.words, 2 + s.below(11))) for n in range(count))


def timelines(s: Source, count: int) -> Commands:
    """Each has 50 snowflake IDs by their time in milliseconds, and grows in five steps."""
    for step, n in itertools.product(range(5), range(count // 50)):
        times = sorted((NOW + step * DAY) * 1000 + s.below(DAY * 1000) for _ in range(10))
        yield "ZADD", f"timeline:{TENANT}{n:06}", *flat((at, (at - 1288834974657) << 22 | s.below(1 << 22)) for at in times)


def ranked(s: Source, count: int, size: int, score: Callable[[], object], member: str) -> Commands:
    """Sorted sets of this size, whose members come in a random order."""
    for key in range(count // size):
        numbers = s.sample(range(10 * size), size)
        for first in range(0, size, 100):
            yield "ZADD", f"rank:{TENANT}:{key}", *flat((score(), member % number) for number in numbers[first:first + 100])


def leaderboards(s: Source, count: int) -> Commands:
    return ranked(s, count, 100_000, lambda: s.below(1e6), "user:%07d")


def doubles(s: Source, count: int) -> Commands:
    return ranked(s, count, 10_000, lambda: s.random() * 1e6, "product:%08d")


def small_integers(s: Source, count: int) -> Commands:
    return ranked(s, count, 1_000_000, lambda: s.below(1000), "user:%07d")


def equal_scores(s: Source, count: int) -> Commands:
    return (("ZADD", f"index:{TENANT}", *flat((0, f"{s.choice(s.words)} {s.choice(s.words)}:{n}") for n in range(first, first + 100)))
            for first in range(0, count, 100))


def places(s: Source, count: int) -> Commands:
    for first in range(0, count, 100):
        yield "GEOADD", f"places:{TENANT}", *itertools.chain.from_iterable(
            (f"{s.gauss(13.4, 0.15):.6f}", f"{s.gauss(52.5, 0.1):.6f}", f"p:{n}") for n in range(first, first + 100))


def carts(s: Source, count: int) -> Commands:
    """The fields differ from key to key."""
    for _ in range(count):
        key = f"cart:{TENANT}:{s.uuid()}"
        yield "HSET", key, *flat((f"sku:{s.below(1e7)}", 1 + s.below(4)) for _ in range(s.skewed(1, 30)))
        yield "EXPIRE", key, 7 * DAY


def followers(s: Source, count: int) -> Commands:
    for n in itertools.count():
        size = min(s.skewed(5, 2000), count)
        yield "SADD", f"followers:{TENANT}{n:06}", *s.sample(range(500_000_000), size)
        if (count := count - size) == 0:
            return


def chats(s: Source, count: int) -> Commands:
    for n in range(count // 2):
        yield "RPUSH", f"room:{TENANT}:{s.below(count / 40)}", *(
            compact({"from": s.below(1e6), "at": NOW + n, "text": s.text(s.skewed(1, 40))}) for _ in range(2))


def url_index(s: Source, count: int) -> Commands:
    for _ in range(count // 50):
        yield "HSET", f"links:{TENANT}", *flat((s.token(8), f"https://{s.text(1)}.com/{s.text(s.skewed(1, 12), '-')}") for _ in range(50))


def rate_windows(s: Source, count: int) -> Commands:
    """The sliding window of a rate limiter has a member for each request."""
    while count > 0:
        key, size = f"window:{TENANT}:{s.ip()}", min(s.skewed(1, 300), count)
        yield "ZADD", key, *flat((at, s.uuid()) for at in sorted(round(NOW + 60 * s.random(), 6) for _ in range(size)))
        yield "EXPIRE", key, DAY
        count -= size


COMMON = (
    DataSet("sessions", "key", sessions, 2000, 50),
    DataSet("html", "key", pages, 250, 24),
    DataSet("hashes-of-10", "key", profiles, 10_000, 50),
    DataSet("bullmq-hashes", "key", bullmq_jobs, 4000, 45),
    DataSet("job-lists", "job", sidekiq_jobs, 5000, 50),
    DataSet("stream", "entry", events, 20_000, 50),
    DataSet("large-sets", "member", large_sets, 100_000, 24),
    DataSet("counters", "key", counters, 25_000, 50),
    DataSet("twitter-55B", "key", twitter_small, 25_000, 50),
    DataSet("twitter-835B", "key", twitter_large, 3000, 50),
    DataSet("meta-sizes", "key", meta_sizes, 15_000, 20),
    DataSet("vectors-4KB", "key", vectors, 600, 50),
    DataSet("tag-sets", "key", tags, 16_000, 50),
    DataSet("timelines", "member", timelines, 80_000, 50),
)
LARGE_SORTED = (
    DataSet("zset-leaderboards", "member", leaderboards, 100_000, 24),
    DataSet("zset-doubles", "member", doubles, 50_000, 40),
    DataSet("zset-million", "member", small_integers, 1_000_000, 2),
    DataSet("zset-equal-scores", "member", equal_scores, 100_000, 20),
    DataSet("zset-places", "member", places, 100_000, 24),
)
COMPRESSED = (DataSet("compressed-job-lists", "job", sidekiq_jobs, 5000, 120, ("--list-compress-depth", "1")),)
HELD_OUT = (
    DataSet("held-out-carts", "key", carts, 10_000, 50),
    DataSet("held-out-followers", "member", followers, 150_000, 36),
    DataSet("held-out-chats", "message", chats, 20_000, 50),
    DataSet("held-out-links", "field", url_index, 60_000, 30),
    DataSet("held-out-windows", "member", rate_windows, 40_000, 45),
)
