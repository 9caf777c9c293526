<?php
// Channels, a transaction and a pop that waits, by php-redis: php talk.php HOST PORT. Prints what came, one value a line.
// A call of php-redis holds its process: a child is the one who speaks to it.
function open(): Redis {
	global $argv;
	$redis = new Redis();
	$redis->connect($argv[1], (int)$argv[2], 5);
	return $redis;
}

function speak(Redis $one): void {
	for ($turns = 0; $turns < 500 && $one->publish("news", "hello") === 0; $turns++) {
		usleep(10000);
	}
	for ($turns = 0; $turns < 500 && $one->info("clients")["blocked_clients"] == 0; $turns++) {
		usleep(10000);
	}
	$one->rPush("jobs", "job");
}

$child = pcntl_fork();
if ($child === 0) {
	speak(open());
	exit(0);
}
try {
	open()->subscribe(["news"], function (Redis $listener, string $channel, string $text): void {
		echo "$channel $text\n";
		$listener->close();
	});
} catch (RedisException) { // "Connection closed": subscribe() ends in no other way
}
$other = open();
[$set, $count] = $other->multi()->set("a", 1)->incr("a")->exec();
echo $set ? "OK" : "not set", " $count\n";
echo implode(" ", $other->blPop(["none", "jobs"], 5)), "\n";
pcntl_waitpid($child, $status);
