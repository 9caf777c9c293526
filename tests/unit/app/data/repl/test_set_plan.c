/* tests/unit/app/data/repl/test_set_plan.c - who founds a replica set, and who joins it. The node
 * that decides is the first of the list. */
#include "tests/unit/runner.h"

#include "app/data/repl/set/plan.h"

static struct set_survey survey;
static struct set_report *const own = &survey.own, *const second = &survey.listed[1].report,
				*const third = &survey.listed[2].report;

static struct node_id
id_of(char letter)
{
	struct node_id id;
	memset(id.bytes, letter, NODE_ID_LEN);
	return id;
}

static void
give_line(struct set_report *report, const char *line)
{
	ck_assert_ptr_null(replica_set_parse(line, &report->set));
}

static void
three_new_nodes(void)
{
	struct set_report *const all[] = {own, second, third};
	memset(&survey, 0, sizeof(survey));
	for (unsigned i = 0; i < SET_MEMBERS; i++) {
		give_line(all[i], "shop a:1 b:1 c:1");
		all[i]->node = id_of((char)('a' + i));
		survey.listed[i].answer = i == 0 ? ANSWER_OURSELVES : ANSWER_REPORT;
	}
}

static void
make_member(struct set_report *report, enum set_state state, char set_id, uint64_t term)
{
	report->state = state;
	report->set_id = id_of(set_id);
	report->term = term;
}

#define EXPECT(plan_of, wait_, member_)                                                            \
	do {                                                                                       \
		ck_assert_str_eq(set_wait_name(plan_of(&survey).wait), set_wait_name(wait_));      \
		ck_assert_uint_eq(plan_of(&survey).member, member_);                               \
	} while (0)

START_TEST(init_needs_three_new_nodes_that_agree)
{
	three_new_nodes();
	own->has_data = true;
	give_line(second, "shop c:1 A:1 b:1");
	EXPECT(set_plan_new, SET_WAIT_INIT, 0);
	own->is_founding = third->is_founding = true;
	EXPECT(set_plan_new, SET_WAIT_OTHER_INIT, 2);
	third->is_founding = false;
	EXPECT(set_plan_new, SET_WAIT_INIT, 0);
	third->has_data = true;
	EXPECT(set_plan_new, SET_WAIT_EMPTY_NODE, 2);
	third->state = SET_WAITING;
	EXPECT(set_plan_new, SET_WAIT_LOAD, 2);
	give_line(third, "shop a:1 b:2 c:1");
	EXPECT(set_plan_new, SET_WAIT_SAME_LIST, 2);
	give_line(third, "Shop a:1 b:1 c:1");
	EXPECT(set_plan_new, SET_WAIT_SAME_NAME, 2);
	survey.listed[2].answer = ANSWER_REFUSED;
	EXPECT(set_plan_new, SET_WAIT_LOGIN, 2);
	survey.listed[2].answer = ANSWER_MISSING;
	EXPECT(set_plan_new, SET_WAIT_ANSWER, 2);
	survey.listed[2].answer = ANSWER_OURSELVES;
	EXPECT(set_plan_new, SET_WAIT_OWN_ID, 2);
	survey.listed[0].answer = survey.listed[2].answer = ANSWER_MISSING;
	EXPECT(set_plan_new, SET_WAIT_OWN_ADDRESS, 0);
	survey.listed[1].answer = ANSWER_REFUSED;
	EXPECT(set_plan_new, SET_WAIT_LOGIN, 1);
}
END_TEST

START_TEST(an_empty_node_joins_the_latest_primary_that_lists_it)
{
	three_new_nodes();
	make_member(second, SET_REPLICA, 'h', 1);
	EXPECT(set_plan_new, SET_WAIT_PRIMARY, 1);
	second->state = SET_WAITING;
	EXPECT(set_plan_new, SET_WAIT_JOIN, 1);
	make_member(third, SET_PRIMARY, 'h', 2);
	survey.listed[1].answer = ANSWER_MISSING;
	EXPECT(set_plan_new, SET_WAIT_JOIN, 2);
	survey.listed[1].answer = ANSWER_REPORT;
	EXPECT(set_plan_new, SET_WAIT_JOIN, 2);
	own->has_data = true;
	EXPECT(set_plan_new, SET_WAIT_EMPTY_FOLDER, 2);
	own->state = SET_WAITING;
	EXPECT(set_plan_new, SET_WAIT_LOAD, 0);
	give_line(third, "shop d:1 b:1 c:1");
	EXPECT(set_plan_new, SET_WAIT_SAME_LIST, 2);
}
END_TEST

START_TEST(no_node_links_two_set_ids)
{
	three_new_nodes();
	make_member(second, SET_PRIMARY, 'h', 1);
	make_member(third, SET_CATCHING_UP, 'i', 1);
	EXPECT(set_plan_new, SET_WAIT_ONE_SET_ID, 2);
	survey.listed[2].answer = ANSWER_MISSING;
	own->set_id = id_of('i'); /* it has met the third node */
	EXPECT(set_plan_new, SET_WAIT_ONE_SET_ID, 1);
	EXPECT(set_plan_forgotten, SET_WAIT_ONE_SET_ID, 1);
}
END_TEST

START_TEST(a_forgotten_member_returns_unless_it_would_undo_a_takeover)
{
	three_new_nodes();
	make_member(own, SET_WAITING, 'h', 3);
	make_member(third, SET_PRIMARY, 'h', 4);
	survey.listed[1].answer = ANSWER_MISSING;
	EXPECT(set_plan_forgotten, SET_WAIT_JOIN, 2);
	third->term = 2;
	EXPECT(set_plan_forgotten, SET_WAIT_ONE_SET_ID, 2);
	third->state = SET_WAITING;
	EXPECT(set_plan_forgotten, SET_WAIT_JOIN, 2);
	give_line(third, "shop d:1 b:1 c:1");
	EXPECT(set_plan_forgotten, SET_WAIT_SAME_LIST, 2);
	survey.listed[2].answer = ANSWER_MISSING;
	EXPECT(set_plan_forgotten, SET_WAIT_NONE, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("set_plan", init_needs_three_new_nodes_that_agree,
			 an_empty_node_joins_the_latest_primary_that_lists_it,
			 no_node_links_two_set_ids,
			 a_forgotten_member_returns_unless_it_would_undo_a_takeover);
}
