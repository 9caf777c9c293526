/* app/node/cluster/refusals.h - which refusals on the bus an operator should hear of, and how often
 * an address may try a password.
 *
 * While a node joins, nodes refuse each other until gossip has introduced them. So a refusal is
 * reported only if it ends a MEET, or if refusals of that address have gone on for the node
 * timeout. It is then reported at most once a minute.
 */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/bus/msg.h"

#define REFUSALS_ADDRESSES    128   /* further ones share a single record */
#define REFUSALS_REPORT_MS    60000 /* between two reports of an address */
#define REFUSALS_GAP_MS       5000  /* a node that is refused tries again sooner */
#define REFUSALS_LOGINS_PER_S 20    /* after so many wrong ones, an address gets no further try */

#define REFUSALS_CURE_MAX (sizeof("CLUSTER MEET  65535 65535") + ADDRESS_TEXT_MAX)

struct refused_address {
	struct address address; /* of the other end */
	uint16_t port;          /* the bus port of the node whose refusal began the series */
	uint64_t since_ms;      /* when the series began; 0: there is none */
	uint64_t last_ms;       /* of the last refusal or failed login */
	uint64_t report_ms;     /* of the last report; 0: none */
	bool is_reported;       /* the series has been worth a report */
	uint64_t login_second;
	unsigned logins_failed; /* in that second */
	/* With is_reported: the refused node's addresses, and the command that admits it. */
	char refused[sizeof(" (which claims to be )") + (size_t)2 * ADDRESS_TEXT_MAX];
	char cure[REFUSALS_CURE_MAX];
};

struct refusals { /* all zero at first */
	struct refused_address of[REFUSALS_ADDRESSES], others;
};

struct refused_node { /* as it describes itself */
	struct address source;
	const char *announced; /* BUS_IP_LEN bytes, which may be any; empty: it has none */
	uint16_t port, cport;
};

/* Notes a refusal, in a series with the node that has this bus port. Once the series is patience_ms
 * old it is worth a report, and this returns its record instead of NULL. */
struct refused_address *refusals_note(struct refusals *r, struct address address, uint16_t port,
				      uint64_t patience_ms, uint64_t now_ms);
void refusals_write_cure(struct refused_address *a, const struct refused_node *node);
/* Returns whether the log may have another line for this record, and then counts it. */
bool refusals_take_report(struct refused_address *a, uint64_t now_ms);
/* Ends the series with a node, because a link has been admitted. */
void refusals_end(struct refusals *r, struct address address, uint16_t port);
/* Returns the newest series that was worth a report, has not ended, and has had a refusal within
 * REFUSALS_REPORT_MS; or NULL. It adds the number of such series to *count. */
const struct refused_address *refusals_lasting(const struct refusals *r, uint64_t now_ms,
					       unsigned *count);

bool refusals_allow_login(struct refusals *r, struct address address, uint64_t now_ms);
void refusals_note_failed_logins(struct refusals *r, struct address address, unsigned count,
				 uint64_t now_ms);
