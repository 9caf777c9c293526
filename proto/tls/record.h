/* proto/tls/record.h - the records of a TLS 1.3 connection after its handshake (RFC 8446 5), with
 * the messages that can still occur: alerts, KeyUpdate and NewSessionTicket.
 *
 *     | 23 | 3 3 | length | content | type | zeros | tag |
 *     |<---- header ----->|<----- encrypted ------>|
 *
 * Records are sealed and opened in place. The caller provides the keys and their cipher.
 *
 * - Each call that seals uses the next sequence number, even if it fails. No function seals a
 *   record again, so the caller must send the result or end the connection.
 * - A key seals at most records_max records. The last of them is a KeyUpdate or an alert.
 * - Nothing is sealed after an alert or a failure of the cipher.
 * - Nothing may be opened after a status other than RECORD_DATA and RECORD_NO_DATA.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define RECORD_HEADER_SIZE  5u
#define RECORD_TAG_SIZE     16u
#define RECORD_NONCE_SIZE   12u
#define RECORD_CONTENT_MAX  16384u
#define RECORD_OVERHEAD     (RECORD_HEADER_SIZE + 1 + RECORD_TAG_SIZE)
#define RECORD_ALERT_SIZE   (RECORD_OVERHEAD + 2)
#define RECORD_UPDATE_SIZE  (RECORD_OVERHEAD + 5)
#define RECORD_MESSAGE_HEAD 4u /* the type and length of a handshake message */
/* RFC 8446 5.5 allows 2^24.5 for AES-GCM. */
#define RECORD_KEY_RECORDS_MAX (1u << 24)

struct record_key;

/* len bytes of text follow the header of record, and the tag follows them. The header is the
 * additional data. Each function returns false if it fails. */
struct record_cipher {
	bool (*seal)(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len);
	bool (*open)(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len);
	/* Replaces the key and its iv by those of the next traffic secret (RFC 8446 7.2). */
	bool (*update)(struct record_key *key);
};

/* The key of one direction. The cipher embeds it in its own state. */
struct record_key {
	const struct record_cipher *cipher;
	uint64_t sequence; /* of the next record */
	uint8_t iv[RECORD_NONCE_SIZE];
};

/* Set the first four fields, and zero the others. */
struct record_layer {
	struct record_key *read, *write;
	uint32_t records_max; /* for one key; at least 2 */
	bool is_client;

	bool owes_update; /* the peer has asked for a KeyUpdate */
	bool read_closed, write_closed;
	uint8_t peer_alert; /* its description, after RECORD_PEER_ALERT */
	/* The handshake message that is being received. It may span records. */
	uint8_t message[RECORD_MESSAGE_HEAD], message_len;
	uint32_t body_left;
};

enum record_status {
	RECORD_DATA,
	RECORD_NO_DATA,    /* it was empty, or had a ticket, a key update or user_canceled */
	RECORD_PEER_DONE,  /* close_notify */
	RECORD_PEER_ALERT, /* any other alert */
	RECORD_BAD_MAC,
	RECORD_OVERFLOW,
	RECORD_BAD_TYPE,      /* not encrypted, or its inner type is missing or unknown */
	RECORD_EMPTY,         /* an alert or a handshake record has no content */
	RECORD_INTERLEAVED,   /* another record lies between the parts of a handshake message */
	RECORD_BAD_MESSAGE,   /* a handshake message that this side must not get */
	RECORD_BAD_LENGTH,    /* of an alert or a handshake message */
	RECORD_BAD_UPDATE,    /* request_update is neither 0 nor 1 */
	RECORD_UPDATE_INSIDE, /* a KeyUpdate does not end its record */
	RECORD_CIPHER_FAILED, /* the next key could not be derived */
};

/* Opens one whole record of size bytes. If its header has an excessive length, the header is
 * enough. With RECORD_DATA, *data lies inside the record and is not empty. */
enum record_status record_open(struct record_layer *layer, uint8_t *record, size_t size,
			       struct span *data);

/* Returns whether record_seal_update() has to come before the next record_seal(). */
static inline bool
record_update_is_due(const struct record_layer *layer)
{
	return layer->owes_update || layer->write->sequence + 1 >= layer->records_max;
}

/* These return false if the cipher fails. The record must then not be sent. */

/* Seals the len bytes of data at record + RECORD_HEADER_SIZE. The record has len + RECORD_OVERHEAD
 * bytes. */
bool record_seal(struct record_layer *layer, uint8_t *record, size_t len);
/* Writes a KeyUpdate, and changes the key. */
bool record_seal_update(struct record_layer *layer, uint8_t record[RECORD_UPDATE_SIZE]);
/* Writes the alert for a status of record_open(), or close_notify for RECORD_PEER_DONE. It also
 * returns false if no alert may be sent any more. */
bool record_seal_alert(struct record_layer *layer, enum record_status status,
		       uint8_t record[RECORD_ALERT_SIZE]);
