/* proto/resp/writer.h - replies in RESP2 or RESP3, straight into the memory they are sent from.
 *
 * The writer owns a window [at, end) of the connection's output. When it runs out, the sink is
 * asked for another: in the node that is the next mbuf, in a test a growing buffer.
 *
 * - Rule "Complete or failed". A reply is complete or the writer is failed: after a sink refuses,
 *   nothing more is written and failed stays true until the owner clears it (the connection is
 *   closed).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

#define RESP_ROOM_MAX 512u /* most bytes ever asked for in one piece */
/* A bulk string from this size on is sent by reference if it can be. */
#define RESP_REF_MIN     (16ul * 1024)
#define RESP_RAW_REF_MIN (2ul * 1024) /* the same for encoded replies */

struct resp_writer;

struct resp_sink {
	/* Commits what was written (up to w->at) and sets a new window of at least need bytes; need
	 * <= RESP_ROOM_MAX. Returns false if there is no memory. */
	bool (*room)(struct resp_writer *w, size_t need);
	/* Commits what was written, then queues bytes without copying them. They must stay
	 * unchanged until release(owner, object) is called, once, on the same lcore. If it returns
	 * false, release is not called. It is NULL for a sink that only copies. */
	bool (*by_reference)(struct resp_writer *w, struct span bytes,
			     void (*release)(void *owner, void *object), void *owner, void *object);
};

/* The owner sets sink and protocol, and zeroes the rest or gives a first window. The writer never
 * commits its last window: the owner takes the bytes up to at when it is done. */
struct resp_writer {
	uint8_t *at, *end;
	const struct resp_sink *sink;
	uint8_t protocol; /* 2 or 3 */
	bool failed;
	uint32_t errors; /* number of error replies written */
	/* This is the last error's text or format, which begins with the error code. It is the
	 * caller's pointer, not a copy. */
	const char *error;
	uint64_t base; /* resp_position() minus at */
};

/* Returns a number that grows by one with each byte that is written. Two of them can be compared
 * unless the owner has changed the window in between. */
static inline uint64_t
resp_position(const struct resp_writer *w)
{
	return w->base + (uintptr_t)w->at;
}

/* These write a simple string or an error, such as "ERR syntax error". CR and LF become spaces, or
 * are dropped at the ends of text. */
void resp_simple(struct resp_writer *w, const char *text);
void resp_ok(struct resp_writer *w); /* a fast path for the most frequent reply */
void resp_error(struct resp_writer *w, const char *text);
/* Formats an error of any length. format.h lists the conversions that it supports. */
void resp_errorf(struct resp_writer *w, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
void resp_integer(struct resp_writer *w, int64_t value);
void resp_bulk(struct resp_writer *w, struct span bytes);
/* Writes count bulk strings, faster than as many calls of resp_bulk(). */
void resp_bulks(struct resp_writer *w, const struct span *texts, size_t count);
void resp_bulk_text(struct resp_writer *w, const char *text);
void resp_bulk_integer(struct resp_writer *w,
		       int64_t value); /* the decimal text as a bulk string */
/* Writes a bulk string, by reference if it is long and the sink can. release(owner, object) is
 * called exactly once in every case: at once if the bytes were copied or the writer has failed. */
void resp_bulk_reference(struct resp_writer *w, struct span bytes,
			 void (*release)(void *owner, void *object), void *owner, void *object);
/* Does the same for bytes that are already encoded. */
void resp_raw_reference(struct resp_writer *w, struct span bytes,
			void (*release)(void *owner, void *object), void *owner, void *object);
void resp_verbatim(struct resp_writer *w, const char format[3],
		   struct span bytes); /* RESP2: bulk */
/* These write a verbatim string in pieces: pass exactly len bytes to resp_raw() in between. */
void resp_verbatim_begin(struct resp_writer *w, const char format[3], size_t len);
void resp_verbatim_end(struct resp_writer *w);
void resp_null(struct resp_writer *w);       /* RESP2: $-1  RESP3: _ */
void resp_null_array(struct resp_writer *w); /* RESP2: *-1  RESP3: _ */
/* These write only the header of an aggregate. The caller then writes its elements. */
void resp_array(struct resp_writer *w, size_t count);
void resp_map(struct resp_writer *w, size_t pairs);              /* RESP2: array of 2 * pairs */
void resp_set(struct resp_writer *w, size_t count);              /* RESP2: array */
void resp_push(struct resp_writer *w, size_t count);             /* RESP2: array */
void resp_double(struct resp_writer *w, double value);           /* RESP2: bulk string */
void resp_double_text(struct resp_writer *w, struct span text);  /* of a long double */
void resp_bool(struct resp_writer *w, bool value);               /* RESP2: :0 or :1 */
void resp_big_number(struct resp_writer *w, struct span digits); /* RESP2: bulk string */
void resp_raw(struct resp_writer *w, struct span bytes);         /* already encoded */
