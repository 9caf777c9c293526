/* tests/unit/app/data/persist/test_aof_steps.c - the decisions of the append-only file. */
#include "app/data/persist/aof/aof_steps.h"

#include "tests/unit/runner.h"

#define FLAGS  15u /* booleans of struct aof_facts */
#define STATES (AOF_ON + 1u)
#define CLAIMS (AOF_CLAIM_RETRACTING + 1u)

/* Checks that nothing happens until fact has this value, and that the step then follows. */
static void
expect(struct aof_facts *f, bool *fact, bool value, enum aof_step step)
{
	*fact = !value;
	ck_assert_int_eq(aof_decide(f), AOF_STEP_NONE);
	ck_assert(!aof_needs_barrier(f));
	*fact = value;
	ck_assert_int_eq(aof_decide(f), step);
	ck_assert(aof_needs_barrier(f));
}

/* Redis: startAppendOnly() schedules the first rewrite while another child runs. */
START_TEST(a_file_that_is_turned_on_gets_its_base_when_a_snapshot_is_possible)
{
	struct aof_facts f = {.state = AOF_WAITING, .rewrite_may_retry = true};
	expect(&f, &f.can_snapshot, true, AOF_STEP_REWRITE);
	expect(&f, &f.rewrite_may_retry, true, AOF_STEP_REWRITE);
	expect(&f, &f.rewriting, false, AOF_STEP_REWRITE);
	expect(&f, &f.ordering, false, AOF_STEP_REWRITE);
}
END_TEST

/* Redis: bgrewriteaofCommand() works with appendonly no, and after repeated failures. */
START_TEST(a_scheduled_rewrite_runs_while_the_file_is_off_or_on)
{
	struct aof_facts f = {.state = AOF_OFF, .can_snapshot = true};
	ck_assert(aof_is_idle(&f));
	expect(&f, &f.rewrite_scheduled, true, AOF_STEP_REWRITE);
	f.state = AOF_ON;
	expect(&f, &f.rewrite_scheduled, true, AOF_STEP_REWRITE);
}
END_TEST

START_TEST(a_received_snapshot_is_listed_only_when_it_is_synced)
{
	struct aof_facts f = {.state = AOF_WAITING,
			      .adopts = true,
			      .rewrite_may_retry = true,
			      .can_snapshot = true};
	expect(&f, &f.rewriting, false, AOF_STEP_RECEIVED);
	f.state = AOF_STARTING;
	expect(&f, &f.received_is_synced, true, AOF_STEP_RECEIVED);
}
END_TEST

START_TEST(the_claim_follows_what_is_wanted_except_during_a_load)
{
	struct aof_facts f = {.state = AOF_ON, .claim_may_retry = true};
	expect(&f, &f.claim_is_wanted, true, AOF_STEP_CLAIM);
	expect(&f, &f.claim_may_retry, true, AOF_STEP_CLAIM);
	f.claim = AOF_CLAIM_HELD;
	expect(&f, &f.claim_is_wanted, false, AOF_STEP_RETRACT);
	f.state = AOF_LOADING;
	ck_assert_int_eq(aof_decide(&f), AOF_STEP_NONE);
}
END_TEST

START_TEST(a_file_that_is_turned_off_is_idle_after_its_last_order)
{
	struct aof_facts f = {.state = AOF_OFF};
	expect(&f, &f.stop_due, true, AOF_STEP_STOP);
	f = (struct aof_facts){.state = AOF_OFF, .clean_due = true};
	expect(&f, &f.rewriting, false, AOF_STEP_CLEAN);
	f = (struct aof_facts){.state = AOF_OFF, .ordering = true};
	ck_assert(!aof_is_idle(&f));
	f.ordering = false;
	ck_assert(aof_is_idle(&f));
}
END_TEST

