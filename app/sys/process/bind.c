/* app/sys/process/bind.c - words are resolved as in Redis: one with a colon to an IPv6 address, any
 * other to an IPv4 address, and only the first answer counts. */
#include "app/sys/process/bind.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "app/db/config/passwords.h"
#include "app/db/config/ports.h"
#include "app/sys/threads/resolver.h"
#include "app/sys/threads/socket_address.h"

struct address
bind_wildcard(enum address_family family)
{
	return family == ADDRESS_IPV4 ? address_from_ipv4(0) : ADDRESS_NONE;
}

/* Returns 0, or an error of getaddrinfo(). */
static int
resolve_word(const char *word, struct address *address)
{
	enum address_family family = strchr(word, ':') != NULL ? ADDRESS_IPV6 : ADDRESS_IPV4;
	*address = bind_wildcard(family);
	if (strcmp(word, "*") == 0 || strcmp(word, "::*") == 0)
		return 0;
	return resolver_ask(word, family, address);
}

bool
bind_resolve(const char *words, struct bind_list *list, char *error, size_t size)
{
	char word[RESOLVER_NAME_MAX];
	list->count = 0;
	for (const char *at = words + strspn(words, " "); *at != '\0'; at += strspn(at, " ")) {
		if (list->count == BIND_WORDS_MAX) {
			snprintf(error, size, "bind has more than %u addresses", BIND_WORDS_MAX);
			return false;
		}
		bool optional = *at == '-';
		size_t len = strcspn(at, " ");
		snprintf(word, sizeof(word), "%.*s", (int)(len - optional), at + optional);
		at += len;
		list->words[list->count] = (struct bind_word){.optional = optional};
		int rc = resolve_word(word, &list->words[list->count].address);
		if (rc != 0) {
			snprintf(error, size,
				 "bind: '%.40s' is no wildcard, address or host name that "
				 "resolves: %s",
				 password_redact(word), gai_strerror(rc));
			return false;
		}
		list->count++;
	}
	return true;
}

bool
bind_names(const struct bind_list *list, struct address address)
{
	for (unsigned i = 0; i < list->count; i++)
		if (address_equal(list->words[i].address, address))
			return true;
	return false;
}

bool
bind_covers(const struct bind_list *list, struct address address)
{
	return bind_names(list, address) ||
	       bind_names(list, bind_wildcard(address_family(address)));
}

unsigned
bind_families(const struct bind_list *list, const struct networks *networks)
{
	unsigned families = 0;
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
		if (networks_have(networks, family) && bind_covers(list, networks->of[family].own))
			families |= 1u << family;
	return families;
}

void
bind_own_words(const struct networks *networks, const char *more, char *words, size_t size)
{
	char first[ADDRESS_TEXT_MAX], second[ADDRESS_TEXT_MAX] = "";
	address_text(networks_main(networks), first);
	if (networks_have_both(networks))
		address_text(networks->of[ADDRESS_IPV6].own, second);
	snprintf(words, size, "%s%s%s%s%s", first, second[0] != '\0' ? " " : "", second,
		 more[0] != '\0' ? " " : "", more);
}

static struct address
ip_of(const struct ifaddrs *entry)
{
	const union socket_address *s = (const void *)entry->ifa_addr;
	bool is_ip = s != NULL && (s->any.sa_family == AF_INET || s->any.sa_family == AF_INET6);
	return is_ip ? socket_address_ip(s) : ADDRESS_NONE;
}

struct address
bind_find_unnamed(const struct bind_list *list, const struct networks *networks)
{
	struct address found = ADDRESS_NONE;
	struct ifaddrs *all;
	if (getifaddrs(&all) < 0)
		return found;
	for (const struct ifaddrs *at = all; at != NULL && address_is_none(found);
	     at = at->ifa_next) {
		struct address address = ip_of(at);
		if (address_is_unicast(address) && !address_is_link_local(address) &&
		    !address_equal(address, networks_own(networks, address)) &&
		    bind_covers(list, address) && !bind_names(list, address))
			found = address;
	}
	freeifaddrs(all);
	return found;
}

/* bind() would not tell: with ip_nonlocal_bind, it accepts every address. */
bool
bind_node_has(const struct config *config, struct address address)
{
	struct ifaddrs *all;
	bool has = address_equal(address, networks_own(&config->networks, address)) ||
		   address_is_loopback(address);
	if (has || !config_uses_kernel(config) || getifaddrs(&all) < 0)
		return has;
	for (const struct ifaddrs *at = all; at != NULL && !has; at = at->ifa_next)
		has = address_equal(address, ip_of(at));
	freeifaddrs(all);
	return has;
}

/* The node's probes would not show that, because the kernel does not hear them. */
bool
bind_allows_service(const struct config *config, char *error, size_t size)
{
	char text[ADDRESS_TEXT_MAX];
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		struct address address = config->service_address.of[family];
		if (address_is_none(address) || !bind_node_has(config, address))
			continue;
		snprintf(error, size,
			 "service-address must be a free address, but this machine has %s: remove "
			 "it from its interface, or choose another one",
			 address_text(address, text));
		return false;
	}
	return true;
}

bool
bind_warning(const struct bind_list *list, const struct config *config, char *text, size_t size)
{
	const struct networks *networks = &config->networks;
	char shown[ADDRESS_TEXT_MAX];
	if (config_uses_kernel(config)) {
		snprintf(text, size,
			 "bind omits %s, so XDP carries no client. To serve other machines at that "
			 "address, add it to bind",
			 address_text(networks_main(networks), shown));
		return bind_families(list, networks) == 0 &&
		       !address_is_none(networks_main(networks));
	}
	if (bind_families(list, networks) == 0) {
		snprintf(text, size,
			 "bind lists no address of this node, so all its TCP ports are closed. To "
			 "serve other machines, set 'bind %s'",
			 address_text(networks_main(networks), shown));
		return true;
	}
	for (unsigned i = 0; i < list->count; i++) {
		struct address listed = list->words[i].address;
		if (list->words[i].optional || !address_is_unicast(listed) ||
		    address_equal(listed, networks_own(networks, listed)))
			continue;
		snprintf(text, size,
			 "bind lists %s, where this node does not listen: it has only one address "
			 "of "
			 "each IP version, which it takes at startup",
			 address_text(listed, shown));
		return true;
	}
	return false;
}
