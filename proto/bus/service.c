/* proto/bus/service.c - but for the names, one check of the length covers all fields. */
#include "proto/bus/service.h"

#include "proto/base/assert.h"
#include "proto/inet/ipv6.h"

enum { FORM_STATUS = 1, FORM_REPORT, FORM_FIRST_REPORT, FORM_ASKING_REPORT };
enum { WISH_AT = 1, PORT_AT = 33, TLS_PORT_AT = 35, USED_AT = 37, NUMBER_AT = 69, FLAGS_AT = 77 };
enum { FLAG_PROBED = 1, FLAG_CLIENTS = 2 };
enum { CLIENT_AT = 4, CLIENT_PORT_AT = 20, LOCAL_PORT_AT = 22, MAC_AT = 24 };

static_assert(FLAGS_AT + 1 == SERVICE_STATUS_LEN && MAC_AT + MAC_SIZE == SERVICE_CHANGE_LEN);
static_assert(sizeof(struct service_address) == PORT_AT - WISH_AT, "it is copied whole");

constexpr uint64_t NUMBER_MAX = UINT64_MAX / 2; /* so that it can grow */

static bool
decode_address(const uint8_t *at, struct service_address *out)
{
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
		struct address address = ipv6_load(at + family * sizeof(address));
		if (!address_is_none(address) &&
		    (address_family(address) != family || !address_is_unicast(address)))
			return false;
		out->of[family] = address;
	}
	return true;
}

static bool
decode_name(struct span text, char out[SERVICE_NAME_MAX])
{
	memset(out, 0, SERVICE_NAME_MAX);
	if (text.len > 0 && !service_name_is_valid(text))
		return false;
	memcpy(out, text.at, text.len);
	return true;
}

static bool
decode_names(struct span names, struct service_status *out)
{
	size_t wished = strnlen((const char *)names.at, names.len);
	size_t used_at = wished + (names.len > 0);
	return names.len != 1 && used_at <= names.len &&
	       decode_name((struct span){names.at, wished}, out->wish.name) &&
	       decode_name((struct span){names.at + used_at, names.len - used_at},
			   out->choice.name);
}

static bool
decode_status(struct span payload, struct service_status *out)
{
	const uint8_t *at = payload.at;
	if (payload.len < SERVICE_STATUS_LEN)
		return false;
	out->wish.port = load_be16(at + PORT_AT);
	out->wish.tls_port = load_be16(at + TLS_PORT_AT);
	out->choice.number = load_be64(at + NUMBER_AT);
	out->choice.is_probed = (at[FLAGS_AT] & FLAG_PROBED) != 0;
	out->has_clients = (at[FLAGS_AT] & FLAG_CLIENTS) != 0;
	return decode_address(at + WISH_AT, &out->wish.address) &&
	       decode_address(at + USED_AT, &out->choice.address) &&
	       out->choice.number <= NUMBER_MAX && at[FLAGS_AT] <= (FLAG_PROBED | FLAG_CLIENTS) &&
	       decode_names(
		       (struct span){at + SERVICE_STATUS_LEN, payload.len - SERVICE_STATUS_LEN},
		       out);
}

static bool
decode_change(const uint8_t *at, struct service_change *out)
{
	*out = (struct service_change){.place = load_be32(at),
				       .client = {.address = ipv6_load(at + CLIENT_AT),
						  .port = load_be16(at + CLIENT_PORT_AT),
						  .local_port = load_be16(at + LOCAL_PORT_AT)}};
	memcpy(out->client.mac.bytes, at + MAC_AT, MAC_SIZE);
	return out->place < SERVICE_PLACES_MAX && (out->client.mac.bytes[0] & 1) == 0 &&
	       (address_is_none(out->client.address) || address_is_unicast(out->client.address));
}

static bool
decode_report(struct span payload, struct service_report *out)
{
	if (payload.len > SERVICE_PAYLOAD_MAX || payload.len % SERVICE_CHANGE_LEN != 1)
		return false;
	out->is_first = payload.at[0] != FORM_REPORT;
	out->lacks_clients = payload.at[0] == FORM_ASKING_REPORT;
	out->count = (uint32_t)(payload.len / SERVICE_CHANGE_LEN);
	for (uint32_t i = 0; i < out->count; i++)
		if (!decode_change(payload.at + 1 + i * SERVICE_CHANGE_LEN, &out->changes[i]))
			return false;
	return true;
}

enum service_form
service_decode(struct span payload, struct service_status *status, struct service_report *report)
{
	uint8_t form = payload.len > 0 ? payload.at[0] : 0;
	if (form == FORM_STATUS && decode_status(payload, status))
		return SERVICE_STATUS;
	if (form >= FORM_REPORT && form <= FORM_ASKING_REPORT && decode_report(payload, report))
		return SERVICE_REPORT;
	return SERVICE_MALFORMED;
}

static void
encode_address(const struct service_address *address, uint8_t *at)
{
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++)
		memcpy(at + family * sizeof(address->of[0]), address->of[family].bytes,
		       sizeof(address->of[0]));
}

struct span
service_encode_status(const struct service_status *status, uint8_t at[SERVICE_STATUS_MAX])
{
	at[0] = FORM_STATUS;
	encode_address(&status->wish.address, at + WISH_AT);
	store_be16(at + PORT_AT, status->wish.port);
	store_be16(at + TLS_PORT_AT, status->wish.tls_port);
	encode_address(&status->choice.address, at + USED_AT);
	store_be64(at + NUMBER_AT, status->choice.number);
	at[FLAGS_AT] = (status->choice.is_probed ? FLAG_PROBED : 0) |
		       (status->has_clients ? FLAG_CLIENTS : 0);
	char *names = (char *)at + SERVICE_STATUS_LEN;
	size_t len =
		(size_t)(stpcpy(stpcpy(names, status->wish.name) + 1, status->choice.name) - names);
	return (struct span){at, SERVICE_STATUS_LEN + (len > 1 ? len : 0)};
}

struct span
service_encode_report(const struct service_report *report, uint8_t at[SERVICE_PAYLOAD_MAX])
{
	ASSERT(report->count <= SERVICE_CHANGES_MAX);
	at[0] = !report->is_first       ? FORM_REPORT
		: report->lacks_clients ? FORM_ASKING_REPORT
					: FORM_FIRST_REPORT;
	for (uint32_t i = 0; i < report->count; i++) {
		const struct service_client *client = &report->changes[i].client;
		uint8_t *to = at + 1 + i * SERVICE_CHANGE_LEN;
		store_be32(to, report->changes[i].place);
		memcpy(to + CLIENT_AT, client->address.bytes, sizeof(client->address.bytes));
		store_be16(to + CLIENT_PORT_AT, client->port);
		store_be16(to + LOCAL_PORT_AT, client->local_port);
		memcpy(to + MAC_AT, client->mac.bytes, MAC_SIZE);
	}
	return (struct span){at, 1 + report->count * SERVICE_CHANGE_LEN};
}
