/* app/node/cluster/original.c - one search at a time. Failing to reach an address proves nothing
 * until a peer has answered, because the network may not work yet. */
#include "app/node/cluster/original.h"

#include <string.h>

#include "proto/base/elapsed.h"

void
original_begin(struct original *o, const char host[BUS_IP_LEN], uint16_t cport, uint64_t now_ms)
{
	*o = (struct original){.asks_until_ms = UINT64_MAX};
	original_seek(o, host, cport, now_ms);
}

/* After a lost host, the peers still name the address that we have found silent. */
void
original_seek(struct original *o, const char host[BUS_IP_LEN], uint16_t cport, uint64_t now_ms)
{
	if (o->state == ORIGINAL_FOUND || o->searches == ORIGINAL_SEARCHES_MAX || host[0] == '\0' ||
	    cport == 0 || (o->cport == cport && strncmp(o->host, host, BUS_IP_LEN) == 0))
		return;
	o->state = ORIGINAL_SOUGHT;
	o->searches++;
	memcpy(o->host, host, BUS_IP_LEN - 1);
	o->cport = cport;
	o->silent_since_ms = now_ms;
	o->is_dialled = false;
}

void
original_end_search(struct original *o, enum search_end end)
{
	o->state = end == SEARCH_OWN_KEY ? ORIGINAL_FOUND : ORIGINAL_NONE;
	o->is_dialled = false;
	if (end == SEARCH_UNREACHED && o->asks_until_ms == UINT64_MAX)
		o->cport = 0; /* a peer may name this address again */
}

void
original_expire(struct original *o, uint64_t now_ms)
{
	if (o->state == ORIGINAL_SOUGHT &&
	    elapsed(o->silent_since_ms, now_ms) >= ORIGINAL_PATIENCE_MS)
		original_end_search(o, SEARCH_UNREACHED);
}

bool
original_has_link(const struct original *o, bus_link link)
{
	for (unsigned i = 0; i < ORIGINAL_LINKS; i++)
		if (link != 0 && o->links[i] == link)
			return true;
	return false;
}

void
original_on_link(struct original *o, enum search_end end)
{
	if (o->is_dialled)
		original_end_search(o, end);
}

void
original_on_peer(struct original *o, uint64_t now_ms)
{
	if (o->asks_until_ms != UINT64_MAX)
		return;
	o->asks_until_ms = now_ms + ORIGINAL_PATIENCE_MS;
	o->silent_since_ms = now_ms;
}
