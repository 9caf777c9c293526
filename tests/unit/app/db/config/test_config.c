/* tests/unit/app/db/config/test_config.c - directives: set, shown, refused; redis.conf texts and
 * argument lists.
 *
 * Expected texts of Redis's own directives were asked of redis-server 7.0.15 (CONFIG SET, CONFIG
 * GET).
 */
#include "app/db/config/config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/config/config_table.h"
#include "tests/unit/runner.h"

#define ERROR_SIZE      CONFIG_ERROR_MAX
#define COUNT(array)    (sizeof(array) / sizeof((array)[0]))
#define DIRECTIVES_MIN  190 /* Redis 7.0 has about that many */
#define A_LONG_TEXT_MAX (CONFIG_TEXT_MAX + 1)

static struct config
fresh(void)
{
	struct config config;
	ck_assert(config_init(&config));
	return config;
}

/* What CONFIG GET shows for a name without wildcards. */
static const char *
shown(const struct config *config, const char *name, char value[CONFIG_VALUE_MAX])
{
	const char *found = NULL;
	ck_assert_msg(config_next(config, span_of(name), 0, &found, value) != 0, "%s", name);
	ck_assert_str_eq(found, name);
	return value;
}

/* A refusal is one clear line. */
static void
check_error(enum config_result result, const char *error, const char *expected)
{
	if (result == CONFIG_OK)
		return;
	ck_assert_msg(strlen(error) > 0 && strchr(error, '\n') == NULL, "'%s'", error);
	ck_assert_msg(strstr(error, expected) != NULL, "'%s' without '%s'", error, expected);
}

/* A text without includes. */
static enum config_result
parse(struct config *config, const char *bytes, size_t len, int *line, char error[ERROR_SIZE])
{
	struct config_text text;
	config_text_open(&text, bytes, len, 1);
	enum config_result result = config_read(config, &text, error);
	*line = (int)text.place.line;
	return result;
}

struct set_case {
	const char *name, *value;
	enum config_result result;
	const char *text; /* shown afterwards, or part of the error */
};

static void
check_sets(const struct set_case *cases, size_t count, bool starting)
{
	for (size_t i = 0; i < count; i++) {
		const struct set_case *c = &cases[i];
		struct config config = fresh();
		char error[ERROR_SIZE], before[CONFIG_VALUE_MAX], value[CONFIG_VALUE_MAX];
		if (c->result != CONFIG_UNKNOWN)
			shown(&config, c->name, before);
		enum config_result result = config_set(&config, c->name, c->value, starting, error);
		ck_assert_msg(result == c->result, "%s %s: %d: %s", c->name, c->value, result,
			      error);
		check_error(result, error, c->text);
		if (result == CONFIG_OK)
			ck_assert_str_eq(shown(&config, c->name, value), c->text);
		else if (result != CONFIG_UNKNOWN)
			ck_assert_str_eq(shown(&config, c->name, value), before);
		config_free(&config);
	}
}

START_TEST(numbers_and_words_are_taken_in_range_only)
{
	static const struct set_case cases[] = {
		{"port", "1", CONFIG_OK, "1"},
		{"port", "65535", CONFIG_OK, "65535"},
		{"port", "0", CONFIG_OK, "0"},
		{"port", "65536", CONFIG_BAD_VALUE, "between 0 and 65535"},
		{"port", "x", CONFIG_BAD_VALUE, "parsed into an integer"},
		{"port", "", CONFIG_BAD_VALUE, "parsed into an integer"},
		{"port", "6379x", CONFIG_BAD_VALUE, "parsed into an integer"},
		{"port", "99999999999999999999", CONFIG_BAD_VALUE, "parsed into an integer"},
		{"timeout", "2147483647", CONFIG_OK, "2147483647"},
		{"timeout", "2147483648", CONFIG_BAD_VALUE, "between 0 and 2147483647"},
		{"timeout", "-1", CONFIG_BAD_VALUE, "between 0"},
		{"slowlog-log-slower-than", "-1", CONFIG_OK, "-1"},
		{"slowlog-log-slower-than", "-2", CONFIG_BAD_VALUE, "between -1"},
		{"protected-mode", "no", CONFIG_OK, "no"},
		{"protected-mode", "YES", CONFIG_OK, "yes"},
		{"protected-mode", "1", CONFIG_BAD_VALUE, "argument must be 'yes' or 'no'"},
		{"loglevel", "debug", CONFIG_OK, "debug"},
		{"loglevel", "loud", CONFIG_BAD_VALUE, "debug, verbose, notice, warning"},
		{"idle-mode", "busy", CONFIG_OK, "busy"},
		{"idle-mode", "lazy", CONFIG_BAD_VALUE, "'busy' or 'adaptive'"},
	};
	check_sets(cases, COUNT(cases), true);
	/* Names are found without regard to case. */
	struct config config = fresh();
	char error[ERROR_SIZE];
	ck_assert_int_eq(config_set(&config, "PORT", "7000", true, error), CONFIG_OK);
	ck_assert_uint_eq(config.port, 7000);
	config_free(&config);
}
END_TEST

/* As redis-server 7.0.15 answers CONFIG SET, and reads files. */
START_TEST(save_points_are_pairs)
{
	static const struct set_case cases[] = {
		{"save", "60 1", CONFIG_OK, "60 1"},
		{"save", " 60  1 300 0 ", CONFIG_OK, "60 1 300 0"},
		{"save", "", CONFIG_OK, ""},
		{"save", "60", CONFIG_BAD_VALUE, "Invalid save parameters"},
		{"save", "60 1 300", CONFIG_BAD_VALUE, "Invalid save parameters"},
		{"save", "0 5", CONFIG_BAD_VALUE, "Invalid save parameters"},
		{"save", "60 -1", CONFIG_BAD_VALUE, "Invalid save parameters"},
		{"save", "60 x", CONFIG_BAD_VALUE, "Invalid save parameters"},
	};
	static const struct {
		const char *text, *points;
	} files[] = {
		{"", "3600 1 300 100 60 10000"},
		{"save 60 1\nsave 300 10 400 5\n", "60 1 300 10 400 5"},
		{"save 60 1\nsave \"\"\n", ""},
		{"save \"\"\nsave 5 5\n", "5 5"},
	};
	char value[CONFIG_VALUE_MAX], error[ERROR_SIZE];
	int line;
	check_sets(cases, COUNT(cases), false);
	for (size_t i = 0; i < COUNT(files); i++) {
		struct config config = fresh();
		ck_assert_int_eq(parse(&config, files[i].text, strlen(files[i].text), &line, error),
				 CONFIG_OK);
		ck_assert_str_eq(shown(&config, "save", value), files[i].points);
		config_free(&config);
	}
}
END_TEST

