"""Stock client libraries beyond plain commands: a channel, a transaction, a pop that waits. By talk.js, talk.php and talk.rb."""
import shutil
import subprocess
import tempfile
import threading

from lab import NODE_IP, PORT, ROOT, Node, check

HERE = f"{ROOT}/tests/interop"
NODE_PACKAGES = {"ioredis": "ioredis@5", "node-redis": "node-redis@npm:redis@latest", "valkey-glide": "valkey-glide@npm:@valkey/valkey-glide@latest"}
EXPECTED = ["news hello", "OK 2", "jobs job"]


def run(name, *argv, **options):
    done = subprocess.run([*argv, NODE_IP, str(PORT)], check=False, timeout=20, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    check(done.stdout.splitlines() == EXPECTED, f"{name}: {done.stdout}")
    return name


def by_python(lab):
    client, other = lab.redis(), lab.redis()
    listener = other.pubsub(ignore_subscribe_messages=True)
    listener.subscribe(news=lambda message: heard.append(message["data"]))
    heard, popped = [], []
    listener.get_message(timeout=5)
    client.publish("news", "hello")
    listener.get_message(timeout=5)
    thread = threading.Thread(target=lambda: popped.append(other.blpop(["none", "jobs"], timeout=5)))
    thread.start()
    with client.pipeline(transaction=True) as pipe:
        check(pipe.set("a", 1).incr("a").rpush("jobs", "job").execute() == [True, 2, 1], "python3-redis: a transaction")
    thread.join(10)
    check(heard == [b"hello"] and popped == [(b"jobs", b"job")], f"python3-redis: {heard}, {popped}")
    return "python3-redis"


def by_node(folder):
    """Names of the clients that could be had."""
    if shutil.which("npm") is None:
        return []
    done = subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, *NODE_PACKAGES.values()], check=False,
                          timeout=60, capture_output=True)
    return list(NODE_PACKAGES) if done.returncode == 0 else []


def test_client_talk():
    with tempfile.TemporaryDirectory(prefix="pollis-talk") as folder:
        names = by_node(folder)  # before the lab: the registry is outside its namespace
        with Node() as lab:
            done = [by_python(lab)]
            for name in names:
                done.append(run(name, "node", f"{HERE}/talk.js", name, env={"PATH": "/usr/bin:/bin", "NODE_PATH": f"{folder}/node_modules"}))
            done.append(run("ruby-redis", "ruby", f"{HERE}/talk.rb"))
            done.append(run("php-redis", "php", f"{HERE}/talk.php"))
    skipped = "" if names else f"; {', '.join(NODE_PACKAGES)} skipped: no npm, or its registry cannot be reached"
    print(f"channels, transactions and pops that wait: {', '.join(done)}{skipped}")
