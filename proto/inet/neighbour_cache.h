/* proto/inet/neighbour_cache.h - the MAC addresses of IPv4 and IPv6 neighbours, as a state machine.
 * arp.h and nd.h decide what is learnt from a received packet.
 *
 *     (no entry) --wanted--> PENDING --a reply--> REACHABLE
 *     PENDING    --3 requests to everybody, 1 s apart, then--> FAILED
 *     FAILED     --wanted--> PENDING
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
 *
 * - Rule "Mute port". A card or a switch may forward nothing for seconds after the link is up. So
 *   until the port has been seen to work, no entry fails, and the PENDING ones take turns to send a
 *   further request every 50 ms. This exceeds the rate above, for NEIGHBOUR_MUTE_US at most.
 * - Rule "Room for newcomers". In a full cache, entries that packets have used give way only while
 *   they leave less than NEIGHBOURS_RESERVED to the others. So many hosts can be asked for at once,
 *   and a flood from absent hosts takes no more than that.
 */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/inet/headers.h"

#define NEIGHBOURS_RESERVED    1024u
#define NEIGHBOURS_PENDING_MAX 4096u /* a further new address replaces the one that is due first */
#define NEIGHBOUR_NONE         UINT32_MAX
#define NEIGHBOUR_MUTE_US      UINT64_C(40000000) /* a spanning tree blocks a new link for 30 s */

enum neighbour_state : uint8_t {
	NEIGHBOUR_FREE,
	NEIGHBOUR_PENDING,
	NEIGHBOUR_REACHABLE,
	NEIGHBOUR_STALE,
	NEIGHBOUR_FAILED,
};

enum neighbour_list_name : uint8_t {
	NEIGHBOURS_PENDING, /* in the order of next_at_us */
	NEIGHBOURS_USED,    /* known, and wanted by a packet; the longest unused first */
	NEIGHBOURS_UNUSED,  /* FAILED, or known only because they have asked for us */
	NEIGHBOUR_LISTS,
};

struct neighbour {
	struct address address;
	uint8_t mac[MAC_SIZE];
	enum neighbour_state state; /* written by set_state() only */
	enum neighbour_list_name list;
	uint8_t requests; /* sent and unanswered */
	bool was_doubted;
	/* These are indexes of entries, or NEIGHBOUR_NONE. */
	uint32_t bucket;         /* the first entry whose address hashes to this entry's index */
	uint32_t next;           /* of the same bucket */
	uint32_t earlier, later; /* in its list */
	/* PENDING: next request; REACHABLE: becomes STALE; STALE: may ask again */
	uint64_t next_at_us;
	uint64_t used_at_us;
};

struct neighbour_list {
	uint32_t first, last, count;
};

struct neighbour_cache {
	uint32_t generation; /* raised when a known MAC changes: copies of it are stale */
	uint32_t used;       /* entries from this one on were never used */
	uint32_t capacity;
	struct neighbour *entries;
	struct neighbour_list lists[NEIGHBOUR_LISTS];
	uint64_t secret;        /* of the hash */
	uint64_t mute_until_us; /* rule "Mute port" applies until then */
	uint64_t asked_at_us;   /* the last request for a PENDING entry */
	bool has_repeated;      /* a request has gone unanswered since the link was new */
};

struct neighbour_request { /* to be sent as an ARP request or a Neighbor Solicitation */
	struct address target;
	bool unicast;
	uint8_t target_mac[MAC_SIZE]; /* all zero unless unicast */
};

enum neighbour_answer {
	NEIGHBOUR_KNOWN, /* mac is filled in */
	NEIGHBOUR_WAIT,  /* a request is out: let the packet wait at index */
	NEIGHBOUR_ASK,   /* as NEIGHBOUR_WAIT, and send request now */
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

/* entries has room for capacity of them, at least 1, and must outlive the cache. */
void neighbour_cache_init(struct neighbour_cache *cache, struct neighbour *entries,
			  uint32_t capacity, uint64_t secret);
/* The port has started, or its link is back. Rule "Mute port" applies from now on. */
void neighbour_cache_link_is_new(struct neighbour_cache *cache, uint64_t now_us);
/* A neighbour has asked for us or answered us, which ends that rule. Returns whether it applied. */
bool neighbour_cache_link_works(struct neighbour_cache *cache, uint64_t now_us);
/* Finds the MAC address of the next hop. */
struct neighbour_lookup neighbour_look_up(struct neighbour_cache *cache, struct address next_hop,
					  uint64_t now_us);
/* The neighbour does not answer, and may have changed (RFC 1122 4.2.3.5 (b), R1): its MAC stays in
 * use, while requests ask who has the address. Repeated doubts cause one request a second. */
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
