<?php
// Runs php-redis against a cluster until standard input ends; a test starts it, see test_cluster_clients.py.
// php clients.php HOST PORT TAG: writes and reads keys, some of TAG's slot. Prints "N calls", or the first error and ends with 1.
//
// php-redis follows ASK and MOVED. While a shard has no primary its caller gets one of the errors below, with redis-server as well, and opens
// the cluster anew, as the next request of a web server would. Our commands are safe to repeat.
const LOST = "/CLUSTERDOWN|Timed out attempting to find data|Error processing response|Couldn't map cluster keyspace|Can't communicate with any node/";
const REPEAT_US = 100000;
const GIVE_UP_S = 20;

$repeated = 0;

function repeated(callable $command): mixed {
	global $argv, $repeated;
	static $cluster = null;
	for ($end = time() + GIVE_UP_S;; $repeated++) {
		try {
			$cluster ??= new RedisCluster(null, ["$argv[1]:$argv[2]"], 2, 3);
			return $command($cluster);
		} catch (RedisClusterException $e) {
			if (!preg_match(LOST, $e->getMessage()) || time() > $end) {
				throw $e;
			}
		}
		$cluster = null;
		usleep(REPEAT_US);
	}
}

stream_set_blocking(STDIN, false);
try {
	for ($calls = 0; fgets(STDIN) === false && !feof(STDIN); $calls += 2) {
		$key = $calls % 4 ? "php-redis:" . $calls % 97 : "$argv[3]:" . $calls % 40;
		if (repeated(fn (RedisCluster $cluster) => $cluster->set($key, "v$calls")) !== true) {
			throw new RuntimeException("SET $key is not OK");
		}
		$value = repeated(fn (RedisCluster $cluster) => $cluster->get($key));
		if (!preg_match("/^v\d+$/", (string)$value) && !str_starts_with($key, $argv[3])) {
			throw new RuntimeException("GET $key: $value");
		}
	}
} catch (Exception $e) {
	echo "php-redis: ", get_class($e), ": ", $e->getMessage(), "\n";
	exit(1);
}
echo "$calls calls", $repeated ? " ($repeated repeated)" : "", "\n";
