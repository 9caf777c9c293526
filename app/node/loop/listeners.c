/* app/node/loop/listeners.c - every stack has its TLS layer from the start, but OpenSSL and the
 * worker threads start only when a directive asks for TLS. */
#include "app/node/loop/listeners.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/db/config/config_table.h"
#include "app/db/config/ports.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/info_fields.h"
#include "app/node/loop/node.h"
#include "app/sys/process/bind.h"
#include "app/sys/process/footprint.h"
#include "app/sys/process/service.h"
#include "app/sys/threads/folder.h"
#include "proto/base/assert.h"

#define ERROR_BIND "Failed to bind to specified addresses."
#define ERROR_PORT "Unable to listen on this port. Check server logs."

/* ---- TLS ---- */

static struct tls_source
source_of(const struct config *config)
{
	return (struct tls_source){
		.tls = &config->tls,
		.dir = config_uses_tls(config) ? folder_alias(config->dir) : config->dir,
		.verifies_nodes = config->tls_cluster || config->tls_replication,
	};
}

/* Returns the index of the next directive of TLS in a CONFIG SET, from i on, or 0. */
static uint32_t
next_tls_name(const struct config *config, const struct call *call, uint32_t i, const char **name)
{
	for (; i + 1 < call->argc; i += 2)
		if (config_find(config, call->argv[i], name) != CONFIG_UNKNOWN &&
		    span_begins(span_of(*name), SPAN("tls-")))
			return i;
	return 0;
}

/* The command reports its own errors when it runs. */
bool
listeners_await_files(void *data_lcore, const struct call *call)
{
	const struct data_lcore *d = data_lcore;
	const struct config *config = server_config(d->server);
	struct tls_preload *preload = &d->node->listeners.preload;
	char error[CONFIG_ERROR_MAX];
	struct config changed;
	const char *name;
	if (!call_is(call, "config") || !span_is(call->argv[1], "set") ||
	    next_tls_name(config, call, 2, &name) == 0)
		return false;
	if (tls_preload_is_busy(preload, server_now_us(d->server)))
		return true;
	if (!config_copy(&changed, config))
		return false;
	bool is_valid = true;
	unsigned steps = 0;
	for (uint32_t i = 2; is_valid && (i = next_tls_name(config, call, i, &name)) != 0; i += 2) {
		is_valid = config_set_bytes(&changed, name, call->argv[i + 1], false, error) ==
			   CONFIG_OK;
		steps |= config_steps(call->argv[i]);
	}
	/* A command is counted when it begins to run. */
	const struct tls_asker asker = {call->session->id, call->session->commands + 1,
					d->node->listeners.tls_version};
	const struct tls_source source = source_of(&changed);
	bool waits = is_valid && (steps & APPLY_TLS) && config_uses_tls(&changed) &&
		     tls_preload_waits(preload, &asker, &source, server_now_us(d->server));
	config_free(&changed);
	return waits;
}

static bool
configure_tls(struct listeners *l, const struct tls_asker *asker, const struct config *config,
	      char error[TLS_ERROR_MAX])
{
	for (unsigned i = 0; i < MAIL_LCORES_MAX && config_uses_tls(config); i++) {
		int rc = l->tls[i] != NULL ? tls_start(l->tls[i]) : 0;
		if (rc < 0) {
			snprintf(error, TLS_ERROR_MAX, "cannot start the threads for TLS: %s",
				 rte_strerror(-rc));
			return false;
		}
	}
	const struct tls_source source = source_of(config);
	if (config_uses_tls(config))
		return tls_preload_finish(&l->preload, asker, &l->tls_context, &source, error);
	tls_context_retire(&l->tls_context);
	return true;
}

