/* app/node/loop/data.h - a data lcore: one TCP/IP stack, one server, and the loop that drives them.
 *
 *     wire_receive -> stack_input -> serve_ready -> mail -> timers -> stack_output -> wire_send
 *
 * One pass of the loop is a turn. While no replication stream is fed, stack_output also runs right
 * after serve_ready, so that replies do not wait for mail and timers.
 *
 * - In busy mode a turn makes no system call, waits for no lock (its queue's is only tried),
 *   allocates nothing from libc and logs nothing.
 * - What a turn received is answered in that turn, within its budget (app/db/exec/turn.h). Output
 *   is never held back by a timer, but may wait for the replication stream to be safe (cork.c).
 * - Everything here belongs to its lcore. Others reach it by mail, and read the
 *   counters, which only it writes.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/persist/persist.h"
#include "app/data/repl/repl.h"
#include "app/db/exec/server.h"
#include "app/db/store/allocator.h"
#include "app/net/tcp/impair.h"
#include "app/net/tcp/stack.h"
#include "app/node/loop/control_requests.h"
#include "app/node/loop/hangs.h"
#include "app/node/requests/serve.h"
#include "app/node/wire/wire.h"
#include "app/sys/process/machine.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/mail.h"
#include "app/sys/threads/ipc/notes.h"
#include "app/sys/threads/preempt.h"
#include "proto/base/counter.h"

#define DATA_BURST      64 /* frames received in a turn; twice the device burst, see wire.h */
#define DATA_SLOW_BURST 24 /* frames that a slow driver gets at once */
/* Frames that pass through stack and commands together; chosen by scripts/bench,
 * get-c512-p1-64B. */
#define DATA_PART     16
#define DATA_MAILS    64      /* mails read in a turn: as many as frames */
#define DATA_TICK_US  1000    /* server_tick() runs at least this often */
#define DATA_DRAIN_US 1000000 /* shutdown: time for clients to acknowledge our FIN */
/* At shutdown an lcore checks so often whether clients are left. */
#define DATA_DRAIN_POLL_US 1000

#define DATA_STEPS 12u /* buckets of snapshot_turns: below 16 us, 32 us, ... 16 ms, and above */

#define DATA_LOGGED_MS    100      /* a turn of this length gets a line in the log */
#define DATA_STALL_LOG_US 60000000 /* ... at most so often */
#define DATA_LONGS        6u /* buckets of long_turns: below 2 ms, 4 ms, ... 32 ms, and above */

struct data_counters { /* written by the lcore, read by anybody */
	_Atomic uint64_t turns, busy_cycles, idle_cycles, rx_cycles, tx_cycles;
	_Atomic uint64_t longest_turn_cycles;
	/* These measure the time for which all data lcores stood still for this one. The longest
	 * leaves out barriers in which the thread was preempted. */
	_Atomic uint64_t standstill_cycles, longest_standstill_cycles;
	/* A long turn counts as interrupted instead if the thread was preempted. */
	_Atomic uint64_t long_turns[DATA_LONGS], interrupted_turns;
	_Atomic uint64_t interrupted_cycles; /* those turns' cycles outside the driver */
	/* These count the turns during a snapshot by their length, without rx and tx. */
	_Atomic uint64_t snapshot_turns[DATA_STEPS];
};

enum data_phase { DATA_RUNNING, DATA_DRAINING, DATA_STOPPED };

#define DATA_MAIL_BURST 8u   /* mails that are received at once */
#define DATA_SLOT_POLLS 100u /* of a script for a slot, before it looks after connections */
#define DATA_LATE_MAILS 256u /* put aside during a long script; more stay in the rings */

