/* app/bench/options.c - parses "--name value" with a table. A new option needs a row there and a
 * line in the help text. */
#include "app/bench/options.h"

#include <errno.h>
#include <math.h>
#include <stdcountof.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/bench/template.h"

const char bench_options_help[] =
	"  --server 10.77.0.2[:6379]  server address (required)\n"
	"  --tls                      use TLS; it needs --cert FILE, --key FILE and --cacert FILE\n"
	"  --connections 64           number of connections\n"
	"  --active N                 only N connections send; they are chosen at random each "
	"second\n"
	"  --addresses 1              local addresses, starting at --ip; each has about 28,000 "
	"ports\n"
	"  --flood R                  also send R SYNs per second from 198.18.0.0/15, without "
	"completing\n"
	"                             the handshakes; the server needs --gateway as a return "
	"route\n"
	"  --flood-frames N           stop the flood after N frames (N half-open connections)\n"
	"  --hostile                  flood with random, mostly malformed frames instead of SYNs\n"
	"  --pipeline 1               requests per batch; a connection waits for all replies to a "
	"batch\n"
	"  --rate R                   open loop: schedule R requests per second, with at most "
	"--pipeline\n"
	"                             outstanding per connection; latency counts from the "
	"scheduled time\n"
	"  --seconds 5                duration of the measurement; or use --requests N\n"
	"  --warm-up 0.2              seconds of load before the measurement\n"
	"  --load                     SET every key once first; --load-only exits after that\n"
	"  --keys 1000000             number of keys; each request picks one at random\n"
	"  --zipf 0.99                the n-th key is chosen in proportion to 1 / n^0.99; default: "
	"uniform\n"
	"  --key-size 16              key size in bytes\n"
	"  --value-size 64            value size in bytes, or a range such as 16-1024 (fixed per "
	"key)\n"
	"  --mix 100:0                ratio of GET to SET\n"
	"  --get 'GET {key}'          the mix's GET, with placeholders as in --command\n"
	"  --set 'SET {key} {value}'  the mix's SET, which --load sends too\n"
	"  --command 'LPUSH list {value}'  send this command instead; {key} is a random key, and "
	"each\n"
	"                             further {key} is the next key; {number} and {value} derive "
	"from it\n"
	"  --inline                   send --command as an inline command\n"
	"  --transaction N            send --command N times in MULTI/EXEC, counted as one "
	"request\n"
	"  --wait                     end each batch with WAIT 1 0, as part of its last request\n"
	"  --reply KIND[:SIZE]        expected reply: simple, integer, bulk:BYTES, array:ELEMENTS\n"
	"  --fill 'RPUSH list {value}'  command that --load sends for every key instead of SET\n"
	"  --aside 'DEL list'         background command, sent by one connection for each key; not "
	"measured\n"
	"  --aside-requests N         send exactly N background commands\n"
	"  --seed 1                   random seed; the same seed selects the same keys\n"
	"  --order 0                  another number requests the same keys in another order\n"
	"  --json                     print one JSON object instead of text\n"
	"  --counters                 print the server counters (INFO dpdk) that changed\n"
	"  --quiet                    do not print progress to standard error\n"
	"\n"
	"Error replies (including -MOVED) and missing keys are counted. The exit status is 1 if a "
	"reply\n"
	"is wrong, malformed or missing.\n";

enum kind { FLAG, U16, U32, U64, REAL, ADDRESS, CIDR, SERVER, SIZES, MIX, TEXT, REPLY };

struct option {
	const char *name;
	size_t offset;
	double min, max;
	enum kind kind;
	bool stack_only;
};

