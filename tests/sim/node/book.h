/* tests/sim/node/book.h - records which versions of a key clients wrote and read, and reports reads
 * that must not happen.
 *
 * One client writes versions 1, 2, 3 ... of a key, each followed by WAIT 1. The promises are those
 * of tests/lab/chaos/history.py, checked while the run goes on, since here it is known which
 * operations had ended when another began:
 *
 * H1  A read that begins after WAIT has acknowledged a write sees that version or a later one, on
 *     any node.
 * H2  At the end both members of a shard have the same version, and not an older one than the last
 *     that WAIT acknowledged.
 * H3  A read sees only a version that was sent and not refused.
 * H4  During one reign (the time of one node as primary) reads never go back to an older version.
 * H5  A write that got OK is seen by later reads of the same reign.
 * H6  A key whose time ended while writes were paused begins anew, at the replica, too (pauses.h).
 *
 * A write without an answer may still arrive after later ones, so its key gets no more writes. H1
 * to H5 remain true of that key.
 */
#pragma once
#include <stdint.h>

#define BOOK_VERSIONS_MAX 65536

struct host;

struct book {
	char key[32];
	uint32_t sent, applied, acked;
	/* The last reign that a client saw, and the newest version that it showed. */
	uint64_t reign;
	uint32_t shown;
	bool retired;
	uint64_t refused[BOOK_VERSIONS_MAX / 64];
};

struct glance { /* what was known when an operation began */
	uint64_t reign;
	uint32_t acked, shown;
};

void book_open(struct book *book, const char *key);
struct glance book_look(const struct book *book, const struct host *host);
/* version: 0 if there is no such key. */
void book_read(struct book *book, const struct glance *before, const struct host *host,
	       uint32_t version);
/* Returns the version to write. */
uint32_t book_send(struct book *book);
void book_applied(struct book *book, const struct glance *before, const struct host *host,
		  uint32_t version);
void book_acked(struct book *book, uint32_t version);
void book_refused(struct book *book, uint32_t version);

/* Makes the run fail. Only the first reason is printed. */
void violate(const char *format, ...) __attribute__((format(printf, 1, 2)));
bool violated(void);
/* Returns that reason. */
const char *violation(void);
void violations_forget(void);
