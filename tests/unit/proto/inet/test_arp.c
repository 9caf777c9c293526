/* tests/unit/proto/inet/test_arp.c - the packet, and the cache in virtual time. */
#include "tests/unit/runner.h"

#include <stdlib.h>

#include "proto/base/prng.h"
#include "proto/inet/arp.h"
#include "tests/unit/proto/inet/frames.h"

#define OURS   0x0a000001u
#define PEER   0x0a000002u
#define SECOND UINT64_C(1000000)
#define START  (1000 * SECOND)

static const uint8_t our_mac[6] = {2, 0, 0, 0, 0, 1};
static const uint8_t peer_mac[6] = {2, 0, 0, 0, 0, 2};
static const uint8_t other_mac[6] = {2, 0, 0, 0, 0, 3};
static const uint8_t no_mac[6];

#define NEIGHBOURS_MAX 4096

static struct neighbour entries[NEIGHBOURS_MAX];
static struct neighbour_cache cache; /* every test starts it anew */

static void
start(void)
{
	neighbour_cache_init(&cache, entries, NEIGHBOURS_MAX, 1);
}

static struct neighbour_lookup
resolve(uint32_t address, uint64_t now_us)
{
	return neighbour_look_up(&cache, address_from_ipv4(address), now_us);
}

static struct arp_outcome
hear(uint16_t operation, uint32_t sender, const uint8_t *mac, uint32_t target, uint64_t now_us)
{
	struct arp_packet in = {.operation = operation, .sender = sender, .target = target};
	struct arp_outcome out;
	memcpy(in.sender_mac, mac, 6);
	arp_input(&frames_host, &cache, &in, now_us, &out);
	return out;
}

/* PEER is REACHABLE from now_us on. */
static void
make_reachable(uint64_t now_us)
{
	ck_assert_int_eq(resolve(PEER, now_us).answer, NEIGHBOUR_ASK);
	ck_assert(hear(ARP_REPLY, PEER, peer_mac, OURS, now_us).resolved);
}

/* ---- the packet ---- */

START_TEST(what_is_encoded_is_decoded)
{
	uint8_t frame[ARP_FRAME_SIZE];
	struct arp_packet in = {.operation = ARP_REPLY, .sender = OURS, .target = PEER}, out;
	memcpy(in.sender_mac, our_mac, 6);
	memcpy(in.target_mac, peer_mac, 6);
	arp_encode_frame(frame, other_mac, &in);
	ck_assert_mem_eq(frame, other_mac, 6);
	ck_assert_mem_eq(frame + 6, our_mac, 6);
	ck_assert_mem_eq(frame + 12, "\x08\x06\0\1\x08\0\6\4\0\2", 10);
	ck_assert(arp_decode(frame + 14, 28, &out));
	ck_assert_uint_eq(out.operation, ARP_REPLY);
	ck_assert_uint_eq(out.sender, OURS);
	ck_assert_uint_eq(out.target, PEER);
	ck_assert_mem_eq(out.sender_mac, our_mac, 6);
	ck_assert_mem_eq(out.target_mac, peer_mac, 6);
}
END_TEST

START_TEST(every_truncation_and_every_wrong_constant_is_refused)
{
	struct arp_packet out;
	for (uint16_t len = 0; len < 28; len++) {
		uint8_t *exact = malloc(len > 0 ? len : 1);
		memcpy(exact, frame_arp.bytes + 14, len);
		ck_assert(!arp_decode(exact, len, &out));
		free(exact);
	}
	for (unsigned bit = 0; bit < 64; bit++) {
		struct frame f = frame_arp;
		f.bytes[14 + bit / 8] ^= (uint8_t)(1u << bit % 8);
		ck_assert_msg(!arp_decode(f.bytes + 14, 28, &out), "bit %u", bit);
	}
	ck_assert(arp_decode(frame_arp.bytes + 14, 28, &out));
}
END_TEST

/* ---- the cache ---- */

