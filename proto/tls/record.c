/* proto/tls/record.c - the numbers in comments are sections of RFC 8446. */
#include "proto/tls/record.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"

#define LEGACY_VERSION 0x0303
#define HEADER_VERSION 1 /* offsets of the fields */
#define HEADER_LENGTH  3

/* 4.6.1: lifetime, age_add, nonce<0..255>, ticket<1..2^16-1>, extensions<0..2^16-2> */
#define TICKET_MIN (4u + 4 + 1 + (2 + 1) + 2)
#define TICKET_MAX (4u + 4 + (1 + 255) + (2 + 65535) + (2 + 65534))

enum content_type { CONTENT_ALERT = 21, CONTENT_HANDSHAKE = 22, CONTENT_DATA = 23 };
enum message_type { MESSAGE_TICKET = 4, MESSAGE_KEY_UPDATE = 24 };
enum update_request { UPDATE_NOT_REQUESTED, UPDATE_REQUESTED };
enum alert_level { LEVEL_WARNING = 1, LEVEL_FATAL = 2 };

enum alert {
	ALERT_CLOSE_NOTIFY = 0,
	ALERT_UNEXPECTED_MESSAGE = 10,
	ALERT_BAD_RECORD_MAC = 20,
	ALERT_RECORD_OVERFLOW = 22,
	ALERT_ILLEGAL_PARAMETER = 47,
	ALERT_DECODE_ERROR = 50,
	ALERT_INTERNAL_ERROR = 80,
	ALERT_USER_CANCELED = 90,
};

/* 5.3. Every nonce comes from here, so a key gets none twice. */
static void
take_nonce(struct record_key *key, uint8_t nonce[RECORD_NONCE_SIZE])
{
	ASSERT(key->sequence != UINT64_MAX); /* that would take centuries */
	memcpy(nonce, key->iv, 4);
	store_be64(nonce + 4, load_be64(key->iv + 4) ^ key->sequence++);
}

static bool
update_key(struct record_key *key)
{
	if (!key->cipher->update(key))
		return false;
	key->sequence = 0;
	return true;
}

/* ---- opening ---- */

/* 6: the level has no meaning, and an unknown alert is an error. */
static enum record_status
read_alert(struct record_layer *layer, struct span content)
{
	if (content.len != 2) /* 5.1: exactly one message */
		return RECORD_BAD_LENGTH;
	if (content.at[1] == ALERT_CLOSE_NOTIFY)
		return RECORD_PEER_DONE;
	if (content.at[1] == ALERT_USER_CANCELED) /* 6.1: close_notify follows */
		return RECORD_NO_DATA;
	layer->peer_alert = content.at[1];
	layer->write_closed = true;
	return RECORD_PEER_ALERT;
}

/* 4.6. A CertificateRequest is refused too, since the node does not offer post_handshake_auth. */
static enum record_status
begin_message(struct record_layer *layer)
{
	uint32_t len = load_be32(layer->message) & 0xffffff;
	layer->body_left = len;
	if (layer->message[0] == MESSAGE_KEY_UPDATE)
		return len == 1 ? RECORD_NO_DATA : RECORD_BAD_LENGTH;
	if (layer->message[0] == MESSAGE_TICKET && layer->is_client)
		return len >= TICKET_MIN && len <= TICKET_MAX ? RECORD_NO_DATA : RECORD_BAD_LENGTH;
	return RECORD_BAD_MESSAGE;
}

/* 4.6.3. One KeyUpdate answers all requests that arrive while we are silent. */
static enum record_status
read_key_update(struct record_layer *layer, struct span body)
{
	if (body.len > 1) /* 5.1: no message spans a change of keys */
		return RECORD_UPDATE_INSIDE;
	if (body.at[0] != UPDATE_NOT_REQUESTED && body.at[0] != UPDATE_REQUESTED)
		return RECORD_BAD_UPDATE;
	layer->owes_update |= body.at[0] == UPDATE_REQUESTED;
	layer->message_len = 0;
	return update_key(layer->read) ? RECORD_NO_DATA : RECORD_CIPHER_FAILED;
}

/* The node never resumes a session as a client, so it skips the body of a ticket. */
static enum record_status
read_messages(struct record_layer *layer, struct span content)
{
	enum record_status status = RECORD_NO_DATA;
	while (content.len > 0 && status == RECORD_NO_DATA) {
		size_t used = 1;
		if (layer->message_len < RECORD_MESSAGE_HEAD) {
			layer->message[layer->message_len++] = content.at[0];
			if (layer->message_len == RECORD_MESSAGE_HEAD)
				status = begin_message(layer);
		} else if (layer->message[0] == MESSAGE_KEY_UPDATE) {
			return read_key_update(layer, content);
		} else {
			used = content.len < layer->body_left ? content.len : layer->body_left;
			layer->body_left -= (uint32_t)used;
			if (layer->body_left == 0)
				layer->message_len = 0;
		}
		content = (struct span){content.at + used, content.len - used};
	}
	return status;
}

