/* app/db/config/replica_set.c - nodes compare their lists as text, so each address is stored in one
 * canonical form. */
#include "app/db/config/replica_set.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "app/db/config/config_table.h"
#include "proto/base/address.h"
#include "proto/base/number.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"
#define USAGE                                                                                      \
	"expected a name and three addresses, e.g. shop 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379"

/* ---- addresses ---- */

static bool
parse_ip(struct span text, char host[SET_HOST_MAX])
{
	struct address ip;
	if (!address_parse(text, &ip))
		return false;
	address_text(ip, host);
	return true;
}

static bool
parse_host(const char *text, size_t len, char host[SET_HOST_MAX])
{
	if (len > 2 && text[0] == '[' && text[len - 1] == ']')
		return parse_ip((struct span){(const uint8_t *)text + 1, len - 2}, host);
	if (len == 0 || len >= SET_HOST_MAX || strspn(text, NAME_CHARACTERS) < len)
		return false;
	if (strspn(text, "0123456789.") >= len)
		return parse_ip((struct span){(const uint8_t *)text, len}, host);
	for (size_t i = 0; i < len; i++)
		host[i] = (char)tolower((unsigned char)text[i]);
	return true;
}

bool
set_address_parse(const char *text, struct set_address *address)
{
	const char *colon = strrchr(text, ':');
	int64_t port;
	if (colon == NULL || !number_parse((const uint8_t *)colon + 1, strlen(colon + 1), &port) ||
	    port < 1 || port > UINT16_MAX)
		return false;
	*address = (struct set_address){.port = (uint16_t)port};
	return parse_host(text, (size_t)(colon - text), address->host);
}

const char *
set_address_text(const struct set_address *address, char text[SET_ADDRESS_MAX])
{
	bool is_ipv6 = strchr(address->host, ':') != NULL;
	snprintf(text, SET_ADDRESS_MAX, "%s%s%s:%u", is_ipv6 ? "[" : "", address->host,
		 is_ipv6 ? "]" : "", address->port);
	return text;
}

/* ---- the list ---- */

bool
replica_set_lists(const struct replica_set *set, const struct set_address *address)
{
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (set->members[i].port == address->port &&
		    strcmp(set->members[i].host, address->host) == 0)
			return true;
	return false;
}

bool
replica_set_same_members(const struct replica_set *a, const struct replica_set *b)
{
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (!replica_set_lists(a, &b->members[i]) || !replica_set_lists(b, &a->members[i]))
			return false;
	return true;
}

static bool
is_blank(const char *text)
{
	return text[strspn(text, " ")] == '\0';
}

const char *
replica_set_parse(const char *text, struct replica_set *set)
{
	struct replica_set parsed = {0};
	if (is_blank(text)) {
		*set = parsed;
		return NULL;
	}
	text = config_next_word(text, parsed.name, sizeof(parsed.name));
	if (text == NULL || parsed.name[strspn(parsed.name, NAME_CHARACTERS)] != '\0')
		return "begin with a name of at most 63 letters, digits, dots, hyphens and "
		       "underscores";
	for (unsigned i = 0; i < SET_MEMBERS; i++) {
		char word[SET_ADDRESS_MAX];
		struct set_address address;
		if (is_blank(text))
			return USAGE;
		text = config_next_word(text, word, sizeof(word));
		if (text == NULL || !set_address_parse(word, &address))
			return "an address must be host:port or [IPv6 address]:port, with a host "
			       "of "
			       "at most 199 characters";
		if (replica_set_lists(&parsed, &address))
			return "the three addresses must differ";
		parsed.members[i] = address;
	}
	if (!is_blank(text))
		return USAGE;
	*set = parsed;
	return NULL;
}

void
replica_set_text(const struct replica_set *set, char *at, size_t size)
{
	char address[SET_ADDRESS_MAX];
	size_t len = (size_t)snprintf(at, size, "%s", set->name);
	for (unsigned i = 0; replica_set_exists(set) && i < SET_MEMBERS && len < size; i++)
		len += (size_t)snprintf(at + len, size - len, " %s",
					set_address_text(&set->members[i], address));
}
