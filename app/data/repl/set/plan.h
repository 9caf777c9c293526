/* app/data/repl/set/plan.h - decides from a survey of the listed addresses whether a node may found
 * its replica set, or whom it may join. These functions are pure.
 *
 * - Rule "Never found by itself". If all folders are missing, as with unmounted volumes, the nodes
 *   would serve an empty database. So only CLUSTER INIT founds a set, and only if all three nodes
 *   answer, are new, and agree on the name and the list.
 * - Rule "One founder". A node reports that it has received CLUSTER INIT before it begins its
 *   survey. Of two such nodes at least one therefore sees the other. It yields if its ID is the
 *   greater one, and otherwise asks again.
 * - Rule "Ask before MEET". A MEET merges two clusters for good, and one of them loses its slots.
 *   So a node meets only one that has its name and lists its address, and none at all while the
 *   listed nodes have two set IDs.
 * - Rule "Joining deletes nothing". A new node that has keys or functions does not join.
 */
#pragma once
#include "app/data/repl/set/report.h"
#include "proto/base/address.h"

#define SET_PLAN_TEXT_MAX (SET_ADDRESS_MAX + 160)

enum set_answer {
	ANSWER_MISSING, /* it was not asked, or has not answered in time */
	ANSWER_REFUSED, /* an error, such as -WRONGPASS */
	ANSWER_NO_SET,  /* it is a server without the directive */
	ANSWER_REPORT,
	ANSWER_OURSELVES,
};

struct set_finding {
	enum set_answer answer;
	struct address address; /* what its host was resolved to */
	struct set_report report;
};

struct set_survey {
	struct set_report own;
	struct set_finding listed[SET_MEMBERS]; /* in the order of own.set.members */
};

/* What a node waits for. set_plan_text() explains each. */
enum set_wait {
	SET_WAIT_NONE,
	SET_WAIT_INIT,
	SET_WAIT_LOAD,
	SET_WAIT_ANSWER,
	SET_WAIT_LOGIN,
	SET_WAIT_SAME_NAME,
	SET_WAIT_SAME_LIST,
	SET_WAIT_OWN_ADDRESS,
	SET_WAIT_OWN_ID,
	SET_WAIT_EMPTY_NODE,
	SET_WAIT_EMPTY_FOLDER,
	SET_WAIT_OTHER_INIT,
	SET_WAIT_ONE_SET_ID,
	SET_WAIT_PRIMARY,
	SET_WAIT_JOIN,
	SET_WAIT_COUNT,
};

struct set_plan {
	enum set_wait wait;
	unsigned member; /* the listed node that it is about */
};

/* For a new node. SET_WAIT_INIT: CLUSTER INIT may found the set here. SET_WAIT_JOIN: the node
 * should join that member. */
struct set_plan set_plan_new(const struct set_survey *survey);
/* For a member that the nodes which were asked have forgotten. SET_WAIT_JOIN: it should meet that
 * one. SET_WAIT_NONE: none has answered. */
struct set_plan set_plan_forgotten(const struct set_survey *survey);

/* Returns the value for sync_waits_for: the enum value without its prefix, in lower case. */
const char *set_wait_name(enum set_wait wait);
/* Writes the reason and its remedy for an operator. Returns text. */
const char *set_plan_text(const struct set_survey *survey, struct set_plan plan,
			  char text[SET_PLAN_TEXT_MAX]);
