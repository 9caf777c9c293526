/* app/node/loop/risk_table.h - the states that need an operator's attention, each with its test and
 * its remedy.
 *
 * The alert rules, the manual's list, and the texts that pollis-status needs for other servers are
 * made from this table. After a change, run tests/lab/risk_table.py. Names are kept for good.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct config;
struct local_node;
struct risk_history;
struct text;

enum risk_severity {
	RISK_INFO,     /* the operator has chosen it, so a health check passes */
	RISK_WARNING,  /* the node serves, but a further event would do harm */
	RISK_CRITICAL, /* clients are refused or wait, or files are not written */
};

struct risk_input {
	struct local_node *node;
	const struct config *config;
	const struct cluster *cluster; /* with its facts; NULL outside cluster mode */
	struct risk_history *history;
	uint64_t now_us;
	uint64_t failed_saves;  /* of nodes.conf */
	uint64_t used, counted; /* these three are from struct risk_report */
	unsigned flags;
};

struct risk {
	const char *name;
	enum risk_severity severity;
	/* Returns whether the state holds now, and may describe it. The control lcore calls it. */
	bool (*test)(const struct risk_input *in, struct text *detail);
	bool needs_cluster;
	uint32_t grace_s; /* a state that ends sooner is normal */
	const char *alert;
	uint32_t alert_after_s;
	/* These contain no equals sign, which some clients would take for a list of INFO. */
	const char *problem, *remedy;
};

/* Causes come before their effects, and critical risks before warnings. */
extern const struct risk risk_table[];
extern const unsigned risk_count;