START_TEST(an_unknown_address_is_asked_for_once)
{
	start();
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), UINT64_MAX);
	struct neighbour_lookup r = resolve(PEER, START);
	ck_assert_int_eq(r.answer, NEIGHBOUR_ASK);
	struct arp_packet sent = arp_request(&frames_host, &r.request);
	ck_assert_uint_eq(sent.operation, ARP_REQUEST);
	ck_assert_uint_eq(sent.sender, OURS);
	ck_assert_uint_eq(sent.target, PEER);
	ck_assert_mem_eq(sent.sender_mac, our_mac, 6);
	ck_assert_mem_eq(r.request.target_mac, no_mac, 6);
	struct neighbour_lookup again = resolve(PEER, START + 5);
	ck_assert_int_eq(again.answer, NEIGHBOUR_WAIT);
	ck_assert_uint_eq(again.index, r.index);
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), START + SECOND);
}
END_TEST

START_TEST(a_reply_makes_it_known)
{
	start();
	struct neighbour_lookup r = resolve(PEER, START);
	struct arp_outcome out = hear(ARP_REPLY, PEER, peer_mac, OURS, START + 100);
	ck_assert(out.resolved && !out.reply && !out.conflict);
	ck_assert_uint_eq(out.index, r.index);
	struct neighbour_lookup known = resolve(PEER, START + 200);
	ck_assert_int_eq(known.answer, NEIGHBOUR_KNOWN);
	ck_assert_mem_eq(known.mac, peer_mac, 6);
	ck_assert(!known.refresh);
	ck_assert_uint_eq(cache.generation, 0);
	struct neighbour_request request;
	uint32_t index;
	bool failed;
	ck_assert(!neighbour_cache_tick(&cache, START + 10 * SECOND, &request, &index, &failed));
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), UINT64_MAX);
}
END_TEST

/* The way to FAILED and back. */
START_TEST(three_requests_a_second_apart_then_nobody)
{
	start();
	struct neighbour_lookup r = resolve(PEER, START);
	unsigned requests = 1;
	uint64_t last = START, failed_at = 0;
	for (uint64_t now = START; now < START + 10 * SECOND && failed_at == 0; now += 1000) {
		struct neighbour_request request;
		uint32_t index;
		bool failed;
		ck_assert(now < neighbour_cache_next_at(&cache) ||
			  now == neighbour_cache_next_at(&cache));
		while (neighbour_cache_tick(&cache, now, &request, &index, &failed)) {
			ck_assert_uint_eq(index, r.index);
			if (failed) {
				failed_at = now;
				continue;
			}
			ck_assert_uint_ge(now - last, SECOND);
			ck_assert_uint_eq(address_to_ipv4(request.target), PEER);
			last = now;
			requests++;
		}
	}
	ck_assert_uint_eq(requests, 3);
	ck_assert_uint_eq(failed_at, START + 3 * SECOND);
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), UINT64_MAX);
	ck_assert_int_eq(resolve(PEER, failed_at).answer, NEIGHBOUR_ASK);
	for (unsigned i = 1; i <= 3; i++) { /* and all of it again */
		struct neighbour_request request;
		uint32_t index;
		bool failed;
		ck_assert(neighbour_cache_tick(&cache, failed_at + i * SECOND, &request, &index,
					       &failed));
		ck_assert_int_eq(failed, i == 3);
	}
}
END_TEST

START_TEST(the_next_request_is_that_of_whoever_waits_longest)
{
	start();
	resolve(PEER, START);
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), START + SECOND);
	resolve(PEER + 1, START + SECOND / 2);
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), START + SECOND);
	struct neighbour_request request;
	uint32_t index;
	bool failed;
	ck_assert(neighbour_cache_tick(&cache, START + SECOND, &request, &index, &failed));
	ck_assert(!neighbour_cache_tick(&cache, START + SECOND, &request, &index, &failed));
	ck_assert_uint_eq(neighbour_cache_next_at(&cache), START + SECOND + SECOND / 2);
}
END_TEST

