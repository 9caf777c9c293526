/* app/data/repl/set/survey.c - each question has a connection of its own, which carries AUTH and
 * INFO replication. */
#include "app/data/repl/set/survey.h"

#include <string.h>

#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "app/db/config/ports.h"
#include "app/db/exec/handler.h"
#include "app/sys/threads/resolver.h"

static struct surveyor *
surveyor_of(const struct repl_lcore *l)
{
	return &l->node->set.surveyor;
}

/* ---- who is at an address ---- */

/* The listed name is in lower case, and is followed by a zero. */
static bool
names_host(const char *name, const struct link_peer *at)
{
	return span_is(span_of(name), (const char *)at->host.at);
}

static bool
peer_is_at(const struct repl *repl, uint32_t index, const struct link_peer *at)
{
	struct peer peer;
	struct address address;
	if (!peers_get(repl->peers, index, &peer) || peer.port != at->port)
		return false;
	return address_parse(span_of(peer.ip), &address) ? address_equal(address, at->address)
							 : names_host(peer.ip, at);
}

/* Behind NAT a node may not reach its own address. On the kernel's sockets it may not know that
 * address yet, and then finds it by the ID in the answer. */
static bool
is_ourselves(const struct repl_lcore *l, const struct link_peer *at, enum link_status status)
{
	const struct config *config = server_config(l->server);
	struct peer me;
	if (status == LINK_OWN_ADDRESS && at->port == config_replica_port(config))
		return true;
	return peer_is_at(l->node, 0, at) ||
	       (peers_get(l->node->peers, 0, &me) && me.port == at->port &&
		names_host(config->cluster_announce_hostname, at));
}

/* See rule "The password waits for the bus". */
static bool
may_ask(const struct repl_lcore *l, const struct link_peer *at)
{
	uint64_t whom = surveyor_of(l)->whom;
	for (uint32_t i = 1; i < SURVEY_PEERS_MAX && whom != SURVEY_EVERYBODY; i++)
		if ((whom >> i & 1) != 0 && peer_is_at(l->node, i, at))
			return true;
	return whom == SURVEY_EVERYBODY;
}

/* ---- one question: each step returns the next stage ---- */

static enum question_stage
dial(struct repl_lcore *l, struct link *link, const struct set_address *member,
     struct set_finding *finding)
{
	struct link_peer at = {.host = span_of(member->host),
			       .port = member->port,
			       .tls = server_config(l->server)->tls_replication};
	enum link_status status = link_resolve(l->server, &at);
	finding->address = at.address;
	if (is_ourselves(l, &at, status)) {
		finding->answer = ANSWER_OURSELVES;
		return QUESTION_OVER;
	}
	if (status == LINK_RESOLVING)
		return QUESTION_RESOLVES;
	bool dials = status == LINK_OK && may_ask(l, &at) &&
		     link_connect(link, l->server, l->stack, &at, l->now_us) == LINK_OK;
	return dials ? QUESTION_CONNECTS : QUESTION_OVER;
}

static enum question_stage
ask(const struct repl_lcore *l, struct link *link)
{
	const struct span info[] = {SPAN("INFO"), SPAN("replication")};
	if (!link->connected)
		return link->peer_done ? QUESTION_OVER : QUESTION_CONNECTS;
	if (!link_log_in(link, server_config(l->server)))
		return QUESTION_OVER;
	return link_send_command(link, info, 2, 2) ? QUESTION_SENT : QUESTION_OVER;
}

static enum set_answer
answer_of(const struct set_report *report, const struct set_report *own)
{
	if (!set_report_is_whole(report))
		return ANSWER_NO_SET;
	return node_id_equal(&report->node, &own->node) ? ANSWER_OURSELVES : ANSWER_REPORT;
}

/* These errors say nothing about our login, and count as no answer. */
static bool
is_busy(struct span error)
{
	return span_begins(error, SPAN("-BUSY")) || span_begins(error, SPAN("-LOADING")) ||
	       span_begins(error, SPAN("-ERR max number of clients"));
}

/* The only empty line of the replies is the end of INFO's. */
static enum question_stage
read_answer(struct link *link, const struct set_report *own, struct set_finding *finding)
{
	const char *line;
	while ((line = link_read_line(link)) != NULL && *line != '-' && *line != '\0')
		set_report_read(&finding->report, line);
	if (line == NULL)
		return link->peer_done ? QUESTION_OVER : QUESTION_SENT;
	if (*line == '\0')
		finding->answer = answer_of(&finding->report, own);
	else if (!is_busy(span_of(line)))
		finding->answer = ANSWER_REFUSED;
	return QUESTION_OVER;
}

/* Returns whether the question is over. */
static bool
advance(struct repl_lcore *l, unsigned member)
{
	struct set_survey *result = &surveyor_of(l)->result;
	struct set_question *q = &surveyor_of(l)->questions[member];
	if (q->stage == QUESTION_RESOLVES)
		q->stage = dial(l, &q->link, &result->own.set.members[member],
				&result->listed[member]);
	if (q->stage == QUESTION_CONNECTS)
		q->stage = ask(l, &q->link);
	if (q->stage == QUESTION_SENT)
		q->stage = read_answer(&q->link, &result->own, &result->listed[member]);
	return q->stage == QUESTION_OVER;
}

/* ---- the survey ---- */

static void
begin(struct repl_lcore *l)
{
	struct surveyor *s = surveyor_of(l);
	memset(&s->result, 0, sizeof(s->result));
	set_member_report(l, &s->result.own);
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		s->questions[i].stage = QUESTION_RESOLVES;
	s->until_us = l->now_us + SURVEY_US;
	atomic_store(&s->stage, SURVEY_UNDER_WAY);
}

void
survey_stop(struct repl_lcore *l)
{
	struct surveyor *s = surveyor_of(l);
	if (atomic_load(&s->stage) != SURVEY_UNDER_WAY)
		return;
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		link_close(&s->questions[i].link, l->server, true, l->now_us);
	atomic_store(&s->stage, SURVEY_IDLE);
}

void
survey_turn(struct repl_lcore *l)
{
	struct surveyor *s = surveyor_of(l);
	bool is_over = true;
	if (atomic_load(&s->stage) == SURVEY_ASKED)
		begin(l);
	if (atomic_load(&s->stage) != SURVEY_UNDER_WAY)
		return;
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		is_over &= advance(l, i);
	if (is_over || l->now_us >= s->until_us)
		survey_stop(l);
}

uint64_t
survey_next_at(const struct repl_lcore *l)
{
	const struct surveyor *s = surveyor_of(l);
	enum survey_stage stage = atomic_load(&s->stage);
	if (stage != SURVEY_UNDER_WAY)
		return stage == SURVEY_ASKED ? 0 : UINT64_MAX;
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (s->questions[i].stage == QUESTION_RESOLVES)
			return l->now_us + RESOLVER_POLL_US;
	return s->until_us;
}
