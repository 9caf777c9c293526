/* tests/unit/cluster/test_roster.c - who may lead, and how members change (RULES.md
 * "Roster change", "Election by consent" and "First record"). Rosters are written with one letter
 * for each id: "2,7,0,a,+b,-c". */
#include "tests/unit/runner.h"

#include <ctype.h>
#include <string.h>

#include "cluster/sync/roster.h"

static struct node_id
id_of(char letter)
{
	struct node_id id;
	memset(id.bytes, letter, sizeof(id.bytes));
	return id;
}

static bool
parse(const char *brief, struct roster *roster)
{
	uint8_t text[2 * ROSTER_TEXT_MAX];
	size_t len = 0;
	for (; *brief != '\0'; brief++) {
		size_t count = islower((unsigned char)*brief) ? NODE_ID_LEN : 1;
		memset(text + len, *brief, count);
		len += count;
	}
	return roster_parse((struct span){text, len}, roster);
}

static struct roster
roster_of(const char *brief)
{
	struct roster roster = {0};
	ck_assert_msg(parse(brief, &roster), "%s", brief);
	return roster;
}

static struct sync_set
set_of(const char *letters)
{
	struct sync_set set = {0};
	for (; *letters != '\0'; letters++)
		set.ids[set.count++] = id_of(*letters);
	return set;
}

START_TEST(a_roster_is_read_back_or_not_at_all)
{
	static const char *const good[] = {"2,0,0,a", "2,7,90,a,+b,-c", "2,7,90,a,+b,?c",
					   "2,9223372036854775807,9223372036854775807,a,+b,+c"};
	static const char *const bad[] = {"",
					  "3,7,0,a",
					  "2,7,a",
					  "2,-7,0,a",
					  "2,7,0,*",
					  "2,7,0,a,b",
					  "2,7,0,a,+a",
					  "2,7,0,a,+b,+b",
					  "2,7,0,a,-b",
					  "2,7,0,a,+b,+c,+d",
					  "2,7,0,a,+b,!c",
					  "2,7,0,!",
					  "1,7,1,a,+b,+c"};
	uint8_t text[ROSTER_TEXT_MAX];
	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
		struct roster roster = roster_of(good[i]), again;
		ck_assert(roster_parse((struct span){text, roster_format(&roster, text)}, &again));
		ck_assert_msg(roster_equal(&roster, &again), "%s", good[i]);
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		ck_assert_msg(!parse(bad[i], &(struct roster){0}), "%s", bad[i]);
}
END_TEST

/* The asker comes first, and is at offset 100 of epoch 7. A capital letter is a whole node. */
static const struct {
	const char *nodes, *marks[3];
	enum roster_verdict verdict;
	const char *first;
} elections[] = {
	/* clang-format off */
	{"BC", {"2,7,0,a,+b,+c"}, ROSTER_PROOF, "2,0,0,b,+c,-a"},
	{"BA", {"2,7,0,a,+b,+c"}, ROSTER_PROOF, "2,0,0,b,+c,+a"},
	{"Ab", {"2,7,0,a,+b,-c"}, ROSTER_PROOF, "2,0,0,a,+b,-c"},
	{"Bc", {"2,7,0,a,+b,-c"}, ROSTER_PROOF, "2,0,0,b,+c,-a"},
	{"aB", {"2,7,0,a,+b,-c"}, ROSTER_PROOF, "2,0,0,a,+b,-c"},
	{"aBC", {"2,7,0,a,+b,+c"}, ROSTER_PROOF, "2,0,0,a,+b,+c"},
	{"B", {"2,7,0,a,+b"}, ROSTER_PROOF, "2,0,0,b"},
	{"B", {"2,7,0,a,+b,-c"}, ROSTER_DENIED},
	{"A", {"2,7,0,a,+b"}, ROSTER_DENIED},
	{"Bc", {"2,7,0,a,+b,+c"}, ROSTER_DENIED},
	{"BD", {"2,7,0,a,+b,+c"}, ROSTER_DENIED},
	{"DBC", {"2,7,0,a,+b,+c"}, ROSTER_DENIED},
	{"bca", {"2,7,0,a,+b,+c"}, ROSTER_CENSUS, "2,0,0,b,+c,+a"},
	/* A mark that is ahead names writes that the asker may lack. */
	{"Bc", {"2,7,0,a,+b,-c", "2,7,101,a,+b,+c"}, ROSTER_DENIED},
	{"Bca", {"2,7,0,a,+b,-c", "2,8,0,c,+a,-b", "2,8,0,c,+a,-b"}, ROSTER_CENSUS, "2,0,0,b,+a,+c"},
	{"Bca", {"2,7,0,a,+b,-c", "2,8,0,c,+a,+d", "2,8,0,c,+a,+d"}, ROSTER_DENIED},
	{"BCa", {"2,7,0,a,+b,+c", NULL, "2,7,101,a,+b"}, ROSTER_PROOF, "2,0,0,b,+c,-a"},
	{"a", {"2,8,0,a"}, ROSTER_DENIED},
	/* While a member is being added, the one that stays must consent. */
	{"CA", {"2,7,0,a,+b,?c"}, ROSTER_DENIED},
	{"CB", {"2,7,0,a,+b,?c"}, ROSTER_PROOF, "2,0,0,c,+b,?a"},
	{"Bc", {"2,7,0,a,+b,?c"}, ROSTER_PROOF, "2,0,0,b,+c,-a"},
	/* clang-format on */
};