START_TEST(an_old_entry_is_used_and_asked_about_by_unicast)
{
	start();
	make_reachable(START);
	ck_assert(!resolve(PEER, START + 60 * SECOND - 1).refresh);
	struct neighbour_lookup r = resolve(PEER, START + 60 * SECOND);
	ck_assert_int_eq(r.answer, NEIGHBOUR_KNOWN);
	ck_assert(r.refresh);
	ck_assert_mem_eq(r.mac, peer_mac, 6);
	ck_assert_mem_eq(r.request.target_mac, peer_mac, 6);
	r = resolve(PEER, START + 61 * SECOND - 1);
	ck_assert(r.answer == NEIGHBOUR_KNOWN && !r.refresh);
	ck_assert(!hear(ARP_REPLY, PEER, peer_mac, OURS, START + 61 * SECOND).resolved);
	ck_assert(!resolve(PEER, START + 120 * SECOND).refresh);
	ck_assert(resolve(PEER, START + 121 * SECOND).refresh);
}
END_TEST

START_TEST(an_old_entry_that_nobody_confirms_is_asked_for_by_broadcast)
{
	start();
	make_reachable(START);
	uint64_t now = START + 60 * SECOND;
	for (int i = 0; i < 3; i++, now += SECOND)
		ck_assert(resolve(PEER, now).refresh);
	struct neighbour_lookup r = resolve(PEER, now);
	ck_assert_int_eq(r.answer, NEIGHBOUR_ASK);
	ck_assert_mem_eq(r.request.target_mac, no_mac, 6);
	/* It moved: connections that remember the old MAC must hear of it. */
	ck_assert(hear(ARP_REPLY, PEER, other_mac, OURS, now + 1).resolved);
	ck_assert_uint_eq(cache.generation, 1);
	ck_assert_mem_eq(resolve(PEER, now + 2).mac, other_mac, 6);
}
END_TEST

START_TEST(a_doubted_neighbour_is_used_and_asked_by_unicast)
{
	start();
	make_reachable(START);
	ck_assert(!resolve(PEER, START + 1).refresh);
	neighbour_distrust(&cache, address_from_ipv4(PEER + 1), START + 2); /* unknown */
	neighbour_distrust(&cache, address_from_ipv4(PEER), START + 2);
	struct neighbour_lookup r = resolve(PEER, START + 2);
	ck_assert_int_eq(r.answer, NEIGHBOUR_KNOWN);
	ck_assert(r.refresh);
}
END_TEST

START_TEST(a_request_for_us_is_answered_and_its_sender_learnt)
{
	start();
	struct arp_outcome out = hear(ARP_REQUEST, PEER, peer_mac, OURS, START);
	ck_assert(out.reply && !out.resolved && !out.conflict);
	ck_assert_uint_eq(out.packet.operation, ARP_REPLY);
	ck_assert_uint_eq(out.packet.sender, OURS);
	ck_assert_uint_eq(out.packet.target, PEER);
	ck_assert_mem_eq(out.packet.sender_mac, our_mac, 6);
	ck_assert_mem_eq(out.packet.target_mac, peer_mac, 6);
	ck_assert_int_eq(resolve(PEER, START + 1).answer, NEIGHBOUR_KNOWN);
}
END_TEST

START_TEST(a_request_for_us_answers_our_own_question_too)
{
	start();
	struct neighbour_lookup r = resolve(PEER, START);
	struct arp_outcome out = hear(ARP_REQUEST, PEER, peer_mac, OURS, START + 1);
	ck_assert(out.reply && out.resolved);
	ck_assert_uint_eq(out.index, r.index);
}
END_TEST

/* arp.h "No learning from bystanders" */
START_TEST(what_others_say_to_others_teaches_nothing)
{
	start();
	hear(ARP_REPLY, PEER, peer_mac, 0x0a000009, START);
	hear(ARP_REQUEST, PEER, peer_mac, 0x0a000009, START);
	hear(ARP_REPLY, PEER, peer_mac, OURS, START); /* unasked for */
	ck_assert_int_eq(resolve(PEER, START + 1).answer, NEIGHBOUR_ASK);
}
END_TEST

