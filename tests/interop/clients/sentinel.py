"""sentinel.py SETTINGS: increments a key with redis-py until it is killed. See lab/sentinel_clients.py."""
import contextlib
import json
import sys
import time

from redis import Redis, RedisError, Sentinel

settings = json.loads(sys.argv[1])
addresses = [(each["host"], each["port"]) for each in settings["addresses"]]
timeouts = {option: settings[name] / 1000 for name, option in
            (("connect_ms", "socket_connect_timeout"), ("reply_ms", "socket_timeout")) if settings[name]}
if settings["name"]:
    # By default it tries a dead sentinel three more times, after pauses of up to 2, 4 and 8 s.
    options = {**timeouts, "retry": None} if timeouts else None
    client = Sentinel(addresses, sentinel_kwargs=options, **timeouts).master_for(settings["name"], password=settings["password"])
else:
    client = Redis(*addresses[0], password=settings["password"], **timeouts)
while True:
    with contextlib.suppress(RedisError):
        value = client.incr(settings["key"])
        print(f"{time.time():.6f} {value!r}", flush=True)
    time.sleep(settings["pause_ms"] / 1000)
