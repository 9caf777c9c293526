/* app/data/migration/export/target.c - what a source sends besides keys, and what it reads on its
 * own connections. The messages of a Redis target are a client's commands (requests.c). */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/data/migration/export/run.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define ACK_US          1000000
#define LOST_US         2000000 /* of silence, if the cluster has lost the target too */
#define CAPABILITY_MAX  48u
#define SUBCOMMAND_LINE 6u /* of a message, after its first line */

static void
establish(struct export_run *r)
{
	const struct job *job = r->job;
	struct spool *out = &r->main.out;
	spool_add_syncslots(out, "CAPA", 1);
	spool_add_word(out, SPAN(MIGRATION_CAPA));
	spool_add_syncslots(out, "CAPA", 1);
	spool_add_word(out, SPAN(MIGRATION_CAPA_RESTORE));
	spool_add_syncslots(out, "ESTABLISH", 5 + 2 * job->ranges.count);
	spool_add_word(out, SPAN("SOURCE"));
	spool_add_word(out, (struct span){job->source.bytes, NODE_ID_LEN});
	spool_add_word(out, SPAN("NAME"));
	spool_add_word(out, job_name(r->job));
	spool_add_word(out, SPAN("SLOTSRANGE"));
	for (uint32_t i = 0; i < job->ranges.count; i++) {
		spool_add_number(out, job->ranges.at[i].first);
		spool_add_number(out, job->ranges.at[i].last);
	}
}

/* Tells a capability to a Pollis target, in a form that stock targets ignore. */
static void
tell(const struct export_run *r, struct spool *out, const char *capability)
{
	if (r->job->protocol == JOB_VALKEY) {
		spool_add_syncslots(out, "CAPA", 1);
	} else {
		spool_add_syncslots(out, "CONF", 2);
		spool_add_word(out, SPAN("CAPA"));
	}
	spool_add_word(out, span_of(capability));
}

static void
tell_number(const struct export_run *r, struct spool *out, const char *prefix, uint64_t number)
{
	char word[CAPABILITY_MAX];
	snprintf(word, sizeof(word), "%s%lu", prefix, number);
	tell(r, out, word);
}

/* Says how much time the target has for its claim (states.h "Paused after the grant"). */
static void
tell_pause(const struct export_run *r, struct spool *out)
{
	tell(r, out, JOB_CAPA_COMMITS);
	if (r->facts.is_final)
		tell(r, out, JOB_CAPA_FINAL);
	tell_number(r, out, JOB_CAPA_PAUSE, r->pause_ms);
}

/* The grant may overtake the PONG with our latest epoch, which the target has to exceed. */
void
target_grant(struct export_run *r)
{
	bool valkey = r->job->protocol == JOB_VALKEY;
	struct peer me;
	if (peers_get(&r->lcore->node->peers, 0, &me))
		tell_number(r, &r->filter.out, JOB_CAPA_EPOCH, me.config_epoch);
	spool_add_syncslots(&r->filter.out, valkey ? "FAILOVER-GRANTED" : "STREAM-EOF", 0);
}

void
target_tell(struct export_run *r)
{
	bool valkey = r->job->protocol == JOB_VALKEY;
	r->facts.reply = REPLY_NONE;
	if (r->state == EXPORT_AUTHENTICATING) {
		channel_authenticate(&r->main);
	} else if (r->state == EXPORT_ESTABLISHING) {
		establish(r);
	} else if (r->state == EXPORT_AWAITING_SNAPSHOT && valkey) {
		tell_pause(r, &r->main.out);
		spool_add_syncslots(&r->main.out, "ACK", 0);
	} else if (r->state == EXPORT_SNAPSHOT && !valkey) {
		spool_add(&r->second.out, SPAN("+SLOTSSNAPSHOT\r\n"));
		tell_pause(r, &r->second.out);
	}
}

/* ---- Valkey's messages ---- */

static void
take_reply(struct export_run *r, const char *line)
{
	if (strcmp(line, "+" MIGRATION_CAPA) == 0) {
		r->target_is_pollis = true;
		return;
	}
	if (strcmp(line, "+" MIGRATION_CAPA_RESTORE) == 0) {
		r->target_has_restore = true;
		return;
	}
	r->facts.reply = line[0] == '+' ? REPLY_OK : REPLY_ERROR;
	if (r->facts.reply == REPLY_ERROR)
		snprintf(r->detail, sizeof(r->detail), "%s", line);
}

