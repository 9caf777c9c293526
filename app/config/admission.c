/* app/config/admission.c - the decision is made once for each new connection. */
#include "app/config/admission.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/address.h"

/* A leading '-' marks an address as optional in Redis. */
bool
admission_is_bound(const struct config *config)
{
	char own[ADDRESS_TEXT_MAX];
	address_text(networks_main(&config->networks), own);
	const char *const names[] = {"*", "0.0.0.0", own};
	for (const char *at = config->bind; *at != '\0'; at += strspn(at, " ")) {
		at += *at == '-';
		size_t len = strcspn(at, " ");
		for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
			if (strlen(names[i]) == len && memcmp(names[i], at, len) == 0)
				return true;
		at += len;
	}
	return false;
}

enum admission
admission_of(const struct config *config)
{
	if (config->protected_mode && config->requirepass.len == 0)
		return ADMISSION_PROTECTED;
	return admission_is_bound(config) ? ADMISSION_ALL : ADMISSION_NOT_BOUND;
}

void
admission_refusal(const struct config *config, char text[ADMISSION_TEXT_MAX])
{
	char own[ADDRESS_TEXT_MAX];
	text[0] = '\0';
	switch (admission_of(config)) {
	case ADMISSION_ALL:
		break;
	case ADMISSION_PROTECTED: /* clients recognize Redis's first words */
		snprintf(text, ADMISSION_TEXT_MAX,
			 "DENIED Redis is running in protected mode because protected mode is "
			 "enabled and no password is set for the default user. This node has no "
			 "loopback interface, so every client is external. Set 'requirepass' or "
			 "'protected-mode no' in the configuration and restart the node.");
		break;
	case ADMISSION_NOT_BOUND:
		snprintf(text, ADMISSION_TEXT_MAX,
			 "DENIED The bind directive does not list this node's address, so all "
			 "clients are refused. Set 'bind %s' in the configuration and restart the "
			 "node.",
			 address_text(networks_main(&config->networks), own));
		break;
	}
}
