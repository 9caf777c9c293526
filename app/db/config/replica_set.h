/* app/db/config/replica_set.h - the directive replica-set: a name, and the three client addresses
 * of a synchronous shard that looks like a standalone primary with two replicas.
 *
 *     replica-set shop 192.0.2.11:6379 [2001:db8::12]:6379 db3.example.org:6379
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define SET_MEMBERS 3
/* These are buffer sizes. An address must fit into one line of a link (app/net/resp/link.h). */
#define SET_NAME_MAX    64
#define SET_HOST_MAX    200
#define SET_ADDRESS_MAX (SET_HOST_MAX + 8) /* with brackets, a colon and a port */

struct set_address {
	char host
		[SET_HOST_MAX]; /* an IP address as address_text() writes it, or a lowercase name */
	uint16_t port;
};

struct replica_set {
	char name[SET_NAME_MAX]; /* empty: the node is in no set */
	struct set_address members[SET_MEMBERS];
};

static inline bool
replica_set_exists(const struct replica_set *set)
{
	return set->name[0] != '\0';
}

/* Parses the directive's value, which may be empty. Returns NULL, or what is wrong with it. *set is
 * then unchanged. */
const char *replica_set_parse(const char *text, struct replica_set *set);
/* Writes the value, cut to size bytes with the terminating zero. */
void replica_set_text(const struct replica_set *set, char *at, size_t size);
bool replica_set_lists(const struct replica_set *set, const struct set_address *address);
/* Returns whether both list the same addresses, in any order. */
bool replica_set_same_members(const struct replica_set *a, const struct replica_set *b);

/* Parses "host:port", with an IPv6 address in brackets. Returns false if it is malformed. */
bool set_address_parse(const char *text, struct set_address *address);
/* Writes that form, and returns text. */
const char *set_address_text(const struct set_address *address, char text[SET_ADDRESS_MAX]);
