/* tests/unit/cluster/test_detector.c - the shard's detector as a primary, a replica and a voter
 * (RULES.md "Beats", "Confirmed silence" and "Hold and disregard"). */
#include "tests/unit/runner.h"

#include "cluster/detection/detector.h"
#include "tests/unit/cluster/node_fixture_quick.h"

#define D       48
#define BEAT    (D / 6)
#define SILENCE (D * 2 / 3)
#define PROBE   (D / 3)
#define LIMIT   (D * 7 / 8)
#define SERIES  5

enum part { PRIMARY, REPLICA, VOTER };

struct scene { /* r replicates p; c and d vote too. We are p, r or c. */
	struct node_fixture *h;
	uint32_t p, r, c, d;
};

static struct scene
scene_new(enum part part)
{
	struct scene s = {.h = node_fixture_new()};
	s.p = node_fixture_primary(s.h, part == PRIMARY ? 'm' : 'p', 0, 99);
	s.c = node_fixture_primary(s.h, part == VOTER ? 'm' : 'c', 100, 199);
	s.d = node_fixture_primary(s.h, 'd', 200, 16383);
	s.r = node_fixture_replica(s.h, part == REPLICA ? 'm' : 'r', s.p);
	node_fixture_make_quick(s.h);
	node_fixture_tick(s.h, DETECTOR_MEMORY_MS);
	return s;
}

static enum detector_refusal
say(struct scene *s, uint32_t from, enum module_type type, struct beat beat)
{
	bool names_replica = type == MODULE_DISREGARD || type == MODULE_AGREE;
	return node_fixture_detector(s->h, from, type, beat, names_replica ? s->r : NODE_NONE);
}

static struct beat
of_series(uint64_t series)
{
	return (struct beat){series, 1, D};
}

/* Ticks when the node asks for it, until it sends this message. Returns the time that passed, or
 * UINT64_MAX after a second. */
static uint64_t
wait_for(struct scene *s, uint32_t to, enum module_type type)
{
	uint64_t from_ms = s->h->facts.now_ms;
	while (s->h->facts.now_ms < from_ms + 1000) {
		uint64_t at_ms = cluster_next_at(s->h->c), now_ms = s->h->facts.now_ms;
		node_fixture_tick(s->h, at_ms > now_ms ? at_ms - now_ms : 1);
		if (node_fixture_told(s->h, to, type) != NULL)
			return s->h->facts.now_ms - from_ms;
	}
	return UINT64_MAX;
}

/* ---- the primary ---- */

static struct beat
echo_next_beat(struct scene *s)
{
	wait_for(s, s->r, MODULE_BEAT);
	struct beat beat = node_fixture_beat(s->h, s->r, MODULE_BEAT);
	ck_assert_int_eq(say(s, s->r, MODULE_ECHO, beat), DETECTOR_TAKEN);
	return beat;
}

static struct scene
watching(void)
{
	struct scene s = scene_new(PRIMARY);
	s.h->c->config.shard_timeout_ms = D;
	ck_assert_uint_eq(echo_next_beat(&s).series, 0);
	return s;
}

static uint64_t
limit_ms(const struct scene *s)
{
	return s->h->c->detector.acknowledges_until_ms;
}

/* Echoes the next probe as the voter c, and returns the request that follows. */
static struct beat
request_to_disregard(struct scene *s)
{
	wait_for(s, s->c, MODULE_BEAT);
	say(s, s->c, MODULE_ECHO, node_fixture_beat(s->h, s->c, MODULE_BEAT));
	ck_assert_ptr_null(node_fixture_told(s->h, s->d, MODULE_DISREGARD));
	return node_fixture_beat(s->h, s->c, MODULE_DISREGARD);
}