static bool
create_tls(struct local_node *node)
{
	struct listeners *l = &node->listeners;
	struct tls_options options = {.context = &l->tls_context, .accepts = TLS_ACCEPTS_CLIENT};
	for (unsigned i = 0; i < node->data_count; i++) {
		const struct data_lcore *d = node->data[i];
		options.stack = d->stack;
		options.allocator = d->allocator;
		options.idle = d->idle;
		l->tls[d->index] = tls_create(&options);
		if (l->tls[d->index] == NULL)
			return false;
	}
	if (node->control_stack == NULL)
		return true;
	allocator_init_libc(&l->bus_allocator);
	options.stack = node->control_stack;
	options.allocator = &l->bus_allocator;
	options.idle = &node->control_idle;
	options.accepts = TLS_ACCEPTS_NODE;
	options.client_port = node->wire.owners.sentinel_port;
	l->tls[0] = tls_create(&options);
	return l->tls[0] != NULL;
}

/* ---- ports ---- */

/* config_refuse_ports() has made sure that the port is free. */
static void
listen_on(struct stack *stack, uint16_t port, bool secure)
{
	if (port == 0)
		return;
	bool listens = stack_listen(stack, port, NULL);
	ASSERT(listens);
	stack_secure(stack, port, secure);
}

static void
open_client_ports(struct local_node *node, const struct config *config)
{
	for (unsigned i = 0; i < node->data_count; i++) {
		listen_on(node->data[i]->stack, config->port, false);
		listen_on(node->data[i]->stack, config->tls_port, true);
	}
	node->listeners.main_port = config_main_port(config);
}

static void
close_client_ports(struct local_node *node, const struct config *config)
{
	for (unsigned i = 0; i < node->data_count; i++) {
		stack_unlisten(node->data[i]->stack, config->port);
		stack_unlisten(node->data[i]->stack, config->tls_port);
	}
}

/* The control lcore applies the result to its own stack, in listeners_follow_bus(). */
static void
bind_client_ports(struct local_node *node, const struct config *config,
		  const struct bind_list *bind)
{
	/* The kernel's listeners apply bind, also to late addresses. */
	node->listeners.families = node->port->uses_kernel ? (1u << ADDRESS_FAMILIES) - 1
							   : bind_families(bind, &config->networks);
	for (unsigned i = 0; i < node->data_count; i++)
		stack_bind(node->data[i]->stack, node->listeners.families);
}

/* The map of owners is shared by all lcores, and never changes. */
static const char *
refuse_ports(const struct owner_map *owners, const struct config *config)
{
	const char *why = config_refuse_ports(config, owners->bus_port);
	uint16_t sentinel = owners->sentinel_port;
	if (why == NULL && sentinel != 0 &&
	    (config->port == sentinel || config->tls_port == sentinel))
		why = "that is the sentinel port: choose another one";
	if (why == NULL &&
	    (owner_is_control(owners, config->port) || owner_is_control(owners, config->tls_port)))
		why = "the cluster bus uses the ports above 57343: choose a lower one, or restart";
	return why;
}

/* Moves the kernel's listeners from one configuration to another, whose addresses are in bind.
 * Returns NULL, or the reply to CONFIG SET. */
static const char *
move_listeners(struct data_lcore *d, const struct config *from, const struct config *to,
	       const struct bind_list *bind)
{
	char error[NODE_ERROR_MAX];
	bool binds = strcmp(from->bind, to->bind) != 0;
	if ((!binds && from->port == to->port && from->tls_port == to->tls_port) ||
	    kernel_ports_listen(d->node, to, bind, error, sizeof(error)))
		return NULL;
	notes_add(&d->notes, NOTE_WARNING, "%s", error);
	return binds ? ERROR_BIND : ERROR_PORT;
}

