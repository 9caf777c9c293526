/* app/node/loop/kernel_ports.c - the listeners that exist are compared with those that are wanted,
 * so a change of one port leaves the others alone. */
#include "app/node/loop/kernel_ports.h"

#include <errno.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include "app/db/config/ports.h"
#include "app/db/exec/info_fields.h"
#include "app/net/kernel/tcp_socket.h"
#include "app/net/port/xdp/xdp.h"
#include "app/node/loop/node.h"
#include "app/node/service_address/service.h"
#include "app/sys/process/open_files.h"
#include "app/sys/threads/log.h"

/* Descriptors that accepted sockets leave to files and outgoing connections, so that the node can
 * still save its data. Clients leave twice as many, so that the cluster bus has some. */
#define FILES_RESERVED 128
/* Without a device every client needs a descriptor, so the reserve is at most this part of all. */
#define RESERVE_SHARE 32
#define RESERVE_MIN   16
#define FILES_OWN     48 /* about as many are open without a client */
#define LCORE_PORTS   3  /* at most: port, tls-port and one of lcore-ports */

constexpr uint64_t SERVICE_RETRY_US = 1000000;

#define NO_SCOPE "the scope of a link-local address is ignored, so name its link in interface"

static_assert(LCORE_PORTS * (BIND_WORDS_MAX + ADDRESS_FAMILIES) < SOCKET_LISTENERS_MAX,
	      "and the Unix socket");

/* ---- tables ---- */

static struct stack *
stack_of(const struct local_node *node, unsigned lcore)
{
	return lcore == 0 ? node->control_stack : node->data[lcore - 1]->stack;
}

static int
small_reserve(int limit)
{
	int share = RTE_MAX(limit / RESERVE_SHARE, RESERVE_MIN);
	return RTE_MIN(share, FILES_RESERVED);
}

void
kernel_ports_fit_clients(struct config *config)
{
	uint32_t needed = config->maxclients + 2 * FILES_RESERVED + FILES_OWN;
	open_files_add(needed);
	int limit = open_files_limit();
	uint32_t most = (uint32_t)RTE_MAX(limit - 2 * small_reserve(limit) - FILES_OWN, 1);
	if (config->maxclients <= most)
		return;
	log_warning("Current maximum open files is %d. maxclients has been reduced to %u. For %u "
		    "clients, raise the limit to %u with ulimit -n or LimitNOFILE",
		    limit, most, config->maxclients, needed);
	config->maxclients = most;
}

/* Returns the number below which sockets are accepted, if they leave so many reserves. */
static int
fd_limit(const struct local_node *node, int reserves)
{
	int limit = open_files_limit();
	int reserved =
		reserves * (port_has_device(node->port) ? FILES_RESERVED : small_reserve(limit));
	return limit - RTE_MIN(reserved, limit / 2);
}

static void
raise_file_limit(const struct local_node *node)
{
	uint32_t bus = node->control_stack != NULL ? stack_conn_max(node->control_stack) : 0;
	uint32_t needed = stack_conn_max(node->data[0]->stack) + 2 * FILES_RESERVED;
	open_files_add((rlim_t)needed + bus);
	needed += CLAIMS_MAX * ADDRESS_FAMILIES;
	if (node->port->xdp != NULL && (uint32_t)open_files_limit() < needed)
		log_warning("The limit of open files is %d, which is too low for maxclients %u "
			    "through the kernel: raise it to %u with ulimit -n or LimitNOFILE",
			    open_files_limit(), node->config->maxclients, needed);
}

/* Returns the scope of link-local addresses, or 0. */
static unsigned
interface_of(const struct local_node *node)
{
	return if_nametoindex(node->config->interface);
}

static struct kernel_options
options_of(struct local_node *node, unsigned lcore)
{
	struct kernel_options options = {.stack = stack_of(node, lcore),
					 .allocator = &node->listeners.bus_allocator,
					 .idle = &node->control_idle,
					 .connects = node->port->uses_kernel,
					 .interface = interface_of(node),
					 .fd_limit = fd_limit(node, 1)};
	if (lcore == 0)
		return options;
	options.allocator = node->data[lcore - 1]->allocator;
	options.idle = node->data[lcore - 1]->idle;
	options.fd_limit = fd_limit(node, 2);
	options.notes = &node->data[lcore - 1]->notes;
	options.refusal = "-ERR max number of clients reached\r\n";
	options.is_announced = &node->listeners.kernel.is_announced;
	return options;
}

