/* proto/inet/neighbour_cache.c - an array of entries, and a hash table with chains of indexes.
 *
 * The age of an entry is looked at when it is used, not by a timer: only PENDING ones need the
 * clock. They form a list: all wait equally long for an answer, so who was asked first is due
 * first. When all entries are in use, a new neighbour costs a look at each of them. The entry that
 * was unused longest makes room, but a known MAC counts as used KNOWN_BONUS_US later: a host
 * that makes us ask for a thousand addresses must not drive out the neighbours that we talk to.
 */
#include "proto/inet/neighbour_cache.h"

#include <stddef.h>
#include <string.h>

#include "proto/base/assert.h"

#define IPV4_REACHABLE_US UINT64_C(60000000)
#define IPV6_REACHABLE_US UINT64_C(30000000) /* RFC 4861 10 */
#define RETRY_US          UINT64_C(1000000)
#define FAILED_US         UINT64_C(3000000)
#define REQUESTS_MAX      3
#define KNOWN_BONUS_US    UINT64_C(30000000)

void
neighbour_cache_init(struct neighbour_cache *cache)
{
	memset(cache, 0, sizeof(*cache));
	cache->first_pending = cache->last_pending = NEIGHBOUR_NONE;
	memset(cache->buckets, 0xff, sizeof(cache->buckets)); /* NEIGHBOUR_NONE */
}

/* ---- PENDING entries ---- */

static void
pending_add(struct neighbour_cache *cache, struct neighbour *entry)
{
	uint16_t index = (uint16_t)(entry - cache->entries);
	entry->earlier = cache->last_pending;
	entry->later = NEIGHBOUR_NONE;
	if (cache->last_pending == NEIGHBOUR_NONE)
		cache->first_pending = index;
	else
		cache->entries[cache->last_pending].later = index;
	cache->last_pending = index;
}

static void
pending_remove(struct neighbour_cache *cache, const struct neighbour *entry)
{
	if (entry->earlier == NEIGHBOUR_NONE)
		cache->first_pending = entry->later;
	else
		cache->entries[entry->earlier].later = entry->later;
	if (entry->later == NEIGHBOUR_NONE)
		cache->last_pending = entry->earlier;
	else
		cache->entries[entry->later].earlier = entry->earlier;
}

/* ---- states ---- */

static void
set_state(struct neighbour_cache *cache, struct neighbour *entry, enum neighbour_state state)
{
#define MAY(to) (1u << NEIGHBOUR_##to)
#define KNOWN   (MAY(REACHABLE) | MAY(STALE))
	static const uint8_t allowed[] = {
		[NEIGHBOUR_FREE] = KNOWN | MAY(PENDING),
		[NEIGHBOUR_PENDING] = KNOWN | MAY(FAILED) | MAY(FREE),
		[NEIGHBOUR_REACHABLE] = KNOWN | MAY(FREE),
		[NEIGHBOUR_STALE] = KNOWN | MAY(PENDING) | MAY(FREE),
		[NEIGHBOUR_FAILED] = KNOWN | MAY(PENDING) | MAY(FREE),
	};
#undef KNOWN
#undef MAY
	ASSERT((allowed[entry->state] >> state & 1) != 0);
	if (entry->state == NEIGHBOUR_PENDING)
		pending_remove(cache, entry);
	entry->state = (uint8_t)state;
	if (state == NEIGHBOUR_PENDING)
		pending_add(cache, entry);
}

/* ---- entries ---- */

static uint16_t *
bucket_of(struct neighbour_cache *cache, struct address address)
{
	_Static_assert((NEIGHBOURS_MAX & (NEIGHBOURS_MAX - 1)) == 0 && NEIGHBOURS_MAX <= 65536,
		       "the upper half of the product has a number for each bucket");
	uint32_t mixed = 0;
	for (size_t at = 0; at < sizeof(address.bytes); at += sizeof(mixed))
		mixed = (mixed ^ load_be32(address.bytes + at)) * 2654435761u;
	return &cache->buckets[(mixed >> 16) % NEIGHBOURS_MAX];
}

struct neighbour *
neighbour_find(struct neighbour_cache *cache, struct address address)
{
	for (uint16_t i = *bucket_of(cache, address); i != NEIGHBOUR_NONE;
	     i = cache->entries[i].next)
		if (address_equal(cache->entries[i].address, address))
			return &cache->entries[i];
	return NULL;
}