START_TEST(there_are_sixteen_save_points_at_most)
{
	struct save_points points = {0};
	char text[8 * (SAVE_POINTS_MAX + 1)] = "";
	for (unsigned i = 0; i < SAVE_POINTS_MAX; i++)
		strncat(text, "60 1 ", sizeof(text) - strlen(text) - 1);
	ck_assert(save_points_set(&points, text));
	ck_assert_uint_eq(points.count, SAVE_POINTS_MAX);
	points = (struct save_points){0};
	strncat(text, "60 1", sizeof(text) - strlen(text) - 1);
	ck_assert(!save_points_set(&points, text));
	ck_assert_uint_eq(points.count, 0);
}
END_TEST

START_TEST(a_save_is_due_after_its_time_and_changes)
{
	struct save_points points = {0};
	ck_assert(save_points_set(&points, "300 1 60 100"));
	ck_assert_ptr_null(save_points_due(&points, 1000, 0));
	ck_assert_ptr_null(save_points_due(&points, 60, 100));
	ck_assert_ptr_eq(save_points_due(&points, 61, 100), &points.at[1]);
	ck_assert_ptr_null(save_points_due(&points, 300, 99));
	ck_assert_ptr_eq(save_points_due(&points, 301, 1), &points.at[0]);
}
END_TEST

START_TEST(memory_has_the_units_of_redis)
{
	static const struct set_case cases[] = {
		{"maxmemory", "0", CONFIG_OK, "0"},
		{"maxmemory", "100", CONFIG_OK, "100"},
		{"maxmemory", "100b", CONFIG_OK, "100"},
		{"maxmemory", "1k", CONFIG_OK, "1000"},
		{"maxmemory", "1kb", CONFIG_OK, "1024"},
		{"maxmemory", "1m", CONFIG_OK, "1000000"},
		{"maxmemory", "1mb", CONFIG_OK, "1048576"},
		{"maxmemory", "1g", CONFIG_OK, "1000000000"},
		{"maxmemory", "2GB", CONFIG_OK, "2147483648"},
		{"maxmemory", "1tb", CONFIG_BAD_VALUE, "argument must be a memory value"},
		{"maxmemory", "-1", CONFIG_BAD_VALUE, "argument must be a memory value"},
		{"maxmemory", "1 mb", CONFIG_BAD_VALUE, "argument must be a memory value"},
		{"maxmemory", "9223372036854775807", CONFIG_OK, "9223372036854775807"},
		{"maxmemory", "9223372036854775807k", CONFIG_BAD_VALUE, "memory value"},
		{"proto-max-bulk-len", "1mb", CONFIG_OK, "1048576"},
		{"proto-max-bulk-len", "1048575", CONFIG_BAD_VALUE, "between 1048576"},
	};
	check_sets(cases, COUNT(cases), true);
}
END_TEST

START_TEST(addresses_are_four_octets_and_a_prefix)
{
	static const struct set_case cases[] = {
		{"ip", "10.77.0.2/24", CONFIG_OK, "10.77.0.2/24"},
		{"ip", "192.168.255.1/1", CONFIG_OK, "192.168.255.1/1"},
		{"ip", "192.168.255.1/30", CONFIG_OK, "192.168.255.1/30"},
		{"ip", "192.168.255.1/31", CONFIG_OK, "192.168.255.1/31"},
		{"ip", "192.168.255.1/32", CONFIG_OK, "192.168.255.1/32"},
		{"ip", "192.168.255.1/33", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "192.168.255.1/0", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77.0.2", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77.0/24", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77.0.256/24", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77.0.2.3/24", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77..2/24", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77.0.-2/24", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "10.77.0.2/x", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "/24", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "fe80::1/64", CONFIG_BAD_VALUE, "link-local"},
		{"ip", "ff02::1/64", CONFIG_BAD_VALUE, "multicast"},
		{"ip", "2001:DB8:0::2/64", CONFIG_OK, "2001:db8::2/64"},
		{"ip", "fd00::2/129", CONFIG_BAD_VALUE, "prefix"},
		{"ip", "fd00::2/8 10.0.0.2/8", CONFIG_OK, "10.0.0.2/8 fd00::2/8"},
		{"ip", "fd00::2/8 fd00::3/8", CONFIG_BAD_VALUE, "at most one"},
		{"gateway", "fe80::1 10.0.0.1", CONFIG_OK, "10.0.0.1 fe80::1"},
		{"gateway", "fe80::1 fe80::2", CONFIG_BAD_VALUE, "at most one"},
		{"gateway", "10.77.0.1", CONFIG_OK, "10.77.0.1"},
		{"gateway", "", CONFIG_OK, ""},
		{"gateway", "10.77.0.1/24", CONFIG_BAD_VALUE, "address"},
		{"gateway", "router", CONFIG_BAD_VALUE, "address"},
	};
	check_sets(cases, COUNT(cases), true);
}
END_TEST

#define LIMITS(hard) "normal " hard " 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"

