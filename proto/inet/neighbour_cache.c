/* proto/inet/neighbour_cache.c - an array of entries, and a hash table with chains of indexes.
 *
 * The age of an entry is looked at when it is used, not by a timer: only PENDING ones need the
 * clock. All of these wait equally long for an answer, so who was asked first is due first. Each
 * entry is in one of three lists, and the first of one of them makes room in a full cache.
 */
#include "proto/inet/neighbour_cache.h"

#include <stddef.h>
#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

#define IPV4_REACHABLE_US UINT64_C(60000000)
#define IPV6_REACHABLE_US UINT64_C(30000000) /* RFC 4861 10 */
#define RETRY_US          UINT64_C(1000000)
#define MUTE_RETRY_US     UINT64_C(50000)
#define REQUESTS_MAX      3

void
neighbour_cache_init(struct neighbour_cache *cache, struct neighbour *entries, uint32_t capacity,
		     uint64_t secret)
{
	ASSERT(capacity > 0 && capacity < NEIGHBOUR_NONE);
	*cache = (struct neighbour_cache){
		.entries = entries, .capacity = capacity, .secret = secret};
	for (unsigned i = 0; i < NEIGHBOUR_LISTS; i++)
		cache->lists[i].first = cache->lists[i].last = NEIGHBOUR_NONE;
	for (uint32_t i = 0; i < capacity; i++)
		entries[i] = (struct neighbour){.bucket = NEIGHBOUR_NONE};
}

/* ---- lists ---- */

static void
list_add(struct neighbour_cache *cache, struct neighbour *entry, enum neighbour_list_name name)
{
	struct neighbour_list *list = &cache->lists[name];
	uint32_t index = neighbour_index(cache, entry);
	entry->list = name;
	entry->earlier = list->last;
	entry->later = NEIGHBOUR_NONE;
	if (list->last == NEIGHBOUR_NONE)
		list->first = index;
	else
		cache->entries[list->last].later = index;
	list->last = index;
	list->count++;
}

static void
list_remove(struct neighbour_cache *cache, const struct neighbour *entry)
{
	struct neighbour_list *list = &cache->lists[entry->list];
	if (entry->earlier == NEIGHBOUR_NONE)
		list->first = entry->later;
	else
		cache->entries[entry->earlier].later = entry->later;
	if (entry->later == NEIGHBOUR_NONE)
		list->last = entry->earlier;
	else
		cache->entries[entry->later].earlier = entry->earlier;
	list->count--;
}

static void
move_to_end(struct neighbour_cache *cache, struct neighbour *entry, enum neighbour_list_name name)
{
	list_remove(cache, entry);
	list_add(cache, entry, name);
}

/* Returns NULL if the list is empty. */
static struct neighbour *
first_of(const struct neighbour_cache *cache, enum neighbour_list_name name)
{
	uint32_t first = cache->lists[name].first;
	return first == NEIGHBOUR_NONE ? NULL : &cache->entries[first];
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
	if (state == NEIGHBOUR_PENDING)
		move_to_end(cache, entry, NEIGHBOURS_PENDING);
	else if (state == NEIGHBOUR_FAILED)
		move_to_end(cache, entry, NEIGHBOURS_UNUSED);
	else if (entry->state == NEIGHBOUR_PENDING)
		move_to_end(cache, entry, NEIGHBOURS_USED);
	entry->state = state;
}

/* ---- entries ---- */

/* The hash has a secret, so that no host can choose addresses that make a long chain. */
static uint32_t *
bucket_of(struct neighbour_cache *cache, struct address address)
{
	uint64_t mixed = cache->secret;
	for (size_t at = 0; at < sizeof(address.bytes); at += sizeof(uint32_t)) {
		mixed = (mixed ^ load_be32(address.bytes + at)) * UINT64_C(0x9e3779b97f4a7c15);
		mixed ^= mixed >> 32;
	}
	return &cache->entries[(mixed >> 32) * cache->capacity >> 32].bucket;
}

struct neighbour *
neighbour_find(struct neighbour_cache *cache, struct address address)
{
	for (uint32_t i = *bucket_of(cache, address); i != NEIGHBOUR_NONE;
	     i = cache->entries[i].next)
		if (address_equal(cache->entries[i].address, address))
			return &cache->entries[i];
	return NULL;
}

static void
forget(struct neighbour_cache *cache, struct neighbour *entry)
{
	uint32_t index = neighbour_index(cache, entry);
	uint32_t *at = bucket_of(cache, entry->address);
	while (*at != index)
		at = &cache->entries[*at].next;
	*at = entry->next;
	set_state(cache, entry, NEIGHBOUR_FREE);
	list_remove(cache, entry);
}

/* Returns the entry of a full cache that can best be done without; NULL: all must stay. See rule
 * "Room for newcomers". */
static struct neighbour *
least_worth(const struct neighbour_cache *cache, bool spare_pending)
{
	struct neighbour *used = first_of(cache, NEIGHBOURS_USED);
	struct neighbour *unused = first_of(cache, NEIGHBOURS_UNUSED);
	uint32_t others = cache->capacity - cache->lists[NEIGHBOURS_USED].count;
	if (used != NULL && others < NEIGHBOURS_RESERVED &&
	    (unused == NULL || used->used_at_us < unused->used_at_us))
		return used;
	return unused != NULL || spare_pending ? unused : first_of(cache, NEIGHBOURS_PENDING);
}

/* An entry for address, made free if need be; NULL: all must stay. The caller gives it its state at
 * once. spare_pending: packets wait there, and the caller has none of its own to put in their
 * place. */
