/* proto/base/address.h - IPv4 addresses, in host byte order, as dotted text. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/base/span.h"

#define ADDRESS_TEXT_MAX 16 /* "255.255.255.255", with its zero */

/* Returns text, so that a call can stand among the arguments of a printf. */
const char *address_text(uint32_t address, char text[ADDRESS_TEXT_MAX]);
/* Accepts only what address_text() writes. Otherwise returns false and leaves *address alone. */
bool address_parse(struct span text, uint32_t *address);