/* Does the steps of CONFIG SET that can fail. Returns NULL, or the reply. */
static const char *
try_change(struct data_lcore *d, const struct session *session, const struct config *changed,
	   unsigned steps, const struct bind_list *bind)
{
	struct local_node *node = d->node;
	const struct config *config = server_config(d->server);
	const struct tls_asker asker = {session->id, session->commands,
					node->listeners.tls_version};
	char error[TLS_ERROR_MAX], port_error[PORT_ERROR_MAX];
	uint16_t ports[CONFIG_PORTS_MAX];
	const char *why = refuse_ports(&node->wire.owners, changed);
	config_listening_ports(changed, node->wire.owners.bus_port, node->wire.owners.sentinel_port,
			       node->data_count, ports);
	if (why == NULL && !port_claim(node->port, ports, port_error))
		why = port_error;
	if (why != NULL) {
		notes_add(&d->notes, NOTE_WARNING, "Unable to listen on this port: %s", why);
		return ERROR_PORT;
	}
	why = move_listeners(d, config, changed, bind);
	if (why == NULL && (steps & APPLY_TLS) &&
	    !configure_tls(&node->listeners, &asker, changed, error)) {
		notes_add(&d->notes, NOTE_WARNING, "%s", error);
		why = "Unable to update TLS configuration. Check server logs.";
	}
	if (why != NULL)
		move_listeners(d, changed, config, &node->listeners.kernel.bind);
	return why;
}

/* ---- the interface ---- */

int
listeners_open(struct local_node *node, char *error, size_t size)
{
	const struct config *config = node->config;
	char why[TLS_ERROR_MAX];
	struct bind_list bind;
	tls_context_init(&node->listeners.tls_context);
	tls_preload_init(&node->listeners.preload);
	if (!create_tls(node))
		return -ENOMEM;
	if (!configure_tls(&node->listeners, &(struct tls_asker){0}, config, why)) {
		snprintf(error, size, "Failed to configure TLS. %s", why);
		return -EINVAL;
	}
	if (!bind_resolve(config->bind, &bind, error, size))
		return -EINVAL;
	bind_client_ports(node, config, &bind);
	open_client_ports(node, config);
	for (unsigned i = 0; i < node->data_count && config->lcore_port != 0; i++)
		listen_on(node->data[i]->stack, (uint16_t)(config->lcore_port + i), false);
	if (node->control_stack != NULL) {
		listen_on(node->control_stack, node->wire.owners.bus_port, config->tls_cluster);
		listen_on(node->control_stack, node->wire.owners.sentinel_port,
			  config->tls_cluster);
	}
	listeners_follow_bus(node);
	return kernel_ports_open(node, &bind, error, size) ? 0 : -EINVAL;
}

void
listeners_close(struct local_node *node)
{
	struct listeners *l = &node->listeners;
	for (unsigned i = 0; i < MAIL_LCORES_MAX; i++)
		tls_destroy(l->tls[i]);
	tls_preload_free(&l->preload);
	tls_context_free(&l->tls_context);
	kernel_ports_close(&l->kernel);
}

bool
listeners_check(const struct config *config, char *error, size_t size)
{
	struct tls_context context;
	char why[TLS_ERROR_MAX];
	tls_context_init(&context);
	const struct tls_source source = source_of(config);
	bool loaded = !config_uses_tls(config) || tls_context_load(&context, &source, why);
	tls_context_free(&context);
	if (!loaded)
		snprintf(error, size, "Failed to configure TLS. %s", why);
	return loaded;
}

static void
record_new_ports(const struct local_node *node, const struct config *from, const struct config *to)
{
	if (node->service == NULL || !node->port->uses_kernel ||
	    (from->port == to->port && from->tls_port == to->tls_port))
		return;
	const struct footprint footprint = footprint_of(to);
	footprint_record(&footprint, node->service->records, getpid());
}

/* Warns of each directive that CONFIG SET has given a value without effect. */
static void
warn_of_tuning(struct data_lcore *d, const struct config *from, const struct config *to)
{
	char text[CONFIG_WARNING_MAX], before[CONFIG_WARNING_MAX];
	struct config_place place;
	for (size_t i = 0; (i = config_warning(to, i, &place, text)) != 0;)
		if (i <= config_table_count && config_warning(from, i - 1, &place, before) != i)
			notes_add(&d->notes, NOTE_WARNING, "%s", text);
}