static struct neighbour *
take(struct neighbour_cache *cache, struct address address, bool spare_pending)
{
	struct neighbour *entry;
	if (!spare_pending && cache->lists[NEIGHBOURS_PENDING].count >= NEIGHBOURS_PENDING_MAX)
		entry = first_of(cache, NEIGHBOURS_PENDING);
	else if (cache->used < cache->capacity)
		entry = &cache->entries[cache->used++];
	else if ((entry = least_worth(cache, spare_pending)) == NULL)
		return NULL;
	if (entry->state != NEIGHBOUR_FREE)
		forget(cache, entry);
	uint32_t *bucket = bucket_of(cache, address);
	*entry = (struct neighbour){.address = address, .bucket = entry->bucket, .next = *bucket};
	*bucket = neighbour_index(cache, entry);
	list_add(cache, entry, NEIGHBOURS_UNUSED);
	return entry;
}

static bool
is_mute(const struct neighbour_cache *cache, uint64_t now_us)
{
	return now_us < cache->mute_until_us;
}

static uint64_t
reachable_us(const struct neighbour *entry)
{
	return address_is_ipv4(entry->address) ? IPV4_REACHABLE_US : IPV6_REACHABLE_US;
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
	move_to_end(cache, entry, NEIGHBOURS_PENDING); /* it is due last now */
	cache->asked_at_us = now_us;
	if (is_mute(cache, now_us))
		entry->requests = 0;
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
become_stale(struct neighbour_cache *cache, struct neighbour *entry, uint64_t ask_at_us)
{
	set_state(cache, entry, NEIGHBOUR_STALE);
	entry->next_at_us = ask_at_us;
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
	switch (entry->state) {
	case NEIGHBOUR_REACHABLE:
		return NEIGHBOUR_KNOWN;
	case NEIGHBOUR_STALE:
		return use_stale(cache, entry, now_us, out);
	case NEIGHBOUR_PENDING:
		return NEIGHBOUR_WAIT;
	case NEIGHBOUR_FAILED: /* its last request was at least RETRY_US ago */
	case NEIGHBOUR_FREE:
		break;
	}
	return begin_asking(cache, entry, now_us, &out->request);
}

struct neighbour_lookup
neighbour_look_up(struct neighbour_cache *cache, struct address next_hop, uint64_t now_us)
{
	struct neighbour_lookup out = {0};
	struct neighbour *entry = neighbour_find(cache, next_hop);
	if (entry == NULL)
		entry = take(cache, next_hop, false);
	ASSERT(entry != NULL); /* any entry may make room */
	entry->used_at_us = now_us;
	out.index = neighbour_index(cache, entry);
	out.answer = use(cache, entry, now_us, &out);
	if (out.answer == NEIGHBOUR_KNOWN) {
		memcpy(out.mac, entry->mac, MAC_SIZE);
		move_to_end(cache, entry, NEIGHBOURS_USED);
	}
	return out;
}

void
neighbour_distrust(struct neighbour_cache *cache, struct address next_hop, uint64_t now_us)
{
	struct neighbour *entry = neighbour_find(cache, next_hop);
	if (entry == NULL || entry->state != NEIGHBOUR_REACHABLE)
		return;
	/* Each forged SYN ends in a doubt about the gateway. */
	uint64_t confirmed_us = entry->next_at_us - reachable_us(entry);
	become_stale(cache, entry, entry->was_doubted ? confirmed_us + RETRY_US : now_us);
	entry->was_doubted = true;
	entry->requests = 1; /* ARP skips its unicast request: the neighbour does not answer */
}

bool
neighbour_cache_tick(struct neighbour_cache *cache, uint64_t now_us,
		     struct neighbour_request *request, uint32_t *index, bool *failed)
{
	if (neighbour_cache_next_at(cache) > now_us)
		return false;
	struct neighbour *entry = first_of(cache, NEIGHBOURS_PENDING);
	*index = neighbour_index(cache, entry);
	*failed = entry->requests >= REQUESTS_MAX && !is_mute(cache, now_us);
	if (*failed) {
		set_state(cache, entry, NEIGHBOUR_FAILED);
	} else {
		count_request(cache, entry, now_us);
		*request = request_for(entry, false);
		cache->has_repeated = true;
	}
	return true;
}

uint64_t
neighbour_cache_next_at(const struct neighbour_cache *cache)
{
	const struct neighbour *first = first_of(cache, NEIGHBOURS_PENDING);
	uint64_t further_at_us = cache->asked_at_us + MUTE_RETRY_US;
	if (first == NULL)
		return UINT64_MAX;
	return is_mute(cache, further_at_us) ? sooner(first->next_at_us, further_at_us)
					     : first->next_at_us;
}

/* ---- rule "Mute port" ---- */

void
neighbour_cache_link_is_new(struct neighbour_cache *cache, uint64_t now_us)
{
	cache->mute_until_us = now_us + NEIGHBOUR_MUTE_US;
	cache->has_repeated = false;
}

/* The requests so far may all have been lost. Their order in the list stays as it is. */
bool
neighbour_cache_link_works(struct neighbour_cache *cache, uint64_t now_us)
{
	if (!is_mute(cache, now_us))
		return false;
	cache->mute_until_us = 0;
	for (uint32_t i = cache->lists[NEIGHBOURS_PENDING].first; i != NEIGHBOUR_NONE;
	     i = cache->entries[i].later) {
		cache->entries[i].next_at_us -= RETRY_US - MUTE_RETRY_US;
		cache->entries[i].requests = 0;
	}
	return true;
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
		entry->next_at_us = now_us + reachable_us(entry);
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