START_TEST(output_limits_are_read_in_groups_of_four)
{
	static const struct set_case cases[] = {
		{"client-output-buffer-limit", "normal 1mb 0 0", CONFIG_OK, LIMITS("1048576")},
		{"client-output-buffer-limit", "pubsub 1 1 1", CONFIG_OK,
		 "normal 0 0 0 slave 268435456 67108864 60 pubsub 1 1 1"},
		{"client-output-buffer-limit", "replica 1 1 1 normal 7 0 0 ", CONFIG_OK,
		 "normal 7 0 0 slave 1 1 1 pubsub 33554432 8388608 60"},
		{"client-output-buffer-limit", "replica 512mb 1kb 9", CONFIG_OK,
		 "normal 0 0 0 slave 536870912 1024 9 pubsub 33554432 8388608 60"},
		{"client-output-buffer-limit", "slave 0 0 4294967296", CONFIG_BAD_VALUE,
		 "Error in hard"},
		{"client-output-buffer-limit", "normal 1mb 0", CONFIG_BAD_VALUE,
		 "Wrong number of arguments"},
		{"client-output-buffer-limit", "normal 1mb 0 -1", CONFIG_BAD_VALUE,
		 "Error in hard"},
		{"client-output-buffer-limit", "normal x 0 0", CONFIG_BAD_VALUE, "Error in hard"},
		{"client-output-buffer-limit", "normal 1048576 1mb 9", CONFIG_OK,
		 "normal 1048576 1048576 9 slave 268435456 67108864 60 pubsub 33554432 8388608 60"},
		{"client-output-buffer-limit", "master 1 1 1", CONFIG_BAD_VALUE,
		 "Invalid client class"},
	};
	check_sets(cases, COUNT(cases), false);
}
END_TEST

START_TEST(config_set_refuses_at_once_what_would_not_happen)
{
	static const struct set_case cases[] = {
		{"lua-enable-deprecated-api", "yes", CONFIG_REFUSED,
		 "use lua-enable-deprecated-api no"},
		{"lua-enable-deprecated-api", "no", CONFIG_OK, "no"},
		{"tls-auto-reload-interval", "60", CONFIG_OK, "60"},
		{"tls-auth-clients-user", "cn", CONFIG_OK, "CN"},
		{"maxmemory-clients", "5%", CONFIG_OK, "5%"},
		{"maxmemory-clients", "0%", CONFIG_OK, "0"},
		{"list-compress-depth", "1", CONFIG_OK, "1"},
		{"oom-score-adj", "relative", CONFIG_OK, "yes"},
		{"locale-collate", "C.UTF-8", CONFIG_OK, "C.UTF-8"},
		{"locale-collate", "en_US.UTF-8", CONFIG_REFUSED, "use locale-collate C"},
		/* No value has a meaning. */
		{"lazyfree-lazy-expire", "yes", CONFIG_OK, "yes"},
		{"no-such-thing", "1", CONFIG_UNKNOWN, "unknown directive 'no-such-thing'"},
		{"", "1", CONFIG_UNKNOWN, "unknown directive ''"},
	};
	check_sets(cases, COUNT(cases), false);
}
END_TEST

struct start_case {
	const char *text;
	enum config_result result;
	uint32_t line;
	const char *expected;
};

static void
check_starts(const struct start_case *cases, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		struct config config = fresh();
		struct config_problem problem = {0};
		char text[256], error[ERROR_SIZE] = "";
		int line;
		snprintf(text, sizeof(text), "ip 10.0.0.2/24\n%s", cases[i].text);
		ck_assert_int_eq(parse(&config, text, strlen(text), &line, error), CONFIG_OK);
		bool refused = config_next_problem(&config, &problem);
		const char *reason = refused ? problem.reason : "";
		ck_assert_msg(problem.result == cases[i].result, "%s: %s", cases[i].text, reason);
		check_error(problem.result, reason, cases[i].expected);
		ck_assert_uint_eq(problem.place.line, cases[i].line);
		config_free(&config);
	}
}

START_TEST(the_ports_of_both_transports_are_judged_together)
{
	static const struct start_case cases[] = {
		{"tls-port 7000\nport 0", CONFIG_OK, 0, ""},
		{"unixsocket /tmp/s\nport 0", CONFIG_OK, 0, ""},
		{"tls-port 6379", CONFIG_BAD_VALUE, 0, "are the same"},
		{"port 0", CONFIG_BAD_VALUE, 0, "not listen anywhere"},
		{"tls-port 7000\nport 0\ncluster-enabled yes", CONFIG_BAD_VALUE, 0,
		 "needs tls-cluster"},
		{"tls-cluster yes\ncluster-enabled yes", CONFIG_BAD_VALUE, 0, "set tls-port"},
		{"tls-port 60000\ntls-cluster yes\ncluster-enabled yes", CONFIG_BAD_VALUE, 0,
		 "55535"},
		{"tls-port 16379\ncluster-enabled yes", CONFIG_BAD_VALUE, 0, "a port of its own"},
		{"tls-port 1\nlcore-ports 7001\ncluster-enabled yes", CONFIG_BAD_VALUE, 0,
		 "support TLS"},
	};
	check_starts(cases, COUNT(cases));
}
END_TEST

/* Judged as a whole: the refusal names the line that counts, and a later line takes an earlier one
 * back. */