/* Returns false and sets errno on failure. */
static bool
open_tables(struct local_node *node)
{
	struct kernel_conns **conns = node->listeners.kernel.conns;
	bool is_shared = node->port->uses_kernel;
	unsigned first = is_shared && node->control_stack != NULL ? 0 : 1;
	unsigned last = is_shared ? node->data_count : 1;
	raise_file_limit(node);
	for (unsigned i = first; i <= last; i++) {
		const struct kernel_options options = options_of(node, i);
		conns[i] = kernel_conns_open(&options);
		if (conns[i] == NULL)
			return false;
	}
	for (unsigned i = 1; i <= last; i++)
		kernel_conns_table(conns[i])->next = kernel_conns_table(conns[i % last + 1]);
	return true;
}

/* ---- TCP ports ---- */

/* The sentinel port needs no login, and its budget does not count the replies that the kernel holds
 * for clients that never read. The kernel doubles this. */
constexpr int SENTINEL_SEND_BUFFER = 8 << 10;

/* Where one lcore has to listen. */
struct wanted {
	struct socket_table *sockets;
	const struct bind_list *bind;
	uint16_t ports[LCORE_PORTS]; /* 0: none. The first belongs to this lcore alone */
	bool spreads;                /* the connections of the other ports */
	int fds_left;                /* by those, as in struct socket_listener */
	int filter; /* takes the SYNs for XDP; -1: the connections stay in the kernel */
};

static struct wanted
wanted_of(struct local_node *node, unsigned lcore, const struct config *config,
	  const struct bind_list *bind)
{
	struct wanted wanted = {.sockets = kernel_conns_table(node->listeners.kernel.conns[lcore]),
				.bind = bind,
				.spreads = lcore != 0};
	wanted.filter =
		lcore != 0 && node->port->xdp != NULL ? node->port->xdp->program.filter : -1;
	if (lcore == 0) {
		wanted.ports[0] = node->wire.owners.bus_port;
		wanted.ports[1] = node->wire.owners.sentinel_port;
		wanted.fds_left = fd_limit(node, 1) - fd_limit(node, 2);
	} else if (config->lcore_port != 0) {
		wanted.ports[0] = (uint16_t)(config->lcore_port + lcore - 1);
	}
	if (lcore == 1) {
		wanted.ports[1] = config->port;
		wanted.ports[2] = config->tls_port;
	}
	return wanted;
}

static void
close_unwanted(const struct wanted *wanted)
{
	for (unsigned i = 0; i < SOCKET_LISTENERS_MAX; i++) {
		struct socket_listener *l = &wanted->sockets->listeners[i];
		bool has_port = false;
		for (unsigned p = 0; p < LCORE_PORTS; p++)
			has_port |= l->port == wanted->ports[p];
		if (l->fd > 0 && l->port != 0 &&
		    !(has_port && bind_names(wanted->bind, l->address)))
			socket_table_unlisten(wanted->sockets, l);
	}
}

static bool
has_listener(const struct socket_table *sockets, const struct socket_listener *like)
{
	for (const struct socket_listener *l = sockets->listeners;
	     l < sockets->listeners + SOCKET_LISTENERS_MAX; l++)
		if (l->fd > 0 && l->port == like->port && address_equal(l->address, like->address))
			return true;
	return false;
}

/* A link-local address needs a link, and bind does not keep a scope such as %eth0. */
static bool
lacks_link(struct address address, unsigned interface)
{
	return address_is_link_local(address) && interface == 0;
}

/* Returns 0 or negative errno. As in Redis, an optional address that is missing is left out, and so
 * is one of an IP version that the kernel lacks. The node's own address may still be tentative. */
