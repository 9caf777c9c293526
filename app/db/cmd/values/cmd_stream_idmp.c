/* app/db/cmd/values/cmd_stream_idmp.c - idempotent producers, as in Redis 8.6: the options IDMP and
 * IDMPAUTO of XADD, XIDMPRECORD and XCFGSET. */
#include <stdcountof.h>

#include "app/db/cmd/values/stream_effects.h"
#include "app/db/cmd/values/stream_idempotence.h"

#define XXH_INLINE_ALL /* for a hash state on the stack */
#include <xxhash.h>

#include "app/db/exec/table/command_list.h"
#include "app/db/store/stream_idmp.h"

/* ---- XADD ---- */

static uint64_t
rotated(uint64_t bits)
{
	return bits << 1 | bits >> 63;
}

/* The result does not depend on the order of the fields. It must be Redis's: RDB files hold it, and
 * a replica computes it again from the fields. */
static void
hash_fields(const struct stream_fields *fields, uint8_t hash[IID_HASH_SIZE])
{
	XXH128_hash_t sum = {0, 0}, parity = {0, 0};
	XXH3_state_t state;
	uint8_t name_len[sizeof(uint64_t)];
	XXH3_INITSTATE(&state);
	for (const struct span *pair = fields->words; pair < fields->words + 2 * fields->count;
	     pair += 2) {
		store_le64(name_len, pair[0].len);
		XXH3_128bits_reset(&state);
		XXH3_128bits_update(&state, pair[0].at, pair[0].len);
		XXH3_128bits_update(&state, name_len, sizeof(name_len));
		XXH3_128bits_update(&state, pair[1].at, pair[1].len);
		XXH128_hash_t one = XXH3_128bits_digest(&state);
		sum.low64 += one.low64;
		sum.high64 += one.high64;
		parity.low64 ^= one.low64;
		parity.high64 ^= one.high64;
	}
	store_le64(hash, sum.low64 ^ rotated(parity.high64));
	store_le64(hash + sizeof(uint64_t), sum.high64 ^ rotated(parity.low64));
}

void
idempotence_begin(struct idempotence *i, const struct call *call, const struct stream_options *o,
		  const struct stream_fields *fields)
{
	i->producer = call->argv[o->idmp_at + 1];
	if (o->idmp_words == 3) {
		i->iid = call->argv[o->idmp_at + 2];
		return;
	}
	hash_fields(fields, i->hash);
	i->iid = (struct span){i->hash, IID_HASH_SIZE};
}

/* Our primary has already decided: Redis replicates a new entry with its ID, and a repetition with
 * "*". Our own replicas are not told of repetitions, which change only a statistic. */
bool
idempotence_reply_repeated(struct members *m, const struct call *call,
			   const struct stream_options *o, const struct idempotence *i,
			   struct resp_writer *w)
{
	struct stream_value *s = stream_of(m->c);
	struct stream_id id = {0, 0};
	if (s == NULL || o->has_id)
		return false;
	if (!idmp_find(&s->idmp, i->producer, i->iid, m->server->wall_ms, &id) &&
	    !(call->session->flags & SESSION_PRIMARY))
		return false;
	s->idmp.duplicates++;
	m->quiet = true;
	members_end(m, w);
	reply_stream_id(id, w);
	return true;
}

bool
idempotence_add(struct members *m, const struct idempotence *i, struct stream_id id,
		const struct stream_fields *fields)
{
	struct allocator *a = members_allocator(m);
	struct stream_value *s = stream_of(m->c);
	uint64_t producer;
	if (idmp_open_producer(a, &s->idmp, i->producer, &producer) == PUT_FULL ||
	    idmp_put(a, &s->idmp, producer, i->iid, id) == PUT_FULL)
		return false;
	if (fields != NULL && !stream_add(a, members_rules(m), s, id, fields)) {
		idmp_remove(a, &s->idmp, producer, i->iid);
		return false;
	}
	s->idmp.added++;
	idmp_prune(a, &s->idmp, producer, m->server->wall_ms);
	return true;
}

void
idempotence_feed(struct members *m, const struct idempotence *i, struct stream_id id, bool is_kept)
{
	char text[STREAM_ID_TEXT_MAX];
	struct span key = {m->key.at, m->key.len};
	struct span argv[] = {SPAN("XIDMPRECORD"), key, i->producer, i->iid,
			      stream_id_text(id, text)};
	struct feed_mark mark = feed_begin(m->server);
	if (stream_of(m->c)->idmp.added == 1)
		feed_idmp_settings(m);
	if (is_kept)
		feed_newer(m->server, argv, countof(argv));
	feed_end(m->server, mark);
}

/* ---- XIDMPRECORD, XCFGSET ---- */

static bool
begin_existing(struct server *server, struct call *call, struct members *m, struct resp_writer *w)
{
	if (!members_begin(server, call->argv[1], VALUE_STREAM, m, w))
		return false;
	if (m->c == NULL)
		resp_error(w, "ERR no such key");
	return m->c != NULL;
}