START_TEST(an_echo_begins_a_series_and_each_moves_the_limit)
{
	struct scene s = watching();
	struct beat first = echo_next_beat(&s);
	ck_assert_uint_ne(first.series, 0);
	s.h->facts.data_alive = false; /* a slow command is no silence */
	struct beat second = echo_next_beat(&s);
	ck_assert_uint_eq(second.series, first.series);
	ck_assert_uint_eq(second.sent_ms, first.sent_ms + BEAT);
	ck_assert_uint_eq(limit_ms(&s), second.sent_ms + LIMIT);
	say(&s, s.r, MODULE_ECHO, first);
	say(&s, s.r, MODULE_ECHO, (struct beat){first.series, second.sent_ms + 1, D});
	ck_assert_uint_eq(limit_ms(&s), second.sent_ms + LIMIT);
	node_fixture_free(s.h);
}
END_TEST

static bus_link
link_of(const struct scene *s, enum module_type type)
{
	const struct effect *effect;
	for (unsigned i = 0; (effect = node_fixture_find(s->h, EFFECT_SEND, i)) != nullptr; i++)
		if (effect->msg->head.type == BUS_MODULE && effect->msg->module.type == type)
			return effect->link;
	return 0;
}

static void
publish(struct scene *s)
{
	struct bus_publish message = {span_of("news"), span_of("text")};
	cluster_publish(s->h->c, false, &message, &s->h->facts, s->h->out);
}

