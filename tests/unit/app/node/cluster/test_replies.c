/* tests/unit/app/node/cluster/test_replies.c - replies of CLUSTER are made once per change, and
 * given up when nobody reads them (replies.h). */
#include "app/node/cluster/replies.h"

#include <stdio.h>
#include <stdlib.h>

#include "cluster/core/view.h"
#include "cluster/formats/render.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/cluster/reply.h"
#include "tests/unit/runner.h"

#define NODES 64

static struct limited memory;
static struct replies replies;
static struct cluster *view;
static struct cluster_facts facts;
static struct reply told, expected;

static void
fresh(void)
{
	struct cluster_config settings = {.node_timeout_ms = 1000, .port = 6379, .ip = "10.0.0.1"};
	size_t size = (cluster_size(NODES) + 63) / 64 * 64;
	view = cluster_format(aligned_alloc(64, size), NODES, &settings, 1, 1000);
	facts = (struct cluster_facts){.now_ms = 1000, .unix_ms = 1700000000000, .offset = 1};
	limited_init(&memory);
	replies_init(&replies, &memory.table);
}

static void
done(void)
{
	replies_close(&replies);
	ck_assert_uint_eq(memory.table.used, 0);
	free(view);
}

static uint32_t
add(unsigned number)
{
	struct node_id id;
	char text[NODE_ID_LEN + 1];
	snprintf(text, sizeof(text), "%040x", number);
	memcpy(id.bytes, text, NODE_ID_LEN);
	uint32_t node = view_add(view, &id, NODE_PRIMARY);
	snprintf(view->nodes[node].ip, BUS_IP_LEN, "10.0.1.%u", number);
	view_set_owner(view, (uint16_t)number, node);
	view->version++;
	return node;
}

static void
render(enum reply_cache_kind kind, struct resp_writer *w)
{
	if (kind == REPLY_CACHE_SLOTS || kind == REPLY_CACHE_TLS_SLOTS)
		render_slots(view, &facts, w);
	else if (kind == REPLY_CACHE_SHARDS)
		render_shards(view, &facts, w);
	else
		render_nodes(view, &facts, w);
}

/* Asks in one protocol; what is told must be what the view says now. */
static void
ask(enum reply_cache_kind kind, uint8_t protocol)
{
	reply_begin(&told, protocol);
	reply_begin(&expected, protocol);
	ck_assert(replies_answer(&replies, kind, view, &facts, &told.w));
	render(kind, &expected.w);
	ck_assert_str_eq(reply_text(&told), reply_text(&expected));
}

START_TEST(a_reply_is_made_once_for_both_protocols_until_something_changes)
{
	fresh();
	add(1);
	for (enum reply_cache_kind kind = REPLY_CACHE_SLOTS; kind < REPLY_CACHE_KIND_COUNT;
	     kind++) {
		ask(kind, 2);
		ask(kind, 3);
		ask(kind, 2);
		ck_assert_uint_eq(replies.made, kind + 1u);
	}
	add(2);
	replies_follow(&replies, view, &facts);
	for (enum reply_cache_kind kind = REPLY_CACHE_SLOTS; kind < REPLY_CACHE_KIND_COUNT;
	     kind++) {
		ck_assert(!reply_cache_has(&replies.reply_cache, kind));
		ask(kind, 3);
		ck_assert(reply_cache_has(&replies.reply_cache, kind));
	}
	ck_assert_uint_eq(replies.made, 2 * REPLY_CACHE_KIND_COUNT);
	done();
}
END_TEST

START_TEST(what_it_is_made_of_beside_the_view_counts_too)
{
	fresh();
	add(1);
	ask(REPLY_CACHE_SLOTS, 2);
	view->config.preferred_endpoint = ENDPOINT_UNKNOWN;
	ask(REPLY_CACHE_SLOTS, 2);
	ck_assert_uint_eq(replies.made, 2);
	facts.offset = 0; /* a replica without data is not shown */
	ask(REPLY_CACHE_SLOTS, 2);
	ck_assert_uint_eq(replies.made, 3);
	facts.offset = 7;
	ask(REPLY_CACHE_SLOTS, 2);
	facts.offset = 8;
	ask(REPLY_CACHE_SLOTS, 2);
	ck_assert_uint_eq(replies.made, 4);
	done();
}
END_TEST

