/* app/data/repl/set/report.c - each address has a field of its own, because a link cuts long
 * lines. */
#include "app/data/repl/set/report.h"

#include <string.h>

#include "app/db/exec/info_fields.h"
#include "proto/base/fields.h"

#define PREFIX "replica_set_"

static const char *
id_text(const struct node_id *id, char text[NODE_ID_LEN + 1])
{
	memcpy(text, id->bytes, NODE_ID_LEN);
	text[NODE_ID_LEN] = '\0';
	return text;
}

void
set_report_write(const struct set_report *report, struct text *out)
{
	char node[NODE_ID_LEN + 1], set_id[NODE_ID_LEN + 1], at[SET_MEMBERS][SET_ADDRESS_MAX];
	const struct set_address *members = report->set.members;
	const struct info_field fields[] = {
		INFO_TEXT("replica_set_name", report->set.name),
		INFO_TEXT("replica_set_member0", set_address_text(&members[0], at[0])),
		INFO_TEXT("replica_set_member1", set_address_text(&members[1], at[1])),
		INFO_TEXT("replica_set_member2", set_address_text(&members[2], at[2])),
		INFO_TEXT("replica_set_state", set_state_name(report->state)),
		INFO_TEXT("replica_set_id", id_text(&report->set_id, set_id)),
		INFO_NUMBER("replica_set_term", report->term),
		INFO_NUMBER("replica_set_new_with_data", report->has_data),
		INFO_NUMBER("replica_set_founding", report->is_founding),
		INFO_TEXT("replica_set_node", id_text(&report->node, node)),
		INFO_NUMBER("replica_set_bus_port", report->bus_port),
	};
	INFO_ADD(out, fields);
}

/* A state of a later version is none in which the node could be joined, or could found the set. */
static enum set_state
state_named(struct span name)
{
	for (enum set_state state = 0; state < SET_STATE_COUNT; state++)
		if (span_equal(name, span_of(set_state_name(state))))
			return state;
	return SET_CATCHING_UP;
}

static void
read_member(struct set_address *member, const char *text)
{
	struct set_address address;
	if (set_address_parse(text, &address))
		*member = address;
}

static void
read_id(struct node_id *to, struct span text)
{
	struct node_id id;
	if (node_id_parse(text, &id))
		*to = id;
}

void
set_report_read(struct set_report *report, const char *line)
{
	if (!span_begins(span_of(line), SPAN(PREFIX)))
		return;
	struct span value = span_of(line + strlen(PREFIX)), name = field_next(&value, ":");
	const char *text = (const char *)value.at; /* it ends with the line */
	uint64_t number;
	if (span_equal(name, SPAN("name")) && value.len < SET_NAME_MAX)
		memcpy(report->set.name, text, value.len + 1);
	else if (span_equal(name, SPAN("member0")))
		read_member(&report->set.members[0], text);
	else if (span_equal(name, SPAN("member1")))
		read_member(&report->set.members[1], text);
	else if (span_equal(name, SPAN("member2")))
		read_member(&report->set.members[2], text);
	else if (span_equal(name, SPAN("state")))
		report->state = state_named(value);
	else if (span_equal(name, SPAN("id")))
		read_id(&report->set_id, value);
	else if (span_equal(name, SPAN("term")))
		field_number(value, INT64_MAX, &report->term);
	else if (span_equal(name, SPAN("new_with_data")))
		report->has_data = !span_equal(value, SPAN("0"));
	else if (span_equal(name, SPAN("founding")))
		report->is_founding = !span_equal(value, SPAN("0"));
	else if (span_equal(name, SPAN("node")))
		read_id(&report->node, value);
	else if (span_equal(name, SPAN("bus_port")) && field_number(value, UINT16_MAX, &number))
		report->bus_port = (uint16_t)number;
}

/* The bus port is the last field. */
bool
set_report_is_whole(const struct set_report *report)
{
	return replica_set_exists(&report->set) && !node_id_is_nobody(&report->node) &&
	       report->bus_port != 0;
}
