/* proto/inet/neighbour_cache.h - the MAC addresses of IPv4 and IPv6 neighbours, as a state machine.
 * arp.h and nd.h decide what is learnt from a received packet.
 *
 *     (no entry) --wanted--> PENDING --a reply--> REACHABLE
 *     PENDING    --3 requests to everybody, 1 s apart, then--> FAILED
 *     FAILED     --3 s over and wanted--> PENDING      until then: no flood
 *     REACHABLE  --old and wanted, or another MAC claims it, or it does not answer--> STALE
 *     STALE      --wanted: used as it is, and at most one request a second--> REACHABLE by a reply
 *     STALE      --3 of them unanswered and wanted--> PENDING
 *
 * An IPv4 entry is old after 60 s, and only its first request is unicast. An IPv6 entry is old
 * after 30 s, and all 3 are unicast. In the terms of RFC 4861 7.3.2, PENDING is INCOMPLETE, and
 * STALE includes PROBE. There is no DELAY state, which would only wait for confirmations from TCP.
 *
 * There is at most one request per destination and second (RFC 1122 2.3.2.1, RFC 4861 7.2.2), and
 * one for each claim of another MAC. The cache knows addresses, not packets: the caller keeps the
 * packets that wait for an entry, in a list for each entry index.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/inet/headers.h"

#define NEIGHBOURS_MAX 4096 /* entries, a power of two; the longest unused one makes room */
#define NEIGHBOUR_NONE UINT16_MAX

enum neighbour_state {
	NEIGHBOUR_FREE,
	NEIGHBOUR_PENDING,
	NEIGHBOUR_REACHABLE,
	NEIGHBOUR_STALE,
	NEIGHBOUR_FAILED,
};

struct neighbour {
	struct address address;
	uint8_t mac[MAC_SIZE];
	uint8_t state;    /* enum neighbour_state; written by set_state() only */
	uint8_t requests; /* sent and unanswered */
	uint16_t next;    /* of the same bucket; NEIGHBOUR_NONE: last */
	/* The PENDING entries before and behind it, in order of next_at_us, or NEIGHBOUR_NONE. */
	uint16_t earlier, later;
	/* PENDING: next request; REACHABLE: becomes STALE; STALE: may ask
	 * again; FAILED: may be tried again */
	uint64_t next_at_us;
	uint64_t used_at_us;
};

struct neighbour_cache {
	uint32_t generation; /* raised when a known MAC changes: copies of it are stale */
	uint32_t used;       /* entries from this one on were never used */
	uint16_t first_pending, last_pending;
	uint16_t buckets[NEIGHBOURS_MAX]; /* first entry of each */
	struct neighbour entries[NEIGHBOURS_MAX];
};

struct neighbour_request { /* to be sent as an ARP request or a Neighbor Solicitation */
	struct address target;
	bool unicast;
	uint8_t target_mac[MAC_SIZE]; /* all zero unless unicast */
};

enum neighbour_answer {
	NEIGHBOUR_KNOWN,  /* mac is filled in */
	NEIGHBOUR_WAIT,   /* a request is out: let the packet wait at index */
	NEIGHBOUR_ASK,    /* as NEIGHBOUR_WAIT, and send request now */
	NEIGHBOUR_NOBODY, /* failed: drop the packet */
};

struct neighbour_lookup {
	enum neighbour_answer answer;
	uint8_t mac[MAC_SIZE];
	bool refresh; /* with NEIGHBOUR_KNOWN: the entry is STALE, so send request too */
	/* A full cache reuses an entry for another address, so packets that still wait at index
	 * after NEIGHBOUR_ASK may be those of the former one. */
	uint32_t index;
	struct neighbour_request request;
};

void neighbour_cache_init(struct neighbour_cache *cache);
/* Finds the MAC address of the next hop. */
struct neighbour_lookup neighbour_look_up(struct neighbour_cache *cache, struct address next_hop,
					  uint64_t now_us);
/* The neighbour does not answer, and may have changed (RFC 1122 4.2.3.5 (b), R1): its MAC stays in
 * use, while requests ask who has the address. */
void neighbour_distrust(struct neighbour_cache *cache, struct address next_hop, uint64_t now_us);
/* Requests due now: call until false. *index of an entry that became FAILED is reported with
 * *failed: its waiting packets are to be dropped. */
bool neighbour_cache_tick(struct neighbour_cache *cache, uint64_t now_us,
			  struct neighbour_request *request, uint32_t *index, bool *failed);
uint64_t neighbour_cache_next_at(const struct neighbour_cache *cache); /* UINT64_MAX: never */

/* ---- for ARP and neighbour discovery ---- */

/* Returns the entry of an address, or NULL if it has none. */
struct neighbour *neighbour_find(struct neighbour_cache *cache, struct address address);
/* The same, but makes an entry if there is room. The caller must then call neighbour_learn(). */
struct neighbour *neighbour_add(struct neighbour_cache *cache, struct address address,
				uint64_t now_us);
/* Sets the MAC. The entry becomes REACHABLE if confirmed, and else STALE. Returns whether packets
 * may have waited for it. */
bool neighbour_learn(struct neighbour_cache *cache, struct neighbour *entry,
		     const uint8_t mac[MAC_SIZE], bool confirmed, uint64_t now_us);
/* Another MAC claims a known address. Connections ask for it at once, and everybody is asked. */
void neighbour_may_have_moved(struct neighbour_cache *cache, struct neighbour *entry,
			      uint64_t now_us);

static inline bool
neighbour_is_known(const struct neighbour *entry)
{
	return entry->state == NEIGHBOUR_REACHABLE || entry->state == NEIGHBOUR_STALE;
}

static inline uint32_t
neighbour_index(const struct neighbour_cache *cache, const struct neighbour *entry)
{
	return (uint32_t)(entry - cache->entries);
}