#define AT(member) offsetof(struct bench_options, member)
static const struct option options[] = {
	{"--help", AT(help), 0, 0, FLAG, false},
	{"--ip", AT(ip), 0, 0, CIDR, true},
	{"--gateway", AT(gateway), 0, 0, ADDRESS, true},
	{"--mtu", AT(mtu), 576, 9216, U16, true},
	{"--long-frames", AT(long_frames), 0, 0, FLAG, true},
	{"--server", AT(server), 0, 0, SERVER, false},
	{"--tls", AT(tls), 0, 0, FLAG, false},
	{"--cert", AT(cert), 0, 0, TEXT, false},
	{"--key", AT(key), 0, 0, TEXT, false},
	{"--cacert", AT(cacert), 0, 0, TEXT, false},
	{"--connections", AT(connections), 1, BENCH_CONNECTIONS_MAX, U32, false},
	{"--active", AT(active), 1, BENCH_CONNECTIONS_MAX, U32, false},
	{"--addresses", AT(addresses), 1, BENCH_ADDRESSES_MAX, U32, true},
	{"--flood", AT(flood), 1, 1e8, REAL, true},
	{"--flood-frames", AT(flood_frames), 1, 1e18, U64, true},
	{"--hostile", AT(hostile), 0, 0, FLAG, true},
	{"--pipeline", AT(pipeline), 1, BENCH_PIPELINE_MAX, U32, false},
	{"--keys", AT(keys), 1, 4e9, U32, false},
	{"--zipf", AT(zipf), 0, 0.999, REAL, false},
	{"--key-size", AT(key_size), BENCH_KEY_SIZE_MIN, BENCH_KEY_SIZE_MAX, U32, false},
	{"--value-size", AT(value_min), 1, BENCH_VALUE_SIZE_MAX, SIZES, false},
	{"--mix", AT(get_share), 0, 1e9, MIX, false},
	{"--get", AT(get), 0, 0, TEXT, false},
	{"--set", AT(set), 0, 0, TEXT, false},
	{"--command", AT(command), 0, 0, TEXT, false},
	{"--inline", AT(inlined), 0, 0, FLAG, false},
	{"--transaction", AT(transaction), 1, BENCH_TRANSACTION_MAX, U32, false},
	{"--wait", AT(wait), 0, 0, FLAG, false},
	{"--reply", AT(reply), 0, 0, REPLY, false},
	{"--fill", AT(fill), 0, 0, TEXT, false},
	{"--aside", AT(aside), 0, 0, TEXT, false},
	{"--aside-requests", AT(aside_requests), 1, 1e18, U64, false},
	{"--rate", AT(rate), 1, 1e9, REAL, false},
	{"--seed", AT(seed), 0, 1e18, U64, false},
	{"--order", AT(order), 0, 1e18, U64, false},
	{"--seconds", AT(seconds), 0.01, 86400, REAL, false},
	{"--warm-up", AT(warm_up_seconds), 0, 86400, REAL, false},
	{"--requests", AT(requests), 1, 1e18, U64, false},
	{"--load", AT(load), 0, 0, FLAG, false},
	{"--load-only", AT(load_only), 0, 0, FLAG, false},
	{"--json", AT(json), 0, 0, FLAG, false},
	{"--counters", AT(counters), 0, 0, FLAG, false},
	{"--quiet", AT(quiet), 0, 0, FLAG, false},
};
#define OPTION_COUNT countof(options)

/* Reads a number within the option's range; *end is set after it. */
static bool
read_number(const struct option *option, const char *text, double *out, char **end)
{
	errno = 0;
	*out = strtod(text, end);
	return *end != text && errno == 0 && isfinite(*out) && *out >= option->min &&
	       *out <= option->max;
}

static bool
read_address(const char *text, uint32_t *out, const char **end)
{
	uint32_t address = 0;
	for (unsigned i = 0; i < 4; i++) {
		char *after;
		unsigned long byte = strtoul(text, &after, 10);
		if (*text < '0' || *text > '9' || byte > 255 || (i < 3 && *after != '.'))
			return false;
		address = address << 8 | (uint32_t)byte;
		text = i < 3 ? after + 1 : after;
	}
	*out = address;
	*end = text;
	return true;
}

/* Reads address[mark number]; the number must be within [1, max]. */
static bool
read_address_and(const char *text, char mark, unsigned long max, uint32_t *address,
		 unsigned long *number)
{
	const char *at;
	char *end;
	if (!read_address(text, address, &at))
		return false;
	if (*at == '\0')
		return true;
	if (*at != mark)
		return false;
	*number = strtoul(at + 1, &end, 10);
	return at[1] >= '0' && at[1] <= '9' && *end == '\0' && *number >= 1 && *number <= max;
}

static bool
read_sizes(struct bench_options *o, const struct option *option, const char *text)
{
	double min, max;
	char *end;
	if (!read_number(option, text, &min, &end))
		return false;
	max = min;
	if (*end == '-' && !read_number(option, end + 1, &max, &end))
		return false;
	o->value_min = (uint32_t)min;
	o->value_max = (uint32_t)max;
	return *end == '\0' && min <= max;
}

static bool
read_mix(struct bench_options *o, const struct option *option, const char *text)
{
	double get, set;
	char *end;
	if (!read_number(option, text, &get, &end) || *end != ':' ||
	    !read_number(option, end + 1, &set, &end) || *end != '\0' || get + set <= 0)
		return false;
	o->get_share = get / (get + set);
	return true;
}

static bool
read_reply(struct bench_reply *reply, const char *text)
{
	static const struct {
		const char *name;
		enum reply_kind kind;
		bool sized;
	} kinds[] = {
		{"simple", REPLY_SIMPLE, false},
		{"integer", REPLY_INTEGER, false},
		{"bulk", REPLY_BULK, true},
		{"array", REPLY_ARRAY, true},
	};
	size_t len = strcspn(text, ":");
	char *end = (char *)(uintptr_t)text + len;
	for (size_t i = 0; i < countof(kinds); i++) {
		if (strlen(kinds[i].name) != len || memcmp(kinds[i].name, text, len) != 0)
			continue;
		*reply = (struct bench_reply){.checked = true, .kind = kinds[i].kind, .size = -1};
		if (*end == '\0')
			return true;
		if (end[1] >= '0' && end[1] <= '9')
			reply->size = strtol(end + 1, &end, 10);
		return kinds[i].sized && *end == '\0';
	}
	return false;
}

