/* proto/bus/codec.c - layouts of the bus, and both directions side by side.
 *
 * Bytes are never cast to a struct: every place is a named offset, and the asserts below chain each
 * offset to the one before it, so that the table of fields can be checked by eye against Redis's
 * clusterMsg in src/cluster.h. Lengths are checked once, by type, before any field is read; only
 * extensions are walked, because only they carry lengths of their own. Rejected: reading through a
 * cursor, which would check each of some thirty fields and find no more errors.
 *
 * A text is copied up to its zero and padded with zeros, so that equal values are equal as bytes.
 */
#include "proto/bus/codec.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"

#define BUS_VERSION   1u
#define BUS_LIGHT_BIT 0x8000u
#define STATE_OK      0u
#define STATE_FAIL    1u

#define NEXT(field, before, size)                                                                  \
	static_assert((field) == (before) + (size), #field " follows " #before)

/* These are offsets in the header. The body follows at BUS_HEAD_SIZE, or at BUS_LIGHT_HEAD_SIZE
 * after a light header. */
enum {
	HEAD_SIGNATURE = 0,
	HEAD_LENGTH = 4,
	HEAD_VERSION = 8,
	HEAD_PORT = 10,
	HEAD_TYPE = 12,
	HEAD_COUNT = 14, /* gossip entries */
	HEAD_CURRENT_EPOCH = 16,
	HEAD_CONFIG_EPOCH = 24,
	HEAD_OFFSET = 32,
	HEAD_SENDER = 40,
	HEAD_SLOTS = 80,
	HEAD_REPLICA_OF = 2128,
	HEAD_MY_IP = 2168,
	HEAD_EXTENSIONS = 2214, /* how many */
	HEAD_ZEROS = 2216,
	HEAD_TERM = 2220,
	HEAD_GENERATION = 2228, /* amid the zeros, of which Redis has taken from both ends */
	HEAD_PRIORITY = 2236,
	HEAD_UNLISTED = 2240,
	HEAD_PPORT = 2246,
	HEAD_CPORT = 2248,
	HEAD_FLAGS = 2250,
	HEAD_STATE = 2252,
	HEAD_MESSAGE_FLAGS = 2253, /* three bytes, the last always 0 */
};
NEXT(HEAD_LENGTH, HEAD_SIGNATURE, 4);
NEXT(BUS_FRAME_PREFIX, HEAD_LENGTH, 4u);
NEXT(HEAD_VERSION, HEAD_LENGTH, 4);
NEXT(HEAD_PORT, HEAD_VERSION, 2);
NEXT(HEAD_TYPE, HEAD_PORT, 2);
NEXT(HEAD_COUNT, HEAD_TYPE, 2);
NEXT(HEAD_CURRENT_EPOCH, HEAD_COUNT, 2);
NEXT(BUS_LIGHT_HEAD_SIZE, HEAD_COUNT, 2u);
NEXT(HEAD_CONFIG_EPOCH, HEAD_CURRENT_EPOCH, 8);
NEXT(HEAD_OFFSET, HEAD_CONFIG_EPOCH, 8);
NEXT(HEAD_SENDER, HEAD_OFFSET, 8);
NEXT(HEAD_SLOTS, HEAD_SENDER, NODE_ID_LEN);
NEXT(HEAD_REPLICA_OF, HEAD_SLOTS, SLOT_BITMAP_SIZE);
NEXT(HEAD_MY_IP, HEAD_REPLICA_OF, NODE_ID_LEN);
NEXT(HEAD_EXTENSIONS, HEAD_MY_IP, BUS_IP_LEN);
NEXT(HEAD_ZEROS, HEAD_EXTENSIONS, 2);
NEXT(HEAD_PPORT, HEAD_ZEROS, 30);
NEXT(HEAD_CPORT, HEAD_PPORT, 2);
NEXT(HEAD_FLAGS, HEAD_CPORT, 2);
NEXT(HEAD_STATE, HEAD_FLAGS, 2);
NEXT(HEAD_MESSAGE_FLAGS, HEAD_STATE, 1);
NEXT(BUS_HEAD_SIZE, HEAD_MESSAGE_FLAGS, 3u);

/* Gossip entry. */
enum {
	GOSSIP_ID = 0,
	GOSSIP_PING_SENT = 40,
	GOSSIP_PONG_RECEIVED = 44,
	GOSSIP_IP = 48,
	GOSSIP_PORT = 94,
	GOSSIP_CPORT = 96,
	GOSSIP_FLAGS = 98,
	GOSSIP_PPORT = 100,
	GOSSIP_ZEROS = 102,
};
NEXT(GOSSIP_PING_SENT, GOSSIP_ID, NODE_ID_LEN);
NEXT(GOSSIP_PONG_RECEIVED, GOSSIP_PING_SENT, 4);
NEXT(GOSSIP_IP, GOSSIP_PONG_RECEIVED, 4);
NEXT(GOSSIP_PORT, GOSSIP_IP, BUS_IP_LEN);
NEXT(GOSSIP_CPORT, GOSSIP_PORT, 2);
NEXT(GOSSIP_FLAGS, GOSSIP_CPORT, 2);
NEXT(GOSSIP_PPORT, GOSSIP_FLAGS, 2);
NEXT(GOSSIP_ZEROS, GOSSIP_PPORT, 2);
NEXT(BUS_GOSSIP_SIZE, GOSSIP_ZEROS, 2u);

/* Extension: header, then data padded with zeros to EXT_UNIT. */
enum {
	EXT_LENGTH = 0, /* including header and padding */
	EXT_TYPE = 4,
	EXT_ZEROS = 6,
	EXT_DATA = 8,
	EXT_UNIT = 8,
	EXT_FORGOTTEN_TTL = EXT_DATA + NODE_ID_LEN,
	EXT_FORGOTTEN_SIZE = EXT_FORGOTTEN_TTL + 8,
	EXT_SHARD_ID_SIZE = EXT_DATA + NODE_ID_LEN,
	/* KEYS has a row for each gossip entry: a byte with the state, and then the key. */
	KEYS_ROW_SIZE = 1 + BUS_KEY_SIZE,
	KEYS_REACHED = 0x80, /* a flag in that byte */
};
NEXT(EXT_TYPE, EXT_LENGTH, 4);
NEXT(EXT_ZEROS, EXT_TYPE, 2);
NEXT(EXT_DATA, EXT_ZEROS, 2);
static_assert(EXT_FORGOTTEN_SIZE % EXT_UNIT == 0 && EXT_SHARD_ID_SIZE % EXT_UNIT == 0,
	      "need no padding");
static_assert(BUS_NAME_MAX % EXT_UNIT == 0, "a padded name fits");

/* Numbers on the wire. From 4 on Redis 8 and Valkey use them for different extensions. */
enum extension_type {
	EXT_TYPE_HOSTNAME = 0,
	EXT_TYPE_NODENAME = 1,
	EXT_TYPE_FORGOTTEN = 2,
	EXT_TYPE_SHARD_ID = 3,
	EXT_TYPE_SECRET = 4,    /* of Redis; Valkey's IPv4 address for clients is shorter */
	EXT_TYPE_ZONE = 8,      /* of Valkey 9.1 */
	EXT_TYPE_KEYS = 0x5001, /* this and the rest are ours */
	EXT_TYPE_SERVICE_IP = 0x5002,
	EXT_TYPE_SERVICE_NAME = 0x5003,
};

/* Data of UPDATE, PUBLISH and MODULE. */
enum {
	UPDATE_EPOCH = 0,
	UPDATE_ID = 8,
	UPDATE_SLOTS = 48,
	UPDATE_SIZE = 2096,
	PUBLISH_CHANNEL_LEN = 0,
	PUBLISH_TEXT_LEN = 4,
	PUBLISH_TEXTS = 8,
	MODULE_ID = 0,
	MODULE_LEN = 8,
	MODULE_TYPE = 12,
	MODULE_PAYLOAD = 13,
};
NEXT(UPDATE_ID, UPDATE_EPOCH, 8);
NEXT(UPDATE_SLOTS, UPDATE_ID, NODE_ID_LEN);
NEXT(UPDATE_SIZE, UPDATE_SLOTS, SLOT_BITMAP_SIZE);
NEXT(PUBLISH_TEXT_LEN, PUBLISH_CHANNEL_LEN, 4);
NEXT(PUBLISH_TEXTS, PUBLISH_TEXT_LEN, 4);
NEXT(MODULE_LEN, MODULE_ID, 8);
NEXT(MODULE_TYPE, MODULE_LEN, 4);
NEXT(MODULE_PAYLOAD, MODULE_TYPE, 1);

static const uint8_t signature[4] = {'R', 'C', 'm', 'b'};

/* ---- names ---- */

const char *
bus_status_name(enum bus_status status)
{
	static const char *const names[BUS_STATUS_COUNT] = {
		[BUS_OK] = "ok",
		[BUS_MORE] = "more",
		[BUS_BAD_SIGNATURE] = "bad_signature",
		[BUS_BAD_LENGTH] = "bad_length",
		[BUS_TOO_LONG] = "too_long",
		[BUS_DROP_VERSION] = "drop_version",
		[BUS_DROP_LENGTH] = "drop_length",
		[BUS_DROP_COUNT] = "drop_count",
		[BUS_DROP_EXTENSION] = "drop_extension",
		[BUS_DROP_LIGHT] = "drop_light",
	};
	ASSERT(status < BUS_STATUS_COUNT);
	return names[status];
}

const char *
bus_type_name(unsigned type)
{
	static const char *const names[BUS_TYPE_COUNT] = {
		[BUS_PING] = "ping",
		[BUS_PONG] = "pong",
		[BUS_MEET] = "meet",
		[BUS_FAIL] = "fail",
		[BUS_PUBLISH] = "publish",
		[BUS_AUTH_REQUEST] = "auth-req",
		[BUS_AUTH_ACK] = "auth-ack",
		[BUS_UPDATE] = "update",
		[BUS_MFSTART] = "mfstart",
		[BUS_MODULE] = "module",
		[BUS_PUBLISH_SHARD] = "publishshard",
	};
	return type < BUS_TYPE_COUNT ? names[type] : "unknown";
}

bool
node_id_is_valid(const struct node_id *id)
{
	/* All bytes are checked without an early exit: compilers vectorise this loop, and that
	 * costs less than one mispredicted branch. */
	uint8_t bad = 0;
	for (unsigned i = 0; i < NODE_ID_LEN; i++) {
		uint8_t c = id->bytes[i];
		bool digit = (uint8_t)(c - '0') <= '9' - '0',
		     letter = (uint8_t)(c - 'a') <= 'z' - 'a';
		bad |= (uint8_t) !(digit | letter);
	}
	return bad == 0;
}

bool
node_id_parse(struct span text, struct node_id *id)
{
	if (text.len != NODE_ID_LEN)
		return false;
	memcpy(id->bytes, text.at, NODE_ID_LEN);
	return node_id_is_valid(id);
}

/* ---- pieces that both directions share ---- */

static bool
is_ping_family(unsigned type)
{
	return type == BUS_PING || type == BUS_PONG || type == BUS_MEET;
}

static bool
has_light_form(unsigned type)
{
	return type == BUS_PUBLISH || type == BUS_PUBLISH_SHARD || type == BUS_MODULE;
}

/* Copies a text of at most size - 1 bytes, and pads it with zeros. */
static void
copy_text(void *to, const void *from, size_t size)
{
	const uint8_t *end = memchr(from, 0, size - 1);
	size_t len = end == NULL ? size - 1 : (size_t)(end - (const uint8_t *)from);
	uint8_t *at = to;
	memcpy(at, from, len);
	memset(at + len, 0, size - len);
}

static size_t
extension_size(size_t data_len)
{
	return EXT_DATA + (data_len + EXT_UNIT - 1) / EXT_UNIT * EXT_UNIT;
}

static size_t
keys_extension_size(const struct bus_ping *ping)
{
	return extension_size((size_t)ping->gossip_count * KEYS_ROW_SIZE);
}

static uint64_t
load_opaque64(const uint8_t *at)
{
	uint64_t value;
	memcpy(&value, at, sizeof(value));
	return value;
}

/* ---- bytes to values ---- */

/* Redis closes the link for a bad signature or length too: clusterReadHandler(). */
enum bus_status
bus_frame_len(struct span at, uint32_t *len)
{
	if (at.len < BUS_FRAME_PREFIX)
		return BUS_MORE;
	if (memcmp(at.at + HEAD_SIGNATURE, signature, sizeof(signature)) != 0)
		return BUS_BAD_SIGNATURE;
	uint32_t claimed = load_be32(at.at + HEAD_LENGTH);
	if (claimed > BUS_MESSAGE_MAX)
		return BUS_TOO_LONG;
	if (claimed < BUS_LIGHT_HEAD_SIZE)
		return BUS_BAD_LENGTH;
	if (claimed < BUS_HEAD_SIZE || claimed > BUS_FRAME_MAX) {
		if (at.len < BUS_LIGHT_HEAD_SIZE)
			return BUS_MORE;
		unsigned type = load_be16(at.at + HEAD_TYPE);
		if (claimed < BUS_HEAD_SIZE && (type & BUS_LIGHT_BIT) == 0)
			return BUS_BAD_LENGTH;
		if (claimed > BUS_FRAME_MAX && !has_light_form(type & ~BUS_LIGHT_BIT))
			return BUS_TOO_LONG;
	}
	*len = claimed;
	return BUS_OK;
}

static void
decode_head(const uint8_t *frame, struct bus_head *head)
{
	head->port = load_be16(frame + HEAD_PORT);
	head->term = load_be64(frame + HEAD_TERM);
	head->generation = load_be64(frame + HEAD_GENERATION);
	head->priority = (int32_t)load_be32(frame + HEAD_PRIORITY);
	head->is_unlisted = frame[HEAD_UNLISTED] != 0;
	head->pport = load_be16(frame + HEAD_PPORT);
	head->cport = load_be16(frame + HEAD_CPORT);
	head->flags = load_be16(frame + HEAD_FLAGS);
	head->current_epoch = load_be64(frame + HEAD_CURRENT_EPOCH);
	head->config_epoch = load_be64(frame + HEAD_CONFIG_EPOCH);
	head->offset = load_be64(frame + HEAD_OFFSET);
	memcpy(head->sender.bytes, frame + HEAD_SENDER, NODE_ID_LEN);
	memcpy(head->replica_of.bytes, frame + HEAD_REPLICA_OF, NODE_ID_LEN);
	copy_text(head->my_ip, frame + HEAD_MY_IP, BUS_IP_LEN);
	memcpy(head->slots.bytes, frame + HEAD_SLOTS, SLOT_BITMAP_SIZE);
	head->state_ok = frame[HEAD_STATE] == STATE_OK;
	head->message_flags = load_le16(frame + HEAD_MESSAGE_FLAGS);
}

static void
decode_gossip(const uint8_t *at, struct bus_gossip *entry)
{
	memcpy(entry->id.bytes, at + GOSSIP_ID, NODE_ID_LEN);
	entry->ping_sent_s = load_be32(at + GOSSIP_PING_SENT);
	entry->pong_received_s = load_be32(at + GOSSIP_PONG_RECEIVED);
	copy_text(entry->ip, at + GOSSIP_IP, BUS_IP_LEN);
	entry->port = load_be16(at + GOSSIP_PORT);
	entry->cport = load_be16(at + GOSSIP_CPORT);
	entry->pport = load_be16(at + GOSSIP_PPORT);
	entry->flags = load_be16(at + GOSSIP_FLAGS);
	entry->credential = (struct credential){};
	entry->is_reached = false;
}

static enum bus_status
decode_name(struct span data, char *name, size_t size)
{
	size_t len = strnlen((const char *)data.at, data.len);
	if (len == data.len || len >= size)
		return BUS_DROP_EXTENSION;
	memcpy(name, data.at, len);
	memset(name + len, 0, size - len);
	return BUS_OK;
}

static enum bus_status
decode_forgotten(struct span extension, struct bus_ping *ping)
{
	if (extension.len != EXT_FORGOTTEN_SIZE)
		return BUS_DROP_EXTENSION;
	ping->extensions |= BUS_EXT_FORGOTTEN;
	if (ping->forgotten_count == BUS_FORGOTTEN_MAX) {
		ping->skipped_extensions++;
		return BUS_OK;
	}
	struct bus_forgotten *forgotten = &ping->forgotten[ping->forgotten_count++];
	memcpy(forgotten->id.bytes, extension.at + EXT_DATA, NODE_ID_LEN);
	forgotten->ttl_s = load_be64(extension.at + EXT_FORGOTTEN_TTL);
	return BUS_OK;
}

static enum bus_status
decode_keys(struct span extension, struct bus_ping *ping)
{
	if (extension.len != keys_extension_size(ping))
		return BUS_DROP_EXTENSION;
	const uint8_t *row = extension.at + EXT_DATA;
	for (unsigned i = 0; i < ping->gossip_count; i++, row += KEYS_ROW_SIZE) {
		struct bus_gossip *entry = &ping->gossip[i];
		uint8_t state = row[0] & (uint8_t)~KEYS_REACHED;
		if (state > CREDENTIAL_DIRECT)
			return BUS_DROP_EXTENSION;
		entry->is_reached = (row[0] & KEYS_REACHED) != 0;
		entry->credential = (struct credential){.state = state};
		if (state >= CREDENTIAL_KEYED)
			memcpy(entry->credential.key.bytes, row + 1, BUS_KEY_SIZE);
	}
	ping->extensions |= BUS_EXT_KEYS;
	return BUS_OK;
}

/* extension includes its header, and its length is checked. A repeated name replaces the first. */
static enum bus_status
decode_extension(struct span extension, struct bus_ping *ping)
{
	struct span data = {extension.at + EXT_DATA, extension.len - EXT_DATA};
	switch (load_be16(extension.at + EXT_TYPE)) {
	case EXT_TYPE_HOSTNAME:
		ping->extensions |= BUS_EXT_HOSTNAME;
		return decode_name(data, ping->hostname, BUS_NAME_MAX);
	case EXT_TYPE_NODENAME:
		ping->extensions |= BUS_EXT_NODENAME;
		return decode_name(data, ping->nodename, BUS_NAME_MAX);
	case EXT_TYPE_FORGOTTEN:
		return decode_forgotten(extension, ping);
	case EXT_TYPE_SHARD_ID:
		if (extension.len != EXT_SHARD_ID_SIZE)
			return BUS_DROP_EXTENSION;
		ping->extensions |= BUS_EXT_SHARD_ID;
		memcpy(ping->shard_id.bytes, data.at, NODE_ID_LEN);
		return BUS_OK;
	case EXT_TYPE_ZONE: /* Valkey does not limit its length, so a long one is no error */
		if (decode_name(data, ping->zone, BUS_NAME_MAX) == BUS_OK)
			ping->extensions |= BUS_EXT_ZONE;
		else
			ping->skipped_extensions++;
		return BUS_OK;
	case EXT_TYPE_KEYS:
		return decode_keys(extension, ping);
	case EXT_TYPE_SERVICE_IP:
		return decode_name(data, ping->service.ip, BUS_IP_LEN);
	case EXT_TYPE_SERVICE_NAME:
		return decode_name(data, ping->service.name, BUS_NAME_MAX);
	case EXT_TYPE_SECRET:
		if (data.len == BUS_SECRET_LEN) {
			ping->has_secret = true;
			memcpy(ping->secret, data.at, BUS_SECRET_LEN);
		}
		ping->skipped_extensions++;
		return BUS_OK;
	default:
		ping->skipped_extensions++;
		return BUS_OK;
	}
}

/* rest: what follows the gossip; count extensions must fill it. */
static enum bus_status
decode_extensions(struct span rest, unsigned count, struct bus_ping *ping)
{
	for (unsigned i = 0; i < count; i++) {
		if (rest.len < EXT_DATA)
			return BUS_DROP_LENGTH;
		uint32_t len = load_be32(rest.at + EXT_LENGTH);
		if (len < EXT_DATA || len % EXT_UNIT != 0)
			return BUS_DROP_EXTENSION;
		if (len > rest.len)
			return BUS_DROP_LENGTH;
		enum bus_status status = decode_extension((struct span){rest.at, len}, ping);
		if (status != BUS_OK)
			return status;
		rest.at += len;
		rest.len -= len;
	}
	return rest.len == 0 ? BUS_OK : BUS_DROP_LENGTH;
}

/* The length must be exactly that of the entries and extensions (Redis: clusterProcessPacket()). */
static enum bus_status
decode_ping(struct span frame, struct bus_gossip *gossip, struct bus_msg *out)
{
	struct bus_ping *ping = &out->ping;
	uint16_t count = load_be16(frame.at + HEAD_COUNT);
	struct span data = {frame.at + BUS_HEAD_SIZE, frame.len - BUS_HEAD_SIZE};
	if (data.len < (size_t)count * BUS_GOSSIP_SIZE)
		return BUS_DROP_LENGTH;
	if (count > BUS_GOSSIP_MAX)
		return BUS_DROP_COUNT;
	for (unsigned i = 0; i < count; i++)
		decode_gossip(data.at + (size_t)i * BUS_GOSSIP_SIZE, &gossip[i]);
	ping->gossip = gossip;
	ping->has_secret = false;
	ping->gossip_count = count;
	ping->extensions = 0;
	ping->forgotten_count = 0;
	ping->skipped_extensions = 0;
	memset(ping->hostname, 0, BUS_NAME_MAX);
	memset(ping->nodename, 0, BUS_NAME_MAX);
	memset(ping->zone, 0, BUS_NAME_MAX);
	ping->service = (struct service_endpoint){};
	memset(ping->shard_id.bytes, 0, NODE_ID_LEN);
	data.at += (size_t)count * BUS_GOSSIP_SIZE;
	data.len -= (size_t)count * BUS_GOSSIP_SIZE;
	/* Without the bit Redis does not look for extensions: whatever follows is excess. */
	unsigned extensions = (out->head.message_flags & BUS_EXT_DATA) != 0
				      ? load_be16(frame.at + HEAD_EXTENSIONS)
				      : 0;
	return decode_extensions(data, extensions, ping);
}

static enum bus_status
decode_update(struct span data, struct bus_update *update)
{
	if (data.len != UPDATE_SIZE)
		return BUS_DROP_LENGTH;
	update->config_epoch = load_be64(data.at + UPDATE_EPOCH);
	memcpy(update->id.bytes, data.at + UPDATE_ID, NODE_ID_LEN);
	memcpy(update->slots.bytes, data.at + UPDATE_SLOTS, SLOT_BITMAP_SIZE);
	return BUS_OK;
}

static enum bus_status
decode_publish(struct span data, struct bus_publish *publish)
{
	if (data.len < PUBLISH_TEXTS)
		return BUS_DROP_LENGTH;
	uint64_t channel_len = load_be32(data.at + PUBLISH_CHANNEL_LEN);
	uint64_t text_len = load_be32(data.at + PUBLISH_TEXT_LEN);
	if (data.len - PUBLISH_TEXTS != channel_len + text_len)
		return BUS_DROP_LENGTH;
	publish->channel = (struct span){data.at + PUBLISH_TEXTS, channel_len};
	publish->text = (struct span){data.at + PUBLISH_TEXTS + channel_len, text_len};
	return BUS_OK;
}

static enum bus_status
decode_module(struct span data, struct bus_module *module)
{
	if (data.len < MODULE_PAYLOAD)
		return BUS_DROP_LENGTH;
	if (data.len - MODULE_PAYLOAD != load_be32(data.at + MODULE_LEN))
		return BUS_DROP_LENGTH;
	module->module_id = load_opaque64(data.at + MODULE_ID);
	module->type = data.at[MODULE_TYPE];
	module->payload = (struct span){data.at + MODULE_PAYLOAD, data.len - MODULE_PAYLOAD};
	return BUS_OK;
}

static enum bus_status
decode_failed(struct span data, struct node_id *failed)
{
	if (data.len != NODE_ID_LEN)
		return BUS_DROP_LENGTH;
	memcpy(failed->bytes, data.at, NODE_ID_LEN);
	return BUS_OK;
}

/* Decodes the body of every type but PING, PONG and MEET. */
static enum bus_status
decode_data(struct span data, struct bus_msg *out)
{
	switch (out->head.type) {
	case BUS_FAIL:
		return decode_failed(data, &out->failed);
	case BUS_PUBLISH:
	case BUS_PUBLISH_SHARD:
		return decode_publish(data, &out->publish);
	case BUS_AUTH_REQUEST:
	case BUS_AUTH_ACK:
	case BUS_MFSTART:
		return data.len == 0 ? BUS_OK : BUS_DROP_LENGTH;
	case BUS_UPDATE:
		return decode_update(data, &out->update);
	case BUS_MODULE:
		return decode_module(data, &out->module);
	default:
		return BUS_OK;
	}
}

enum bus_status
bus_decode(struct span frame, struct bus_gossip *gossip, struct bus_msg *out)
{
	uint32_t len;
	enum bus_status status = bus_frame_len(frame, &len);
	if (status != BUS_OK)
		return status;
	if (frame.len != len)
		return frame.len < len ? BUS_MORE : BUS_DROP_LENGTH;
	if (load_be16(frame.at + HEAD_VERSION) != BUS_VERSION)
		return BUS_DROP_VERSION;
	unsigned type = load_be16(frame.at + HEAD_TYPE);
	if ((type & BUS_LIGHT_BIT) != 0) {
		type &= ~BUS_LIGHT_BIT;
		if (!has_light_form(type))
			return BUS_DROP_LIGHT;
		out->head = (struct bus_head){.type = (uint16_t)type, .light = true};
		return decode_data((struct span){frame.at + BUS_LIGHT_HEAD_SIZE,
						 frame.len - BUS_LIGHT_HEAD_SIZE},
				   out);
	}
	out->head.type = (uint16_t)type;
	out->head.light = false;
	decode_head(frame.at, &out->head);
	if (is_ping_family(type))
		return decode_ping(frame, gossip, out);
	return decode_data((struct span){frame.at + BUS_HEAD_SIZE, frame.len - BUS_HEAD_SIZE}, out);
}

/* ---- values to bytes ---- */

static size_t
name_extension_size(const char *name, size_t size)
{
	return extension_size(strnlen(name, size - 1) + 1);
}

static size_t
ping_size(const struct bus_ping *ping)
{
	size_t size = (size_t)ping->gossip_count * BUS_GOSSIP_SIZE +
		      (size_t)ping->forgotten_count * EXT_FORGOTTEN_SIZE;
	if ((ping->extensions & BUS_EXT_HOSTNAME) != 0)
		size += name_extension_size(ping->hostname, sizeof(ping->hostname));
	if ((ping->extensions & BUS_EXT_NODENAME) != 0)
		size += name_extension_size(ping->nodename, sizeof(ping->nodename));
	if ((ping->extensions & BUS_EXT_ZONE) != 0)
		size += name_extension_size(ping->zone, sizeof(ping->zone));
	if (ping->service.ip[0] != '\0')
		size += name_extension_size(ping->service.ip, sizeof(ping->service.ip));
	if (ping->service.name[0] != '\0')
		size += name_extension_size(ping->service.name, sizeof(ping->service.name));
	if ((ping->extensions & BUS_EXT_SHARD_ID) != 0)
		size += EXT_SHARD_ID_SIZE;
	if ((ping->extensions & BUS_EXT_KEYS) != 0)
		size += keys_extension_size(ping);
	return size;
}

size_t
bus_encoded_len(const struct bus_msg *msg)
{
	size_t head = msg->head.light ? BUS_LIGHT_HEAD_SIZE : BUS_HEAD_SIZE;
	switch (msg->head.type) {
	case BUS_PING:
	case BUS_PONG:
	case BUS_MEET:
		return head + ping_size(&msg->ping);
	case BUS_FAIL:
		return head + NODE_ID_LEN;
	case BUS_PUBLISH:
	case BUS_PUBLISH_SHARD:
		return head + PUBLISH_TEXTS + msg->publish.channel.len + msg->publish.text.len;
	case BUS_UPDATE:
		return head + UPDATE_SIZE;
	case BUS_MODULE:
		return head + MODULE_PAYLOAD + msg->module.payload.len;
	default:
		return head;
	}
}

static void
encode_light_head(const struct bus_head *head, uint32_t len, uint8_t *at)
{
	memcpy(at + HEAD_SIGNATURE, signature, sizeof(signature));
	store_be32(at + HEAD_LENGTH, len);
	store_be16(at + HEAD_VERSION, BUS_VERSION);
	store_be16(at + HEAD_PORT, 0);
	store_be16(at + HEAD_TYPE, (uint16_t)(head->type | (head->light ? BUS_LIGHT_BIT : 0)));
	store_be16(at + HEAD_COUNT, 0);
}

/* A full header begins like a light one. The counts of gossip and extensions are written by
 * encode_ping(). Redis: clusterBuildMessageHdr(). */
static void
encode_head(const struct bus_head *head, uint32_t len, uint8_t *at)
{
	encode_light_head(head, len, at);
	store_be16(at + HEAD_PORT, head->port);
	store_be64(at + HEAD_CURRENT_EPOCH, head->current_epoch);
	store_be64(at + HEAD_CONFIG_EPOCH, head->config_epoch);
	store_be64(at + HEAD_OFFSET, head->offset);
	memcpy(at + HEAD_SENDER, head->sender.bytes, NODE_ID_LEN);
	memcpy(at + HEAD_SLOTS, head->slots.bytes, SLOT_BITMAP_SIZE);
	memcpy(at + HEAD_REPLICA_OF, head->replica_of.bytes, NODE_ID_LEN);
	copy_text(at + HEAD_MY_IP, head->my_ip, BUS_IP_LEN);
	memset(at + HEAD_EXTENSIONS, 0, HEAD_PPORT - HEAD_EXTENSIONS);
	store_be64(at + HEAD_TERM, head->term);
	store_be64(at + HEAD_GENERATION, head->generation);
	store_be32(at + HEAD_PRIORITY, (uint32_t)head->priority);
	at[HEAD_UNLISTED] = head->is_unlisted;
	store_be16(at + HEAD_PPORT, head->pport);
	store_be16(at + HEAD_CPORT, head->cport);
	store_be16(at + HEAD_FLAGS, head->flags);
	at[HEAD_STATE] = (uint8_t)(head->state_ok ? STATE_OK : STATE_FAIL);
	store_le16(at + HEAD_MESSAGE_FLAGS, head->message_flags);
	at[HEAD_MESSAGE_FLAGS + 2] = 0;
}

static void
encode_gossip(const struct bus_gossip *entry, uint8_t *at)
{
	memcpy(at + GOSSIP_ID, entry->id.bytes, NODE_ID_LEN);
	store_be32(at + GOSSIP_PING_SENT, entry->ping_sent_s);
	store_be32(at + GOSSIP_PONG_RECEIVED, entry->pong_received_s);
	copy_text(at + GOSSIP_IP, entry->ip, BUS_IP_LEN);
	store_be16(at + GOSSIP_PORT, entry->port);
	store_be16(at + GOSSIP_CPORT, entry->cport);
	store_be16(at + GOSSIP_FLAGS, entry->flags);
	store_be16(at + GOSSIP_PPORT, entry->pport);
	store_be16(at + GOSSIP_ZEROS, 0);
}

/* Returns where the data goes. */
static uint8_t *
encode_extension_head(enum extension_type type, size_t size, uint8_t *at)
{
	store_be32(at + EXT_LENGTH, (uint32_t)size);
	store_be16(at + EXT_TYPE, (uint16_t)type);
	store_be16(at + EXT_ZEROS, 0);
	return at + EXT_DATA;
}

/* Returns the end. */
static uint8_t *
encode_name(enum extension_type type, const char *name, size_t name_size, uint8_t *at)
{
	size_t size = name_extension_size(name, name_size);
	copy_text(encode_extension_head(type, size, at), name, size - EXT_DATA);
	return at + size;
}

/* Returns the end. */
static uint8_t *
encode_keys(const struct bus_ping *ping, uint8_t *at)
{
	uint8_t *end = at + keys_extension_size(ping);
	uint8_t *row = encode_extension_head(EXT_TYPE_KEYS, (size_t)(end - at), at);
	for (unsigned i = 0; i < ping->gossip_count; i++, row += KEYS_ROW_SIZE) {
		const struct bus_gossip *entry = &ping->gossip[i];
		row[0] = entry->credential.state | (entry->is_reached ? KEYS_REACHED : 0);
		memcpy(row + 1, entry->credential.key.bytes, BUS_KEY_SIZE);
	}
	memset(row, 0, (size_t)(end - row));
	return end;
}

static void
encode_ping(const struct bus_msg *msg, uint8_t *frame)
{
	const struct bus_ping *ping = &msg->ping;
	uint8_t *at = frame + BUS_HEAD_SIZE;
	unsigned count = ping->forgotten_count;
	ASSERT(ping->gossip_count <= BUS_GOSSIP_MAX);
	ASSERT(ping->forgotten_count <= BUS_FORGOTTEN_MAX);
	for (unsigned i = 0; i < ping->gossip_count; i++, at += BUS_GOSSIP_SIZE)
		encode_gossip(&ping->gossip[i], at);
	if ((ping->extensions & BUS_EXT_HOSTNAME) != 0) {
		at = encode_name(EXT_TYPE_HOSTNAME, ping->hostname, sizeof(ping->hostname), at);
		count++;
	}
	if ((ping->extensions & BUS_EXT_NODENAME) != 0) {
		at = encode_name(EXT_TYPE_NODENAME, ping->nodename, sizeof(ping->nodename), at);
		count++;
	}
	if ((ping->extensions & BUS_EXT_ZONE) != 0) {
		at = encode_name(EXT_TYPE_ZONE, ping->zone, sizeof(ping->zone), at);
		count++;
	}
	if (ping->service.ip[0] != '\0') {
		at = encode_name(EXT_TYPE_SERVICE_IP, ping->service.ip, sizeof(ping->service.ip),
				 at);
		count++;
	}
	if (ping->service.name[0] != '\0') {
		at = encode_name(EXT_TYPE_SERVICE_NAME, ping->service.name,
				 sizeof(ping->service.name), at);
		count++;
	}
	if ((ping->extensions & BUS_EXT_KEYS) != 0) {
		at = encode_keys(ping, at);
		count++;
	}
	for (unsigned i = 0; i < ping->forgotten_count; i++, at += EXT_FORGOTTEN_SIZE) {
		encode_extension_head(EXT_TYPE_FORGOTTEN, EXT_FORGOTTEN_SIZE, at);
		memcpy(at + EXT_DATA, ping->forgotten[i].id.bytes, NODE_ID_LEN);
		store_be64(at + EXT_FORGOTTEN_TTL, ping->forgotten[i].ttl_s);
	}
	if ((ping->extensions & BUS_EXT_SHARD_ID) != 0) {
		at = encode_extension_head(EXT_TYPE_SHARD_ID, EXT_SHARD_ID_SIZE, at);
		memcpy(at, ping->shard_id.bytes, NODE_ID_LEN);
		count++;
	}
	/* A receiver that does not see the bit takes extensions for excess bytes and drops the
	 * frame. */
	ASSERT(count == 0 || (msg->head.message_flags & BUS_EXT_DATA) != 0);
	store_be16(frame + HEAD_COUNT, ping->gossip_count);
	store_be16(frame + HEAD_EXTENSIONS, (uint16_t)count);
}

static void
encode_update(const struct bus_update *update, uint8_t *at)
{
	store_be64(at + UPDATE_EPOCH, update->config_epoch);
	memcpy(at + UPDATE_ID, update->id.bytes, NODE_ID_LEN);
	memcpy(at + UPDATE_SLOTS, update->slots.bytes, SLOT_BITMAP_SIZE);
}

static void
copy_span(uint8_t *at, struct span span)
{
	if (span.len > 0)
		memcpy(at, span.at, span.len);
}

static void
encode_publish(const struct bus_publish *publish, uint8_t *at)
{
	store_be32(at + PUBLISH_CHANNEL_LEN, (uint32_t)publish->channel.len);
	store_be32(at + PUBLISH_TEXT_LEN, (uint32_t)publish->text.len);
	copy_span(at + PUBLISH_TEXTS, publish->channel);
	copy_span(at + PUBLISH_TEXTS + publish->channel.len, publish->text);
}

static void
encode_module(const struct bus_module *module, uint8_t *at)
{
	memcpy(at + MODULE_ID, &module->module_id, sizeof(module->module_id));
	store_be32(at + MODULE_LEN, (uint32_t)module->payload.len);
	at[MODULE_TYPE] = module->type;
	copy_span(at + MODULE_PAYLOAD, module->payload);
}

void
bus_encode_head(const struct bus_head *head, uint32_t len, uint8_t *at)
{
	if (head->light)
		encode_light_head(head, len, at);
	else
		encode_head(head, len, at);
}

void
bus_encode(const struct bus_msg *msg, uint8_t *at)
{
	size_t len = bus_encoded_len(msg);
	unsigned type = msg->head.type;
	ASSERT(type < BUS_TYPE_COUNT);
	ASSERT(len <= BUS_MESSAGE_MAX);
	ASSERT(!msg->head.light || has_light_form(type));
	uint8_t *data = at + (msg->head.light ? BUS_LIGHT_HEAD_SIZE : BUS_HEAD_SIZE);
	bus_encode_head(&msg->head, (uint32_t)len, at);
	if (is_ping_family(type))
		encode_ping(msg, at);
	else if (type == BUS_FAIL)
		memcpy(data, msg->failed.bytes, NODE_ID_LEN);
	else if (type == BUS_UPDATE)
		encode_update(&msg->update, data);
	else if (type == BUS_PUBLISH || type == BUS_PUBLISH_SHARD)
		encode_publish(&msg->publish, data);
	else if (type == BUS_MODULE)
		encode_module(&msg->module, data);
}
