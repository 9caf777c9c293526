/* tests/unit/app/db/exec/default_hooks.h - hooks for a server without a node. They discard
 * messages, and refuse whatever needs a file, a socket or replication. */
#pragma once
#include <stdlib.h>

#include "app/db/cmd/values/transfer.h"
#include "app/db/exec/server.h"

#define NO_NODE_ERROR "ERR not available without a node"

/* NOLINTBEGIN(readability-non-const-parameter): the hooks fix the signatures. */
static inline void
default_nothing(void *owner)
{
	(void)owner;
}

static inline void
default_figures(void *owner, struct node_figures *sum)
{
	(void)owner, (void)sum;
}

static inline void
default_info(void *owner, const char *section, const struct node_figures *sum, struct text *text)
{
	(void)owner, (void)section, (void)sum, (void)text;
}

static inline void
default_memory(void *owner, struct node_memory *out)
{
	(void)owner, (void)out;
}

static inline void
default_await_slot(void *owner, unsigned polls)
{
	(void)owner, (void)polls;
	abort(); /* nobody else runs, so the slot would stay locked */
}

static inline void
default_events(void *owner, bool busy)
{
	(void)owner, (void)busy;
}

static inline void
default_log(void *owner, unsigned level, struct span text)
{
	(void)owner, (void)level, (void)text;
}

static inline unsigned
default_migrate_inside(void *owner, struct transfer *transfer)
{
	(void)owner, (void)transfer;
	return TRANSFER_NOT_CONNECTED;
}

static inline void
default_ask_control(void *owner, const struct call *call, struct resp_writer *w)
{
	(void)owner, (void)call;
	resp_error(w, NO_NODE_ERROR);
}

static inline const char *
default_reconfigure(void *owner, const struct call *call, const struct config *changed, unsigned)
{
	(void)owner, (void)call, (void)changed;
	return NULL;
}

static inline bool
default_awaits_files(void *owner, const struct call *call)
{
	(void)owner, (void)call;
	return false;
}

static inline size_t
default_transport(const struct session *session, char *at, size_t size)
{
	(void)session, (void)at, (void)size;
	return 0;
}

static inline bool
default_room(struct resp_writer *w, size_t need)
{
	(void)need;
	static thread_local uint8_t discarded[RESP_ROOM_MAX];
	w->at = discarded;
	w->end = discarded + sizeof(discarded);
	return true;
}

static inline struct resp_writer *
default_writer(struct session *session)
{
	static const struct resp_sink sink = {default_room, NULL};
	static thread_local struct resp_writer w;
	w = (struct resp_writer){.sink = &sink, .protocol = session->protocol};
	return &w;
}

static inline bool
default_no(struct session *session)
{
	(void)session;
	return false;
}

static inline void
default_publish(void *owner, uint32_t targets, unsigned kind, struct span channel, struct span text)
{
	(void)owner, (void)targets, (void)kind, (void)channel, (void)text;
}

static inline void
default_open_reply(void *owner, struct blocked_client *client)
{
	(void)owner, (void)client;
}

static inline bool
default_migrate(void *owner, const struct call *call, struct transfer *transfer)
{
	(void)owner, (void)call, (void)transfer;
	return false;
}

static inline void
default_replicate(void *owner, struct call *call, struct resp_writer *w)
{
	(void)owner, (void)call;
	resp_error(w, NO_NODE_ERROR);
}

static inline void
default_replica_killed(void *owner, struct session *session)
{
	(void)owner, (void)session;
}

static inline const char *
default_save(void *owner, enum save_how how, bool *later)
{
	(void)owner, (void)how, (void)later;
	return NO_NODE_ERROR;
}

static inline const char *
default_shutdown(void *owner, unsigned words)
{
	(void)owner, (void)words;
	return NO_NODE_ERROR;
}

static inline const char *
default_rewrite_aof(void *owner, bool *later)
{
	(void)owner, (void)later;
	return NO_NODE_ERROR;
}

static inline const char *
default_load_aof(void *owner)
{
	(void)owner;
	return NO_NODE_ERROR;
}

static inline void
default_delay_aof(void *owner, uint64_t us)
{
	(void)owner, (void)us;
}

static inline uint64_t
default_saved_at(const void *owner)
{
	(void)owner;
	return 0;
}

static inline const char *
default_write_file(const struct config *config)
{
	(void)config;
	return NO_NODE_ERROR;
}

static inline const char *
default_read_file(struct config *config)
{
	(void)config;
	return NO_NODE_ERROR;
}

static inline const char *
default_find_folder(char path[CONFIG_TEXT_MAX])
{
	(void)path;
	return NULL;
}

static inline int
default_secret(void *at, size_t size)
{
	(void)at, (void)size;
	return -1;
}

static inline void
default_sleep(uint64_t us)
{
	(void)us;
}
/* NOLINTEND(readability-non-const-parameter) */

static inline struct server_hooks
default_hooks(void)
{
	return (struct server_hooks){
		.lcore = {.count_traffic = default_nothing,
			  .stop_others = default_nothing,
			  .resume_others = default_nothing,
			  .wake_others = default_nothing,
			  .primary_killed = default_nothing,
			  .figures = default_figures,
			  .info = default_info,
			  .memory = default_memory,
			  .await_slot = default_await_slot,
			  .process_events = default_events,
			  .log = default_log,
			  .migrate_inside = default_migrate_inside,
			  .ask_control = default_ask_control,
			  .reconfigure = default_reconfigure,
			  .awaits_files = default_awaits_files},
		.serve = {.reveal = default_nothing,
			  .receive = default_nothing,
			  .transport = default_transport,
			  .writer = default_writer,
			  .owes_reply = default_no,
			  .moves = default_no,
			  .publish = default_publish,
			  .open_reply = default_open_reply,
			  .migrate = default_migrate},
		.repl = {.reset_stats = default_nothing,
			 .replicate = default_replicate,
			 .replica_killed = default_replica_killed},
		.persist = {.save = default_save,
			    .shutdown = default_shutdown,
			    .shutdown_while_busy = default_shutdown,
			    .rewrite_aof = default_rewrite_aof,
			    .load_aof = default_load_aof,
			    .delay_aof = default_delay_aof,
			    .saved_at_s = default_saved_at},
		.process = {.rewrite = default_write_file,
			    .write_aclfile = default_write_file,
			    .read_aclfile = default_read_file,
			    .find_folder = default_find_folder,
			    .fill_secret = default_secret,
			    .sleep_us = default_sleep},
	};
}
