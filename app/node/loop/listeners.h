/* app/node/loop/listeners.h - where a node listens: its ports, their TLS, and the kernel's sockets.
 *
 * CONFIG SET can change bind, the ports for clients, and all TLS settings. Connections that exist
 * are not affected. The cluster bus and the sentinel port keep the ports that they started with.
 */
#pragma once
#include <stdatomic.h>

#include "app/db/config/config.h"
#include "app/db/store/allocator.h"
#include "app/net/tls/preload.h"
#include "app/net/tls/tls.h"
#include "app/node/loop/kernel_ports.h"
#include "app/sys/process/local_route.h"
#include "app/sys/threads/ipc/mail.h"

struct call;
struct local_node;
struct text;

struct listeners {
	struct tls_context tls_context;
	struct tls_preload preload;
	uint32_t tls_version;             /* counts the CONFIG SET commands that have applied TLS */
	struct tls *tls[MAIL_LCORES_MAX]; /* by lcore; NULL: it has no stack */
	struct allocator bus_allocator;
	struct kernel_ports kernel;
	_Atomic unsigned families;          /* bind_families() */
	_Atomic uint16_t main_port;         /* config_main_port(), for telemetry */
	char refusal[LOCAL_ROUTE_TEXT_MAX]; /* of the last CONFIG SET */
};

/* Reads the certificates, and opens the ports. The node's stacks must exist. Returns 0, or negative
 * errno with one line in error. Call listeners_close() in either case, before the stacks end. */
int listeners_open(struct local_node *node, char *error, size_t size);
void listeners_close(struct local_node *node);
/* Reads the certificates, as a start would. Returns false with one line in error. */
bool listeners_check(const struct config *config, char *error, size_t size);

/* This is lcore_hooks.reconfigure. The data lcores wait while it resolves the names in bind,
 * and reads files of TLS for which the call has not waited. */
const char *listeners_reconfigure(void *data_lcore, const struct call *call,
				  const struct config *changed, unsigned steps);
/* This is lcore_hooks.awaits_files. */
bool listeners_await_files(void *data_lcore, const struct call *call);
/* Applies bind and tls-cluster to the control lcore's ports. It calls this after CONFIG SET. */
void listeners_follow_bus(struct local_node *node);
/* Appends the lines of INFO dpdk. Any lcore may call it. */
void listeners_info(const struct listeners *listeners, struct text *t);
