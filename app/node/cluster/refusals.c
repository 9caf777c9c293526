/* app/node/cluster/refusals.c - a small table, searched in order. A record is not replaced while it
 * limits anything, so many addresses can neither fill the log nor try more passwords. */
#include "app/node/cluster/refusals.h"

#include <stdio.h>

#include "app/db/config/ports.h"
#include "proto/base/elapsed.h"

static bool
is_recent(uint64_t at_ms, uint64_t within_ms, uint64_t now_ms)
{
	return at_ms != 0 && elapsed(at_ms, now_ms) < within_ms;
}

static struct refused_address *
find(struct refusals *r, struct address address)
{
	for (struct refused_address *a = r->of; a < r->of + REFUSALS_ADDRESSES; a++)
		if (a->last_ms != 0 && address_equal(a->address, address))
			return a;
	return NULL;
}

static struct refused_address *
find_or_add(struct refusals *r, struct address address, uint64_t now_ms)
{
	struct refused_address *a = find(r, address);
	if (a != NULL)
		return a;
	for (a = r->of; a < r->of + REFUSALS_ADDRESSES; a++) {
		if (!is_recent(a->last_ms, a->is_reported ? REFUSALS_REPORT_MS : REFUSALS_GAP_MS,
			       now_ms) &&
		    !is_recent(a->report_ms, REFUSALS_REPORT_MS, now_ms)) {
			*a = (struct refused_address){.address = address};
			return a;
		}
	}
	r->others.address = address;
	return &r->others;
}

struct refused_address *
refusals_note(struct refusals *r, struct address address, uint16_t port, uint64_t patience_ms,
	      uint64_t now_ms)
{
	struct refused_address *a = find_or_add(r, address, now_ms);
	if (a->since_ms == 0 || !is_recent(a->last_ms, REFUSALS_GAP_MS, now_ms)) {
		a->since_ms = now_ms;
		a->port = port;
		a->is_reported = false;
	}
	a->last_ms = now_ms;
	if (elapsed(a->since_ms, now_ms) < patience_ms)
		return NULL;
	a->is_reported = true;
	return a;
}

/* A stranger chooses the announced text, and an operator will paste this one. */
void
refusals_write_cure(struct refused_address *a, const struct refused_node *node)
{
	char host[ADDRESS_TEXT_MAX], source[ADDRESS_TEXT_MAX], cport[sizeof(" 65535")] = "";
	struct span announced = {(const uint8_t *)node->announced,
				 strnlen(node->announced, BUS_IP_LEN)};
	struct address address;
	if (!address_parse(announced, &address))
		address = node->source;
	address_text(address, host);
	address_text(node->source, source);
	if (address_equal(address, node->source))
		snprintf(a->refused, sizeof(a->refused), "%s", source);
	else
		snprintf(a->refused, sizeof(a->refused), "%s (which claims to be %s)", source,
			 host);
	if (node->cport != node->port + CONFIG_BUS_PORT_OFFSET)
		snprintf(cport, sizeof(cport), " %u", node->cport);
	snprintf(a->cure, sizeof(a->cure), "CLUSTER MEET %s %u%s", host, node->port, cport);
}

bool
refusals_take_report(struct refused_address *a, uint64_t now_ms)
{
	if (is_recent(a->report_ms, REFUSALS_REPORT_MS, now_ms))
		return false;
	a->report_ms = now_ms;
	return true;
}

void
refusals_end(struct refusals *r, struct address address, uint16_t port)
{
	struct refused_address *a = find(r, address);
	if (a == NULL || a->port != port)
		return;
	a->since_ms = 0;
	a->is_reported = false;
}

static bool
lasts(const struct refused_address *a, uint64_t now_ms)
{
	return a->is_reported && is_recent(a->last_ms, REFUSALS_REPORT_MS, now_ms);
}

const struct refused_address *
refusals_lasting(const struct refusals *r, uint64_t now_ms, unsigned *count)
{
	const struct refused_address *latest = lasts(&r->others, now_ms) ? &r->others : NULL;
	*count += latest != NULL;
	for (const struct refused_address *a = r->of; a < r->of + REFUSALS_ADDRESSES; a++) {
		*count += lasts(a, now_ms);
		if (lasts(a, now_ms) && (latest == NULL || a->since_ms > latest->since_ms))
			latest = a;
	}
	return latest;
}

bool
refusals_allow_login(struct refusals *r, struct address address, uint64_t now_ms)
{
	const struct refused_address *a = find_or_add(r, address, now_ms);
	return a->login_second != now_ms / 1000 || a->logins_failed < REFUSALS_LOGINS_PER_S;
}

void
refusals_note_failed_logins(struct refusals *r, struct address address, unsigned count,
			    uint64_t now_ms)
{
	struct refused_address *a = find_or_add(r, address, now_ms);
	a->logins_failed = a->login_second == now_ms / 1000 ? a->logins_failed + count : count;
	a->login_second = now_ms / 1000;
	a->last_ms = now_ms;
}
