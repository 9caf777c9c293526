/* tests/sim/node/lossless/workload.h - clients that run the operations of tests/history, and record
 * them.
 *
 * Each member has clients of its own, which never follow -MOVED. A deposed primary therefore gets
 * requests for as long as it considers itself a primary. No fault affects the clients' links.
 *
 * If the shard has a service address, all clients connect to that instead, and belong to the member
 * that has accepted them. Their links can then be cut too.
 *
 * In the mode, the replies are also checked as they leave: a token must have reached a second
 * member's replication stream before any frame shows it.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "tests/history/history.h"
#include "tests/sim/node/lossless/shard.h"

#define THINK_US      30000
#define THINK_BUSY_US 2000
#define TOKENS_MAX    100000
#define GROUPS_MAX    4096
#define TOKEN_FORMAT  "~%05u"

struct key_group {
	unsigned tokens_at_reply; /* how many tokens had been sent when it got its last reply */
	bool is_void;             /* a census has excused it, so its history is not checked */
};

struct workload {
	struct shard *shard;
	/* Faults may change these three. */
	unsigned writing, reading; /* members whose clients work */
	uint64_t think_us;         /* the longest pause between two operations */

	/* When the last write that the member acknowledged was sent. */
	uint64_t acked_us[MEMBERS_MAX];
	uint64_t failures; /* operations at a primary that were refused or got no reply */
	unsigned group, group_tokens, tokens, running;
	struct key_group groups[GROUPS_MAX];
	uint16_t shown_in
		[TOKENS_MAX]; /* by token: its group, once a reply has confirmed or shown it */
	bool stopping;
	FILE *history;
	char *text;
	size_t text_size;
};

void workload_start(struct workload *w, struct shard *shard);
/* Returns the number of a token, which has HISTORY_TOKEN_LEN characters. */
unsigned workload_token_number(const void *token);
/* Lets the clients write to new keys. */
void workload_next_group(struct workload *w);
/* Returns whether one of these members acknowledged a write that was sent at since_us or later. */
bool workload_has_acked(const struct workload *w, unsigned members, uint64_t since_us);
/* Waits for such a write, sent from now on. Returns false if there was none in time. */
bool workload_await_ack(const struct workload *w, unsigned members, uint64_t patience_us);
/* Stops the clients, reads the final values and checks the history. The shard must be settled, and
 * is not read after a violation. */
struct history_result workload_finish(struct workload *w, FILE *report);
