/* app/db/exec/gather.h - commands that ask every server, one after another, while the others go on:
 * INFO, CLIENT LIST, LATENCY and SLOWLOG.
 *
 *     home --> last server --> ... --> server 1 --> server 0 --------------------> home
 *              its share               its share    its share, then the handler
 *
 * - Each server adds its share between two commands of its own. So the shares show different
 *   moments, but each has the effects of all commands that had replies before this one came.
 * - The handler finds the shares in server->gathered. If that is NULL, it looks at all servers
 *   itself: there is only one, or all stand still (inside MULTI, for a script).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct call;
struct resp_writer;
struct server;

struct gathered {
	/* A share writes here. Its output precedes that of servers with higher numbers. */
	struct resp_writer *w;
	bool failed;    /* some share had no memory for what it writes */
	uint64_t bytes; /* written so far */
	uint64_t ticks; /* of server_ticks(): the time that the shares took */
	void *sums;     /* what the shares add to; sums_size bytes, zero at first */
	size_t sums_size;
	/* For the handler: appends what the shares have written to its reply. */
	void (*append)(struct gathered *g, struct resp_writer *w);
};

/* This is the field gather of a command's row. share() runs once on each server. */
struct gather {
	/* Returns the size of gathered.sums. It is NULL for a command without sums. */
	size_t (*size)(const struct server *server, const struct call *call);
	void (*share)(struct server *server, const struct call *call, struct gathered *g);
	/* Releases what the sums refer to, on any server. It may be NULL. */
	void (*end)(struct server *server, struct gathered *g);
};

/* This has no shares. It is for a command that reads what only server 0 may read. */
extern const struct gather gather_nothing;

/* Runs a handler that needs server->gathered->sums, and first adds all shares if nobody has
 * gathered them. */
void gather_run(struct server *server, struct call *call, struct resp_writer *w,
		void (*handler)(struct server *, struct call *, struct resp_writer *));
/* These allocate and free g->sums. The first returns false without memory. */
bool gather_begin(struct server *server, const struct call *call, struct gathered *g);
void gather_end(struct server *server, const struct call *call, struct gathered *g);
