/* proto/inet/refused_offloads.h - the transmit offloads that a device has, but not for every IP
 * version. The stack does that work itself. */
#pragma once
#include "proto/base/address.h"

struct refused_offloads {
	bool checksum[ADDRESS_FAMILIES], segmentation[ADDRESS_FAMILIES];
};
