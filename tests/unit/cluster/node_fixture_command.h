/* tests/unit/cluster/node_fixture_command.h - runs commands at the node of node_fixture.h. */
#pragma once
#include "tests/unit/cluster/node_fixture_ask.h"
#include "tests/unit/cluster/reply.h"

#define FIXTURE_WORDS_MAX 8

/* Runs a command whose words are separated by one space; "$b" is the id of node 'b'. Returns the
 * reply, which is valid until the next call. */
static inline const char *
node_fixture_command(struct node_fixture *h, const char *line)
{
	static struct reply reply;
	struct span argv[FIXTURE_WORDS_MAX];
	struct node_id ids[FIXTURE_WORDS_MAX];
	uint32_t argc = 0;
	for (; *line != '\0' && argc < FIXTURE_WORDS_MAX; argc++) {
		size_t len = strcspn(line, " ");
		ids[argc] = node_fixture_id(line[1]);
		argv[argc] = line[0] == '$' ? (struct span){ids[argc].bytes, NODE_ID_LEN}
					    : (struct span){(const uint8_t *)line, len};
		line += len + (line[len] == ' ');
	}
	reply_begin(&reply, 2);
	cluster_command(h->c, argv, argc, &h->facts, &reply.w, h->out);
	cluster_check(h->c);
	return reply_text(&reply);
}