struct data_lcore {
	unsigned index; /* in the mailboxes; control is 0 */
	enum data_phase phase;
	struct local_node *node; /* for its listeners, and the other data lcores */
	struct wire *wire;
	const struct clock *clock;
	struct idle *idle;
	struct idle *idles; /* those of all data lcores */
	unsigned lcores;    /* how many data lcores */
	enum idle_mode idle_mode;
	struct mailboxes *mailboxes;
	struct stack *stack;
	struct server *server;
	struct allocator *allocator, *data_allocator; /* for buffers; for keys and values */
	struct impair *rx_impair, *tx_impair;         /* NULL: no net-impair */
	struct serve serve;
	/* frames[frames_next..frames_count) have been received, and the stack has not got them. */
	struct rte_mbuf *frames[DATA_BURST];
	uint16_t frames_next, frames_count;
	/* burst[burst_next..burst_count) has been received, and is not handled yet. */
	struct mail burst[DATA_MAIL_BURST];
	unsigned burst_next, burst_count;
	struct mail late_mails[DATA_LATE_MAILS]; /* mail that came during a long script */
	unsigned late_count;
	struct control_requests control_requests;
	struct persist_lcore persist;
	struct repl_lcore repl;
	struct migration_lcore migration;
	struct hang_watch hang_watch;
	const struct cluster_node *cluster;        /* for INFO; NULL: no cluster */
	const struct stack_counters *bus_counters; /* likewise: of the control lcore's stack */
	uint64_t tick_at_us, drain_until_us, sleeps_until_us, stall_log_at_us, yield_due_us;
	struct preempt_usage usage; /* of its thread, as last read */
	uint64_t usage_due_us;
	bool drained;                /* it has no clients of its own left */
	uint32_t reset;              /* connections that had to be reset at shutdown */
	_Atomic unsigned *undrained; /* data lcores of the node that still have clients */
	uint32_t shutdown_mailed;
	/* The driver is congested: this turn builds no frames, and the lcore must not sleep. */
	bool congested;
	/* a full burst takes longer than a share, as with a system call for each frame */
	bool sends_slowly;
	bool has_unsent;              /* the last transmission may have left frames */
	uint64_t stopped_others_at;   /* ticks when its current barrier began */
	uint64_t barrier_owed_until;  /* ticks until which its clients' barriers wait for jobs */
	bool yields_barrier;          /* after that, those of another lcore go first */
	_Atomic bool has_jobs;        /* as far as is known; read by the other data lcores */
	uint64_t long_cycles;         /* LONG_TURN_US */
	uint64_t wire_cycles;         /* rx + tx at the last turn of a snapshot; 0: none */
	bool config_pending;          /* the last CONFIG SET has not been mailed to control yet */
	struct loop_counts loop;      /* as payload */
	uint64_t sys_us, user_us;     /* data lcore 1: its CPU time at the last INFO */
	struct stack_payload payload; /* what the server's counters include already */
	bool full_logged;             /* the log was told that EAL's memory is used up */
	uint64_t checked_maxmemory;   /* the last value that was compared with the capacity */
	uint32_t link_came_up;        /* port_watch_came_up() at our last ARP announcement */
	const struct machine *machine;
	struct notes notes;
	uint32_t notes_announced; /* notes.written when the control lcore was last woken */
	struct data_counters counters;
};

/* These are lcore_hooks.stop_others and resume_others: they stop the other data lcores in the
 * middle of a command of this one, and let them go on. */
void data_stop_others(void *data_lcore);
void data_resume_others(void *data_lcore);
/* These are lcore_hooks.await_slot, wake_others and primary_killed. */
void data_await_slot(void *data_lcore, unsigned polls);
void data_wake_others(void *data_lcore);
void data_primary_killed(void *data_lcore);
/* Keeps connections going during a long script of this lcore (app/db/exec/hooks.h). */
void data_process_events(void *data_lcore, bool busy);
/* Tells the data lcores that this configuration is in effect on the control lcore, which calls this
 * each turn. The reply to CONFIG SET waits for it. */
void data_config_applied(struct data_lcore *const *data, unsigned count,
			 const struct config *config);
/* Runs one turn. Sleeps if there was nothing to do and idle-mode is adaptive. */
void data_turn(struct data_lcore *d);
/* Runs turns until the lcore has stopped. It has the signature for rte_eal_remote_launch(). */
int data_main(void *data_lcore);