static int
open_listener(const struct config *config, const struct wanted *wanted, struct socket_listener *l,
	      const struct bind_word *word)
{
	struct socket_table *sockets = wanted->sockets;
	if (lacks_link(l->address, sockets->interface))
		return word->optional ? 0 : -EINVAL;
	bool may_come = word->may_be_missing ||
			address_equal(l->address, networks_own(&config->networks, l->address));
	union socket_address at = socket_address_of(l->address, l->port, sockets->interface);
	bool is_sentinel = l->port == config_sentinel_port(config);
	const struct tcp_listen_options options = {.backlog = (int)config->tcp_backlog,
						   .may_be_missing = may_come,
						   .keepalive_s = sockets->settings.keepalive_s,
						   .mark = config->socket_mark_id,
						   .send_buffer =
							   is_sentinel ? SENTINEL_SEND_BUFFER : 0};
	l->fd = tcp_socket_listen(&at, options);
	if (l->fd == -EAFNOSUPPORT || (l->fd == -EADDRNOTAVAIL && word->optional))
		return 0;
	if (l->fd >= 0 && wanted->filter >= 0)
		l->fd = tcp_socket_filter(l->fd, wanted->filter);
	return l->fd < 0 ? l->fd : socket_table_listen(sockets, l);
}

static bool
open_port(const struct config *config, const struct wanted *wanted, unsigned index, char *error,
	  size_t size)
{
	char text[ADDRESS_ENDPOINT_MAX];
	for (unsigned i = 0; i < wanted->bind->count; i++) {
		struct socket_listener l = {.address = wanted->bind->words[i].address,
					    .port = wanted->ports[index],
					    .spreads = index > 0 && wanted->spreads,
					    .fds_left = index > 0 ? wanted->fds_left : 0};
		if (l.port == 0 || has_listener(wanted->sockets, &l))
			continue;
		int rc = open_listener(config, wanted, &l, &wanted->bind->words[i]);
		if (rc == 0)
			continue;
		snprintf(error, size,
			 "Could not create server TCP listening socket %s: bind: %s: %s",
			 address_endpoint_text(l.address, l.port, text), strerrordesc_np(-rc),
			 lacks_link(l.address, wanted->sockets->interface)
				 ? NO_SCOPE
				 : "choose another port, or other addresses in bind");
		return false;
	}
	return true;
}

void
kernel_ports_keep_bind(struct kernel_ports *ports, const struct bind_list *bind)
{
	ports->bind = *bind;
	for (unsigned i = 0; i < bind->count; i++)
		ports->bind.words[i].may_be_missing = !bind->words[i].optional;
}

static struct bind_list
with_service(struct bind_list bind, const struct service_address *service)
{
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		struct address address = service->of[family];
		if (!address_is_none(address) && !bind_names(&bind, bind_wildcard(family)))
			bind.words[bind.count++] =
				(struct bind_word){.address = address, .may_be_missing = true};
	}
	return bind;
}

/* A former holder still sends replies and resets when the route of the service address is gone.
 * The kernel allows that only to transparent sockets, and accepted ones inherit the option. */
static void
make_transparent(const struct socket_table *sockets, const struct service_address *service)
{
	for (const struct socket_listener *l = sockets->listeners;
	     l < sockets->listeners + SOCKET_LISTENERS_MAX; l++) {
		enum address_family family = address_family(l->address);
		if (l->fd > 0 && l->port != 0 && !address_is_none(service->of[family]))
			tcp_socket_set(l->fd, IPPROTO_IP, IP_TRANSPARENT, true);
	}
}

/* Returns 0, or the port that has failed. A wildcard and an address exclude each other, so the old
 * listeners have to go first. */
static uint16_t
open_ports(struct local_node *node, const struct config *config, const struct bind_list *bind,
	   char *error, size_t size)
{
	const struct service_address *service = &node->listeners.kernel.service;
	const struct bind_list for_clients = with_service(*bind, service);
	struct xdp *xdp = node->port->xdp;
	uint16_t failed = 0;
	if (xdp != NULL)
		claims_share(&xdp->claims, true);
	for (unsigned i = node->control_stack != NULL ? 0 : 1; i <= node->data_count; i++) {
		const struct wanted wanted =
			wanted_of(node, i, config, i > 0 ? &for_clients : bind);
		close_unwanted(&wanted);
		for (unsigned p = 0; p < LCORE_PORTS && failed == 0; p++)
			failed = open_port(config, &wanted, p, error, size) ? 0 : wanted.ports[p];
		if (i > 0)
			make_transparent(wanted.sockets, service);
	}
	if (xdp != NULL)
		claims_share(&xdp->claims, false);
	return failed;
}

bool
kernel_ports_listen(struct local_node *node, const struct config *config,
		    const struct bind_list *bind, char *error, size_t size)
{
	return !node->port->uses_kernel || open_ports(node, config, bind, error, size) == 0;
}

