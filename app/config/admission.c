/* app/config/admission.c - the decision is made once for each new connection. */
#include "app/config/admission.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/address.h"

/* As in Redis, "*" and 0.0.0.0 stand for any IPv4 address, and "::*" and "::" for any IPv6 one. */
static bool
names_us(struct span word, enum address_family family, struct address own)
{
	struct span any = family == ADDRESS_IPV4 ? SPAN("*") : SPAN("::*");
	struct address named,
		unspecified = family == ADDRESS_IPV4 ? address_from_ipv4(0) : ADDRESS_NONE;
	if (word.len == any.len && memcmp(word.at, any.at, any.len) == 0)
		return true;
	return address_parse(word, &named) && address_family(named) == family &&
	       (address_equal(named, own) || address_equal(named, unspecified));
}

/* A leading '-' marks an address as optional in Redis. */
static bool
is_bound(const struct config *config, enum address_family family)
{
	for (const char *at = config->bind; *at != '\0'; at += strspn(at, " ")) {
		at += *at == '-';
		size_t len = strcspn(at, " ");
		if (names_us((struct span){(const uint8_t *)at, len}, family,
			     config->networks.of[family].own))
			return true;
		at += len;
	}
	return false;
}

struct address
admission_unbound(const struct config *config)
{
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
		if (networks_have(&config->networks, family) && !is_bound(config, family))
			return config->networks.of[family].own;
	return ADDRESS_NONE;
}

enum admission
admission_of(const struct config *config, enum address_family family)
{
	if (config->protected_mode && !config_has_password(config))
		return ADMISSION_PROTECTED;
	return is_bound(config, family) ? ADMISSION_ALL : ADMISSION_NOT_BOUND;
}

void
admission_refusal(const struct config *config, enum address_family family,
		  char text[ADMISSION_TEXT_MAX])
{
	char own[ADDRESS_TEXT_MAX];
	text[0] = '\0';
	switch (admission_of(config, family)) {
	case ADMISSION_ALL:
		break;
	case ADMISSION_PROTECTED: /* clients recognize Redis's first words */
		snprintf(text, ADMISSION_TEXT_MAX,
			 "-DENIED Redis is running in protected mode because protected mode is "
			 "enabled and no password is set for the default user. This node has no "
			 "loopback interface, so every client is external. Set 'requirepass' or "
			 "'protected-mode no' in the configuration and restart the node.\r\n");
		break;
	case ADMISSION_NOT_BOUND:
		snprintf(text, ADMISSION_TEXT_MAX,
			 "-DENIED The bind directive does not list this node's address, so all "
			 "clients are refused. Set 'bind %s' in the configuration and restart the "
			 "node.\r\n",
			 address_text(config->networks.of[family].own, own));
		break;
	}
}
