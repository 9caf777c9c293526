/* proto/bus/service.h - the payload of MODULE_SERVICE, by which the members of a shard share a
 * service address. Its first byte says which of two forms it has. Numbers are big-endian.
 *
 *     status   1, wished addresses (2 x 16), port, tls-port, used addresses (2 x 16), number (8),
 *              1 with is_probed + 2 with has_clients. If either has a name: the wished name, a
 *              zero, the used name
 *     report   2; 3 with is_first; 4 with lacks_clients too. Then for each change: place (4), the
 *              client's address (16), its port, our port, MAC (6)
 *
 * The frame has a light header. Earlier releases drop such a MODULE frame without a trace.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/networks.h"
#include "proto/base/span.h"
#include "proto/inet/service_frames.h"

constexpr size_t SERVICE_STATUS_LEN = 78; /* without names */
constexpr size_t SERVICE_STATUS_MAX = SERVICE_STATUS_LEN + 2 * SERVICE_NAME_MAX;
constexpr size_t SERVICE_CHANGE_LEN = 30;
constexpr uint32_t SERVICE_CHANGES_MAX = 256; /* in one report */
constexpr size_t SERVICE_PAYLOAD_MAX = 1 + SERVICE_CHANGES_MAX * SERVICE_CHANGE_LEN;
constexpr uint32_t SERVICE_PLACES_MAX = 1u << 26; /* for 16 lcores with 4 million clients each */

struct service_wish { /* a member's directives */
	struct service_address address;
	uint16_t port, tls_port;
	char name[SERVICE_NAME_MAX]; /* empty: none */
};

struct service_choice { /* what the shard uses */
	struct service_address address;
	uint64_t number; /* it grows with each decision; 0: there has been none */
	bool is_probed;  /* no other host had the address */
	char name[SERVICE_NAME_MAX];
};

struct service_status {
	struct service_wish wish;
	struct service_choice choice;
	bool has_clients; /* cluster/address/standing.h */
};

struct service_change { /* the holder's table has this client at that place now */
	uint32_t place;
	struct service_client client;
};

struct service_report {
	bool is_first; /* all earlier reports of its sender are void */
	/* With is_first: the sender has taken the address without a copy of its predecessor's
	 * table, so the receiver is to tickle the clients that it knows. */
	bool lacks_clients;
	uint32_t count;
	struct service_change changes[SERVICE_CHANGES_MAX];
};

enum service_form { SERVICE_MALFORMED, SERVICE_STATUS, SERVICE_REPORT };

/* Fills the argument that the result names. Addresses that no host can have are malformed. */
enum service_form service_decode(struct span payload, struct service_status *status,
				 struct service_report *report);
/* These write the payload to at, and return it. */
struct span service_encode_status(const struct service_status *status,
				  uint8_t at[SERVICE_STATUS_MAX]);
struct span service_encode_report(const struct service_report *report,
				  uint8_t at[SERVICE_PAYLOAD_MAX]);