static void
forget(struct neighbour_cache *cache, struct neighbour *entry)
{
	uint16_t index = (uint16_t)(entry - cache->entries);
	uint16_t *at = bucket_of(cache, entry->address);
	while (*at != index)
		at = &cache->entries[*at].next;
	*at = entry->next;
	set_state(cache, entry, NEIGHBOUR_FREE);
}

/* When an entry counts as used last; UINT64_MAX: it must stay. */
static uint64_t
worth(const struct neighbour *entry, bool spare_pending)
{
	if (spare_pending && entry->state == NEIGHBOUR_PENDING)
		return UINT64_MAX;
	return entry->used_at_us + (neighbour_is_known(entry) ? KNOWN_BONUS_US : 0);
}

/* Returns the entry that can best be done without; NULL: all must stay. */
static struct neighbour *
least_worth(struct neighbour_cache *cache, bool spare_pending)
{
	struct neighbour *victim = NULL;
	uint64_t least = UINT64_MAX;
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++) {
		struct neighbour *entry = &cache->entries[i];
		if (worth(entry, spare_pending) >= least)
			continue;
		least = worth(entry, spare_pending);
		victim = entry;
	}
	return victim;
}

/* An entry for address, made free if need be; NULL: all must stay. The caller gives it its state at
 * once. spare_pending: packets wait there, and the caller has none of its own to put in their
 * place. */
static struct neighbour *
take(struct neighbour_cache *cache, struct address address, bool spare_pending)
{
	struct neighbour *entry;
	if (cache->used < NEIGHBOURS_MAX) {
		entry = &cache->entries[cache->used++];
	} else {
		entry = least_worth(cache, spare_pending);
		if (entry == NULL)
			return NULL;
		forget(cache, entry);
	}
	uint16_t *bucket = bucket_of(cache, address);
	*entry = (struct neighbour){.address = address, .state = NEIGHBOUR_FREE, .next = *bucket};
	*bucket = (uint16_t)(entry - cache->entries);
	return entry;
}

static struct neighbour_request
request_for(const struct neighbour *entry, bool unicast)
{
	struct neighbour_request request = {.target = entry->address, .unicast = unicast};
	if (unicast)
		memcpy(request.target_mac, entry->mac, MAC_SIZE);
	return request;
}

/* One more request goes out for this entry now. */
static void
count_request(struct neighbour_cache *cache, struct neighbour *entry, uint64_t now_us)
{
	entry->requests++;
	entry->next_at_us = now_us + RETRY_US;
	if (entry->state != NEIGHBOUR_PENDING)
		return;
	pending_remove(cache, entry); /* it is due last now */
	pending_add(cache, entry);
}

static enum neighbour_answer
begin_asking(struct neighbour_cache *cache, struct neighbour *entry, uint64_t now_us,
	     struct neighbour_request *request)
{
	set_state(cache, entry, NEIGHBOUR_PENDING);
	entry->requests = 0;
	count_request(cache, entry, now_us);
	*request = request_for(entry, false);
	return NEIGHBOUR_ASK;
}

static void
become_stale(struct neighbour_cache *cache, struct neighbour *entry, uint64_t now_us)
{
	set_state(cache, entry, NEIGHBOUR_STALE);
	entry->next_at_us = now_us;
}

/* The MAC is known, but old: it is used, and its owner is asked whether that still has the address;
 * if there is no reply, everybody is asked. */
static enum neighbour_answer
use_stale(struct neighbour_cache *cache, struct neighbour *entry, uint64_t now_us,
	  struct neighbour_lookup *out)
{
	if (now_us < entry->next_at_us)
		return NEIGHBOUR_KNOWN;
	if (entry->requests >= REQUESTS_MAX)
		return begin_asking(cache, entry, now_us, &out->request);
	out->request = request_for(entry, entry->requests == 0 || !address_is_ipv4(entry->address));
	out->refresh = true;
	count_request(cache, entry, now_us);
	return NEIGHBOUR_KNOWN;
}

