/* tests/unit/app/node/wire/test_port_recovery.c - which ports are restarted when a transmit queue
 * takes no frames. */
#include "app/node/wire/port_recovery.h"

#include "tests/unit/runner.h"

#define SECOND 1000000u

static struct port port;
static struct wire wire;
static struct port_recovery recovery;
static uint64_t now_us;

static void
start(bool has_nic, bool lacp)
{
	port = (struct port){.plan = {.queues = 2, .has_nic = has_nic},
			     .bond.lacp = lacp,
			     .watch = {.started = true, .up = true}};
	wire.port = &port;
	recovery = (struct port_recovery){0};
}

/* The second queue refuses all frames. Returns whether the port goes down within 30 s. */
static bool
goes_down(void)
{
	for (unsigned i = 0; i < 30; i++) {
		port.queues[1].offers++;
		now_us += SECOND;
		if (port_recovery_turn(&recovery, &wire, now_us) == PORT_DOWN)
			return true;
	}
	return false;
}

START_TEST(only_a_nic_is_restarted)
{
	start(false, false);
	ck_assert(!goes_down());
	start(true, false);
	ck_assert(goes_down());
}
END_TEST

START_TEST(a_bond_is_not_restarted_before_its_switch_has_agreed)
{
	start(true, true);
	ck_assert(!goes_down());
	port.queues[0].taken++;
	ck_assert(goes_down());
}
END_TEST

int
main(void)
{
	return RUN_CASES("port_recovery", only_a_nic_is_restarted,
			 a_bond_is_not_restarted_before_its_switch_has_agreed);
}
