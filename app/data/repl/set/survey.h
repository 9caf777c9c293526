/* app/data/repl/set/survey.h - data lcore 1 asks the listed addresses for their reports, on behalf
 * of the control lcore, which has no links to client ports.
 *
 *     SURVEY_IDLE --control--> SURVEY_ASKED --data lcore 1--> SURVEY_UNDER_WAY --> SURVEY_IDLE
 *
 * The control lcore owns whom and result in SURVEY_IDLE, and data lcore 1 otherwise.
 *
 * Rule "The password waits for the bus". A new node trusts the addresses that its operator has
 * listed, as with CLUSTER MEET. A member does not, because a stranger may have got the address of a
 * node that is down. It asks only nodes that have just proved their key on the bus.
 */
#pragma once
#include "app/data/repl/set/plan.h"
#include "app/net/resp/link.h"

#define SURVEY_US        2000000 /* a lost SYN or ARP request is repeated after 1 s */
#define SURVEY_EVERYBODY UINT64_MAX
#define SURVEY_PEERS_MAX 64u

struct repl_lcore;

enum survey_stage { SURVEY_IDLE, SURVEY_ASKED, SURVEY_UNDER_WAY };
enum question_stage { QUESTION_OVER, QUESTION_RESOLVES, QUESTION_CONNECTS, QUESTION_SENT };

struct set_question {
	enum question_stage stage;
	struct link link;
};

struct surveyor {
	_Atomic enum survey_stage stage;
	uint64_t whom; /* a bit for each index in peers.h, or SURVEY_EVERYBODY */
	struct set_survey result;
	struct set_question questions[SET_MEMBERS];
	uint64_t until_us;
};

/* These are for data lcore 1. */
void survey_turn(struct repl_lcore *l);
uint64_t survey_next_at(const struct repl_lcore *l);
/* Closes the links, and ends the survey with the answers that it has. */
void survey_stop(struct repl_lcore *l);