START_TEST(a_shout_changes_no_mac_but_makes_us_ask)
{
	start();
	make_reachable(START);
	ck_assert(!hear(ARP_REPLY, PEER, other_mac, PEER, START + 1).resolved);
	struct neighbour_lookup r = resolve(PEER, START + 2);
	ck_assert_int_eq(r.answer, NEIGHBOUR_KNOWN);
	ck_assert_mem_eq(r.mac, peer_mac, 6);
	ck_assert(r.refresh);
	/* Whoever has the address now may not answer to the old MAC; and connections ask at
	 * once. */
	ck_assert_mem_eq(r.request.target_mac, no_mac, 6);
	ck_assert_uint_eq(cache.generation, 1);
	/* The same MAC shouted once more is no news. */
	hear(ARP_REPLY, PEER, peer_mac, OURS, START + 3);
	hear(ARP_REQUEST, PEER, peer_mac, PEER, START + 4);
	ck_assert(!resolve(PEER, START + 5).refresh);
}
END_TEST

/* A gateway fails first, and its standby announces the address some time later (RFC 5798 6.4.2). */
START_TEST(a_doubted_gateway_is_asked_for_at_once_when_its_standby_announces)
{
	start();
	make_reachable(START);
	neighbour_distrust(&cache, address_from_ipv4(PEER), START + 1);
	ck_assert(resolve(PEER, START + 2).refresh);
	hear(ARP_REQUEST, PEER, other_mac, 0x0a000009, START + 3);
	ck_assert(!resolve(PEER, START + 4).refresh);
	hear(ARP_REQUEST, PEER, other_mac, PEER, START + 5);
	ck_assert_uint_eq(cache.generation, 1);
	struct neighbour_lookup r = resolve(PEER, START + 6);
	ck_assert(r.refresh);
	ck_assert_mem_eq(r.request.target_mac, no_mac, 6);
	ck_assert_mem_eq(r.mac, peer_mac, 6);
}
END_TEST

/* RFC 826: the sender of any packet updates the entry that there is for it. */
START_TEST(an_announcement_answers_requests_that_nobody_answered)
{
	for (uint64_t end = START; end <= START + 4 * SECOND; end += SECOND) {
		struct neighbour_request request;
		uint32_t index;
		bool failed;
		start();
		resolve(PEER, START);
		for (uint64_t now = START; now <= end; now += SECOND)
			neighbour_cache_tick(&cache, now, &request, &index, &failed);
		hear(ARP_REQUEST, PEER, peer_mac, 0x0a000009, end);
		ck_assert_int_ne(resolve(PEER, end).answer, NEIGHBOUR_KNOWN);
		hear(ARP_REQUEST, PEER, other_mac, PEER, end);
		struct neighbour_lookup r = resolve(PEER, end);
		ck_assert_int_eq(r.answer, NEIGHBOUR_KNOWN);
		ck_assert_mem_eq(r.mac, other_mac, 6);
	}
}
END_TEST

START_TEST(a_new_mac_that_speaks_to_us_raises_the_generation)
{
	start();
	make_reachable(START);
	hear(ARP_REQUEST, PEER, other_mac, OURS, START + 1);
	ck_assert_uint_eq(cache.generation, 1);
	ck_assert_mem_eq(resolve(PEER, START + 2).mac, other_mac, 6);
	hear(ARP_REQUEST, PEER, other_mac, OURS, START + 3);
	ck_assert_uint_eq(cache.generation, 1);
}
END_TEST

START_TEST(who_claims_our_address_is_a_conflict_and_gets_no_reply)
{
	start();
	struct arp_outcome out = hear(ARP_REPLY, OURS, other_mac, OURS, START);
	ck_assert(out.conflict && !out.reply && !out.resolved);
	out = hear(ARP_REQUEST, OURS, other_mac, OURS, START);
	ck_assert(out.conflict && !out.reply);
	out = hear(ARP_REQUEST, OURS, our_mac, OURS, START); /* our own frame come back */
	ck_assert(!out.conflict && !out.reply);
}
END_TEST

START_TEST(a_probe_for_our_address_is_answered_and_teaches_nothing)
{
	start();
	struct arp_outcome out = hear(ARP_REQUEST, 0, other_mac, OURS, START);
	ck_assert(out.reply && !out.conflict);
	ck_assert_uint_eq(out.packet.target, 0);
	ck_assert_mem_eq(out.packet.target_mac, other_mac, 6);
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++)
		ck_assert_int_eq(cache.entries[i].state, NEIGHBOUR_FREE);
}
END_TEST

