/* app/node/loop/node.h - a node is a struct: control, data lcores, and what they
 * share. One process may hold several.
 *
 *     node_create() --> node_run() (control loop on the calling lcore, data loops on workers) -->
 *         node_destroy()
 *
 * Only the main lcore calls these three.
 */
#pragma once
#include <stdint.h>

#include "app/db/config/config.h"
#include "app/net/port/port.h"
#include "app/node/loop/control_calls.h"
#include "app/node/loop/data.h"
#include "app/node/loop/listeners.h"
#include "app/node/loop/memory_watch.h"
#include "app/node/loop/repl_log.h"
#include "app/node/loop/rewrite.h"
#include "app/node/loop/risks.h"
#include "app/node/wire/port_recovery.h"
#include "app/node/wire/wire.h"
#include "app/sys/start/eal.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/mail.h"

#define NODE_ERROR_MAX 256

struct address_service;
struct sentinel_port;
struct service; /* app/sys/process/service.h */

/* What the control lcore last saw of each data lcore, for watchdog-period. */
struct watchdog {
	struct watchdog_lcore {
		uint64_t turns, since_us; /* it has had this count of turns since then */
		bool logged;
	} lcores[SERVER_GROUP_MAX];
};

/* What it last saw of the pools of packet buffers. */
struct pool_watch {
	uint64_t at_us; /* when to look next */
	struct {
		uint32_t most_free;
		bool low; /* and the log says so */
	} data, control;
};

struct local_node {
	struct config *config;
	const struct service *service; /* told when the node is ready; NULL: there is none */
	struct port *port;
	struct port_recovery recovery;
	uint32_t link_came_up;     /* as the bus last saw it */
	enum nd_state ipv6_logged; /* the state that the log has shown last */
	struct clock clock;
	struct idle control_idle;
	struct idle data_idles[MAIL_LCORES_MAX];
	struct { /* each lcore counts in cache lines of its own */
		alignas(64) struct allocator buffers;
		struct allocator data, watches;
	} allocators[MAIL_LCORES_MAX];
	struct mailboxes *mailboxes;
	struct wire wire;
	struct listeners listeners;
	struct barrier barrier;
	struct server_group group;
	struct persist *persist;
	struct slot_migration *migration; /* NULL: no cluster */
	struct repl *repl;
	/* key of the hash function, the same for every server of the group */
	uint8_t hash_secret[16];
	_Atomic uint32_t clients;
	struct stack *control_stack;  /* the cluster bus; NULL: no cluster */
	struct cluster_node *cluster; /* NULL: no cluster */
	uint64_t bus_burst_us;        /* when that stack last sent a full burst */
	struct notice_token token;
	struct sentinel_port *sentinel;          /* NULL: the node has none */
	struct address_service *address_service; /* NULL on a standalone node */
	struct control_calls control_calls;
	struct rewrite rewrite;
	struct repl_facts repl_facts;
	struct repl_log repl_log;
	struct watchdog watchdog;
	struct hangs hangs;
	struct risks risks;
	struct machine machine;
	struct memory_watch memory_watch;
	struct pool_watch pools;
	unsigned data_count, stopped_count;
	bool shares_cores;          /* data lcores have fewer cores than there are of them */
	_Atomic unsigned undrained; /* data lcores that still have clients */
	unsigned data_lcore_ids[MAIL_LCORES_MAX]; /* EAL lcore of data lcore i */
	struct data_lcore *data[MAIL_LCORES_MAX];
	bool stopping, failed; /* failed: exit status 1 */
	uint32_t stop_pending; /* bit i: data lcore i + 1 has not been told to stop yet */
	int signal_fd;
	bool signal_pending;      /* data lcore 1 has not been told of a signal yet */
	uint64_t shutdown_logged; /* the value of persist->shutdown.event that was logged last */
	/* flags of SHUTDOWN that the directive for that signal has */
	unsigned shutdown_words;
	bool shutdown_abandoned;          /* by a second SIGINT */
	uint64_t started_us, clock_at_us; /* clock_at_us: next clock_sync() */
};

/* The port must be started, and the configuration final. Both must outlive the node, which must not
 * move; CONFIG SET replaces the contents of config. Returns 0, or negative errno with one line in
 * error. */
int node_create(struct local_node *node, struct config *config, struct port *port,
		const struct eal_lcores *lcores, char error[NODE_ERROR_MAX]);
/* Runs until SIGTERM, SIGINT or SHUTDOWN. Returns the process's exit status. */
int node_run(struct local_node *node);
/* Frees the node after its lcores have ended. The port and the configuration stay the caller's. */
void node_destroy(struct local_node *node);

/* Implementations of struct server_hooks: lines of INFO, memory and traffic of this lcore, and the
 * TCP fields of a session's line in CLIENT LIST. Data lcores call them. */
void node_figures(void *data_lcore, struct node_figures *sum);
void node_info(void *data_lcore, const char *section, const struct node_figures *figures,
	       struct text *t);
void node_memory(void *data_lcore, struct node_memory *out);
void node_count_traffic(void *data_lcore);
size_t node_transport(const struct session *session, char *at, size_t size);
/* Adds more to sum, which only the caller may use. Any thread may call this and the next
 * function. */
void stack_counters_add(struct stack_counters *sum, const struct stack_counters *more);
/* Calls tell with every reason to drop a frame or segment, by the name that INFO, telemetry and
 * tests have for it. */
typedef void stack_drop_visitor(void *to, const char *name, uint64_t count);
void stack_drops_each(const struct stack_counters *counters, stack_drop_visitor *visit, void *to);

/* telemetry.c: /pollis/... for dpdk-telemetry.py, for one node of the process. Call
 * telemetry_close() before node_destroy(). */
int telemetry_open(struct local_node *node);
void telemetry_close(void);
