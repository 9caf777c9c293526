/* app/db/config/set_settings.h - what replica-set means for the other directives. */
#pragma once
#include "app/db/config/config.h"

#define SET_SHARD_TIMEOUT_MS 1000u /* the default of cluster-shard-timeout in a set */
#define SET_ELECTION_MS      200u  /* clients wait for that timeout, and this much longer */

constexpr int32_t SET_USUAL_PRIORITY = 100; /* the replica-priority of cluster-replica-priority 0 */

/* Returns whether clients see slots: in cluster mode, unless the node is in a set. */
bool config_is_sharded(const struct config *config);
/* Returns how long a client waits for a synchronous shard whose other members are silent. */
uint64_t config_shard_wait_ms(const struct config *config);
/* Returns the password for other nodes: masterauth, or in a set without it, requirepass. */
struct span config_primary_password(const struct config *config);

/* A set also obeys the directives by which a replica instructs Sentinel. The next three return the
 * value of a directive cluster-*, or if that has its default, the value of Sentinel's. */
const char *config_announced_ip(const struct config *config);
uint16_t config_announced_port(const struct config *config, bool tls);
/* replica-priority 0 counts in any case, and gives INT32_MAX. */
int32_t config_priority(const struct config *config);

/* Sets the directives whose defaults depend on replica-set, unless they are given. */
void config_imply_set(struct config *config);
/* Returns NULL, or the setting that contradicts replica-set, with a remedy. */
const char *config_refuse_set(const struct config *config);
/* Returns NULL, or why the node cannot use its service-address, with a remedy. On a shared
 * interface, call it after the node has got its addresses. */
const char *config_refuse_service_address(const struct config *config);
/* Returns those of a shard's addresses at which this node could serve. */
struct service_address config_servable(const struct config *config,
				       const struct service_address *service);
/* Does both refusals for CONFIG SET, which may change only the addresses of a set. */
const char *config_refuse_set_change(const struct config *before, const struct config *after);
