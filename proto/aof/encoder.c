/* proto/aof/encoder.c - copies the items that the scanner finds, and adds SELECT and annotations.
 *
 * The position could also be kept in the manifest, as Redis 8 does. But another server that appends
 * to the last file leaves the manifest as it is, and the position would then be wrong.
 */
#include "proto/aof/encoder.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/crc64.h"
#include "proto/base/fields.h"
#include "proto/base/number.h"

#define MARK AOF_MARK_PREFIX
#define PING "*2\r\n$4\r\nPING\r\n"

static void
put(struct aof_output *out, struct span bytes)
{
	DASSERT(bytes.len <= out->size - out->len);
	memcpy(out->at + out->len, bytes.at, bytes.len);
	out->len += bytes.len;
}

/* Writes a line that consists of a prefix and a number. */
static void
put_line(struct aof_output *out, struct span prefix, int64_t number)
{
	put(out, prefix);
	out->len += number_format(number, (char *)out->at + out->len);
	put(out, SPAN("\r\n"));
}

static void
put_select_if_due(struct aof_encoder *e, struct aof_output *out, int64_t db)
{
	char digits[NUMBER_SIZE_MAX];
	if (!e->select_due)
		return;
	e->select_due = false;
	put_line(out, SPAN("*2\r\n$6\r\nSELECT\r\n$"), (int64_t)number_format(db, digits));
	put_line(out, SPAN(""), db);
}

/* db is the stream's database at this place, which the loader must know too. */
static void
put_mark(struct aof_encoder *e, struct aof_output *out, int64_t db)
{
	e->miscounts = e->mark_due = false;
	if (e->position.id[0] == '\0')
		return;
	put_select_if_due(e, out, db);
	put(out, SPAN(MARK));
	put(out, (struct span){(const uint8_t *)e->position.id, AOF_ID_LEN});
	put(out, SPAN(":"));
	out->len += number_format((int64_t)e->position.offset, (char *)out->at + out->len);
	if (e->position.epoch != 0)
		put_line(out, SPAN(":"), (int64_t)e->position.epoch);
	else
		put(out, SPAN("\r\n"));
}

/* Returns whether a command is a record, and gets its epoch if so. */
static bool
read_epoch(struct span command, uint64_t *epoch)
{
	if (!span_begins(command, SPAN(PING)))
		return false;
	struct span text = {command.at + SPAN(PING).len, command.len - SPAN(PING).len};
	field_next(&text, "\n"); /* the length of the argument */
	struct span kind = field_next(&text, " ");
	if (span_equal(kind, SPAN("sync")))
		return field_number(field_next(&text, " "), INT64_MAX, epoch);
	field_next(&text, ","); /* the lease, and the version of the roster */
	return span_equal(kind, SPAN("shard")) &&
	       field_number(field_next(&text, ","), INT64_MAX, epoch);
}

/* Takes a piece of an AOF_TRANSIENT command. The epoch changes at the end of a record. */
static void
follow_record(struct aof_encoder *e, struct span piece, bool is_first, struct aof_output *out)
{
	size_t len = is_first ? 0 : e->head_len, room = AOF_RECORD_MAX - len;
	size_t more = piece.len < room ? piece.len : room;
	memcpy(e->head + len, piece.at, more);
	e->head_len = (uint16_t)(len + more);
	struct span record = {e->head, e->head_len};
	if (aof_scanner_in_command(&e->scanner) || !read_epoch(record, &e->position.epoch) ||
	    !e->is_exact || e->scanner.in_transaction || record.len == AOF_RECORD_MAX)
		return;
	uint64_t sum = crc64(0, record.at, record.len);
	if (sum == e->record_sum)
		return;
	put(out, record);
	e->record_sum = sum;
	e->commands++;
	e->miscounts = false;
}

/* Writes what has to come before a command. before is the scanner's state at that place. */
static void
begin_command(struct aof_encoder *e, const struct aof_scanner *before, struct aof_output *out,
	      uint64_t now_s)
{
	if (now_s > e->stamped_s && !before->in_transaction) {
		put_line(out, SPAN("#TS:"), (int64_t)now_s);
		e->stamped_s = now_s;
	}
	e->commands++;
	if (e->scanner.item == AOF_SELECT) {
		e->select_due = e->miscounts = false;
		e->mark_due = true;
		return;
	}
	/* An annotation would abort the transaction in redis-cli --pipe, so SELECT stands in. */
	if (e->miscounts && before->in_transaction) {
		e->select_due |= e->position.id[0] != '\0';
		e->miscounts = false;
		e->mark_due = true;
	}
	put_select_if_due(e, out, before->db);
	if (e->miscounts ||
	    (e->mark_due && e->scanner.item == AOF_MULTI && !before->in_transaction))
		put_mark(e, out, before->db);
}