void
kernel_ports_follow_service(struct local_node *node, uint64_t now_us)
{
	struct kernel_ports *ports = &node->listeners.kernel;
	if (!node->port->uses_kernel)
		return;
	struct service_address used = address_service_figures(node->address_service).address;
	bool is_due = !service_address_equal(&used, &ports->asked) ||
		      (atomic_load(&ports->service_fails) && now_us >= ports->ask_at_us);
	if (is_due && mail_send(node->mailboxes, 0, 1, MAIL_LISTEN_AT_SERVICE, 0, 0)) {
		ports->asked = used;
		ports->ask_at_us = now_us + SERVICE_RETRY_US;
	}
}

void
kernel_ports_serve(struct data_lcore *d)
{
	struct kernel_ports *ports = &d->node->listeners.kernel;
	char error[NODE_ERROR_MAX];
	ports->service = address_service_figures(d->node->address_service).address;
	bool fails = !kernel_ports_listen(d->node, server_config(d->server), &ports->bind, error,
					  sizeof(error));
	if (!atomic_exchange(&ports->service_fails, fails) && fails)
		notes_add(&d->notes, NOTE_WARNING, "%s", error);
}

static void
warn_of_missing(const struct bind_list *bind, unsigned interface)
{
	char text[ADDRESS_TEXT_MAX];
	for (unsigned i = 0; i < bind->count; i++) {
		union socket_address at = socket_address_of(bind->words[i].address, 0, interface);
		if (lacks_link(bind->words[i].address, interface))
			log_warning("bind lists %s, which is not served: " NO_SCOPE,
				    address_text(bind->words[i].address, text));
		else if (!bind->words[i].optional && !tcp_socket_can_bind(&at))
			log_warning(
				"bind lists %s, which this machine does not have. The node will "
				"listen there when the address is added",
				address_text(bind->words[i].address, text));
	}
}

static void
warn_of_unnamed(const struct config *config, const struct bind_list *bind)
{
	char text[ADDRESS_TEXT_MAX];
	if (config_is_portless(config) ||
	    (config_is_given(config, "bind") && !config_is_given(config, "ip")))
		return;
	struct address other = bind_find_unnamed(bind, &config->networks);
	if (!address_is_none(other))
		log_warning("The node listens at all addresses of this machine, also at %s. To "
			    "choose the addresses, list them in bind",
			    address_text(other, text));
}

/* Appends the sentence of redis-server at which launchers try another port. Returns false. */
static bool
give_up_port(const struct config *config, uint16_t port, char *error, size_t size)
{
	const char *kind = port == config->tls_port ? "tls" : "tcp";
	size_t used = strlen(error);
	if (port == config_sentinel_port(config))
		kind = "sentinel-port";
	snprintf(error + used, size - used, ". Failed listening on port %u (%s), aborting.", port,
		 port == config_bus_port(config) ? "cluster" : kind);
	return false;
}

/* Another server may have one of the ports at another address, such as 127.0.0.1. That stops the
 * start only if the user has set bind. */
static bool
listen_at_start(struct local_node *node, char *error, size_t size)
{
	struct kernel_ports *ports = &node->listeners.kernel;
	const struct config *config = node->config;
	char words[CONFIG_TEXT_MAX], obstacle[NODE_ERROR_MAX];
	struct bind_list own;
	warn_of_missing(&ports->bind, interface_of(node));
	uint16_t failed = open_ports(node, config, &ports->bind, error, size);
	if (failed == 0) {
		warn_of_unnamed(config, &ports->bind);
		return true;
	}
	if (config_is_given(config, "bind") || address_is_none(networks_main(&config->networks)))
		return give_up_port(config, failed, error, size);
	snprintf(obstacle, sizeof(obstacle), "%s", error);
	bind_own_words(&config->networks, "", words, sizeof(words));
	if (!bind_resolve(words, &own, error, size))
		return false;
	kernel_ports_keep_bind(ports, &own);
	failed = open_ports(node, config, &ports->bind, error, size);
	if (failed != 0)
		return give_up_port(config, failed, error, size);
	log_warning("%s. The node listens only at %s, and not at localhost", obstacle, words);
	return true;
}

/* ---- the Unix socket ---- */