START_TEST(no_beat_or_echo_follows_a_published_message_on_its_link)
{
	struct scene s = watching();
	publish(&s);
	node_fixture_tick(s.h, BEAT);
	ck_assert_uint_eq(link_of(&s, MODULE_BEAT), s.h->c->nodes[s.r].in);
	say(&s, s.c, MODULE_BEAT, of_series(0));
	ck_assert_uint_eq(link_of(&s, MODULE_ECHO), s.h->c->nodes[s.c].in);
	view_set_in(s.h->c, s.c, 0);
	node_fixture_tick(s.h, D / 2); /* it probes the voters */
	ck_assert_ptr_nonnull(node_fixture_told(s.h, s.c, MODULE_BEAT));
	ck_assert_ptr_null(node_fixture_told(s.h, s.d, MODULE_BEAT));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_set_is_heard_when_the_replicas_that_a_commit_needs_have_echoed)
{
	struct scene s = watching();
	struct cluster *c = s.h->c;
	uint32_t other = node_fixture_replica(s.h, 's', s.p);
	uint64_t echoed_ms = c->now_ms;
	c->nodes[other].kind = PEER_QUICK;
	c->nodes[other].echoed_ms = echoed_ms - 10;
	c->now_ms += 10;
	c->consent.leads = true;
	ck_assert_uint_eq(detector_set_heard_ms(c), 0); /* they are spares */
	sync_set_add(&c->live.saved_roster.set, &c->nodes[s.r].id);
	sync_set_add(&c->live.saved_roster.set, &c->nodes[other].id);
	ck_assert_uint_eq(detector_set_heard_ms(c), echoed_ms);
	c->config.sync_needs_both = true;
	ck_assert_uint_eq(detector_set_heard_ms(c), echoed_ms - 10);
	c->config.quick_election = false;
	ck_assert_uint_eq(detector_set_heard_ms(c), c->now_ms);
	c->consent.leads = false;
	ck_assert_uint_eq(detector_set_heard_ms(c), 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(nothing_is_held_if_no_write_could_be_lost)
{
	for (int reason = 0; reason < 3; reason++) {
		struct scene s = watching();
		ck_assert_uint_ne(limit_ms(&s), UINT64_MAX);
		s.h->c->config.shard_timeout_ms = reason == 0 ? 0 : D;
		s.h->c->config.sync_replication = s.h->c->consent.on = reason == 1;
		s.h->c->nodes[s.d].kind =
			reason != 2 ? PEER_QUICK : PEER_STOCK; /* never confirms */
		node_fixture_tick(s.h, BEAT);
		ck_assert_uint_eq(limit_ms(&s), UINT64_MAX);
		ck_assert_int_eq(node_fixture_told(s.h, s.r, MODULE_BEAT) != NULL, reason == 1);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(the_limit_ends_when_the_other_voters_are_no_quorum)
{
	struct scene s = watching();
	struct beat beat = echo_next_beat(&s);
	ck_assert_int_eq(say(&s, s.c, MODULE_AGREE, beat), DETECTOR_STALE);
	ck_assert_uint_eq(request_to_disregard(&s).sent_ms, beat.sent_ms + D / 2);
	ck_assert_int_eq(say(&s, s.c, MODULE_AGREE, of_series(beat.series - 1)), DETECTOR_STALE);
	ck_assert_uint_eq(limit_ms(&s), beat.sent_ms + LIMIT);
	ck_assert_int_eq(say(&s, s.c, MODULE_AGREE, beat), DETECTOR_TAKEN);
	ck_assert_uint_eq(limit_ms(&s), UINT64_MAX);
	ck_assert_uint_eq(echo_next_beat(&s).series, 0);
	ck_assert_uint_eq(echo_next_beat(&s).series, beat.series + 1);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_echo_makes_earlier_agreements_stale)
{
	struct scene s = watching();
	struct beat question = request_to_disregard(&s);
	struct beat beat = echo_next_beat(&s);
	ck_assert_int_eq(say(&s, s.c, MODULE_AGREE, question), DETECTOR_STALE);
	ck_assert_uint_eq(limit_ms(&s), beat.sent_ms + LIMIT);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_deaf_primary_stops_its_beats_and_asks_for_no_agreement)
{
	struct scene s = watching();
	uint64_t reached = s.h->facts.offset++;
	echo_next_beat(&s);
	for (unsigned i = 0; i < DETECTOR_UNANSWERED_MAX; i++)
		ck_assert_uint_eq(wait_for(&s, s.r, MODULE_BEAT), BEAT);
	ck_assert_uint_eq(node_fixture_sent(s.h, BUS_MODULE)->msg->head.offset, reached);
	ck_assert_uint_eq(wait_for(&s, s.r, MODULE_BEAT), UINT64_MAX);
	ck_assert_uint_eq(wait_for(&s, s.c, MODULE_DISREGARD), UINT64_MAX);
	wait_for(&s, s.c, MODULE_BEAT);
	ck_assert_uint_eq(wait_for(&s, s.c, MODULE_BEAT), DETECTOR_RETRY_MS);
	node_fixture_quick_frame(s.h, BUS_PING, s.r);
	node_fixture_deliver(s.h, s.r);
	echo_next_beat(&s);
	ck_assert_uint_eq(wait_for(&s, s.r, MODULE_BEAT), BEAT);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(beats_to_a_disregarded_replica_slow_down_and_never_stop)
{
	struct scene s = watching();
	say(&s, s.c, MODULE_AGREE, request_to_disregard(&s));
	for (unsigned i = 0; i < DETECTOR_UNANSWERED_MAX; i++)
		wait_for(&s, s.r, MODULE_BEAT);
	uint64_t wait_ms = wait_for(&s, s.r, MODULE_BEAT);
	ck_assert(wait_ms >= DETECTOR_RETRY_MS && wait_ms < DETECTOR_RETRY_MS + BEAT);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replaced_primary_keeps_its_limit)
{
	struct scene s = watching();
	uint64_t before_ms = limit_ms(&s);
	struct bus_head *head = node_fixture_quick_frame(s.h, BUS_PONG, s.r);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = ++head->current_epoch;
	node_fixture_deliver(s.h, s.r);
	ck_assert(node_is_replica(&s.h->c->nodes[0]));
	ck_assert_uint_eq(limit_ms(&s), before_ms);
	node_fixture_free(s.h);
}
END_TEST

/* ---- the replica ---- */

START_TEST(a_quorum_of_confirmations_starts_the_election)
{
	struct scene s = scene_new(REPLICA);
	uint32_t other = node_fixture_replica(s.h, 's', s.c);
	say(&s, s.p, MODULE_BEAT, of_series(SERIES));
	ck_assert_uint_eq(node_fixture_beat(s.h, s.p, MODULE_ECHO).series, SERIES);
	ck_assert_uint_eq(wait_for(&s, s.c, MODULE_SUSPECT), SILENCE);
	ck_assert_ptr_null(node_fixture_told(s.h, s.p, MODULE_SUSPECT));
	struct beat question = node_fixture_beat(s.h, s.d, MODULE_SUSPECT);
	ck_assert_int_eq(say(&s, s.c, MODULE_CONFIRM, question), DETECTOR_TAKEN);
	ck_assert_int_eq(say(&s, s.c, MODULE_CONFIRM, question), DETECTOR_STALE);
	ck_assert_int_eq(say(&s, s.d, MODULE_CONFIRM, of_series(SERIES)), DETECTOR_STALE);
	ck_assert_int_eq(say(&s, other, MODULE_CONFIRM, question), DETECTOR_NOT_A_VOTER);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_AUTH_REQUEST], 0);
	ck_assert_int_eq(say(&s, s.d, MODULE_CONFIRM, question), DETECTOR_TAKEN);
	ck_assert_ptr_nonnull(node_fixture_sent(s.h, BUS_AUTH_REQUEST));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_beat_or_the_window_closes_the_question)
{
	for (int beats = 0; beats < 2; beats++) {
		struct scene s = scene_new(REPLICA);
		say(&s, s.p, MODULE_BEAT, of_series(SERIES));
		wait_for(&s, s.c, MODULE_SUSPECT);
		struct beat question = node_fixture_beat(s.h, s.c, MODULE_SUSPECT);
		if (beats)
			say(&s, s.p, MODULE_BEAT, of_series(SERIES));
		else
			s.h->facts.now_ms += QUICK_WINDOW_MS - SILENCE;
		ck_assert_int_eq(say(&s, s.c, MODULE_CONFIRM, question), DETECTOR_STALE);
		ck_assert_uint_eq(s.h->c->detector.longest_gap_ms, beats ? SILENCE : 0);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(no_suspicion_without_a_series_and_a_stream)
{
	for (int reason = 0; reason < 2; reason++) {
		struct scene s = scene_new(REPLICA);
		s.h->facts.primary_link_up = reason != 0;
		say(&s, s.p, MODULE_BEAT, of_series(reason == 1 ? 0 : SERIES));
		ck_assert_uint_eq(wait_for(&s, s.c, MODULE_SUSPECT), UINT64_MAX);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(links_that_end_are_a_silence)
{
	for (int has_restarted = 0; has_restarted < 2; has_restarted++) {
		struct scene s = scene_new(REPLICA);
		const struct node *primary = &s.h->c->nodes[s.p];
		say(&s, s.p, MODULE_BEAT, of_series(SERIES));
		s.h->facts.primary_link_up = false;
		say(&s, s.p, MODULE_BEAT, of_series(SERIES + has_restarted)); /* after its stream */
		const bus_link links[] = {primary->in, primary->out};
		for (unsigned i = 0; i < 2; i++)
			node_fixture_step(s.h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN,
								       .link = links[i]});
		ck_assert_uint_eq(wait_for(&s, s.c, MODULE_SUSPECT),
				  has_restarted ? UINT64_MAX : SILENCE);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(our_own_stall_is_no_silence)
{
	struct scene s = scene_new(REPLICA);
	say(&s, s.p, MODULE_BEAT, of_series(SERIES));
	cluster_stalled(s.h->c, s.h->facts.now_ms, s.h->facts.now_ms + D);
	node_fixture_tick(s.h, D);
	ck_assert_uint_eq(wait_for(&s, s.c, MODULE_SUSPECT), SILENCE);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(only_our_primary_gets_the_echo_of_a_series)
{
	struct scene s = scene_new(REPLICA);
	uint64_t heard_ms = s.h->c->nodes[s.c].data_received_ms;
	ck_assert_int_eq(say(&s, s.c, MODULE_BEAT, of_series(SERIES)), DETECTOR_OTHER_SHARD);
	ck_assert_ptr_null(node_fixture_told(s.h, s.c, MODULE_ECHO));
	ck_assert_int_eq(say(&s, s.c, MODULE_BEAT, of_series(0)), DETECTOR_TAKEN);
	ck_assert_ptr_nonnull(node_fixture_told(s.h, s.c, MODULE_ECHO));
	ck_assert_uint_eq(s.h->c->nodes[s.c].data_received_ms, heard_ms); /* no sign of life */
	node_fixture_free(s.h);
}
END_TEST

/* ---- the voter ---- */

START_TEST(a_voter_confirms_after_an_unanswered_probe_and_stands_by_it)
{
	struct scene s = scene_new(VOTER);
	ck_assert_int_eq(say(&s, s.r, MODULE_SUSPECT, of_series(SERIES)), DETECTOR_TAKEN);
	ck_assert_uint_eq(node_fixture_beat(s.h, s.p, MODULE_BEAT).series, 0);
	ck_assert_uint_eq(wait_for(&s, s.r, MODULE_CONFIRM), PROBE);
	ck_assert_uint_eq(node_fixture_beat(s.h, s.r, MODULE_CONFIRM).series, SERIES);
	s.h->facts.now_ms += DETECTOR_MEMORY_MS - 1;
	ck_assert_int_eq(say(&s, s.p, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_CONFIRMED);
	ck_assert_ptr_null(node_fixture_told(s.h, s.p, MODULE_AGREE));
	s.h->facts.now_ms++;
	ck_assert_int_eq(say(&s, s.p, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_TAKEN);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_echo_or_an_agreement_during_the_probe_prevents_the_confirmation)
{
	for (int echoes = 0; echoes < 2; echoes++) {
		struct scene s = scene_new(VOTER);
		say(&s, s.r, MODULE_SUSPECT, of_series(SERIES));
		say(&s, s.p, echoes ? MODULE_ECHO : MODULE_DISREGARD, of_series(SERIES));
		node_fixture_tick(s.h, PROBE);
		ck_assert_uint_eq(node_fixture_traced(s.h, TRACE_DETECTOR_REFUSED)->number,
				  echoes ? DETECTOR_PRIMARY_ALIVE : DETECTOR_DISREGARDED);
		ck_assert_ptr_null(node_fixture_told(s.h, s.r, MODULE_CONFIRM));
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(an_agreement_covers_its_series_and_earlier_ones)
{
	struct scene s = scene_new(VOTER);
	ck_assert_int_eq(say(&s, s.p, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_TAKEN);
	ck_assert_uint_eq(node_fixture_beat(s.h, s.p, MODULE_AGREE).series, SERIES);
	say(&s, s.p, MODULE_DISREGARD, of_series(SERIES - 1));
	ck_assert_int_eq(say(&s, s.r, MODULE_SUSPECT, of_series(SERIES)), DETECTOR_DISREGARDED);
	ck_assert_int_eq(say(&s, s.r, MODULE_SUSPECT, of_series(SERIES - 1)), DETECTOR_DISREGARDED);
	ck_assert_int_eq(say(&s, s.r, MODULE_SUSPECT, of_series(SERIES + 1)), DETECTOR_TAKEN);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_voter_that_may_not_know_earlier_answers_gives_none)
{
	struct scene s = scene_new(VOTER);
	s.h->c->health.started_ms = s.h->facts.now_ms - DETECTOR_MEMORY_MS + 1;
	ck_assert_int_eq(say(&s, s.r, MODULE_SUSPECT, of_series(SERIES)), DETECTOR_RESTARTING);
	ck_assert_int_eq(say(&s, s.p, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_RESTARTING);
	for (uint16_t slot = 100; slot < 200; slot++)
		view_set_owner(s.h->c, slot, s.d);
	node_fixture_tick(s.h, 1);
	ck_assert_int_eq(say(&s, s.r, MODULE_SUSPECT, of_series(SERIES)), DETECTOR_NOT_A_VOTER);
	node_fixture_primary(s.h, 'm', 100, 199);
	node_fixture_tick(s.h, DETECTOR_MEMORY_MS - 1);
	ck_assert_int_eq(say(&s, s.p, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_RESTARTING);
	node_fixture_tick(s.h, 1);
	ck_assert_int_eq(say(&s, s.p, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_TAKEN);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(malformed_messages_and_those_of_other_shards_are_refused)
{
	struct scene s = scene_new(VOTER);
	ck_assert_int_eq(say(&s, s.d, MODULE_SUSPECT, of_series(SERIES)), DETECTOR_OTHER_SHARD);
	ck_assert_int_eq(say(&s, s.d, MODULE_DISREGARD, of_series(SERIES)), DETECTOR_OTHER_SHARD);
	ck_assert_int_eq(node_fixture_detector(s.h, s.p, MODULE_DISREGARD, of_series(SERIES), 0),
			 DETECTOR_OTHER_SHARD);
	node_fixture_detector(s.h, s.p, MODULE_DISREGARD, of_series(SERIES), NODE_NONE);
	ck_assert_int_eq(node_fixture_refused(s.h), MESSAGE_BAD_PAYLOAD);
	ck_assert_int_eq(
		say(&s, s.r, MODULE_SUSPECT, (struct beat){SERIES, 1, DETECTOR_TIMEOUT_MS_MIN - 1}),
		DETECTOR_MALFORMED);
	ck_assert_int_eq(
		say(&s, s.r, MODULE_SUSPECT, (struct beat){SERIES, 1, DETECTOR_TIMEOUT_MS_MAX + 1}),
		DETECTOR_MALFORMED);
	node_fixture_free(s.h);
}
END_TEST

/* ---- renewal ---- */

static enum detector_refusal
renew(struct scene *s, uint64_t series, uint64_t age_ms)
{
	uint8_t payload[DETECTOR_BEAT_LEN + sizeof(age_ms)] = {0};
	store_be64(payload, series);
	store_be64(payload + 16, D);
	store_be64(payload + DETECTOR_BEAT_LEN, age_ms);
	node_fixture_module(s->h, s->r, MODULE_RENEW, (struct span){payload, sizeof(payload)});
	const struct effect *refused = node_fixture_traced(s->h, TRACE_DETECTOR_REFUSED);
	return refused != NULL ? (enum detector_refusal)refused->number : DETECTOR_TAKEN;
}

START_TEST(a_suspicion_is_repeated_and_only_prompt_answers_count)
{
	for (unsigned late_ms = 0; late_ms < 2; late_ms++) {
		struct scene s = scene_new(REPLICA);
		say(&s, s.p, MODULE_BEAT, of_series(SERIES));
		wait_for(&s, s.c, MODULE_SUSPECT);
		for (uint64_t round = 1; round <= 6; round++) {
			ck_assert_uint_eq(wait_for(&s, s.c, MODULE_RENEW), DETECTOR_RENEW_MS);
			const uint8_t *payload = node_fixture_told(s.h, s.d, MODULE_RENEW);
			ck_assert_uint_eq(load_be64(payload + DETECTOR_BEAT_LEN),
					  SILENCE + round * DETECTOR_RENEW_MS);
		}
		struct beat question = node_fixture_beat(s.h, s.c, MODULE_RENEW);
		say(&s, s.c, MODULE_CONFIRM, question);
		s.h->facts.now_ms += DETECTOR_RENEW_MS + late_ms;
		say(&s, s.d, MODULE_CONFIRM, question);
		ck_assert_int_eq(node_fixture_sent(s.h, BUS_AUTH_REQUEST) != NULL, late_ms == 0);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(renewals_end_when_the_primary_answers_or_fails)
{
	for (int answers = 0; answers < 2; answers++) {
		struct scene s = scene_new(REPLICA);
		say(&s, s.p, MODULE_BEAT, of_series(SERIES));
		node_fixture_tick(s.h, QUICK_WINDOW_MS);
		ck_assert_ptr_nonnull(node_fixture_told(s.h, s.c, MODULE_RENEW));
		if (answers)
			s.h->c->nodes[s.p].acked_ms = s.h->facts.now_ms;
		else
			failure_set_flags(s.h->c, s.p, NODE_PFAIL);
		ck_assert_uint_eq(wait_for(&s, s.c, MODULE_RENEW), UINT64_MAX);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_crash_is_renewed_without_beats_and_despite_refused_links)
{
	struct scene s = scene_new(REPLICA);
	s.h->c->nodes[s.p].crash = (struct peer_crash){.at_ms = s.h->facts.now_ms, .history = 7};
	s.h->facts.history = 7;
	ck_assert_uint_eq(wait_for(&s, s.c, MODULE_RENEW), DETECTOR_RENEW_MS);
	struct beat question = node_fixture_beat(s.h, s.c, MODULE_RENEW);
	node_fixture_step(s.h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN,
						       .link = s.h->c->nodes[s.p].out});
	say(&s, s.c, MODULE_CONFIRM, question);
	say(&s, s.d, MODULE_CONFIRM, question);
	ck_assert_uint_eq(s.h->c->quick.until_ms, question.sent_ms + QUICK_WINDOW_MS);
	s.h->c->nodes[s.p].crash.at_ms = 0;
	ck_assert_uint_eq(wait_for(&s, s.c, MODULE_RENEW), UINT64_MAX);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_voter_renews_only_what_it_has_witnessed_from_the_start)
{
	enum { AGE = 10000 };
	struct scene s = scene_new(VOTER);
	struct node *primary = &s.h->c->nodes[s.p];
	uint64_t since_ms = s.h->facts.now_ms;
	const struct {
		uint64_t *event_ms, harmless_ms, series;
		enum detector_refusal refusal; /* if the event is 1 ms later */
	} cases[] = {
		{&primary->echoed_ms, since_ms + DETECTOR_OLD_FRAMES_MS, SERIES,
		 DETECTOR_PRIMARY_ALIVE},
		{&primary->acked_ms, since_ms + DETECTOR_OLD_FRAMES_MS, SERIES,
		 DETECTOR_PRIMARY_ALIVE},
		{&primary->data_received_ms, since_ms + DETECTOR_OLD_FRAMES_MS, 0,
		 DETECTOR_PRIMARY_ALIVE},
		{&s.h->c->health.started_ms, since_ms - DETECTOR_RENEW_MS - 1, 0,
		 DETECTOR_RESTARTING},
		{&s.h->c->detector.no_voter_ms, since_ms - 1, SERIES, DETECTOR_RESTARTING},
	};
	node_fixture_tick(s.h, AGE);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		*cases[i].event_ms = cases[i].harmless_ms + 1;
		ck_assert_int_eq(renew(&s, cases[i].series, AGE), cases[i].refusal);
		*cases[i].event_ms = cases[i].harmless_ms;
		ck_assert_int_eq(renew(&s, cases[i].series, AGE), DETECTOR_TAKEN);
	}
	ck_assert_int_eq(renew(&s, 0, UINT64_MAX), DETECTOR_RESTARTING);
	say(&s, s.p, MODULE_DISREGARD, of_series(SERIES));
	ck_assert_int_eq(renew(&s, SERIES, AGE), DETECTOR_DISREGARDED);
	ck_assert_int_eq(renew(&s, 0, AGE), DETECTOR_TAKEN);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_new_link_of_the_primary_ends_renewals_even_if_the_question_was_delayed)
{
	for (int inbound = 0; inbound < 2; inbound++) {
		struct scene s = scene_new(VOTER);
		struct node *primary = &s.h->c->nodes[s.p];
		node_fixture_quick_frame(s.h, BUS_PING, s.p);
		primary->out_up = inbound;
		if (inbound)
			node_fixture_receive(s.h, s.h->accepted += 2);
		else
			node_fixture_step(s.h, &(struct cluster_event){.kind = CLUSTER_LINK_UP,
								       .link = primary->out});
		node_fixture_tick(s.h, 1000 + DETECTOR_RENEW_MS);
		ck_assert_int_eq(renew(&s, 0, 1000), DETECTOR_PRIMARY_ALIVE);
		ck_assert_int_eq(renew(&s, 0, 999), DETECTOR_TAKEN);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(the_pings_of_a_deaf_primary_prevent_only_the_first_confirmation)
{
	struct scene s = scene_new(VOTER);
	for (int renews = 0; renews < 2; renews++) {
		ck_assert_int_eq(renews ? renew(&s, SERIES, 1000)
					: say(&s, s.r, MODULE_SUSPECT, of_series(SERIES)),
				 DETECTOR_TAKEN);
		node_fixture_quick_frame(s.h, BUS_PING, s.p);
		node_fixture_deliver(s.h, s.p);
		ck_assert_uint_eq(wait_for(&s, s.r, MODULE_CONFIRM), renews ? PROBE : UINT64_MAX);
	}
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_confirmation_waits_for_room)
{
	struct scene s = scene_new(VOTER);
	while (s.h->c->node_count < HAND_NODES) {
		struct node_id id = node_fixture_id('x');
		id.bytes[0] = (uint8_t)('0' + s.h->c->node_count % 10);
		id.bytes[1] = (uint8_t)('0' + s.h->c->node_count / 10);
		view_rename(s.h->c, node_fixture_replica(s.h, 'z', s.p), &id);
	}
	for (uint32_t node = s.r; node < HAND_NODES; node++)
		ck_assert_int_eq(say(&s, node, MODULE_SUSPECT, of_series(SERIES)), DETECTOR_TAKEN);
	unsigned confirmed = 0;
	for (int step = 0; step < 2; step++) {
		ck_assert_uint_lt(confirmed, HAND_NODES - s.r);
		node_fixture_tick(s.h, cluster_next_at(s.h->c) - s.h->facts.now_ms);
		for (uint32_t node = s.r; node < HAND_NODES; node++)
			confirmed += node_fixture_told(s.h, node, MODULE_CONFIRM) != NULL;
	}
	ck_assert_uint_eq(confirmed, HAND_NODES - s.r);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_confirmation_waits_for_its_link_while_it_is_true)
{
	for (int reason = 0; reason < 3; reason++) {
		struct scene s = scene_new(VOTER);
		struct node *replica = &s.h->c->nodes[s.r];
		replica->out_up = false;
		say(&s, s.r, MODULE_SUSPECT, of_series(SERIES));
		node_fixture_tick(s.h, PROBE);
		if (reason == 1)
			say(&s, s.p, MODULE_DISREGARD, of_series(SERIES));
		s.h->facts.now_ms += reason == 2 ? QUICK_WINDOW_MS : 0;
		node_fixture_step(s.h, &(struct cluster_event){.kind = CLUSTER_LINK_UP,
							       .link = replica->out});
		ck_assert_int_eq(node_fixture_told(s.h, s.r, MODULE_CONFIRM) != NULL, reason == 0);
		node_fixture_free(s.h);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"cluster_detector", an_echo_begins_a_series_and_each_moves_the_limit,
		no_beat_or_echo_follows_a_published_message_on_its_link,
		a_set_is_heard_when_the_replicas_that_a_commit_needs_have_echoed,
		nothing_is_held_if_no_write_could_be_lost,
		the_limit_ends_when_the_other_voters_are_no_quorum,
		an_echo_makes_earlier_agreements_stale,
		a_deaf_primary_stops_its_beats_and_asks_for_no_agreement,
		beats_to_a_disregarded_replica_slow_down_and_never_stop,
		a_replaced_primary_keeps_its_limit, a_quorum_of_confirmations_starts_the_election,
		a_beat_or_the_window_closes_the_question,
		no_suspicion_without_a_series_and_a_stream, links_that_end_are_a_silence,
		our_own_stall_is_no_silence, only_our_primary_gets_the_echo_of_a_series,
		a_voter_confirms_after_an_unanswered_probe_and_stands_by_it,
		an_echo_or_an_agreement_during_the_probe_prevents_the_confirmation,
		an_agreement_covers_its_series_and_earlier_ones,
		a_voter_that_may_not_know_earlier_answers_gives_none,
		malformed_messages_and_those_of_other_shards_are_refused,
		a_suspicion_is_repeated_and_only_prompt_answers_count,
		renewals_end_when_the_primary_answers_or_fails,
		a_crash_is_renewed_without_beats_and_despite_refused_links,
		a_voter_renews_only_what_it_has_witnessed_from_the_start,
		a_new_link_of_the_primary_ends_renewals_even_if_the_question_was_delayed,
		the_pings_of_a_deaf_primary_prevent_only_the_first_confirmation,
		a_confirmation_waits_for_room, a_confirmation_waits_for_its_link_while_it_is_true);
}
