/* tests/fuzz/fuzz_tls_content.c - proto/tls opens a stream of records. The first byte chooses the
 * role. The cipher encrypts nothing and accepts any tag that begins with 0, so that the fuzzer
 * reaches the content. A second layer gets each handshake record in pieces of one byte, and must
 * come to the same result. Every record is answered, and no nonce may be used twice. */
#include <stdlib.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/tls/record.h"
#include "tests/fuzz/target.h"

#define HANDSHAKE   22
#define RECORDS_MAX 4

struct key {
	struct record_key record; /* the start of its iv counts the updates */
	uint8_t last[RECORD_NONCE_SIZE];
};

struct side {
	struct key read, write;
	struct record_layer layer;
};

static bool /* NOLINTNEXTLINE(readability-non-const-parameter): the type is given */
check(struct record_key *record_key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	struct key *key = (struct key *)record_key;
	ASSERT(memcmp(nonce, key->last, RECORD_NONCE_SIZE) > 0);
	memcpy(key->last, nonce, RECORD_NONCE_SIZE);
	return record[RECORD_HEADER_SIZE + len] == 0;
}

static bool
seal(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	ASSERT(load_be64(nonce + 4) < RECORDS_MAX);
	memset(record + RECORD_HEADER_SIZE + len, 0, RECORD_TAG_SIZE);
	return check(key, nonce, record, len);
}

static bool
update(struct record_key *key)
{
	store_be32(key->iv, load_be32(key->iv) + 1);
	return true;
}

static void
side_init(struct side *s, bool is_client)
{
	static const struct record_cipher cipher = {seal, check, update};
	s->read = s->write = (struct key){.record = {&cipher, .iv = {1}}};
	s->layer = (struct record_layer){&s->read.record, &s->write.record, RECORDS_MAX, is_client};
}

static enum record_status
open_in_pieces(struct side *s, struct span content)
{
	enum record_status status = RECORD_NO_DATA;
	for (size_t i = 0; i < content.len && status == RECORD_NO_DATA; i++) {
		uint8_t record[RECORD_OVERHEAD + 1] = {23, 3, 3, 0, 18, content.at[i], HANDSHAKE};
		struct span data;
		status = record_open(&s->layer, record, sizeof(record), &data);
	}
	return status;
}

/* Returns the content and type of a record whose tag was accepted. */
static struct span
without_padding(const uint8_t *record, size_t size)
{
	struct span inner = {record + RECORD_HEADER_SIZE, size - RECORD_OVERHEAD + 1};
	while (inner.at[inner.len - 1] == 0)
		inner.len--;
	return inner;
}

/* Returns whether the connection goes on. */
static bool
receive(struct side *whole, struct side *pieces, uint8_t *record, size_t size)
{
	struct span data;
	uint8_t answer[RECORD_UPDATE_SIZE];
	enum record_status status = record_open(&whole->layer, record, size, &data);
	if (status != RECORD_BAD_TYPE && status != RECORD_BAD_MAC && status != RECORD_OVERFLOW &&
	    status != RECORD_UPDATE_INSIDE) {
		struct span inner = without_padding(record, size),
			    content = {inner.at, inner.len - 1};
		ASSERT(status != RECORD_DATA || (data.at == content.at && data.len == content.len));
		ASSERT(status == (inner.at[content.len] == HANDSHAKE && content.len > 0
					  ? open_in_pieces(pieces, content)
					  : record_open(&pieces->layer, record, size, &data)));
		ASSERT(memcmp(whole->read.record.iv, pieces->read.record.iv, 4) == 0);
	}
	if (status != RECORD_DATA && status != RECORD_NO_DATA) {
		ASSERT(record_seal_alert(&whole->layer, status, answer) ==
		       (status != RECORD_PEER_ALERT));
		return false;
	}
	ASSERT(!record_update_is_due(&whole->layer) || record_seal_update(&whole->layer, answer));
	return record_seal(&whole->layer, answer, 1);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct side whole, pieces;
	bool goes_on = true;
	if (size == 0)
		return 0;
	side_init(&whole, data[0] & 1);
	side_init(&pieces, data[0] & 1);
	for (size_t at = 1, len; goes_on && size - at >= RECORD_HEADER_SIZE; at += len) {
		len = RECORD_HEADER_SIZE + load_be16(data + at + 3);
		if (len > RECORD_CONTENT_MAX + RECORD_OVERHEAD)
			len = RECORD_HEADER_SIZE;
		if (len > size - at)
			break;
		uint8_t *record = malloc(len); /* so that a sanitizer sees where it ends */
		ASSERT(record != NULL);
		goes_on = receive(&whole, &pieces, memcpy(record, data + at, len), len);
		free(record);
	}
	return 0;
}
