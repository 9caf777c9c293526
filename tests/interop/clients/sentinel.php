<?php
// php sentinel.php SETTINGS: a client of php-redis that runs until it is killed. It takes neither a URL
// nor sentinels, and connects again after an exception. See lab/sentinel_clients.py.
$settings = json_decode($argv[1]);

function report(int|string $value): void {
	printf("%.6f %d\n", microtime(true), $value);
}

function call(object $settings): bool {
	static $client = null;
	try {
		if ($client === null) {
			$client = new Redis();
			$client->connect($settings->addresses[0]->host, $settings->addresses[0]->port);
			$client->auth($settings->password);
		}
		$value = match ($settings->kind) {
			"subscribed" => $client->subscribe([$settings->key], fn($_, $channel, $message) => report($message)),
			"blocked" => $client->blPop([$settings->key], 0)[1] ?? false,
			default => $client->incr($settings->key),
		};
	} catch (RedisException) {
		$value = false;
	}
	if ($value) {
		report($value);
	} else {
		$client = null;
	}
	return (bool)$value;
}

echo "version ", phpversion("redis"), "\n";
while ($settings->kind !== "idle" || fgets(STDIN)) {
	while (!call($settings)) {
		usleep($settings->pause_ms * 1000);
	}
	usleep($settings->pause_ms * 1000);
}