START_TEST(a_start_is_judged_on_the_final_values)
{
	static const struct start_case cases[] = {
		{"", CONFIG_OK, 0, ""},
		{"lua-enable-deprecated-api yes", CONFIG_REFUSED, 2,
		 "use lua-enable-deprecated-api no"},
		{"lua-enable-deprecated-api yes\nlua-enable-deprecated-api no", CONFIG_OK, 0, ""},
		{"lua-enable-deprecated-api no\n\nlua-enable-deprecated-api yes", CONFIG_REFUSED, 4,
		 "lua-enable-deprecated-api"},
		{"replicaof 10.0.0.3 6379", CONFIG_OK, 0, ""},
		{"replicaof 10.0.0.3 6379\ncluster-enabled yes", CONFIG_BAD_VALUE, 0,
		 "CLUSTER REPLICATE"},
		{"slaveof 10.0.0.3 6379\nreplicaof no one", CONFIG_OK, 0, ""},
		{"supervised upstart", CONFIG_OK, 0, ""},
		{"supervised systemd", CONFIG_OK, 0, ""},
		{"server_cpulist 0-3", CONFIG_OK, 0, ""},
		{"hash-seed x", CONFIG_REFUSED, 2, "remove hash-seed"},
		{"databases 16\nslowlog-entry-max-argc 64", CONFIG_OK, 0, ""},
		{"port 60000", CONFIG_OK, 0, ""},
		{"port 60000\ncluster-enabled yes", CONFIG_BAD_VALUE, 0, "up to 55535"},
		{"port 55535\ncluster-enabled yes", CONFIG_OK, 0, ""},
		{"port 60000\ncluster-enabled yes\ncluster-port 7000", CONFIG_OK, 0, ""},
		{"sentinel-port 26379", CONFIG_BAD_VALUE, 0, "needs replica-set"},
		{"replica-set s a:1 b:1 c:1\nport 45535", CONFIG_OK, 0, ""},
		{"replica-set s a:1 b:1 c:1\nport 45536", CONFIG_BAD_VALUE, 0, "up to 45535"},
		{"replica-set s a:1 b:1 c:1\nport 45536\nsentinel-port 0", CONFIG_OK, 0, ""},
		{"replica-set s a:1 b:1 c:1\nsentinel-port 6379", CONFIG_BAD_VALUE, 0,
		 "must differ"},
		{"replica-set s a:1 b:1 c:1\nsentinel-port 16379", CONFIG_BAD_VALUE, 0,
		 "must differ"},
		{"lcore-ports 7001", CONFIG_BAD_VALUE, 0, "requires cluster mode"},
		{"lcore-ports 7001\ncluster-enabled yes", CONFIG_OK, 0, ""},
		{"lcore-ports 6365\ncluster-enabled yes", CONFIG_BAD_VALUE, 0,
		 "exclude port"}, /* to 6379 */
		{"lcore-ports 6364\ncluster-enabled yes", CONFIG_OK, 0, ""},
		{"lcore-ports 16379\ncluster-enabled yes", CONFIG_BAD_VALUE, 0, "cluster-port"},
		{"lcore-ports 57329\ncluster-enabled yes", CONFIG_OK, 0, ""},
		{"lcore-ports 57330\ncluster-enabled yes", CONFIG_BAD_VALUE, 0, "up to 57343"},
		{"gateway 10.0.0.1", CONFIG_OK, 0, ""},
		{"gateway 10.0.1.1", CONFIG_BAD_VALUE, 0, "gateway is not in"},
		{"ip 10.0.0.2/31\ngateway 10.0.0.3", CONFIG_OK, 0, ""},
		{"ip 10.0.0.2/31\ngateway 10.0.0.1", CONFIG_BAD_VALUE, 0, "gateway is not in"},
		{"ip 10.0.0.2/32\ngateway 10.0.1.1", CONFIG_OK, 0, ""},
		{"ip 10.0.0.2/32\ngateway 10.0.0.2", CONFIG_BAD_VALUE, 0, "set gateway"},
		{"ip 10.0.0.2/32", CONFIG_BAD_VALUE, 0, "set gateway"},
		{"ip \"\"", CONFIG_OK, 0, ""},
	};
	check_starts(cases, COUNT(cases));
	struct config config = fresh();
	struct config_problem problem = {0};
	ck_assert(!config_next_problem(&config, &(struct config_problem){0}));
	config.vlan = 7;
	ck_assert(config_next_problem(&config, &problem));
	ck_assert_int_eq(problem.result, CONFIG_BAD_VALUE);
	check_error(problem.result, problem.reason, "ip is missing");
	config_free(&config);
}
END_TEST

/* Redis: one directive with two names, shown under the one that was asked for. */
START_TEST(an_alias_is_the_same_directive)
{
	static const char *const pairs[][3] = {
		{"slave-read-only", "replica-read-only", "no"},
		{"slave-serve-stale-data", "replica-serve-stale-data", "no"},
		{"slave-ignore-maxmemory", "replica-ignore-maxmemory", "no"},
		{"cluster-slave-no-failover", "cluster-replica-no-failover", "yes"},
		{"cluster-slave-validity-factor", "cluster-replica-validity-factor", "3"},
		{"repl-ping-slave-period", "repl-ping-replica-period", "3"},
		{"min-slaves-to-write", "min-replicas-to-write", "3"},
		{"min-slaves-max-lag", "min-replicas-max-lag", "3"},
		{"slave-priority", "replica-priority", "3"},
		{"slave-announce-ip", "replica-announce-ip", "10.1.1.1"},
		{"slave-announce-port", "replica-announce-port", "3"},
		{"hash-max-ziplist-entries", "hash-max-listpack-entries", "3"},
		{"primaryauth", "masterauth", "secret"},
	};
	for (size_t i = 0; i < COUNT(pairs); i++)
		for (unsigned set = 0; set < 2; set++) {
			struct config config = fresh();
			char error[ERROR_SIZE], value[CONFIG_VALUE_MAX];
			ck_assert_int_eq(
				config_set(&config, pairs[i][set], pairs[i][2], false, error),
				CONFIG_OK);
			ck_assert_str_eq(shown(&config, pairs[i][0], value), pairs[i][2]);
			ck_assert_str_eq(shown(&config, pairs[i][1], value), pairs[i][2]);
			config_free(&config);
		}
	struct config config = fresh();
	char error[ERROR_SIZE];
	ck_assert_int_eq(config_set(&config, "min-slaves-to-write", "2", false, error), CONFIG_OK);
	ck_assert_uint_eq(config.min_replicas_to_write, 2);
	config_free(&config);
}
END_TEST