static enum record_status
read_content(struct record_layer *layer, uint8_t type, struct span content)
{
	if (type != CONTENT_DATA && type != CONTENT_HANDSHAKE && type != CONTENT_ALERT)
		return RECORD_BAD_TYPE;
	if (type != CONTENT_HANDSHAKE && layer->message_len > 0) /* 5.1 */
		return RECORD_INTERLEAVED;
	if (content.len == 0) /* 5.4 */
		return type == CONTENT_DATA ? RECORD_NO_DATA : RECORD_EMPTY;
	if (type == CONTENT_DATA)
		return RECORD_DATA;
	return type == CONTENT_ALERT ? read_alert(layer, content) : read_messages(layer, content);
}

/* 5.2. The version in the header is ignored, except that the tag covers it. */
static enum record_status
open_record(struct record_layer *layer, uint8_t *record, size_t size, struct span *content)
{
	const uint8_t *text = record + RECORD_HEADER_SIZE;
	size_t len = load_be16(record + HEADER_LENGTH);
	uint8_t nonce[RECORD_NONCE_SIZE];
	if (record[0] != CONTENT_DATA) /* 5: this includes change_cipher_spec */
		return RECORD_BAD_TYPE;
	if (len > RECORD_CONTENT_MAX + 1 + RECORD_TAG_SIZE) /* 5.4: the padding counts */
		return RECORD_OVERFLOW;
	ASSERT(size == RECORD_HEADER_SIZE + len);
	if (len < RECORD_TAG_SIZE)
		return RECORD_BAD_MAC;
	len -= RECORD_TAG_SIZE;
	take_nonce(layer->read, nonce);
	if (!layer->read->cipher->open(layer->read, nonce, record, len))
		return RECORD_BAD_MAC;
	while (len > 0 && text[len - 1] == 0)
		len--;
	if (len == 0) /* 5.4 */
		return RECORD_BAD_TYPE;
	*content = (struct span){text, len - 1};
	return read_content(layer, text[len - 1], *content);
}

enum record_status
record_open(struct record_layer *layer, uint8_t *record, size_t size, struct span *data)
{
	ASSERT(!layer->read_closed && size >= RECORD_HEADER_SIZE);
	enum record_status status = open_record(layer, record, size, data);
	layer->read_closed = status != RECORD_DATA && status != RECORD_NO_DATA;
	return status;
}

/* ---- sealing ---- */

static bool
seal(struct record_layer *layer, enum content_type type, uint8_t *record, size_t len)
{
	struct record_key *key = layer->write;
	uint8_t nonce[RECORD_NONCE_SIZE];
	ASSERT(!layer->write_closed && key->sequence < layer->records_max);
	record[0] = CONTENT_DATA;
	store_be16(record + HEADER_VERSION, LEGACY_VERSION);
	store_be16(record + HEADER_LENGTH, (uint16_t)(len + 1 + RECORD_TAG_SIZE));
	record[RECORD_HEADER_SIZE + len] = (uint8_t)type;
	take_nonce(key, nonce);
	layer->write_closed = !key->cipher->seal(key, nonce, record, len + 1);
	return !layer->write_closed;
}

bool
record_seal(struct record_layer *layer, uint8_t *record, size_t len)
{
	ASSERT(len <= RECORD_CONTENT_MAX && !record_update_is_due(layer));
	return seal(layer, CONTENT_DATA, record, len);
}

bool
record_seal_update(struct record_layer *layer, uint8_t record[RECORD_UPDATE_SIZE])
{
	static const uint8_t message[] = {MESSAGE_KEY_UPDATE, 0, 0, 1, UPDATE_NOT_REQUESTED};
	memcpy(record + RECORD_HEADER_SIZE, message, sizeof(message));
	layer->owes_update = false;
	layer->write_closed = !seal(layer, CONTENT_HANDSHAKE, record, sizeof(message)) ||
			      !update_key(layer->write);
	return !layer->write_closed;
}

static enum alert
alert_for(enum record_status status)
{
	switch (status) {
	case RECORD_PEER_DONE:
		return ALERT_CLOSE_NOTIFY;
	case RECORD_BAD_MAC:
		return ALERT_BAD_RECORD_MAC;
	case RECORD_OVERFLOW:
		return ALERT_RECORD_OVERFLOW;
	case RECORD_BAD_TYPE:
	case RECORD_EMPTY:
	case RECORD_INTERLEAVED:
	case RECORD_BAD_MESSAGE:
	case RECORD_UPDATE_INSIDE:
		return ALERT_UNEXPECTED_MESSAGE;
	case RECORD_BAD_LENGTH:
		return ALERT_DECODE_ERROR;
	case RECORD_BAD_UPDATE:
		return ALERT_ILLEGAL_PARAMETER;
	case RECORD_DATA:
	case RECORD_NO_DATA:
	case RECORD_PEER_ALERT:
	case RECORD_CIPHER_FAILED:
		break;
	}
	return ALERT_INTERNAL_ERROR;
}

bool
record_seal_alert(struct record_layer *layer, enum record_status status,
		  uint8_t record[RECORD_ALERT_SIZE])
{
	if (layer->write_closed)
		return false;
	enum alert alert = alert_for(status);
	record[RECORD_HEADER_SIZE] = alert == ALERT_CLOSE_NOTIFY ? LEVEL_WARNING : LEVEL_FATAL;
	record[RECORD_HEADER_SIZE + 1] = (uint8_t)alert;
	bool sealed = seal(layer, CONTENT_ALERT, record, 2);
	layer->write_closed = true;
	return sealed;
}
