/* tests/history/history.h - checks that a history of client operations is linearizable. README.md
 * describes the operations and the text format. */
#pragma once
#include <stdint.h>
#include <stdio.h>

#define HISTORY_TOKEN_LEN 6

enum history_verdict {
	HISTORY_LINEARIZABLE,
	HISTORY_MALFORMED,     /* the text is not a complete history, so nothing was proved */
	HISTORY_LOST_WRITE,    /* a write that was acknowledged or shown is not in the final log */
	HISTORY_REFUSED_WRITE, /* a write that got an error is in the log */
	HISTORY_REPEATED,      /* a token was appended or popped twice */
	HISTORY_INVENTED,      /* the log has a token that no client sent */
	HISTORY_WRONG_ORDER,   /* the order of the log contradicts a reply or real time */
	HISTORY_STALE_READ,    /* a read or an empty pop missed a write that was complete */
	HISTORY_WRONG_BALANCE, /* the accounts do not match the transfers in the log */
	HISTORY_WRONG_QUEUE,   /* an element vanished, returned, or left the queue out of order */
	HISTORY_WRONG_VALUE,   /* the register does not match the swaps and sets in the log */
	HISTORY_VERDICT_COUNT,
};

struct history_result {
	enum history_verdict verdict; /* of the first group that has a violation */
	uint64_t operations, groups;
	uint64_t groups_with[HISTORY_VERDICT_COUNT]; /* each group counts once */
	uint64_t acknowledged, lost;                 /* writes with the outcome ok */
};

/* Checks a history. The first violation is explained on report, with the lines that contradict each
 * other, unless report is NULL. */
struct history_result history_check(const char *text, FILE *report);
const char *history_verdict_name(enum history_verdict verdict);
