/* proto/base/networks.c - the text and the name of a service address. */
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

/* A name's last label begins with a letter (RFC 1123 2.1). */
bool
service_name_is_valid(struct span text)
{
	bool is_label_start = true, is_word = false;
	for (size_t i = 0; i < text.len; i++) {
		uint8_t c = text.at[i];
		bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
		if (!is_letter && (c < '0' || c > '9') && c != '-' && c != '.')
			return false;
		is_word = is_label_start ? is_letter : is_word;
		is_label_start = c == '.';
	}
	return is_word && text.len < SERVICE_NAME_MAX;
}