/* Texts of redis-server 7.0.15. */
START_TEST(texts_with_a_form_are_checked)
{
	static const struct set_case cases[] = {
		{"dbfilename", "a/b", CONFIG_BAD_VALUE,
		 "dbfilename can't be a path, just a filename"},
		{"dbfilename", "/a", CONFIG_BAD_VALUE, "just a filename"},
		{"dbfilename", "a.rdb", CONFIG_OK, "a.rdb"},
		{"appendfilename", "", CONFIG_BAD_VALUE, "appendfilename can't be empty"},
		{"cluster-announce-ip", "10.0.0.3 x", CONFIG_BAD_VALUE, "expected an address"},
		{"cluster-announce-ip", "a234567890123456789012345678901234567890123456",
		 CONFIG_BAD_VALUE, "at most 45"},
		{"cluster-announce-ip", "fe80::1", CONFIG_OK, "fe80::1"},
		{"cluster-announce-hostname", "a b", CONFIG_BAD_VALUE,
		 "Hostnames may only contain"},
		{"cluster-announce-hostname", "a_b", CONFIG_BAD_VALUE,
		 "Hostnames may only contain"},
		{"cluster-announce-hostname", "node-1.example", CONFIG_OK, "node-1.example"},
		{"cluster-preferred-endpoint-type", "foo", CONFIG_BAD_VALUE,
		 "argument(s) must be one of the following: ip, hostname, unknown-endpoint"},
		{"cluster-preferred-endpoint-type", "Hostname", CONFIG_OK, "hostname"},
		{"loglevel", "WARNING", CONFIG_OK, "warning"},
		{"latency-tracking-info-percentiles", "foo 200", CONFIG_BAD_VALUE,
		 "Invalid latency-tracking-info-percentiles parameters"},
		{"latency-tracking-info-percentiles", "50 200", CONFIG_BAD_VALUE,
		 "between [0.0,100.0]"},
		{"latency-tracking-info-percentiles", "nan", CONFIG_BAD_VALUE, "percentiles"},
		{"latency-tracking-info-percentiles", "", CONFIG_OK, ""},
		{"oom-score-adj-values", "0 200", CONFIG_BAD_VALUE, "wrong number of arguments"},
		{"oom-score-adj-values", "0 200 2001", CONFIG_BAD_VALUE, "between -2000 and 2000"},
		{"shutdown-on-sigterm", "save now", CONFIG_OK, "save now"},
		{"shutdown-on-sigterm", "save nosave", CONFIG_BAD_VALUE, "simultaneously"},
		{"shutdown-on-sigterm", "soon", CONFIG_BAD_VALUE,
		 "default, save, nosave, now, force"},
		{"appendfsync", "sometimes", CONFIG_BAD_VALUE, "everysec, always, no"},
		{"databases", "foo", CONFIG_BAD_VALUE, "parsed into an integer"},
		{"io-threads", "-3", CONFIG_BAD_VALUE, "between 1 and 256"},
		{"supervised", "foo", CONFIG_BAD_VALUE, "upstart, systemd, auto, no"},
	};
	check_sets(cases, COUNT(cases), true);
}
END_TEST

START_TEST(dir_and_dbfilename_are_protected)
{
	static const char *const names[] = {"dir", "dbfilename"};
	static const struct {
		const char *enabled;
		enum config_result result;
	} cases[] = {{"no", CONFIG_PROTECTED}, {"local", CONFIG_PROTECTED}, {"yes", CONFIG_OK}};
	for (size_t i = 0; i < COUNT(cases) * COUNT(names); i++) {
		struct config config = fresh();
		char error[ERROR_SIZE];
		const char *own;
		ck_assert_int_eq(config_set(&config, "enable-protected-configs",
					    cases[i / 2].enabled, true, error),
				 CONFIG_OK);
		ck_assert_int_eq(config_find(&config, span_of(names[i % 2]), &own),
				 cases[i / 2].result);
		config_free(&config);
	}
}
END_TEST

START_TEST(tls_replication_follows_tls_cluster_unless_it_is_given)
{
	static const struct {
		const char *text;
		bool at_start, after_switch; /* of tls-cluster, by CONFIG SET */
	} cases[] = {
		{"cluster-enabled yes", false, true},
		{"tls-cluster yes\ncluster-enabled yes", true, false},
		{"tls-replication no\ncluster-enabled yes\ntls-cluster yes", false, false},
		{"cluster-enabled yes\ntls-cluster yes\ntls-replication yes", true, true},
		{"tls-cluster yes", false, false}, /* it is for MIGRATE alone */
	};
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct config config = fresh();
		char text[256], error[ERROR_SIZE];
		int line;
		snprintf(text, sizeof(text), "tls-port 6380\n%s", cases[i].text);
		ck_assert_int_eq(parse(&config, text, strlen(text), &line, error), CONFIG_OK);
		ck_assert_msg(config.tls_replication == cases[i].at_start, "%s", text);
		const char *other = config.tls_cluster ? "no" : "yes";
		ck_assert_int_eq(config_set(&config, "tls-cluster", other, false, error),
				 CONFIG_OK);
		ck_assert_msg(config.tls_replication == cases[i].after_switch, "%s", text);
		size_t len = config_rewrite(&config, "", 0, text, sizeof(text) - 1);
		ck_assert_uint_lt(len, sizeof(text));
		text[len] = '\0';
		ck_assert((strstr(text, "tls-replication") != NULL) ==
			  (strstr(cases[i].text, "tls-replication") != NULL));
		config_free(&config);
	}
}
END_TEST

