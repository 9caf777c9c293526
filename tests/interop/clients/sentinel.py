"""sentinel.py SETTINGS: a client of redis-py that runs until it is killed. See lab/sentinel_clients.py."""
import json
import sys
import time

from redis import Redis, RedisCluster, RedisError, Sentinel, __version__
from redis.exceptions import RedisClusterException

settings = json.loads(sys.argv[1])
addresses = [(each["host"], each["port"]) for each in settings["addresses"]]
timeouts = {option: settings[name] / 1000 for name, option in
            (("connect_ms", "socket_connect_timeout"), ("reply_ms", "socket_timeout")) if settings[name]}
if settings["cluster"]:
    client = RedisCluster(*addresses[0])
elif settings["name"]:
    # By default it tries a dead sentinel three more times, after pauses of up to 2, 4 and 8 s.
    options = {**timeouts, "retry": None} if timeouts else None
    client = Sentinel(addresses, sentinel_kwargs=options, **timeouts).master_for(settings["name"], password=settings["password"])
elif settings["url"]:
    client = Redis.from_url(settings["url"])
else:
    client = Redis(*addresses[0], password=settings["password"], **timeouts)
key, kind = settings["key"], settings["kind"]


def report(value: int | bytes) -> None:
    print(f"{time.time():.6f} {int(value)}", flush=True)


def call() -> bool:
    try:
        if kind == "subscribed" and settings["cluster"]:
            with client.pubsub() as subscriber:
                node = client.get_node_from_key(key)
                subscriber.ssubscribe(key)
                while True:
                    message = subscriber.get_sharded_message(timeout=1, target_node=node)  # it spins without a node
                    if message and message["type"] == "smessage":
                        report(message["data"])
        elif kind == "subscribed":
            with client.pubsub(ignore_subscribe_messages=True) as subscriber:
                subscriber.subscribe(key)
                for message in subscriber.listen():
                    report(message["data"])
        else:
            report(client.blpop([key], 0)[1] if kind == "blocked" else client.incr(key))
    except (RedisError, RedisClusterException):
        return False
    return True


print("version", __version__, flush=True)
while kind != "idle" or sys.stdin.readline():
    while not call():
        time.sleep(settings["pause_ms"] / 1000)
    time.sleep(settings["pause_ms"] / 1000)
