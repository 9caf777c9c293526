/* proto/aof/rebuild.c - a mark that is ahead of the count shows the length of one command. */
#include "proto/aof/rebuild.h"

#include <string.h>

#include "proto/base/number.h"

#define BARE_PING "*1\r\n$4\r\nPING\r\n"
#define PING      "*2\r\n$4\r\nPING\r\n$"
#define LINE_END  "\r\n"
#define PADDING   "................................................................"
#define GAP_MAX   (1u << 20) /* bounds the work for one mark */

static void
emit(const struct aof_rebuild *r, uint64_t *offset, struct span bytes)
{
	r->emit(r->owner, *offset, bytes);
	*offset += bytes.len;
}

/* No PING has 30, 121, 1022 ... bytes. */
static void
emit_ping(const struct aof_rebuild *r, uint64_t offset, uint64_t len)
{
	const size_t frame = SPAN(PING).len + 2 * SPAN(LINE_END).len;
	char digits[NUMBER_SIZE_MAX];
	if (len == SPAN(BARE_PING).len)
		emit(r, &offset, SPAN(BARE_PING));
	for (size_t count = 1; len <= GAP_MAX && frame + count <= len && count < 8; count++) {
		uint64_t left = len - frame - count;
		if (number_format_unsigned(left, digits) != count)
			continue;
		emit(r, &offset, SPAN(PING));
		emit(r, &offset, (struct span){(const uint8_t *)digits, count});
		emit(r, &offset, SPAN(LINE_END));
		for (struct span piece = SPAN(PADDING); left > 0; left -= piece.len) {
			piece.len = left < piece.len ? left : piece.len;
			emit(r, &offset, piece);
		}
		emit(r, &offset, SPAN(LINE_END));
	}
}

void
aof_rebuild_follow(struct aof_rebuild *r, struct aof_position *position, enum aof_item item,
		   struct span bytes)
{
	struct aof_position before = *position;
	aof_position_follow(position, item, bytes);
	if (item == AOF_SELECT) {
		r->select_len = bytes.len <= sizeof(r->select) ? bytes.len : 0;
		memcpy(r->select, bytes.at, r->select_len);
	}
	if (before.id[0] == '\0' || position->id[0] == '\0' || before.offset < r->from ||
	    position->offset <= before.offset)
		return;
	uint64_t len = position->offset - before.offset;
	if (item != AOF_ANNOTATION)
		emit(r, &before.offset, bytes);
	else if (before.awaits_mark && len == r->select_len)
		emit(r, &before.offset, (struct span){r->select, r->select_len});
	else
		emit_ping(r, before.offset, len);
}
