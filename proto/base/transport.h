/* proto/base/transport.h - how the bytes of a connection travel. */
#pragma once

enum transport {
	TRANSPORT_TCP,
	TRANSPORT_TLS,
	TRANSPORT_UNIX, /* the socket file of the directive unixsocket */
	TRANSPORT_COUNT,
};