static struct aof_facts
facts_number(unsigned n)
{
	struct aof_facts f = {.state = (n >> FLAGS) % STATES, .claim = (n >> FLAGS) / STATES};
	bool *flags[FLAGS] = {&f.broken,
			      &f.has_error,
			      &f.error_changed,
			      &f.ordering,
			      &f.stop_due,
			      &f.relabel_due,
			      &f.clean_due,
			      &f.adopts,
			      &f.received_is_synced,
			      &f.claim_is_wanted,
			      &f.claim_may_retry,
			      &f.rewriting,
			      &f.rewrite_scheduled,
			      &f.rewrite_may_retry,
			      &f.can_snapshot};
	for (unsigned i = 0; i < FLAGS; i++)
		*flags[i] = (n >> i & 1) != 0;
	return f;
}

/* Returns the rule that the facts break, or NULL. */
static const char *
broken_rule(struct aof_facts f)
{
	enum aof_step step = aof_decide(&f);
	bool uses_manifest =
		step == AOF_STEP_RECEIVED || step == AOF_STEP_CLEAN || step == AOF_STEP_REWRITE;
	bool claims_wrongly =
		f.claim == AOF_CLAIM_HELD && !f.claim_is_wanted && f.state != AOF_LOADING;
	if (f.ordering && step != AOF_STEP_NONE)
		return "one order at a time";
	if (!f.ordering && claims_wrongly != (step == AOF_STEP_RETRACT))
		return "N1";
	if ((f.stop_due || f.relabel_due) && (uses_manifest || step == AOF_STEP_CLAIM))
		return "N2";
	if (f.adopts && step == AOF_STEP_REWRITE)
		return "N3";
	if (f.rewriting && uses_manifest)
		return "N4";
	if ((f.broken || f.error_changed) && !aof_needs_barrier(&f))
		return "a fault needs a barrier";
	if (!aof_is_idle(&f) || f.claim_is_wanted) /* a file that is off wants no claim */
		return NULL;
	f.claim_may_retry = f.rewrite_may_retry = f.can_snapshot = true;
	return aof_needs_barrier(&f) ? "time does not end idleness" : NULL;
}

START_TEST(the_rules_hold_for_all_facts)
{
	for (unsigned n = 0; n < STATES * CLAIMS << FLAGS; n++) {
		const char *rule = broken_rule(facts_number(n));
		if (rule != NULL)
			ck_abort_msg("facts %u: %s", n, rule);
	}
}
END_TEST

/* Returns how long a batch lasts if so many frames arrive at this interval. */
static uint64_t
batch_us(unsigned frames, unsigned every_us, unsigned writers)
{
	struct aof_batch batch = {0};
	uint64_t us = 0;
	while (aof_batch_goes_on(&batch, us % every_us == 0 ? frames : 0, writers, us, us))
		ck_assert_uint_lt(us++, 2000);
	return us;
}

START_TEST(only_bursts_of_many_writers_keep_a_batch_open_over_gaps)
{
	ck_assert_uint_eq(batch_us(1, 10, 4000), 1);
	ck_assert_uint_eq(batch_us(32, 10, 200), 1);
	ck_assert_uint_eq(batch_us(32, 1, 200), 200);
	ck_assert_uint_eq(batch_us(1, 1, 4000), 200);
	ck_assert_uint_eq(batch_us(8, 10, 500), 500);
	ck_assert_uint_eq(batch_us(8, 40, 4000), 1000);
	ck_assert_uint_eq(batch_us(8, 160, 4000), 150);
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_steps",
			 a_file_that_is_turned_on_gets_its_base_when_a_snapshot_is_possible,
			 a_scheduled_rewrite_runs_while_the_file_is_off_or_on,
			 a_received_snapshot_is_listed_only_when_it_is_synced,
			 the_claim_follows_what_is_wanted_except_during_a_load,
			 a_file_that_is_turned_off_is_idle_after_its_last_order,
			 the_rules_hold_for_all_facts,
			 only_bursts_of_many_writers_keep_a_batch_open_over_gaps);
}
