/* proto/bus/module.c - one table of fields, from which payloads are both read and written. */
#include "proto/bus/module.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"

/* clang-format off */
#define SIZE_OF(member) sizeof((struct module_msg){0}.member)
#define NUMBER(member)  {MODULE_FIELD_NUMBER, SIZE_OF(member), offsetof(struct module_msg, member)}
#define BYTES(member)   {MODULE_FIELD_BYTES, SIZE_OF(member), offsetof(struct module_msg, member)}
#define TEXT(member)    {MODULE_FIELD_TEXT, 0, offsetof(struct module_msg, member)}

#define BEAT    NUMBER(beat.series), NUMBER(beat.sent_ms), NUMBER(beat.timeout_ms)
#define REQUEST NUMBER(arbiter.verb), NUMBER(arbiter.number)
#define WITNESS NUMBER(witness.number), NUMBER(witness.position_epoch), \
		NUMBER(witness.position_offset), NUMBER(witness.whole), TEXT(witness.roster)

static const struct module_field layouts[MODULE_TYPE_COUNT][MODULE_FIELDS_MAX + 1] = {
	[MODULE_PORTS]           = {NUMBER(ports.first), NUMBER(ports.count)},
	[MODULE_ASK]             = {NUMBER(ask.epoch), NUMBER(ask.position_epoch),
				    NUMBER(ask.position_offset), BYTES(ask.shard)},
	[MODULE_CONSENT]         = {WITNESS},
	[MODULE_TOKEN]           = {BYTES(token)},
	[MODULE_BEAT]            = {BEAT},
	[MODULE_ECHO]            = {BEAT},
	[MODULE_SUSPECT]         = {BEAT},
	[MODULE_CONFIRM]         = {BEAT},
	[MODULE_DISREGARD]       = {BEAT, BYTES(replica)},
	[MODULE_AGREE]           = {BEAT, BYTES(replica)},
	[MODULE_STATUS]          = {WITNESS},
	[MODULE_FILES]           = {NUMBER(files_offset)},
	[MODULE_CLAIM]           = {NUMBER(claim.epoch), BYTES(claim.replaced)},
	[MODULE_ACCEPT]          = {NUMBER(claim.epoch)},
	[MODULE_RENEW]           = {BEAT, NUMBER(age_ms)},
	[MODULE_LEASE_ASK]       = {NUMBER(asked_ms)},
	[MODULE_LEASE]           = {NUMBER(asked_ms)},
	[MODULE_ARBITER_REQUEST] = {REQUEST},
	[MODULE_ARBITER_ANSWER]  = {REQUEST, NUMBER(arbiter.state), NUMBER(arbiter.tiebreak),
				    NUMBER(arbiter.zone), NUMBER(arbiter.machine)},
};
/* clang-format on */

static_assert(sizeof(struct module_msg) <= UINT8_MAX, "a field's offset has one byte");

const struct module_field *
module_fields(unsigned type)
{
	bool exists = type < MODULE_TYPE_COUNT && layouts[type][0].kind != MODULE_FIELD_NONE;
	return exists ? layouts[type] : NULL;
}

static void
read_field(enum module_field_kind kind, struct span bytes, void *member)
{
	if (kind == MODULE_FIELD_TEXT)
		memcpy(member, &bytes, sizeof(bytes));
	else if (kind == MODULE_FIELD_NUMBER && bytes.len == sizeof(uint64_t))
		*(uint64_t *)member = load_be64(bytes.at);
	else if (kind == MODULE_FIELD_NUMBER && bytes.len == sizeof(uint16_t))
		*(uint16_t *)member = load_be16(bytes.at);
	else
		memcpy(member, bytes.at, bytes.len);
}

enum module_status
module_decode(const struct bus_module *module, struct module_msg *out)
{
	const struct module_field *field = module_fields(module->type);
	struct span rest = module->payload;
	if (module->module_id != module_id())
		return MODULE_FOREIGN;
	if (field == NULL)
		return MODULE_UNKNOWN_TYPE;
	if (rest.len > MODULE_PAYLOAD_MAX)
		return MODULE_BAD_LENGTH;
	memset(out, 0, sizeof(*out));
	out->type = (enum module_type)module->type;
	for (; field->kind != MODULE_FIELD_NONE; field++) {
		size_t len = field->kind == MODULE_FIELD_TEXT ? rest.len : field->len;
		if (len > rest.len)
			return MODULE_BAD_LENGTH;
		read_field(field->kind, (struct span){rest.at, len}, (uint8_t *)out + field->at);
		rest = (struct span){rest.at + len, rest.len - len};
	}
	return rest.len == 0 ? MODULE_OK : MODULE_BAD_LENGTH;
}

/* Returns the field's length. */
static size_t
write_field(const struct module_field *field, const void *member, uint8_t *at, size_t room)
{
	struct span bytes = {member, field->len};
	if (field->kind == MODULE_FIELD_TEXT)
		memcpy(&bytes, member, sizeof(bytes));
	ASSERT(bytes.len <= room);
	if (field->kind == MODULE_FIELD_NUMBER && bytes.len == sizeof(uint64_t))
		store_be64(at, *(const uint64_t *)member);
	else if (field->kind == MODULE_FIELD_NUMBER && bytes.len == sizeof(uint16_t))
		store_be16(at, *(const uint16_t *)member);
	else if (bytes.len > 0)
		memcpy(at, bytes.at, bytes.len);
	return bytes.len;
}

struct bus_module
module_encode(const struct module_msg *msg, uint8_t at[MODULE_PAYLOAD_MAX])
{
	const struct module_field *field = module_fields(msg->type);
	size_t len = 0;
	ASSERT(field != NULL);
	for (; field->kind != MODULE_FIELD_NONE; field++)
		len += write_field(field, (const uint8_t *)msg + field->at, at + len,
				   MODULE_PAYLOAD_MAX - len);
	return (struct bus_module){module_id(), (uint8_t)msg->type, {at, len}};
}