START_TEST(offsets_and_times_are_a_tenth_of_a_second_old_at_most)
{
	fresh();
	for (enum reply_cache_kind kind = REPLY_CACHE_SLOTS; kind < REPLY_CACHE_KIND_COUNT; kind++)
		ask(kind, 2);
	replies_age(&replies, facts.now_ms + REPLIES_AGE_MS - 1);
	ck_assert(reply_cache_has(&replies.reply_cache, REPLY_CACHE_SHARDS) &&
		  reply_cache_has(&replies.reply_cache, REPLY_CACHE_NODES));
	replies_age(&replies, facts.now_ms + REPLIES_AGE_MS);
	ck_assert(!reply_cache_has(&replies.reply_cache, REPLY_CACHE_SHARDS) &&
		  !reply_cache_has(&replies.reply_cache, REPLY_CACHE_NODES));
	ck_assert(reply_cache_has(&replies.reply_cache, REPLY_CACHE_SLOTS));
	facts.now_ms += REPLIES_AGE_MS;
	facts.offset = 4242;
	ask(REPLY_CACHE_SHARDS, 2);
	ck_assert_uint_eq(replies.made, REPLY_CACHE_KIND_COUNT + 1);
	done();
}
END_TEST

START_TEST(what_was_replaced_is_kept_until_its_quiesce_is_answered)
{
	fresh();
	ask(REPLY_CACHE_SLOTS, 2);
	ck_assert(!replies_unquiesced(&replies));
	const struct cached_reply *text = reply_cache_get(&replies.reply_cache, REPLY_CACHE_SLOTS);
	struct span old = {text->bytes, text->len[0]};
	char before[256];
	ck_assert_uint_lt(old.len, sizeof(before));
	memcpy(before, old.at, old.len);
	add(1);
	ask(REPLY_CACHE_SLOTS, 2);
	ck_assert(replies_unquiesced(&replies));
	replies_release(&replies, 9); /* of quiesce requests asked for earlier */
	replies_quiesced(&replies, 10);
	ck_assert(!replies_unquiesced(&replies));
	replies_release(&replies, 9);
	ck_assert_mem_eq(old.at, before, old.len);
	ck_assert_uint_eq(replies.kept_count, 1);
	replies_release(&replies, 10);
	ck_assert_uint_eq(replies.kept_count, 0);
	done();
}
END_TEST

START_TEST(a_data_lcore_that_stands_still_stops_the_posting_not_the_answers)
{
	fresh();
	ask(REPLY_CACHE_SLOTS, 2);
	for (unsigned i = 1; i <= REPLIES_KEPT_MAX; i++) {
		add(i);
		ask(REPLY_CACHE_SLOTS, 2);
	}
	add(REPLIES_KEPT_MAX + 1);
	reply_begin(&told, 2);
	ck_assert(!replies_answer(&replies, REPLY_CACHE_SLOTS, view, &facts, &told.w));
	ck_assert_str_eq(reply_text(&told), "");
	ck_assert(!reply_cache_has(&replies.reply_cache, REPLY_CACHE_SLOTS));
	replies_quiesced(&replies, 1);
	replies_release(&replies, 1);
	ask(REPLY_CACHE_SLOTS, 2);
	done();
}
END_TEST

START_TEST(without_memory_nothing_is_written)
{
	for (unsigned allowed = 0; allowed < 2; allowed++) {
		fresh();
		memory.refuse_in = allowed + 1;
		reply_begin(&told, 2);
		ck_assert(!replies_answer(&replies, REPLY_CACHE_NODES, view, &facts, &told.w));
		ck_assert_str_eq(reply_text(&told), "");
		ask(REPLY_CACHE_NODES, 2);
		done();
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("replies", a_reply_is_made_once_for_both_protocols_until_something_changes,
			 what_it_is_made_of_beside_the_view_counts_too,
			 offsets_and_times_are_a_tenth_of_a_second_old_at_most,
			 what_was_replaced_is_kept_until_its_quiesce_is_answered,
			 a_data_lcore_that_stands_still_stops_the_posting_not_the_answers,
			 without_memory_nothing_is_written);
}