START_TEST(an_asker_leads_by_proof_or_by_census)
{
	for (size_t i = 0; i < sizeof(elections) / sizeof(elections[0]); i++) {
		struct witness witnesses[3];
		const struct witness *group[] = {&witnesses[0], &witnesses[1], &witnesses[2]};
		uint32_t count = (uint32_t)strlen(elections[i].nodes);
		for (uint32_t k = 0; k < count; k++) {
			int letter = (unsigned char)elections[i].nodes[k];
			const char *mark =
				elections[i].marks[elections[i].marks[k] != NULL ? k : 0];
			witnesses[k] = (struct witness){id_of((char)tolower(letter)),
							{7, 100},
							roster_of(mark),
							isupper(letter) != 0};
		}
		struct roster first = {0};
		ck_assert_msg(roster_judge(group, count, &first) == elections[i].verdict, "row %zu",
			      i);
		if (elections[i].first == NULL)
			continue;
		struct roster expected = roster_of(elections[i].first);
		ck_assert_msg(roster_equal(&first, &expected), "first roster of row %zu", i);
	}
}
END_TEST

static const struct {
	const char *roster, *keep_up, *lag, *leave;
	char spare;
	bool committed;
	const char *next;
} changes[] = {
	/* clang-format off */
	{"2,7,0,a,+b,+c", "bc", "", "", 'd', true, NULL},
	{"2,7,0,a,+b,+c", "b", "c", "", 0, true, "2,7,0,a,+b,-c"},
	{"2,7,0,a,+b,+c", "", "bc", "", 'd', true, NULL},
	{"2,7,0,a,+b,-c", "c", "b", "", 0, false, "2,7,0,a,+b,+c"},
	{"2,7,0,a,+b,-c", "b", "c", "", 'd', true, "2,7,0,a,+b"},
	{"2,7,0,a,+b,-c", "b", "c", "", 'd', false, NULL},
	{"2,7,0,a,+b,+c", "bc", "", "c", 0, true, "2,7,0,a,+b"},
	{"2,7,0,a,+b,+c", "c", "b", "c", 0, true, "2,7,0,a,-b,+c"},
	{"2,7,0,a,+b,+c", "bc", "", "bc", 0, true, NULL},
	{"2,7,0,a,+b", "b", "", "b", 0, true, NULL},
	{"2,7,0,a,+b", "b", "", "", 'd', true, "2,7,0,a,+b,?d"},
	{"2,7,0,a,+b", "", "b", "", 'd', true, NULL},
	{"2,7,0,a,+b,?d", "d", "b", "", 0, false, NULL},
	{"2,7,0,a,+b,?d", "bd", "", "", 0, true, "2,7,0,a,+b,+d"},
	{"2,7,0,a", "", "", "", 'd', true, "2,7,0,a,+d"},
	/* clang-format on */
};

START_TEST(the_set_changes_at_once_and_the_members_one_at_a_time)
{
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		struct node_id spare = id_of(changes[i].spare);
		struct roster_links links = {.keep_up = set_of(changes[i].keep_up),
					     .lag = set_of(changes[i].lag),
					     .leave = set_of(changes[i].leave),
					     .spare = changes[i].spare != 0 ? &spare : NULL,
					     .committed = changes[i].committed};
		bool is_due = changes[i].next != NULL;
		struct roster roster = roster_of(changes[i].roster);
		struct roster expected = roster_of(is_due ? changes[i].next : changes[i].roster);
		ck_assert_msg(roster_change(&roster, &links) == is_due, "row %zu", i);
		ck_assert_msg(roster_equal(&roster, &expected), "roster of row %zu", i);
	}
}
END_TEST

START_TEST(the_set_keeps_the_order_in_which_replicas_read_it)
{
	struct roster roster = roster_of("2,7,0,a,-b,+c"), read = roster_of("2,7,0,a,+b,+c");
	ck_assert(roster_change(&roster, &(struct roster_links){.keep_up = set_of("bc")}));
	ck_assert_mem_eq(roster.set.ids, read.set.ids, sizeof(read.set.ids));
}
END_TEST

int
main(void)
{
	return RUN_CASES("roster", a_roster_is_read_back_or_not_at_all,
			 an_asker_leads_by_proof_or_by_census,
			 the_set_changes_at_once_and_the_members_one_at_a_time,
			 the_set_keeps_the_order_in_which_replicas_read_it);
}