void
aof_encoder_init(struct aof_encoder *e, const struct aof_position *position, int64_t db)
{
	*e = (struct aof_encoder){.scanner = {.db = db}, .position = *position};
	aof_encoder_next_file(e);
}

void
aof_encoder_next_file(struct aof_encoder *e)
{
	e->stamped_s = 0;
	e->select_due = e->miscounts = true;
}

void
aof_encoder_set_id(struct aof_encoder *e, const char id[AOF_ID_LEN])
{
	ASSERT(id[0] != '\0');
	memcpy(e->position.id, id, AOF_ID_LEN);
	e->miscounts = true;
}

/* Copies a run of ordinary commands at once, if nothing has to be added before them. */
static void
copy_commands(struct aof_encoder *e, struct span *in, struct aof_output *out, uint64_t now_s)
{
	if (e->select_due || e->miscounts || e->mark_due || now_s > e->stamped_s ||
	    aof_scanner_in_command(&e->scanner))
		return;
	size_t room = out->size - out->len - AOF_ROOM_MIN;
	struct span rest = {in->at, in->len < room ? in->len : room};
	e->commands += aof_scan_commands(&e->scanner, &rest);
	struct span run = {in->at, (size_t)(rest.at - in->at)};
	put(out, run);
	e->position.offset += run.len;
	*in = (struct span){rest.at, in->len - run.len};
}

bool
aof_encode(struct aof_encoder *e, struct span *in, struct aof_output *out, uint64_t now_s)
{
	while (in->len > 0 && out->size - out->len >= AOF_ROOM_MIN) {
		copy_commands(e, in, out, now_s);
		struct aof_scanner before = e->scanner;
		size_t room = out->size - out->len - (size_t)2 * AOF_ADDED_MAX;
		struct span rest = {in->at, in->len < room ? in->len : room};
		enum aof_item item = aof_scan(&e->scanner, &rest);
		if (item == AOF_MORE || item == AOF_BAD)
			return item == AOF_MORE;
		struct span piece = {in->at, (size_t)(rest.at - in->at)};
		bool is_left_out =
			item == AOF_TRANSIENT || item == AOF_ANNOTATION || item == AOF_BLANK;
		if (e->is_exact && e->miscounts && (is_left_out || item == AOF_SELECT) &&
		    aof_scanner_is_whole(&before))
			put_mark(e, out, before.db);
		if (is_left_out) {
			e->miscounts = true;
			if (item == AOF_TRANSIENT)
				follow_record(e, piece, !aof_scanner_in_command(&before), out);
		} else {
			if (!aof_scanner_in_command(&before))
				begin_command(e, &before, out, now_s);
			put(out, piece);
		}
		e->position.offset += piece.len;
		if (e->mark_due && (e->position.epoch != 0 || e->is_exact) &&
		    aof_scanner_is_whole(&e->scanner))
			put_mark(e, out, e->scanner.db);
		*in = (struct span){rest.at, in->len - piece.len};
	}
	return true;
}

void
aof_encode_end(struct aof_encoder *e, struct aof_output *out)
{
	ASSERT(!aof_scanner_in_command(&e->scanner));
	if ((e->miscounts || e->mark_due) && !e->scanner.in_transaction)
		put_mark(e, out, e->scanner.db);
}

/* ---- reading ---- */

static void
read_mark(struct aof_position *position, struct span line)
{
	const size_t id_at = SPAN(MARK).len, digits_at = id_at + AOF_ID_LEN + 1;
	struct aof_position read = {0};
	*position = read;
	if (line.len < digits_at + 2 || line.at[digits_at - 1] != ':')
		return;
	struct span numbers = {line.at + digits_at, line.len - digits_at - 2};
	if (!field_number(field_next(&numbers, ":"), INT64_MAX, &read.offset) ||
	    (numbers.len > 0 && !field_number(numbers, INT64_MAX, &read.epoch)))
		return;
	memcpy(read.id, line.at + id_at, AOF_ID_LEN);
	*position = read;
}

void
aof_position_follow(struct aof_position *position, enum aof_item item, struct span bytes)
{
	if (item == AOF_ANNOTATION) {
		if (span_begins(bytes, SPAN(MARK)))
			read_mark(position, bytes);
	} else if (item == AOF_SELECT && position->epoch != 0) {
		position->awaits_mark = true;
	} else if (item == AOF_SELECT || position->awaits_mark) {
		*position = (struct aof_position){0};
	} else {
		position->offset += bytes.len;
		if (item == AOF_TRANSIENT && position->id[0] != '\0')
			read_epoch(bytes, &position->epoch);
	}
}
