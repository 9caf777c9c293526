/* app/data/repl/set/report.h - what a node says about its place in a replica set: the fields
 * replica_set_* of INFO replication. New nodes read them to find their primary. */
#pragma once
#include "app/db/config/replica_set.h"
#include "app/db/exec/admit/set_gate.h"
#include "proto/bus/msg.h"

struct text;

struct set_report { /* all zero: the server is in no set */
	struct replica_set set;
	enum set_state state;
	struct node_id node;
	struct node_id set_id; /* the shard id from CLUSTER INIT; nobody: none is known */
	uint64_t term;         /* that it leads or follows */
	uint16_t bus_port;
	bool has_data;    /* with SET_NEW: keys or functions, which joining would delete */
	bool is_founding; /* it has received CLUSTER INIT, and has not refused it */
};

void set_report_write(const struct set_report *report, struct text *out);
/* Adds a line of INFO, without its end, to a report. Other fields and bad values are skipped. */
void set_report_read(struct set_report *report, const char *line);
/* Returns whether the lines that were read had all that a member reports. */
bool set_report_is_whole(const struct set_report *report);