/* Returns why a client may not record this, or NULL. *known: it is already recorded. */
static const char *
record_refusal(const struct members *m, const struct idempotence *i, struct stream_id id,
	       bool *known)
{
	const struct stream_value *s = stream_of(m->c);
	struct stream_id recorded;
	if (!stream_has(s, id))
		return "ERR No such message in stream";
	*known = idmp_find(&s->idmp, i->producer, i->iid, m->server->wall_ms, &recorded);
	if (*known && stream_id_compare(recorded, id) != 0)
		return "ERR IID already exists for this producer with a different stream ID";
	return NULL;
}

/* XIDMPRECORD key producer iid id */
static void
cmd_xidmprecord(struct server *server, struct call *call, struct resp_writer *w)
{
	struct idempotence i = {.producer = call->argv[2], .iid = call->argv[3]};
	struct stream_id id;
	struct members m;
	bool known = false;
	if (!take_stream_id(call->argv[4], &id, w))
		return;
	if (i.producer.len == 0 || i.iid.len == 0) {
		resp_errorf(w, "ERR %s ID must be non-empty",
			    i.producer.len == 0 ? "producer" : "idempotent");
		return;
	}
	if (!begin_existing(server, call, &m, w))
		return;
	/* Our primary's record holds even if its XADD has trimmed the entry. */
	const char *error =
		call->session->flags & SESSION_PRIMARY ? NULL : record_refusal(&m, &i, id, &known);
	if (error != NULL || (!known && !idempotence_add(&m, &i, id, NULL))) {
		if (error != NULL)
			resp_error(w, error);
		else
			reply_out_of_memory(w);
		return;
	}
	m.changed = !known;
	members_end(&m, w);
	if (!known)
		idempotence_feed(&m, &i, id, true);
	resp_ok(w);
}

struct setting {
	const char *name, *unit;
	uint32_t max;
	uint32_t value; /* 0: not given */
};

static bool
take_setting(struct span word, struct setting *s, struct resp_writer *w)
{
	int64_t value;
	if (s->value != 0) {
		resp_errorf(w, "ERR %s specified multiple times", s->name);
		return false;
	}
	if (!take_integer(word, &value, w))
		return false;
	if (value < 1 || value > s->max) {
		resp_errorf(w, "ERR %s must be between 1 and %u %s", s->name, s->max, s->unit);
		return false;
	}
	s->value = (uint32_t)value;
	return true;
}

static bool
take_settings(struct call *call, struct setting *duration, struct setting *size,
	      struct resp_writer *w)
{
	for (uint32_t i = 2; i < call->argc; i += 2) {
		struct setting *s = span_is(call->argv[i], "idmp-duration")  ? duration
				    : span_is(call->argv[i], "idmp-maxsize") ? size
									     : NULL;
		if (s == NULL || i + 1 == call->argc) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
		if (!take_setting(call->argv[i + 1], s, w))
			return false;
	}
	if (call->argc == 2)
		resp_error(w, "ERR At least one parameter must be specified");
	return call->argc > 2;
}

/* XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]. A change clears all records. */
static void
cmd_xcfgset(struct server *server, struct call *call, struct resp_writer *w)
{
	struct setting duration = {"IDMP-DURATION", "seconds", IDMP_DURATION_MAX, 0};
	struct setting size = {"IDMP-MAXSIZE", "entries", IDMP_MAXSIZE_MAX, 0};
	struct members m;
	if (!begin_existing(server, call, &m, w) || !take_settings(call, &duration, &size, w))
		return;
	struct stream_value *s = stream_of(m.c);
	uint32_t duration_s = duration.value != 0 ? duration.value : s->idmp.duration_s;
	uint32_t max_ids = size.value != 0 ? size.value : s->idmp.max_ids;
	bool differs = duration_s != s->idmp.duration_s || max_ids != s->idmp.max_ids;
	bool was_extended = stream_is_extended(s);
	if (differs && !idmp_clear(members_allocator(&m), keyspace_lazyfree(m.server->keys), s)) {
		reply_out_of_memory(w);
		return;
	}
	idmp_configure(&s->idmp, members_rules(&m), duration_s, max_ids);
	m.changed = differs || stream_is_extended(s) != was_extended;
	members_end(&m, w);
	if (m.changed > 0)
		feed_idmp_settings(&m);
	resp_ok(w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"xcfgset", cmd_xcfgset, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER),
	 SYNTAX("key [IDMP-DURATION:idmp-duration/integer] [IDMP-MAXSIZE:idmp-maxsize/integer]"),
	 ABOUT("8.6.0", "stream", "@write @stream @fast",
	       "Sets how many idempotent IDs a stream keeps, and for how long")},
	{"xidmprecord", cmd_xidmprecord, 5, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | UPDATE),
	 FEED(HANDLER), EVENTS(HANDLER), SYNTAX("key pid iid stream-id"),
	 ABOUT("8.6.2", "stream", "@write @stream @fast",
	       "Records the idempotent ID of an existing entry")},
};
/* clang-format on */

const struct command_list stream_idmp_commands = COMMAND_LIST(rows);
