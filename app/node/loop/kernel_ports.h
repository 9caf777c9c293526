/* app/node/loop/kernel_ports.h - the node's use of the kernel's sockets (app/net/kernel).
 *
 * The first data lcore serves the Unix socket. Without a dedicated NIC every lcore has sockets, and
 * the kernel listens on each of the node's ports at each address of bind. It gets what no XDP
 * program takes. The clients of port and tls-port go to the data lcores in turn.
 */
#pragma once
#include "app/db/config/config.h"
#include "app/net/kernel/conns.h"
#include "app/net/kernel/socket_file.h"
#include "app/sys/process/bind.h"
#include "app/sys/threads/ipc/mail.h"

struct data_lcore;
struct local_node;
struct text;

struct kernel_ports {
	struct kernel_conns *conns[MAIL_LCORES_MAX]; /* by lcore; NULL: it has no sockets */
	struct socket_file file;                     /* its path is empty if there is none */
	struct bind_list bind;                       /* where the kernel listens */
	struct service_address service;              /* and there too, for clients */
	struct socket_settings settings;
	_Atomic bool is_announced;
	_Atomic bool service_fails; /* a listener at service is missing */
	/* What the control lcore has last asked for, and when it may do so again. */
	struct service_address asked;
	uint64_t ask_at_us;
};

/* For a node without a device, before it is sized: raises the limit of open files, and lowers
 * maxclients to what that allows, as Redis does. */
void kernel_ports_fit_clients(struct config *config);

/* Opens the tables, and listens. Returns false with one line in error. Call kernel_ports_close()
 * in either case. */
bool kernel_ports_open(struct local_node *node, const struct bind_list *bind, char *error,
		       size_t size);
void kernel_ports_close(struct kernel_ports *ports);
/* Listens as config and bind say, and nowhere else. Connections are not affected. Returns false
 * with one line in error; the previous arguments must then be applied again. One thread at a time
 * may call it. */
bool kernel_ports_listen(struct local_node *node, const struct config *config,
			 const struct bind_list *bind, char *error, size_t size);
/* The service address in use counts as a word of bind for the clients' ports. The control lcore of
 * a replica set calls the first function in each turn. Data lcore 1 then calls the second, which
 * CONFIG SET therefore cannot disturb. */
void kernel_ports_follow_service(struct local_node *node, uint64_t now_us);
void kernel_ports_serve(struct data_lcore *d);
/* Stores an accepted list in ports->bind. Its addresses may come and go from now on. */
void kernel_ports_keep_bind(struct kernel_ports *ports, const struct bind_list *bind);
/* Applies tcp-keepalive and bind-source-addr to new connections. before is the previous
 * configuration, or NULL. Returns false with a warning if the source address has no effect. */
bool kernel_ports_configure(struct local_node *node, const struct config *before,
			    const struct config *config, char *warning, size_t size);
/* Appends the lines of INFO dpdk. Any lcore may call it. */
void kernel_ports_info(const struct kernel_ports *ports, struct text *t);