static void
take_subcommand(struct export_run *r, const char *word)
{
	if (strcasecmp(word, "ack") == 0)
		r->job->acked_ms = server_unix_ms(r->lcore->repl->server);
	else if (strcasecmp(word, "request-pause") == 0)
		r->facts.pause_asked = true;
	else if (strcasecmp(word, "request-handover") == 0 && r->state < EXPORT_PAUSED)
		r->facts.pause_asked = r->facts.commits = true;
	else if (strcasecmp(word, "request-failover") == 0 && r->pause_is_sent)
		r->facts.grant_asked = true;
	else if (strcasecmp(word, "request-failover") == 0)
		r->facts.fault = END_UNEXPECTED_MESSAGE;
	else if (strcasecmp(word, "capa") != 0)
		r->facts.fault = END_UNKNOWN_MESSAGE;
}

/* A message is an array of short words, so each word takes two lines. */
static void
take_message_line(struct export_run *r, const char *line)
{
	int64_t words;
	if (r->lines_left > 0) {
		r->lines_left--;
		if (++r->lines_read == SUBCOMMAND_LINE)
			take_subcommand(r, line);
	} else if (line[0] == '*' &&
		   number_parse((const uint8_t *)line + 1, strlen(line + 1), &words) &&
		   words >= 3 && words <= UINT16_MAX) {
		r->lines_left = 2 * (uint32_t)words;
		r->lines_read = 0;
	} else {
		r->facts.fault = END_UNKNOWN_MESSAGE;
	}
}

static void
connect_target(struct export_run *r, uint64_t now_us)
{
	struct peer peer;
	struct span id = {r->job->target.bytes, NODE_ID_LEN};
	if (peers_find(&r->lcore->node->peers, id, &peer) != PEER_NONE)
		channel_connect(&r->main, &peer, now_us);
	else
		r->main.link.peer_done = true;
}

/* The snapshot may stop in the middle of a command, so no ACK can be put into it. */
static void
keep_alive(struct export_run *r, uint64_t now_us)
{
	if (now_us < r->ack_at_us)
		return;
	r->ack_at_us = now_us + ACK_US;
	if (r->state == EXPORT_AWAITING_SNAPSHOT)
		spool_add_syncslots(&r->main.out, "ACK", 0);
	else if (r->state > EXPORT_SNAPSHOT && r->state < EXPORT_GRANTED)
		spool_add_syncslots(&r->filter.out, "ACK", 0);
}

void
target_turn(struct export_run *r, uint64_t now_us)
{
	const char *line;
	if (r->job->protocol == JOB_REDIS) {
		if (r->state == EXPORT_AWAITING_SNAPSHOT || r->state == EXPORT_SNAPSHOT)
			r->heard_us = now_us; /* it sends nothing before it has the snapshot */
		return;
	}
	if (r->state == EXPORT_CONNECTING && r->main.link.conn == NULL && !r->main.link.peer_done)
		connect_target(r, now_us);
	while (r->facts.reply == REPLY_NONE && (line = channel_read_line(&r->main)) != NULL) {
		r->heard_us = now_us;
		if (r->state <= EXPORT_ESTABLISHING)
			take_reply(r, line);
		else
			take_message_line(r, line);
	}
	keep_alive(r, now_us);
}

void
target_keep_waiting(struct export_run *r, uint64_t now_us)
{
	if (r->lcore->node->exports->sender.progress != SENDER_IDLE ||
	    r->second.link.conn == NULL || now_us < r->newline_at_us)
		return;
	r->newline_at_us = now_us + ACK_US;
	channel_write(&r->second, SPAN("\n"));
}

/* A Pollis node that is killed resets no connection, and other jobs wait for this one. */
bool
target_is_silent(const struct export_run *r, uint64_t now_us)
{
	uint64_t silent_us = elapsed(r->heard_us, now_us);
	struct span id = {r->job->target.bytes, NODE_ID_LEN};
	struct peer peer;
	if (silent_us / 1000000 > server_config(r->lcore->repl->server)->repl_timeout_s)
		return true;
	return silent_us > LOST_US && (peers_find(&r->lcore->node->peers, id, &peer) == PEER_NONE ||
				       peer.has_failed || !peer.is_primary);
}