static bool
read_scalar(void *field, const struct option *option, const char *text)
{
	double number;
	char *end;
	if (!read_number(option, text, &number, &end) || *end != '\0')
		return false;
	if (option->kind == U16)
		*(uint16_t *)field = (uint16_t)number;
	else if (option->kind == U32)
		*(uint32_t *)field = (uint32_t)number;
	else if (option->kind == U64)
		*(uint64_t *)field = (uint64_t)number;
	else
		*(double *)field = number;
	return option->kind == REAL || number == floor(number);
}

static bool
read_value(struct bench_options *o, const struct option *option, const char *text)
{
	unsigned long number = 24;
	const char *end;
	void *field = (char *)o + option->offset;
	switch (option->kind) {
	case ADDRESS:
		return read_address(text, (uint32_t *)field, &end) && *end == '\0';
	case CIDR:
		if (!read_address_and(text, '/', 32, &o->ip, &number))
			return false;
		o->netmask = UINT32_MAX << (32 - number);
		return true;
	case SERVER:
		number = o->port;
		if (!read_address_and(text, ':', UINT16_MAX, &o->server, &number))
			return false;
		o->port = (uint16_t)number;
		return true;
	case SIZES:
		return read_sizes(o, option, text);
	case MIX:
		return read_mix(o, option, text);
	case TEXT:
		*(const char **)field = text;
		return true;
	case REPLY:
		return read_reply(&o->reply, text);
	case FLAG:
	case U16:
	case U32:
	case U64:
	case REAL:
		break;
	}
	return read_scalar(field, option, text);
}

static const struct option *
find(const char *name, bool stack)
{
	for (size_t i = 0; i < OPTION_COUNT; i++)
		if (strcmp(options[i].name, name) == 0 && (stack || !options[i].stack_only))
			return &options[i];
	return NULL;
}

static bool
is_template(const struct bench_options *o, const char *line, bool inlined)
{
	struct template t;
	return line == NULL || template_read(&t, line, o->key_size, inlined);
}

static bool
is_transaction(const struct bench_options *o)
{
	struct template t;
	return o->command != NULL && template_read(&t, o->command, o->key_size, o->inlined) &&
	       template_make_transaction(&t, o->transaction);
}

static bool
check(const struct bench_options *o, bool stack, char error[BENCH_ERROR_MAX])
{
	const char *what = NULL;
	if (o->server == 0)
		what = "--server is missing, e.g. --server 10.77.0.2:6379";
	else if (stack && o->ip == 0)
		what = "--ip is missing: set the local address, e.g. --ip 10.77.0.1/24";
	else if (stack && o->server - o->ip < o->addresses)
		what = "--ip and --server are the same address";
	else if (o->tls && (o->cert == NULL || o->key == NULL || o->cacert == NULL))
		what = "--tls needs --cert, --key and --cacert";
	else if (o->active > o->connections)
		what = "--active must not exceed --connections";
	else if (!is_template(o, o->command, o->inlined) || !is_template(o, o->fill, false) ||
		 !is_template(o, o->aside, false) || !is_template(o, o->get, false) ||
		 !is_template(o, o->set, false))
		what = "--command, --fill, --aside, --get and --set take at most 1 KB, with the "
		       "placeholders "
		       "{key}, {number} and {value}; {value} must be a whole argument";
	else if (o->transaction > 0 && !is_transaction(o))
		what = "--transaction needs a --command, and all its copies must fit into 1 KB";
	else if (o->wait && (o->command != NULL || o->rate > 0))
		what = "--wait cannot be combined with --command or --rate";
	else if (o->aside != NULL && (o->active > 0 || o->connections < 2))
		what = "--aside needs at least 2 --connections, and cannot be combined with "
		       "--active";
	else if (stack && ((o->ip ^ o->server) & o->netmask) != 0 && o->gateway == 0)
		what = "--server is outside the network of --ip: set --gateway";
	if (what != NULL)
		snprintf(error, BENCH_ERROR_MAX, "%s", what);
	return what == NULL;
}

bool
bench_options_read(struct bench_options *o, int argc, char **argv, bool stack,
		   char error[BENCH_ERROR_MAX])
{
	*o = (struct bench_options){
		.port = 6379,
		.connections = 64,
		.addresses = 1,
		.pipeline = 1,
		.keys = 1000000,
		.key_size = 16,
		.value_min = 64,
		.value_max = 64,
		.get_share = 1,
		.seed = 1,
		.seconds = 5,
		.warm_up_seconds = 0.2,
	};
	for (int i = 0; i < argc; i++) {
		const struct option *option = find(argv[i], stack);
		if (option == NULL) {
			snprintf(error, BENCH_ERROR_MAX, "unknown option '%.60s': see --help",
				 argv[i]);
			return false;
		}
		if (option->kind == FLAG) {
			*((bool *)o + option->offset) = true;
			continue;
		}
		if (++i == argc || !read_value(o, option, argv[i])) {
			snprintf(error, BENCH_ERROR_MAX, "%s: invalid value '%.60s': see --help",
				 option->name, i < argc ? argv[i] : "");
			return false;
		}
	}
	o->load |= o->load_only;
	return o->help || check(o, stack, error);
}
