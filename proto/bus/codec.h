/* proto/bus/codec.h - cluster bus frames: bytes of a TCP stream <-> struct bus_msg.
 *
 *     bytes --> bus_frame_len()   the length of the next frame, or why the link must close
 *           --> bus_decode()      a whole frame as a value, or why only that frame is dropped
 *     value --> bus_encode()      the frame, byte for byte what Redis would send
 *
 * - A frame that bus_decode() accepts encodes back to the same bytes if it was written as stock
 *   nodes write it: padding and reserved bytes 0, extensions in the order HOSTNAME, NODENAME,
 *   ZONE, KEYS, FORGOTTEN, SHARDID. Extensions that bus_ping counts as skipped are left out. Every
 *   encoded value decodes to the same value.
 * - Nothing is read outside the frame, whatever lengths it claims.
 *
 * The functions keep no state, so any lcore may call them. The layouts are in codec.c.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/bus/msg.h"

#define BUS_FRAME_PREFIX    8u /* bytes that tell the length */
#define BUS_HEAD_SIZE       2256u
#define BUS_LIGHT_HEAD_SIZE 16u
#define BUS_GOSSIP_SIZE     104u
/* Our own limit: Redis has none. */
#define BUS_FRAME_MAX (BUS_HEAD_SIZE + BUS_GOSSIP_SIZE * 65535u + (1u << 20))
/* The limit for frames with a client's message: proto-max-bulk-len plus room for a channel. */
#define BUS_MESSAGE_MAX ((512u << 20) + (1u << 20))

/* Each status is also a counter and a word in the log. */
enum bus_status {
	BUS_OK,
	BUS_MORE,          /* bytes are missing */
	BUS_BAD_SIGNATURE, /* close the link */
	BUS_BAD_LENGTH,    /* close the link: shorter than a header */
	BUS_TOO_LONG,      /* close the link: beyond BUS_FRAME_MAX, or BUS_MESSAGE_MAX */
	BUS_DROP_VERSION,  /* this and all below: drop the frame, keep the link */
	BUS_DROP_LENGTH,   /* length and type, count or extensions disagree */
	BUS_DROP_COUNT,    /* more gossip than BUS_GOSSIP_MAX */
	/* An extension shorter than its header, not a multiple of 8, or malformed. */
	BUS_DROP_EXTENSION,
	BUS_DROP_LIGHT, /* light header on a type that has none */
	BUS_STATUS_COUNT,
};

const char *bus_status_name(enum bus_status status);
const char *
bus_type_name(unsigned type); /* as in CLUSTER INFO's cluster_stats_messages_<name>_sent */

/* Sets *len to the length of the frame at the start of at, and returns BUS_OK; the rest of the
 * frame may still be missing. Returns BUS_MORE if at is shorter than BUS_FRAME_PREFIX, or than
 * BUS_LIGHT_HEAD_SIZE where the length is valid only for some types. */
enum bus_status bus_frame_len(struct span at, uint32_t *len);
/* Decodes exactly one frame: too few bytes are BUS_MORE, too many BUS_DROP_LENGTH. gossip must have
 * room for BUS_GOSSIP_MAX entries. out is valid only with BUS_OK, and points into gossip and frame.
 * An unknown type is BUS_OK with only out->head set. */
enum bus_status bus_decode(struct span frame, struct bus_gossip *gossip, struct bus_msg *out);
/* Returns how many bytes bus_encode() will write. bus_encode() accepts at most BUS_MESSAGE_MAX:
 * callers that publish a client's text check this first. */
size_t bus_encoded_len(const struct bus_msg *msg);
/* Writes bus_encoded_len() bytes to at. The type must be known. head.light is allowed only for
 * PUBLISH, PUBLISH_SHARD and MODULE. With extensions, message_flags must have BUS_EXT_DATA. */
void bus_encode(const struct bus_msg *msg, uint8_t *at);
/* Writes only the header of a frame of len bytes that is no PING, PONG or MEET. */
void bus_encode_head(const struct bus_head *head, uint32_t len, uint8_t *at);