static enum neighbour_answer
use(struct neighbour_cache *cache, struct neighbour *entry, uint64_t now_us,
    struct neighbour_lookup *out)
{
	if (entry->state == NEIGHBOUR_REACHABLE && now_us >= entry->next_at_us)
		become_stale(cache, entry, now_us);
	switch ((enum neighbour_state)entry->state) {
	case NEIGHBOUR_REACHABLE:
		return NEIGHBOUR_KNOWN;
	case NEIGHBOUR_STALE:
		return use_stale(cache, entry, now_us, out);
	case NEIGHBOUR_PENDING:
		return NEIGHBOUR_WAIT;
	case NEIGHBOUR_FAILED:
		if (now_us < entry->next_at_us)
			return NEIGHBOUR_NOBODY;
		break;
	case NEIGHBOUR_FREE:
		break;
	}
	return begin_asking(cache, entry, now_us, &out->request);
}

struct neighbour_lookup
neighbour_look_up(struct neighbour_cache *cache, struct address next_hop, uint64_t now_us)
{
	struct neighbour_lookup out = {.answer = NEIGHBOUR_NOBODY};
	struct neighbour *entry = neighbour_find(cache, next_hop);
	if (entry == NULL)
		entry = take(cache, next_hop, false);
	ASSERT(entry != NULL); /* any entry may make room */
	entry->used_at_us = now_us;
	out.index = neighbour_index(cache, entry);
	out.answer = use(cache, entry, now_us, &out);
	if (out.answer == NEIGHBOUR_KNOWN)
		memcpy(out.mac, entry->mac, MAC_SIZE);
	return out;
}

void
neighbour_distrust(struct neighbour_cache *cache, struct address next_hop, uint64_t now_us)
{
	struct neighbour *entry = neighbour_find(cache, next_hop);
	if (entry == NULL || entry->state != NEIGHBOUR_REACHABLE)
		return;
	become_stale(cache, entry, now_us);
	entry->requests = 1; /* ARP skips its unicast request: the neighbour does not answer */
}

bool
neighbour_cache_tick(struct neighbour_cache *cache, uint64_t now_us,
		     struct neighbour_request *request, uint32_t *index, bool *failed)
{
	if (neighbour_cache_next_at(cache) > now_us)
		return false;
	struct neighbour *entry = &cache->entries[cache->first_pending];
	*index = cache->first_pending;
	*failed = entry->requests >= REQUESTS_MAX;
	if (*failed) {
		set_state(cache, entry, NEIGHBOUR_FAILED);
		entry->next_at_us = now_us + FAILED_US;
	} else {
		count_request(cache, entry, now_us);
		*request = request_for(entry, false);
	}
	return true;
}

uint64_t
neighbour_cache_next_at(const struct neighbour_cache *cache)
{
	return cache->first_pending == NEIGHBOUR_NONE
		       ? UINT64_MAX
		       : cache->entries[cache->first_pending].next_at_us;
}

/* ---- learning ---- */

struct neighbour *
neighbour_add(struct neighbour_cache *cache, struct address address, uint64_t now_us)
{
	struct neighbour *entry = neighbour_find(cache, address);
	if (entry != NULL)
		return entry;
	entry = take(cache, address, true);
	if (entry != NULL)
		entry->used_at_us = now_us;
	return entry;
}

bool
neighbour_learn(struct neighbour_cache *cache, struct neighbour *entry, const uint8_t mac[MAC_SIZE],
		bool confirmed, uint64_t now_us)
{
	static const uint8_t unknown[MAC_SIZE];
	bool was_pending = entry->state == NEIGHBOUR_PENDING;
	if (memcmp(entry->mac, mac, MAC_SIZE) != 0 && memcmp(entry->mac, unknown, MAC_SIZE) != 0)
		cache->generation++;
	memmove(entry->mac, mac, MAC_SIZE); /* mac may be the entry's own */
	entry->requests = 0;
	if (confirmed) {
		set_state(cache, entry, NEIGHBOUR_REACHABLE);
		entry->next_at_us = now_us + (address_is_ipv4(entry->address) ? IPV4_REACHABLE_US
									      : IPV6_REACHABLE_US);
	} else {
		become_stale(cache, entry, now_us);
	}
	return was_pending;
}

void
neighbour_may_have_moved(struct neighbour_cache *cache, struct neighbour *entry, uint64_t now_us)
{
	become_stale(cache, entry, now_us);
	entry->requests = 1;
	cache->generation++;
}