START_TEST(who_is_served_follows_from_protected_mode_and_the_password)
{
	static const struct {
		const char *text;
		bool is_protected;
		const char *warning; /* NULL: none */
	} cases[] = {
		{"", true, "Set requirepass"},
		{"protected-mode no", false, NULL},
		{"requirepass x", false, NULL},
		{"protected-mode yes", true, "Set requirepass"},
		{"protected-mode yes\nrequirepass x", false, NULL},
		{"requirepass x\ncluster-enabled yes", false, NULL},
		{"requirepass x\ncluster-enabled yes\ninterface eth0", false, NULL},
	};
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct config config = fresh();
		struct config_place place;
		char text[256], error[ERROR_SIZE], warning[CONFIG_WARNING_MAX];
		int line;
		snprintf(text, sizeof(text), "ip 10.0.0.2/24\n%s", cases[i].text);
		ck_assert_int_eq(parse(&config, text, strlen(text), &line, error), CONFIG_OK);
		config_protect_by_default(&config);
		ck_assert_msg(config_is_protected(&config) == cases[i].is_protected, "%s", text);
		size_t next = config_warning(&config, 0, &place, warning);
		ck_assert_msg((next != 0) == (cases[i].warning != NULL), "%s", text);
		if (next != 0) {
			check_error(CONFIG_REFUSED, warning, cases[i].warning);
			ck_assert_uint_eq(config_warning(&config, next, &place, warning), 0);
		}
		config_free(&config);
	}
}
END_TEST

START_TEST(an_ipv6_gateway_is_link_local_or_in_the_prefix)
{
	static const char *const cases[][2] = {
		{"ip fd00::2/64\ngateway fe80::1", NULL},
		{"ip fd00::2/128\ngateway fd01::1", NULL},
		{"ip fd00::2/64\ngateway fd01::1", "gateway is not in"},
		{"ip fd00::2/128", "set gateway"},
		{"ip 10.0.0.2/24\ngateway fe80::1", "that ip lacks"},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct config config = fresh();
		char error[ERROR_SIZE];
		int line;
		ck_assert_int_eq(parse(&config, cases[i][0], strlen(cases[i][0]), &line, error),
				 CONFIG_OK);
		enum config_result result = config_check_networks(&config, error);
		ck_assert_int_eq(result, cases[i][1] != NULL ? CONFIG_BAD_VALUE : CONFIG_OK);
		if (cases[i][1] != NULL)
			check_error(result, error, cases[i][1]);
		config_free(&config);
	}
}
END_TEST

START_TEST(a_value_that_has_no_effect_is_warned_of)
{
	static const char text[] = "protected-mode no\nslowlog-entry-max-argc 64\n";
	struct config config = fresh();
	struct config_place place;
	char error[ERROR_SIZE], warning[CONFIG_WARNING_MAX], value[CONFIG_VALUE_MAX];
	int line;
	ck_assert_int_eq(parse(&config, text, strlen(text), &line, error), CONFIG_OK);
	size_t at = config_warning(&config, 0, &place, warning);
	ck_assert_ptr_nonnull(strstr(warning, "slowlog-entry-max-argc 64 has no effect"));
	ck_assert_uint_eq(place.line, 2);
	ck_assert_uint_eq(config_warning(&config, at, &place, warning), 0);
	ck_assert_str_eq(shown(&config, "slowlog-entry-max-argc", value), "32");
	config_free(&config);
}
END_TEST

START_TEST(what_is_fixed_at_start_cannot_be_set_later)
{
	static const struct set_case cases[] = {
		{"port", "7000", CONFIG_OK, "7000"},
		{"ip", "10.0.0.1/24", CONFIG_IMMUTABLE, "immutable"},
		{"idle-mode", "busy", CONFIG_IMMUTABLE, "immutable"},
		{"profile", "ice", CONFIG_IMMUTABLE, "immutable"},
		/* One that is only stored. */
		{"tcp-backlog", "5", CONFIG_IMMUTABLE, "immutable"},
		{"maxmemory", "1mb", CONFIG_OK, "1048576"},
		/* One that is only stored. */
		{"lfu-log-factor", "7", CONFIG_OK, "7"},
	};
	check_sets(cases, COUNT(cases), false);
}
END_TEST

START_TEST(texts_are_taken_up_to_their_limit)
{
	static const char *const names[] = {"masteruser",
					    "ignore-warnings"}; /* live; only stored */
	char text[A_LONG_TEXT_MAX], error[ERROR_SIZE], value[CONFIG_VALUE_MAX];
	for (size_t i = 0; i < COUNT(names); i++) {
		struct config config = fresh();
		memset(text, 'x', sizeof(text));
		text[CONFIG_TEXT_MAX - 1] = '\0';
		ck_assert_int_eq(config_set(&config, names[i], text, false, error), CONFIG_OK);
		ck_assert_str_eq(shown(&config, names[i], value), text);
		text[CONFIG_TEXT_MAX - 1] = 'x';
		text[CONFIG_TEXT_MAX] = '\0';
		ck_assert_int_eq(config_set(&config, names[i], text, false, error),
				 CONFIG_BAD_VALUE);
		ck_assert_str_eq(error, "argument is too long");
		ck_assert_uint_eq(strlen(shown(&config, names[i], value)), CONFIG_TEXT_MAX - 1);
		config_free(&config);
	}
}
END_TEST

START_TEST(every_directive_takes_what_it_shows)
{
	struct config config = fresh();
	const char *name, *other;
	char value[CONFIG_VALUE_MAX], again[CONFIG_VALUE_MAX], error[ERROR_SIZE];
	size_t count = 0;
	for (size_t at = 0; (at = config_next(&config, SPAN("*"), at, &name, value)) != 0;
	     count++) {
		ck_assert_msg(config_set(&config, name, value, true, error) == CONFIG_OK,
			      "%s '%s': %s", name, value, error);
		ck_assert_str_eq(shown(&config, name, again), value);
		/* No name twice, whatever its case. */
		size_t first = config_next(&config, span_of(name), 0, &other, again);
		ck_assert_uint_eq(config_next(&config, span_of(name), first, &other, again), 0);
	}
	ck_assert_uint_gt(count, DIRECTIVES_MIN);
	config_free(&config);
}
END_TEST

