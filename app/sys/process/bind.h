/* app/sys/process/bind.h - the addresses that the words of the directive bind stand for.
 *
 * A word is a wildcard ("*" or "::*"), an address or a host name. A leading '-' marks it as
 * optional. The node's own stack has at most one address of each IP version, so bind decides in
 * which versions it listens. On a shared interface, the kernel also listens at every word.
 */
#pragma once
#include <stddef.h>

#include "proto/base/networks.h"

#define BIND_WORDS_MAX 16 /* as in Redis */

struct config;

struct bind_word {
	struct address address; /* a wildcard is 0.0.0.0 or :: */
	bool optional;
	bool may_be_missing; /* the node listens there even if the machine lacks the address */
};

struct bind_list {
	struct bind_word words[BIND_WORDS_MAX + ADDRESS_FAMILIES]; /* with the service addresses */
	unsigned count;
};

struct address bind_wildcard(enum address_family family);
/* Returns false, with one line in error, if a word does not resolve. A name may need DNS, for which
 * this waits. */
bool bind_resolve(const char *words, struct bind_list *list, char *error, size_t size);
/* These return whether the list has the address: by itself, or also by a wildcard. */
bool bind_names(const struct bind_list *list, struct address address);
bool bind_covers(const struct bind_list *list, struct address address);
/* Returns the bit 1 << family of each of the node's addresses that the list covers. */
unsigned bind_families(const struct bind_list *list, const struct networks *networks);
/* Writes the node's own addresses as words of bind, followed by those in more. */
void bind_own_words(const struct networks *networks, const char *more, char *words, size_t size);
/* Returns an address of this machine that only a wildcard covers, or ADDRESS_NONE. The node's own,
 * loopback and link-local addresses do not count. */
struct address bind_find_unnamed(const struct bind_list *list, const struct networks *networks);
/* Returns whether the address is the node's own, a loopback address, or one of the machine whose
 * kernel the node uses. */
bool bind_node_has(const struct config *config, struct address address);
/* Returns false, with one line in error, if an interface of this machine has a service address. */
bool bind_allows_service(const struct config *config, char *error, size_t size);
/* Writes a warning if the node would listen nowhere, or not at an address that the list names.
 * On a shared interface it warns only if XDP would carry no client. Otherwise it returns false. */
bool bind_warning(const struct bind_list *list, const struct config *config, char *text,
		  size_t size);
