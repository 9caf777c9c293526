<?php
// php timeouts.php KEY HOST:PORT...: does what timeouts.js does, with php-redis. After an error it
// opens the cluster anew, as the next request of a web server would.
const PAUSE_US = 2000;
const TIMEOUT_S = 0.2;

for ($cluster = null;; usleep(PAUSE_US)) {
	try {
		$cluster ??= new RedisCluster(null, array_slice($argv, 2), TIMEOUT_S, TIMEOUT_S);
		if ($cluster->incr($argv[1]) !== false) {
			printf("%.6f\n", hrtime(true) / 1e9);
		}
	} catch (RedisClusterException | RedisException) {
		$cluster = null;
	}
}
