"""A script or transaction that has begun runs to its end, although another shard fails meanwhile."""
import pytest

from lab import Cluster, Connection, Refusal, check, wait_until

# It writes, waits until the cluster is down, and writes to a declared key and to an undeclared one.
SCRIPT = """
    redis.call('incr', KEYS[1])
    redis.log(redis.LOG_WARNING, 'the script has begun')
    local began = os.clock()
    while not redis.call('cluster', 'info'):find('cluster_state:fail') do
        assert(os.clock() - began < 60, 'the cluster stays up')
    end
    return {redis.call('incr', KEYS[1]), redis.call('incr', 'f')}"""
KEY = "b"  # it and f are in two slots of the first node


@pytest.mark.shapes("three")
def test_a_transaction_outlasts_the_failure_of_another_shard():
    with Cluster(1, stock=2, options=("--cluster-node-timeout", "1000")) as lab:
        lab.create(1, "r1", "r2")
        with Connection(lab.address(1), 90) as client:
            client.send(["MULTI"], ["EVAL", SCRIPT, 1, KEY],
                        ["EVAL", "return redis.call('incr', KEYS[1])", 1, KEY], ["EXEC"])
            wait_until(lambda: "the script has begun" in lab.log(1), "the script begins")
            lab.kill("r1")
            reply = [client.receive() for _ in range(4)][-1]
            check(reply == [[2, 1], 3], f"EXEC replies {reply}")
            with pytest.raises(Refusal, match="CLUSTERDOWN"):
                client.call("INCR", KEY)