START_TEST(senders_that_are_no_hosts_are_ignored)
{
	static const uint32_t senders[] = {0x7f000001, 0xe0000001, 0xffffffff, 0x00000001,
					   0xf0000000};
	start();
	for (size_t i = 0; i < sizeof(senders) / sizeof(senders[0]); i++) {
		struct arp_outcome out = hear(ARP_REQUEST, senders[i], other_mac, OURS, START);
		ck_assert(!out.reply && !out.resolved && !out.conflict);
		ck_assert_int_eq(cache.entries[0].state, NEIGHBOUR_FREE);
	}
}
END_TEST

START_TEST(the_longest_unused_entry_makes_room)
{
	start();
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++)
		hear(ARP_REQUEST, 0x0a000100 + i, peer_mac, OURS, START + i);
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++) /* all are there; 7 is not used */
		if (i != 7)
			ck_assert_int_eq(resolve(0x0a000100 + i, START + 10000 + i).answer,
					 NEIGHBOUR_KNOWN);
	hear(ARP_REQUEST, 0x0a020000, peer_mac, OURS, START + 50000);
	ck_assert_int_eq(resolve(0x0a020000, START + 50001).answer, NEIGHBOUR_KNOWN);
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++)
		if (i != 7)
			ck_assert_int_eq(resolve(0x0a000100 + i, START + 60000).answer,
					 NEIGHBOUR_KNOWN);
	ck_assert_int_eq(resolve(0x0a000107, START + 60001).answer, NEIGHBOUR_ASK);
}
END_TEST

START_TEST(a_thousand_unanswered_addresses_do_not_drive_out_a_neighbour)
{
	start();
	make_reachable(START);
	for (uint32_t i = 0; i < NEIGHBOURS_MAX + 1000; i++)
		ck_assert_int_eq(resolve(0x0a010000 + i, START + 1000 + i).answer, NEIGHBOUR_ASK);
	ck_assert_int_eq(resolve(PEER, START + 9 * SECOND).answer, NEIGHBOUR_KNOWN);
}
END_TEST

START_TEST(an_entry_that_packets_wait_for_is_not_given_to_a_stranger)
{
	start();
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++)
		ck_assert_int_eq(resolve(0x0a000100 + i, START + i).answer, NEIGHBOUR_ASK);
	ck_assert(hear(ARP_REQUEST, PEER, peer_mac, OURS, START + 50000).reply);
	for (uint32_t i = 0; i < NEIGHBOURS_MAX; i++)
		ck_assert_int_eq(resolve(0x0a000100 + i, START + 60000).answer, NEIGHBOUR_WAIT);
	unsigned requests = 0; /* each is asked for again */
	struct neighbour_request request;
	uint32_t index;
	bool failed;
	while (neighbour_cache_tick(&cache, START + 2 * SECOND, &request, &index, &failed))
		requests += !failed;
	ck_assert_uint_eq(requests, NEIGHBOURS_MAX);
}
END_TEST

/* The first one may be lost: a port of a switch or bridge forwards nothing
 * right after the link is up. */
START_TEST(our_address_is_announced_twice)
{
	struct arp_packet out;
	struct arp_announcer announcer = {0};
	arp_announce(&announcer, START);
	for (uint64_t at = START; at <= START + 2 * SECOND; at += 2 * SECOND) {
		ck_assert_uint_eq(arp_next_at(&announcer), at);
		ck_assert(!arp_tick(&announcer, &frames_host, at - 1, &out));
		ck_assert(arp_tick(&announcer, &frames_host, at, &out));
		ck_assert_uint_eq(out.operation, ARP_REQUEST);
		ck_assert_uint_eq(out.sender, OURS);
		ck_assert_uint_eq(out.target, OURS);
		ck_assert_mem_eq(out.sender_mac, our_mac, 6);
		ck_assert_mem_eq(out.target_mac, "\0\0\0\0\0", 6); /* to everybody */
		ck_assert(!arp_tick(&announcer, &frames_host, at, &out));
	}
	ck_assert_uint_eq(arp_next_at(&announcer), UINT64_MAX);
}
END_TEST

