/* tests/sim/cluster/keeper.h - notices of crashes (cluster/detection/notice.h). A notice travels
 * beside the connections, as a reset does: it is sent once, and may overtake frames. */
#pragma once
#include "tests/sim/cluster/world.h"

/* Returns the token of the host's current process. */
struct notice_token keeper_token(const struct host *h);
/* Returns the life of the host's process that has signed the notice. */
uint32_t keeper_signer(const struct host *h, const struct notice *notice);
/* Sends the notices of a process that is being killed, whatever its role. */
void keeper_on_crash(struct world *w, struct host *h);
/* Fault: a firewall resets links of the host, with a notice whose signature is wrong. */
void keeper_forge(struct world *w, struct host *h);
/* Handles EVENT_NOTICE: frame is the notice, and number the host that has sent it. */
void keeper_deliver(struct world *w, struct host *h, const struct event *event);
