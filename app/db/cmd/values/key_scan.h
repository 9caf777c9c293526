/* app/db/cmd/values/key_scan.h - one call's part of a scan over the keys, for SCAN and
 * CLUSTERSCAN. */
#pragma once
#include "app/db/cmd/command.h"

struct scan_place {
	uint32_t slot, cursor; /* the cursor within the slot */
};

struct key_scan {
	struct scan_options options;
	struct scan_place from;
	uint32_t end; /* it stops before this slot */
	/* Writes the cursor for the next call. next.slot is at most end. */
	void (*reply_cursor)(const struct server *server, const struct key_scan *scan,
			     struct scan_place next, struct resp_writer *w);
};

/* Replies with the next cursor and the keys. It stops early at a busy slot. */
void key_scan_reply(struct server *server, const struct call *call, const struct key_scan *scan,
		    struct resp_writer *w);
