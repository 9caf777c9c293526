/* proto/base/networks.c - the text of a service address. */
#include "proto/base/networks.h"

const char *
service_address_text(const struct service_address *service, char separator,
		     char text[SERVICE_ADDRESS_TEXT_MAX])
{
	char *at = text;
	*at = '\0';
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		if (address_is_none(service->of[family]))
			continue;
		if (at > text)
			*at++ = separator;
		at += strlen(address_text(service->of[family], at));
	}
	return text;
}