START_TEST(a_copy_changes_alone)
{
	struct config one = fresh(), two;
	char error[ERROR_SIZE], value[CONFIG_VALUE_MAX];
	ck_assert(config_copy(&two, &one));
	ck_assert_int_eq(config_set(&two, "maxmemory", "7mb", false, error), CONFIG_OK);
	ck_assert_int_eq(config_set(&two, "masteruser", "me", false, error), CONFIG_OK);
	ck_assert_str_eq(shown(&one, "maxmemory", value), "0");
	ck_assert_str_eq(shown(&one, "masteruser", value), "");
	config_free(&one);
	ck_assert_str_eq(shown(&two, "masteruser", value), "me");
	config_free(&two);
}
END_TEST

/* ---- redis.conf ---- */

struct text_case {
	const char *text;
	enum config_result result;
	int line; /* where it failed */
	const char *name, *expected;
};

/* Parsed from a heap block of exactly its size. */
static void
check_text(const struct text_case *c)
{
	struct config config = fresh();
	char error[ERROR_SIZE] = "", value[CONFIG_VALUE_MAX];
	size_t len = strlen(c->text);
	char *copy = malloc(len + (len == 0));
	int line = 0;
	ck_assert_ptr_nonnull(copy);
	memcpy(copy, c->text, len);
	enum config_result result = parse(&config, copy, len, &line, error);
	free(copy);
	ck_assert_msg(result == c->result, "%s: %d: %s", c->text, result, error);
	check_error(result, error, c->expected);
	if (result == CONFIG_OK)
		ck_assert_str_eq(shown(&config, c->name, value), c->expected);
	else
		ck_assert_int_eq(line, c->line);
	config_free(&config);
}

START_TEST(a_text_is_read_line_by_line)
{
	static const struct text_case cases[] = {
		{"", CONFIG_OK, 0, "port", "6379"},
		{"port 7000", CONFIG_OK, 0, "port", "7000"},
		{"port 7000\n", CONFIG_OK, 0, "port", "7000"},
		{"port 7000\r\n", CONFIG_OK, 0, "port", "7000"},
		{"# port 1\n\n   \n\tport\t7000  \n", CONFIG_OK, 0, "port", "7000"},
		{"port 1\nport 2\n", CONFIG_OK, 0, "port", "2"},
		{"requirepass \"a b\"\n", CONFIG_OK, 0, "requirepass", "a b"},
		{"requirepass 'a b'\n", CONFIG_OK, 0, "requirepass", "a b"},
		{"requirepass \"\"\n", CONFIG_OK, 0, "requirepass", ""},
		{"requirepass \"\\x41\\n\\t\\\"\\\\\\q\"", CONFIG_OK, 0, "requirepass",
		 "A\n\t\"\\q"},
		{"requirepass a#b", CONFIG_OK, 0, "requirepass", "a#b"},
		{"latency-tracking-info-percentiles 1  2\t3", CONFIG_OK, 0,
		 "latency-tracking-info-percentiles", "1 2 3"},
		{"\n\nport x\n", CONFIG_BAD_VALUE, 3, NULL, "integer"},
		{"port 1\nnothing 2\nport x\n", CONFIG_UNKNOWN, 2, NULL, "'nothing'"},
		{"requirepass", CONFIG_BAD_VALUE, 1, NULL, "wrong number of arguments"},
		{"requirepass secret # prod", CONFIG_BAD_VALUE, 1, NULL,
		 "wrong number of arguments"},
		{"dir /a b", CONFIG_BAD_VALUE, 1, NULL, "wrong number of arguments"},
		{"requirepass \"a\"b", CONFIG_OK, 0, "requirepass", "ab"},
		{"requirepass a\"b c\"", CONFIG_OK, 0, "requirepass", "ab c"},
		{"requirepass a'\"'", CONFIG_OK, 0, "requirepass", "a\""},
		{"requirepass it's", CONFIG_BAD_VALUE, 1, NULL, "unbalanced quotes"},
		{"requirepass \fa\fb", CONFIG_OK, 0, "requirepass", "a\fb"},
		{"save 1 2\nsave", CONFIG_OK, 0, "save", "1 2"},
		{"save", CONFIG_OK, 0, "save", ""},
		{"requirepass 'a\\'b'", CONFIG_OK, 0, "requirepass", "a'b"},
		{"bind  10.0.0.1\t127.0.0.1 ", CONFIG_OK, 0, "bind", "10.0.0.1 127.0.0.1"},
		{"list-max-ziplist-entries 512\nlua-replicate-commands yes\nport 7", CONFIG_OK, 0,
		 "port", "7"},
		{"rename-command CONFIG", CONFIG_BAD_VALUE, 1, NULL, "wrong number of arguments"},
		{"user default on nopass ~* &* +@all", CONFIG_OK, 0, "port",
		 /* Redis's REWRITE. */
		 "6379"},
		{"user default on nopass sanitize-payload ~* &* alldbs +@all", CONFIG_OK, 0, "port",
		 "6379"},
		{"client-output-buffer-limit normal 2mb 1mb 9 replica 0 0 0 pubsub 0 0 0",
		 CONFIG_OK, 0, "client-output-buffer-limit",
		 "normal 2097152 1048576 9 slave 0 0 0 pubsub 0 0 0"},
		{"save 1 2\nsave 3 4\nsave 1 2 5 6", CONFIG_OK, 0, "save", "1 2 3 4 5 6"},
		{"user", CONFIG_BAD_VALUE, 1, NULL, "wrong number of arguments"},
		{"user alice \">a\\x00on\"", CONFIG_BAD_VALUE, 1, NULL, "zero byte"},
		{"include", CONFIG_NO_FEATURE, 1, NULL, "include"},
		/* as editors save files */
		{"\xef\xbb\xbfport 7000\n", CONFIG_OK, 0, "port", "7000"},
		{"port 7000\rhz 7\r", CONFIG_OK, 0, "hz", "7"},
		{"port 7000\r\nhz 7\r\n", CONFIG_OK, 0, "hz", "7"},
		{"port 7000\r\nhz x\r\n", CONFIG_BAD_VALUE, 2, NULL, "integer"},
		{"port 7000 \t \v\f\n", CONFIG_OK, 0, "port", "7000"},
		{"\xff\xfe#", CONFIG_BAD_VALUE, 1, NULL, "save it as UTF-8"},
		{"requirepass \"a", CONFIG_BAD_VALUE, 1, NULL, "unbalanced quotes"},
		{"requirepass 'a", CONFIG_BAD_VALUE, 1, NULL, "unbalanced quotes"},
		{"requirepass \"a\\", CONFIG_BAD_VALUE, 1, NULL, "unbalanced quotes"},
		{"masteruser \"\\x00\"", CONFIG_BAD_VALUE, 1, NULL, "zero byte"},
	};
	for (size_t i = 0; i < COUNT(cases); i++)
		check_text(&cases[i]);
}
END_TEST