/* Anything in any order: states stay legal (arp_set_state asserts), ticks end,
 * an entry per address. */
START_TEST(random_events_keep_one_entry_per_address)
{
	struct prng prng;
	prng_seed(&prng, 41);
	start();
	uint64_t now = START;
	for (int i = 0; i < 50000; i++) {
		uint32_t address = 0x0a000000 + (uint32_t)prng_below(&prng, NEIGHBOURS_MAX + 400);
		uint8_t mac[6] = {2, 0, 0, 0, 1, (uint8_t)prng_below(&prng, 3)};
		now += prng_below(&prng, 100) == 0 ? prng_below(&prng, 90 * SECOND)
						   : prng_below(&prng, 10000);
		if (prng_below(&prng, 2) == 0)
			resolve(address, now);
		else
			hear((uint16_t)(1 + prng_below(&prng, 2)), address, mac,
			     prng_below(&prng, 2) ? OURS : address, now);
		struct neighbour_request request;
		uint32_t index;
		bool failed;
		unsigned ticks = 0;
		while (neighbour_cache_tick(&cache, now, &request, &index, &failed))
			ck_assert_uint_lt(++ticks, NEIGHBOURS_MAX + 1);
		ck_assert_uint_gt(neighbour_cache_next_at(&cache), now);
	}
	unsigned twice = 0;
	for (uint32_t a = 0; a < NEIGHBOURS_MAX; a++)
		for (uint32_t b = 0; b < a; b++)
			twice += cache.entries[a].state != NEIGHBOUR_FREE &&
				 cache.entries[b].state != NEIGHBOUR_FREE &&
				 address_equal(cache.entries[a].address, cache.entries[b].address);
	ck_assert_uint_eq(twice, 0);
	unsigned listed = 0;
	for (unsigned name = 0; name < NEIGHBOUR_LISTS; name++) {
		unsigned count = 0;
		for (uint32_t i = cache.lists[name].first; i != NEIGHBOUR_NONE;
		     i = entries[i].later, count++) {
			ck_assert_ptr_eq(neighbour_find(&cache, entries[i].address), &entries[i]);
			ck_assert_int_eq(entries[i].state == NEIGHBOUR_PENDING,
					 name == NEIGHBOURS_PENDING);
		}
		ck_assert_uint_eq(count, cache.lists[name].count);
		listed += count;
	}
	ck_assert_uint_eq(listed, cache.used);
}
END_TEST

int
main(void)
{
	return RUN_CASES("arp", what_is_encoded_is_decoded,
			 every_truncation_and_every_wrong_constant_is_refused,
			 an_unknown_address_is_asked_for_once, a_reply_makes_it_known,
			 three_requests_a_second_apart_then_nobody,
			 the_next_request_is_that_of_whoever_waits_longest,
			 an_old_entry_is_used_and_asked_about_by_unicast,
			 an_old_entry_that_nobody_confirms_is_asked_for_by_broadcast,
			 a_doubted_neighbour_is_used_and_asked_by_unicast,
			 a_request_for_us_is_answered_and_its_sender_learnt,
			 a_request_for_us_answers_our_own_question_too,
			 what_others_say_to_others_teaches_nothing,
			 a_shout_changes_no_mac_but_makes_us_ask,
			 a_doubted_gateway_is_asked_for_at_once_when_its_standby_announces,
			 an_announcement_answers_requests_that_nobody_answered,
			 a_new_mac_that_speaks_to_us_raises_the_generation,
			 who_claims_our_address_is_a_conflict_and_gets_no_reply,
			 a_probe_for_our_address_is_answered_and_teaches_nothing,
			 senders_that_are_no_hosts_are_ignored, the_longest_unused_entry_makes_room,
			 a_thousand_unanswered_addresses_do_not_drive_out_a_neighbour,
			 an_entry_that_packets_wait_for_is_not_given_to_a_stranger,
			 our_address_is_announced_twice, random_events_keep_one_entry_per_address);
}
