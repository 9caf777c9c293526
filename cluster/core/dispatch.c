/* cluster/core/dispatch.c - the table of handlers. */
#include "cluster/core/dispatch.h"

#include "cluster/core/view.h"
#include "cluster/membership/lcore_ports.h"
#include "cluster/slots/agreement.h"

typedef void handler(struct cluster *c, const struct received *m, struct effects *out);

/* The asker hears of slots that have moved before it gets our consent. */
static void
on_ask(struct cluster *c, const struct received *m, struct effects *out)
{
	agreement_on_ask(c, m, out);
	consent_on_ask(c, m, out);
}

/* The messages that begin a link have no row, because the node's gate takes them. */
static handler *const handlers[MODULE_TYPE_COUNT] = {
	[MODULE_PORTS] = lcore_ports_on_message,
	[MODULE_ASK] = on_ask,
	[MODULE_CONSENT] = consent_on_consent,
	[MODULE_TOKEN] = quick_on_token,
	[MODULE_BEAT] = detector_on_message,
	[MODULE_ECHO] = detector_on_message,
	[MODULE_SUSPECT] = detector_on_message,
	[MODULE_CONFIRM] = detector_on_message,
	[MODULE_DISREGARD] = detector_on_message,
	[MODULE_AGREE] = detector_on_message,
	[MODULE_STATUS] = recovery_on_status,
	[MODULE_FILES] = quick_on_files,
	[MODULE_CLAIM] = claim_on_claim,
	[MODULE_ACCEPT] = claim_on_accept,
	[MODULE_RENEW] = detector_on_message,
	[MODULE_LEASE_ASK] = restart_on_lease_ask,
	[MODULE_LEASE] = restart_on_lease,
	[MODULE_ARBITER_REQUEST] = arbiter_on_request,
	[MODULE_ARBITER_ANSWER] = tiebreak_on_answer,
};

bool
dispatch_is_of_detector(unsigned type)
{
	return type < MODULE_TYPE_COUNT && handlers[type] == detector_on_message;
}

bool
dispatch_is_detector_frame(const struct bus_msg *msg)
{
	return msg->head.type == BUS_MODULE && msg->module.module_id == module_id() &&
	       dispatch_is_of_detector(msg->module.type);
}

enum message_refusal
dispatch_module(struct cluster *c, uint32_t sender, const struct bus_msg *msg, struct effects *out)
{
	struct received m = {.sender = sender, .head = &msg->head};
	switch (module_decode(&msg->module, &m.body)) {
	case MODULE_UNKNOWN_TYPE:
		return MESSAGE_UNKNOWN_TYPE;
	case MODULE_BAD_LENGTH:
		return MESSAGE_BAD_PAYLOAD;
	case MODULE_OK:
		c->counters.handled[m.body.type]++;
		handlers[m.body.type](c, &m, out);
		break;
	case MODULE_FOREIGN:
		break;
	}
	return MESSAGE_TAKEN;
}