START_TEST(a_line_may_be_as_long_as_a_value)
{
	char text[CONFIG_VALUE_MAX + 32] = "masteruser ";
	size_t head = strlen(text);
	memset(text + head, 'x', CONFIG_TEXT_MAX - 1);
	check_text(&(struct text_case){text, CONFIG_OK, 0, "masteruser", text + head});
	memset(text + head, 'x', CONFIG_VALUE_MAX);
	check_text(&(struct text_case){text, CONFIG_BAD_VALUE, 1, NULL, "too long"});
}
END_TEST

/* redis-server keeps every byte, and writes them back. */
START_TEST(a_password_has_any_bytes_and_any_length)
{
	static const char *const names[] = {"requirepass", "masterauth"};
	static char file[32768];
	uint8_t bytes[3 * CONFIG_VALUE_MAX];
	char error[ERROR_SIZE], value[CONFIG_VALUE_MAX];
	int line;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)i;
	for (size_t i = 0; i < COUNT(names); i++) {
		struct config config = fresh(), copy, read = fresh();
		ck_assert_int_eq(config_set_bytes(&config, names[i],
						  (struct span){bytes, sizeof(bytes)}, false,
						  error),
				 CONFIG_OK);
		ck_assert(config_copy(&copy, &config));
		config_free(&config);
		size_t len = config_rewrite(&copy, "", 0, file, sizeof(file));
		ck_assert_uint_lt(len, sizeof(file));
		ck_assert_int_eq(parse(&read, file, len, &line, error), CONFIG_OK);
		struct span whole =
			config_whole_value(&read, names[i], shown(&read, names[i], value));
		ck_assert_uint_eq(whole.len, sizeof(bytes));
		ck_assert_mem_eq(whole.at, bytes, sizeof(bytes));
		config_free(&copy);
		config_free(&read);
	}
}
END_TEST

/* ---- arguments ---- */

START_TEST(arguments_are_names_and_the_words_behind_them)
{
	static const struct {
		char *argv[6];
		int argc;
		enum config_result result;
		const char *name, *expected;
	} cases[] = {
		{{"--port", "7000"}, 2, CONFIG_OK, "port", "7000"},
		{{"--port", "1", "--port", "2"}, 4, CONFIG_OK, "port", "2"},
		{{"--save", "", "--port", "7000"}, 4, CONFIG_OK, "port", "7000"},
		{{"--slowlog-log-slower-than", "-1"},
		 2,
		 CONFIG_OK,
		 "slowlog-log-slower-than",
		 "-1"},
		{{"--latency-tracking-info-percentiles", "1", "2"},
		 3,
		 CONFIG_OK,
		 "latency-tracking-info-percentiles",
		 "1 2"},
		{{"port", "7000"}, 2, CONFIG_UNKNOWN, NULL, "options are --name value"},
		{{"--port"}, 1, CONFIG_BAD_VALUE, NULL, "--port: "},
		{{"--nothing", "1"}, 2, CONFIG_UNKNOWN, NULL, "unknown directive 'nothing'"},
		{{"--include", "a"},
		 2,
		 CONFIG_NO_FEATURE,
		 NULL,
		 "--include: include takes one file"},
		{{"--requirepass", "--x"}, 2, CONFIG_OK, "requirepass", "--x"},
		{{"--port 7000", "--hz", "7"}, 3, CONFIG_OK, "port", "7000"},
		{{"--save", "--port", "7000"}, 3, CONFIG_OK, "save", ""},
		{{"--port", "1", "2"}, 3, CONFIG_BAD_VALUE, NULL, "wrong number of arguments"},
	};
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct config config = fresh();
		char error[ERROR_SIZE], value[CONFIG_VALUE_MAX];
		enum config_result result =
			config_parse_args(&config, cases[i].argc, cases[i].argv, error);
		ck_assert_msg(result == cases[i].result, "case %zu: %d", i, result);
		check_error(result, error, cases[i].expected);
		if (result == CONFIG_OK)
			ck_assert_str_eq(shown(&config, cases[i].name, value), cases[i].expected);
		config_free(&config);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"config", numbers_and_words_are_taken_in_range_only, memory_has_the_units_of_redis,
		addresses_are_four_octets_and_a_prefix, output_limits_are_read_in_groups_of_four,
		save_points_are_pairs, there_are_sixteen_save_points_at_most,
		a_save_is_due_after_its_time_and_changes,
		config_set_refuses_at_once_what_would_not_happen,
		the_ports_of_both_transports_are_judged_together,
		a_start_is_judged_on_the_final_values, an_alias_is_the_same_directive,
		texts_with_a_form_are_checked, dir_and_dbfilename_are_protected,
		tls_replication_follows_tls_cluster_unless_it_is_given,
		who_is_served_follows_from_protected_mode_and_the_password,
		an_ipv6_gateway_is_link_local_or_in_the_prefix,
		a_value_that_has_no_effect_is_warned_of, what_is_fixed_at_start_cannot_be_set_later,
		texts_are_taken_up_to_their_limit, every_directive_takes_what_it_shows,
		a_copy_changes_alone, a_text_is_read_line_by_line, a_line_may_be_as_long_as_a_value,
		a_password_has_any_bytes_and_any_length,
		arguments_are_names_and_the_words_behind_them);
}
