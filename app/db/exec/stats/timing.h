/* app/db/exec/stats/timing.h - how long calls take, for INFO commandstats and latencystats, SLOWLOG
 * and LATENCY.
 *
 *     timing_begin() --> the call runs --> timing_end() ... call_end_group()
 *
 * - In a group a call begins where the one before it ended: the clock is read between them.
 * - Rule "Timed together". Brief calls of one command that follow one another in a group are timed
 *   together, since reading the clock takes a good part of a GET's time. Each counts with an equal
 *   share.
 * - Rule "Timed alone". A call that may be slow is timed alone. Brief calls are too while
 *   slowlog-log-slower-than is below TIMING_TOGETHER_US, since several together take some
 *   microseconds.
 * - Rule "Sizes for COMMANDLOG". COMMANDLOG gets the sizes of the calls that are timed alone. Brief
 *   calls are among them while its thresholds are below TIMING_TOGETHER_BYTES. Otherwise only the
 *   GET of a blob can exceed one, and reports that itself.
 */
#pragma once
#include <stdint.h>

#define TIMING_TOGETHER_US    1000
#define TIMING_TOGETHER_BYTES 16384u
#define TIMING_BRIEF_BYTES    4096u /* the longest key and value of a brief call */
#define TIMING_BRIEF_WORDS    3u    /* or SET with a TTL and no other option */

struct call;
struct resp_writer;
struct server;

struct timing {
	uint64_t ticks;          /* when the clock was last read in this group; 0: no group runs */
	const struct call *last; /* the last of the calls that are being timed together */
	const char *running;     /* the name of the innermost command that runs, or NULL */
	uint32_t count;          /* how many those are */
	/* A threshold is small (rules "Timed alone" and "Sizes for COMMANDLOG"). */
	bool times_each_call;
};

struct timing_start {
	uint64_t ticks;
	uint64_t position; /* of the reply's writer */
	const char *outer; /* the command inside which this one runs, or NULL */
};

void timing_config_changed(struct server *server);
/* Returns where a crash report finds the name of the running command. */
const char *const *timing_running(const struct server *server);
/* Call this before a call runs, and pass its result to timing_end() afterwards. */
struct timing_start timing_begin(struct server *server, const struct call *call,
				 const struct resp_writer *w);
void timing_end(struct server *server, const struct call *call, const struct resp_writer *w,
		struct timing_start start);
/* Lets the time from now on count for a grouped call, and not for those before it. */
void timing_begin_early(struct server *server, const struct call *call);
/* Returns the bytes of a call's request as a RESP array. */
uint64_t timing_request_size(const struct call *call);
/* A GET has replied with a blob of len bytes (rule "Sizes for COMMANDLOG"). */
void timing_note_blob(struct server *server, const struct call *call, uint64_t len);
/* Records that count calls like this one took so many ticks in all, in the statistics, SLOWLOG and
 * LATENCY. */
void timing_note(struct server *server, const struct call *call, uint32_t count, uint64_t ticks);
