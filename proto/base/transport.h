/* proto/base/transport.h - how the bytes of a connection travel. */
#pragma once
#include <stdint.h>

enum transport : uint8_t {
	TRANSPORT_TCP,
	TRANSPORT_TLS,
	TRANSPORT_UNIX, /* the socket file of the directive unixsocket */
};