static const char *
apply_change(struct data_lcore *d, const struct session *session, const struct config *changed,
	     unsigned steps)
{
	struct local_node *node = d->node;
	const struct config *config = server_config(d->server);
	char bind_text[CONFIG_WARNING_MAX];
	struct bind_list bind = node->listeners.kernel.bind;
	bool binds = strcmp(changed->bind, config->bind) != 0;
	if (binds && !bind_resolve(changed->bind, &bind, bind_text, sizeof(bind_text))) {
		notes_add(&d->notes, NOTE_WARNING, "%s", bind_text);
		return ERROR_BIND;
	}
	const char *why = try_change(d, session, changed, steps, &bind);
	if (why != NULL)
		return why;
	node->listeners.tls_version += (steps & APPLY_TLS) != 0;
	kernel_ports_keep_bind(&node->listeners.kernel, &bind);
	if (!kernel_ports_configure(node, config, changed, bind_text, sizeof(bind_text)))
		notes_add(&d->notes, NOTE_WARNING, "%s", bind_text);
	if (binds && bind_warning(&bind, config, bind_text, sizeof(bind_text)))
		notes_add(&d->notes, NOTE_WARNING, "%s", bind_text);
	if (binds)
		bind_client_ports(node, changed, &bind);
	close_client_ports(node, config);
	open_client_ports(node, changed);
	for (unsigned i = 0; i < node->data_count; i++)
		stack_set_keepalive(node->data[i]->stack, changed->tcp_keepalive_s);
	record_new_ports(node, config, changed);
	return NULL;
}

/* With true, l->refusal has the reply to CONFIG SET. */
static bool
refuses_service_address(struct listeners *l, const struct config *from, const struct config *to)
{
	if (to->interface[0] == '\0' || !service_address_exists(&to->service_address) ||
	    service_address_equal(&from->service_address, &to->service_address))
		return false;
	if (!bind_allows_service(to, l->refusal, sizeof(l->refusal)))
		return true;
	unsigned unmet = local_route_unmet(to->interface, &to->service_address);
	local_route_explain(unmet, l->refusal, sizeof(l->refusal));
	return unmet != 0;
}

const char *
listeners_reconfigure(void *data_lcore, const struct call *call, const struct config *changed,
		      unsigned steps)
{
	struct data_lcore *d = data_lcore;
	if (refuses_service_address(&d->node->listeners, server_config(d->server), changed))
		return d->node->listeners.refusal;
	const char *why = nullptr;
	if (steps & (APPLY_LISTENERS | APPLY_TLS))
		why = apply_change(d, call->session, changed, steps);
	if (why == nullptr)
		warn_of_tuning(d, server_config(d->server), changed);
	return why;
}

void
listeners_follow_bus(struct local_node *node)
{
	if (node->control_stack == NULL)
		return;
	stack_bind(node->control_stack, node->listeners.families);
	stack_secure(node->control_stack, node->wire.owners.bus_port, node->config->tls_cluster);
	if (node->wire.owners.sentinel_port != 0)
		stack_secure(node->control_stack, node->wire.owners.sentinel_port,
			     node->config->tls_cluster);
}

void
listeners_info(const struct listeners *listeners, struct text *t)
{
	struct tls_figures sum = {0};
	for (unsigned i = 0; i < MAIL_LCORES_MAX; i++)
		if (listeners->tls[i] != NULL)
			tls_add_figures(listeners->tls[i], &sum);
	const struct info_field fields[] = {
		INFO_NUMBER("tls_connections", sum.connections),
		INFO_NUMBER("tls_handshakes", sum.handshakes),
		INFO_NUMBER("tls_handshakes_resumed", sum.resumed),
		INFO_NUMBER("tls_handshakes_ipsec_mb", sum.taken_over[CIPHER_IPSEC_MB]),
		INFO_NUMBER("tls_handshakes_evp", sum.taken_over[CIPHER_EVP]),
		INFO_NUMBER("tls_waiting", sum.waiting),
		INFO_NUMBER("tls_heap_allocations", sum.heap_allocations),
	};
	INFO_ADD(t, fields);
	for (unsigned i = TLS_NO_FAILURE + 1; i < TLS_FAILURE_COUNT; i++)
		text_add(t, "tls_failed_%s:%lu\r\n", tls_failure_name((enum tls_failure)i),
			 sum.failed[i]);
	kernel_ports_info(&listeners->kernel, t);
}
