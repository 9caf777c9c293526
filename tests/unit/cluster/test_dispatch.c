/* tests/unit/cluster/test_dispatch.c - each of our own messages reaches a handler, or is refused
 * and counted. */
#include "tests/unit/runner.h"

#include "cluster/core/dispatch.h"
#include "tests/unit/cluster/node_fixture_quick.h"

static struct node_fixture *h;
static uint32_t peer;

static void
begin(void)
{
	h = node_fixture_new();
	peer = node_fixture_primary(h, 'b', 0, 9);
	node_fixture_settle(h);
}

static enum message_refusal
deliver(struct bus_module module)
{
	node_fixture_frame(h, BUS_MODULE, peer)->offset = h->c->nodes[peer].offset + 1;
	h->msg.module = module;
	node_fixture_deliver(h, peer);
	return node_fixture_refused(h);
}

START_TEST(a_message_reaches_its_handler_only_with_its_length)
{
	uint8_t payload[MODULE_PAYLOAD_MAX];
	begin();
	for (unsigned type = MODULE_PORTS; type <= MODULE_ARBITER_ANSWER; type++) {
		struct bus_module module =
			module_encode(&(struct module_msg){.type = type}, payload);
		ck_assert_int_eq(deliver(module), MESSAGE_TAKEN);
		module.payload.len--;
		ck_assert_int_eq(deliver(module), MESSAGE_BAD_PAYLOAD);
		ck_assert_uint_eq(h->c->counters.handled[type], 1);
	}
	node_fixture_free(h);
}
END_TEST

START_TEST(an_unknown_number_is_refused_unless_it_is_another_modules)
{
	static const uint8_t types[] = {0,
					MODULE_CHALLENGE,
					MODULE_PROOF,
					MODULE_FIRST_PROOF,
					MODULE_HEARD_AT,
					MODULE_TYPE_COUNT,
					255};
	begin();
	for (size_t i = 0; i < sizeof(types); i++) {
		ck_assert_int_eq(deliver((struct bus_module){module_id(), types[i], SPAN("a")}),
				 MESSAGE_UNKNOWN_TYPE);
		ck_assert_int_eq(deliver((struct bus_module){1, types[i], SPAN("a")}),
				 MESSAGE_TAKEN);
	}
	node_fixture_free(h);
}
END_TEST

START_TEST(the_header_of_a_detectors_message_is_not_applied)
{
	uint8_t payload[MODULE_PAYLOAD_MAX];
	begin();
	for (unsigned type = MODULE_PORTS; type <= MODULE_ARBITER_ANSWER; type++) {
		uint64_t offset = h->c->nodes[peer].offset;
		bool is_detectors =
			(type >= MODULE_BEAT && type <= MODULE_AGREE) || type == MODULE_RENEW;
		deliver(module_encode(&(struct module_msg){.type = type}, payload));
		ck_assert_uint_eq(h->c->nodes[peer].offset, offset + !is_detectors);
	}
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("dispatch", a_message_reaches_its_handler_only_with_its_length,
			 an_unknown_number_is_refused_unless_it_is_another_modules,
			 the_header_of_a_detectors_message_is_not_applied);
}