static bool
open_socket_file(struct kernel_ports *ports, const struct config *config, char *error, size_t size)
{
	const struct socket_file_options options = {.path = config->unixsocket,
						    .dir = config->dir,
						    .group = config->unixsocketgroup,
						    .mode = config->unixsocketperm};
	struct socket_file file;
	if (!socket_file_open(&file, &options, error, size))
		return false;
	ports->file = file;
	int rc = socket_table_listen(kernel_conns_table(ports->conns[1]),
				     &(struct socket_listener){.fd = file.fd});
	if (rc < 0)
		snprintf(error, size, "Failed opening Unix socket: %s", strerrordesc_np(-rc));
	else
		log_notice("The server is now ready to accept connections at %s", options.path);
	return rc == 0;
}

/* ---- the interface ---- */

bool
kernel_ports_open(struct local_node *node, const struct bind_list *bind, char *error, size_t size)
{
	struct kernel_ports *ports = &node->listeners.kernel;
	const struct config *config = node->config;
	char warning[CONFIG_WARNING_MAX];
	bool has_file = config->unixsocket[0] != '\0';
	ports->is_announced = node->port->xdp == NULL; /* there is no faster path to compare with */
	kernel_ports_keep_bind(ports, bind);
	if ((has_file || node->port->uses_kernel) && !open_tables(node)) {
		snprintf(error, size, "cannot create the tables of the kernel's sockets: %s",
			 strerrordesc_np(errno));
		return false;
	}
	if (!kernel_ports_configure(node, NULL, config, warning, sizeof(warning)))
		log_warning("%s", warning);
	if (config->socket_mark_id != 0 && port_has_device(node->port))
		log_warning("socket-mark-id marks only the connections that the kernel carries, "
			    "and not those of XDP or a dedicated NIC");
	return (!node->port->uses_kernel || listen_at_start(node, error, size)) &&
	       (!has_file || open_socket_file(ports, config, error, size));
}

void
kernel_ports_close(struct kernel_ports *ports)
{
	for (unsigned i = 0; i < MAIL_LCORES_MAX; i++)
		kernel_conns_close(ports->conns[i]);
	if (ports->file.address.sun_path[0] == '\0')
		return;
	log_notice("Removing the unix socket file.");
	socket_file_remove(&ports->file);
}

/* Returns false with a warning if connections cannot leave from there now. */
static bool
choose_source(struct local_node *node, const struct config *config, char *warning, size_t size)
{
	struct address *source = &node->listeners.kernel.settings.source;
	struct bind_list list;
	*source = ADDRESS_NONE;
	if (config->bind_source_addr[0] == '\0')
		return true;
	if (bind_resolve(config->bind_source_addr, &list, warning, size) && list.count == 1) {
		*source = list.words[0].address;
		union socket_address at =
			socket_address_of(*source, 0, if_nametoindex(config->interface));
		if (node->port->uses_kernel
			    ? tcp_socket_can_bind(&at)
			    : address_equal(*source, networks_own(&config->networks, *source)))
			return true;
	}
	snprintf(warning, size,
		 "bind-source-addr '%.60s' is not an address of this node, so connections leave "
		 "from the default address",
		 config->bind_source_addr);
	return false;
}

bool
kernel_ports_configure(struct local_node *node, const struct config *before,
		       const struct config *config, char *warning, size_t size)
{
	struct kernel_ports *ports = &node->listeners.kernel;
	bool is_same =
		before != NULL && strcmp(before->bind_source_addr, config->bind_source_addr) == 0;
	bool is_usable = is_same || choose_source(node, config, warning, size);
	ports->settings.keepalive_s = config->tcp_keepalive_s;
	for (unsigned i = 0; i < MAIL_LCORES_MAX; i++)
		if (ports->conns[i] != NULL)
			socket_table_configure(kernel_conns_table(ports->conns[i]),
					       &ports->settings);
	return is_usable;
}

/* The links of the cluster bus are not counted. */
void
kernel_ports_info(const struct kernel_ports *ports, struct text *t)
{
	struct kernel_figures sum = {0};
	for (unsigned i = 1; i < MAIL_LCORES_MAX; i++)
		if (ports->conns[i] != NULL)
			kernel_conns_add_figures(ports->conns[i], &sum);
	const struct info_field fields[] = {
		INFO_NUMBER("kernel_connections", sum.connections),
		INFO_NUMBER("kernel_connections_total", sum.total),
		INFO_NUMBER("kernel_connections_refused", sum.refused),
	};
	INFO_ADD(t, fields);
}
