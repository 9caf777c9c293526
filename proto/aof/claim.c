/* proto/aof/claim.c - a text is checked by reading its fields and formatting them again. */
#include "proto/aof/claim.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/crc64.h"

#define DIGITS 20u
#define BORN   "pollis-claim-1\nborn"
#define EXACT  "exact"
#define UNUSED "----------------------------------------"

void
aof_lineage_add(struct aof_lineage *lineage, const char id[AOF_ID_LEN], uint64_t end)
{
	struct aof_ancestor *latest = lineage->ancestors;
	memmove(latest + 1, latest, (AOF_ANCESTORS_MAX - 1) * sizeof(*latest));
	memcpy(latest->id, id, AOF_ID_LEN);
	latest->end = end;
}

const struct aof_ancestor *
aof_lineage_find(const struct aof_lineage *lineage, const char id[AOF_ID_LEN])
{
	for (unsigned i = 0; i < AOF_ANCESTORS_MAX && lineage->ancestors[i].id[0] != '\0'; i++)
		if (memcmp(lineage->ancestors[i].id, id, AOF_ID_LEN) == 0)
			return &lineage->ancestors[i];
	return NULL;
}

const struct aof_ancestor *
aof_lineage_oldest(const struct aof_lineage *lineage, uint64_t offset)
{
	for (unsigned i = AOF_ANCESTORS_MAX; i-- > 0;)
		if (lineage->ancestors[i].id[0] != '\0' && lineage->ancestors[i].end >= offset)
			return &lineage->ancestors[i];
	return NULL;
}

static uint8_t *
put_line(uint8_t *at, struct span name, uint64_t number)
{
	memcpy(at, name.at, name.len);
	at += name.len;
	*at++ = ' ';
	for (unsigned i = DIGITS; i-- > 0; number /= 10)
		at[i] = (uint8_t)('0' + number % 10);
	at[DIGITS] = '\n';
	return at + DIGITS + 1;
}

static struct span
name_of(const char id[AOF_ID_LEN])
{
	return id[0] != '\0' ? (struct span){(const uint8_t *)id, AOF_ID_LEN} : SPAN(UNUSED);
}

void
aof_claim_format(const struct aof_claim *claim, uint8_t text[AOF_CLAIM_SIZE])
{
	const struct aof_ancestor *ancestors = claim->lineage.ancestors;
	uint8_t *at = put_line(text, SPAN(BORN), claim->born_ns);
	at = put_line(at, SPAN(EXACT), claim->exact_from);
	at = put_line(at, name_of(claim->id), claim->synced);
	for (unsigned i = 0; i < AOF_ANCESTORS_MAX; i++)
		at = put_line(at, name_of(ancestors[i].id), ancestors[i].end);
	at = put_line(at, SPAN("sum"), crc64(0, text, (size_t)(at - text)));
	ASSERT(at == text + AOF_CLAIM_SIZE);
}

static uint64_t
take_line(const uint8_t **at, size_t name_len)
{
	uint64_t number = 0;
	*at += name_len + 1;
	for (unsigned i = 0; i < DIGITS; i++)
		number = number * 10 + ((*at)[i] & 15u);
	*at += DIGITS + 1;
	return number;
}

static uint64_t
take_history(const uint8_t **at, char id[AOF_ID_LEN])
{
	if (**at != UNUSED[0])
		memcpy(id, *at, AOF_ID_LEN);
	return take_line(at, AOF_ID_LEN);
}

bool
aof_claim_parse(struct span text, struct aof_claim *claim)
{
	struct aof_ancestor *ancestors = claim->lineage.ancestors;
	uint8_t again[AOF_CLAIM_SIZE];
	const uint8_t *at = text.at;
	*claim = (struct aof_claim){0};
	if (text.len != AOF_CLAIM_SIZE)
		return false;
	claim->born_ns = take_line(&at, SPAN(BORN).len);
	claim->exact_from = take_line(&at, SPAN(EXACT).len);
	claim->synced = take_history(&at, claim->id);
	for (unsigned i = 0; i < AOF_ANCESTORS_MAX; i++)
		ancestors[i].end = take_history(&at, ancestors[i].id);
	aof_claim_format(claim, again);
	return memcmp(again, text.at, AOF_CLAIM_SIZE) == 0;
}

/* The claim gets a new id before the files do, and they may get it before the old history ends. */
bool
aof_claim_is_met(const struct aof_claim *claim, const struct aof_position *position,
		 struct aof_lineage *lineage)
{
	const struct aof_ancestor *from = claim->lineage.ancestors, *end = from + AOF_ANCESTORS_MAX;
	if (position->id[0] == '\0' || position->offset < claim->synced)
		return false;
	if (memcmp(position->id, claim->id, AOF_ID_LEN) != 0) {
		from = aof_lineage_find(&claim->lineage, position->id);
		if (from == NULL)
			return false;
		from++;
	}
	*lineage = (struct aof_lineage){0};
	for (struct aof_ancestor *to = lineage->ancestors; from < end; to++, from++) {
		*to = *from;
		to->end = from->end < position->offset ? from->end : position->offset;
	}
	return true;
}
