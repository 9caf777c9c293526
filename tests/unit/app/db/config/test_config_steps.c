/* tests/unit/app/db/config/test_config_steps.c - a directive whose row lacks a bit of enum
 * config_step would be accepted by CONFIG SET, and have no effect. */
#include <regex.h>
#include <stdcountof.h>
#include <unistd.h>

#include "app/db/config/config_table.h"
#include "app/db/config/ports.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

constexpr size_t SOURCE_MAX = 1 << 17;

/* Each directive accepts at least one of these, or of its own words, that is not its default. */
static const char *const values[] = {
	"yes",          "no",           "0",   "1",       "2",    "1000",
	"2097152",      "KEA",          "1 1", "1.2.3.4", "save", "cpu",
	"volatile-lru", "normal 1 1 1", "999",
};

/* Assigning a whole struct may leave any bytes in its padding. */
static void
clear_padding(struct collection_rules *rules)
{
	size_t from = offsetof(struct collection_rules, intset_entries_max) +
		      sizeof(rules->intset_entries_max);
	memset((char *)rules + from, 0,
	       offsetof(struct collection_rules, stream_node_bytes) - from);
}

/* Sets the value, takes the steps of the row, and checks that the others had nothing to do. Returns
 * whether the directive has changed. */
static bool
try_value(struct server *server, const struct directive *row, const char *value)
{
	static struct server before;
	char error[CONFIG_ERROR_MAX], old_value[CONFIG_VALUE_MAX], new_value[CONFIG_VALUE_MAX];
	uint16_t old_ports[CONFIG_PORTS_MAX] = {}, new_ports[CONFIG_PORTS_MAX] = {};
	struct config *config = &server->config;
	config_show(config, row, old_value);
	config_listening_ports(config, 0, 0, 1, old_ports);
	if (config_set(config, row->name, value, false, error) != CONFIG_OK)
		return false;
	config_listening_ports(config, 0, 0, 1, new_ports);
	ck_assert_msg((row->steps & (APPLY_LISTENERS | APPLY_TLS)) ||
			      memcmp(old_ports, new_ports, sizeof(old_ports)) == 0,
		      "%s lacks APPLY_LISTENERS", row->name);

	server_config_changed(server, config_steps(span_of(row->name)));
	clear_padding(&server->rules);
	memcpy(&before, server, sizeof(before));
	server_config_changed(server, APPLY_SERVER);
	clear_padding(&server->rules);
	memcpy(&before.memory, &server->memory, sizeof(before.memory)); /* has no bit */
	ck_assert_msg(memcmp((const char *)&before, (const char *)server, sizeof(before)) == 0,
		      "%s lacks APPLY_SERVER", row->name);
	config_show(config, row, new_value);
	return strcmp(old_value, new_value) != 0;
}

static bool
try_values(struct server *server, const struct directive *row)
{
	char word[CONFIG_VALUE_MAX];
	bool changed = false;
	for (size_t i = 0; i < countof(values); i++)
		changed |= try_value(server, row, values[i]);
	for (const char *at = row->words; at != nullptr && *at != '\0'; at += strspn(at, ", ")) {
		size_t len = strcspn(at, ",");
		snprintf(word, sizeof(word), "%.*s", (int)len, at);
		changed |= try_value(server, row, word);
		at += len;
	}
	try_value(server, row, row->initial); /* so that it cannot hide the effect of another one */
	return changed;
}

START_TEST(the_steps_of_a_row_have_the_effect_of_all_steps)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	server->config.cluster_enabled = true; /* for cluster-slot-stats-enabled */
	for (size_t i = 0; i < config_table_count; i++) {
		const struct directive *row = &config_table[i];
		/* Of replica-set, only the addresses can change. */
		if (row->field != nullptr && !(row->flags & FIXED) && row->kind != KIND_REPLICA_SET)
			ck_assert_msg(try_values(server, row), "add a value for %s", row->name);
	}
	server_fixture_close(d);
}
END_TEST

static bool
file_reads(const char *path, const char *field)
{
	static char source[SOURCE_MAX];
	char pattern[128];
	regex_t reads;
	FILE *file = fopen(path, "r");
	ck_assert_ptr_nonnull(file);
	size_t len = fread(source, 1, sizeof(source), file);
	ck_assert_uint_lt(len, sizeof(source));
	source[len] = '\0';
	fclose(file);
	snprintf(pattern, sizeof(pattern), "(config|changed|to)->%s[^a-z_]", field);
	ck_assert_int_eq(regcomp(&reads, pattern, REG_EXTENDED | REG_NOSUB), 0);
	bool found = regexec(&reads, source, 0, nullptr, 0) == 0;
	regfree(&reads);
	return found;
}

static bool
listeners_read(const char *field)
{
	return file_reads("node/loop/listeners.c", field) ||
	       file_reads("node/loop/kernel_ports.c", field);
}

/* The listeners need a node, so their source is searched. They use maxclients only at the start,
 * and dir only to find the certificates. tls-auth-clients-user is read for each connection. */
START_TEST(what_the_listeners_read_has_their_bits)
{
	ck_assert_int_eq(chdir(APP_SOURCES), 0);
	ck_assert(listeners_read("tcp_keepalive_s") && !listeners_read("hz"));
	for (size_t i = 0; i < config_table_count; i++) {
		const struct directive *row = &config_table[i];
		if (row->field == nullptr || (row->flags & FIXED) ||
		    span_is_one_of(span_of(row->name), "maxclients dir tls-auth-clients-user"))
			continue;
		if (span_begins(span_of(row->field), SPAN("tls")))
			ck_assert_msg(row->steps & APPLY_TLS, "%s lacks APPLY_TLS", row->name);
		else if (listeners_read(row->field))
			ck_assert_msg(row->steps & APPLY_LISTENERS, "%s lacks APPLY_LISTENERS",
				      row->name);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("config_steps", the_steps_of_a_row_have_the_effect_of_all_steps,
			 what_the_listeners_read_has_their_bits);
}
