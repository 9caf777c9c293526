/* proto/resp/reply.h - reads replies of RESP2 and RESP3, for code that is a client of another
 * server. The input may be cut anywhere.
 *
 *     bytes --> reply_next() --> REPLY_TOKEN  one piece of a reply; *in has moved past it
 *                                REPLY_MORE   *in is used up; call again with what comes next
 *                                REPLY_BAD_*  the peer does not speak RESP: close the connection
 *
 *     *2 $5 hello :7    array 2 | text "hello" | integer 7, done
 *
 * - Nothing is copied but the digits of a header line that is cut. The payload of a
 *   text comes as spans into the bytes given, one or more, the last one marked: a reply
 *   of any size needs no memory.
 * - Nothing after the last token is touched: after FULLRESYNC the caller may read what
 *   follows as something else.
 * - Rule "Parsing in pieces". What comes out does not depend on how the bytes were cut, but for the
 *   number of spans of a text.
 *
 * RESP3's streamed strings and aggregates ("$?", "*?") are REPLY_BAD_STREAMED: no Redis and no
 * Valkey sends them.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define REPLY_DEPTH_MAX 16 /* aggregates within aggregates; COMMAND, the deepest of Redis, has 8 */
#define REPLY_LINE_MAX  40 /* a header, a number or a double: "-1.7976931348623157e+308" is 24 */

enum reply_status {
	REPLY_TOKEN,
	REPLY_MORE,
	REPLY_BAD_TYPE,          /* a reply begins with a byte that means nothing */
	REPLY_BAD_NUMBER,        /* an integer, size or count that is no number */
	REPLY_BAD_DOUBLE,        /* a malformed double */
	REPLY_BAD_BOOLEAN,       /* neither #t nor #f */
	REPLY_BAD_NULL,          /* "_" followed by something */
	REPLY_BAD_BIG_NUMBER,    /* a byte that is no digit */
	REPLY_BAD_LINE_END,      /* CR without LF, or LF without CR */
	REPLY_BAD_LINE_TOO_LONG, /* more than REPLY_LINE_MAX, or a simple text above line_max */
	REPLY_BAD_TEXT_END,      /* no CR LF after a payload */
	REPLY_BAD_TOO_BIG,       /* a payload above bulk_max */
	REPLY_BAD_TOO_MANY,      /* a count above count_max */
	REPLY_BAD_TOO_DEEP,      /* more than REPLY_DEPTH_MAX */
	REPLY_BAD_STREAMED,      /* "$?" or another streamed form */
	REPLY_STATUS_COUNT,
};

struct reply_limits {
	uint64_t bulk_max;
	uint32_t line_max;  /* of a simple string, simple error or big number */
	uint32_t count_max; /* of elements or pairs; at most INT32_MAX */
};

enum reply_kind {
	/* A text comes as one or more tokens; the final one has last set. */
	REPLY_SIMPLE,
	REPLY_ERROR,
	REPLY_BIG_NUMBER,
	REPLY_BULK,
	REPLY_BULK_ERROR,
	REPLY_VERBATIM, /* begins with three letters for the format and a colon: "txt:" */
	/* A scalar is one token. */
	REPLY_INTEGER,
	REPLY_NULL, /* "$-1", "*-1" or "_" */
	REPLY_BOOLEAN,
	REPLY_DOUBLE,
	/* An aggregate is one token, and the tokens of its elements follow. */
	REPLY_ARRAY,
	REPLY_SET,
	REPLY_PUSH,
	REPLY_MAP,
	REPLY_ATTRIBUTE, /* pairs about the next reply; not counted as an element */
	REPLY_KIND_COUNT,
};

struct reply_token {
	enum reply_kind kind;
	uint8_t depth; /* 0: not within an aggregate */
	bool first;    /* a text begins; true for everything else */
	bool last;     /* a text is complete; true for everything else */
	bool done;     /* a whole reply is complete */
	/* This is an INTEGER, 0 or 1 for a BOOLEAN, the size of a bulk text, or the number of
	 * elements (or pairs) of an aggregate. */
	int64_t value;
	/* This is a piece of a text, perhaps empty, or a DOUBLE's digits. The digits are valid only
	 * until the next call. */
	struct span text;
};

struct reply_level {
	uint32_t left; /* elements to come; a map's pair is two */
	bool attribute;
};

struct reply_reader {  /* all zero: at the start of a reply */
	uint8_t state; /* enum reader_state, reply.c */
	uint8_t kind;  /* of the text that is being read */
	uint8_t marker;
	uint8_t depth;
	uint8_t line_len;
	bool begun;    /* a piece of the text was given out */
	uint64_t left; /* payload to come; of a line: bytes seen */
	int64_t size;
	uint8_t line[REPLY_LINE_MAX];
	struct reply_level levels[REPLY_DEPTH_MAX];
};

/* Reads the next token from *in, and advances *in past the bytes that it used. After REPLY_BAD_*
 * the reader must not be used again. */
[[nodiscard]] enum reply_status reply_next(struct reply_reader *r,
					   const struct reply_limits *limits, struct span *in,
					   struct reply_token *out);

/* Within an aggregate: skips short bulk strings that have arrived whole, as if reply_next() had
 * returned them, but never the last element. For callers that do not need their contents. */
void reply_pass_texts(struct reply_reader *r, const struct reply_limits *limits, struct span *in);

/* Returns the status's name, a static string, for counters and the log. */
const char *reply_status_name(enum reply_status status);

/* Returns true between two replies, and after a top-level attribute. */
static inline bool
reply_at_start(const struct reply_reader *r)
{
	return r->state == 0 && r->depth == 0;
}
