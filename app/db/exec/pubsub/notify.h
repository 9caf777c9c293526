/* app/db/exec/pubsub/notify.h - keyspace notifications: what happened to a key, as messages to
 * __keyspace@DB__:KEY and __keyevent@DB__:EVENT, where DB is the selected database.
 *
 *     call_run() --notify_begin()--> the handler runs; the keyspace says which keys it changes
 *         --notify_end()--> events
 *     a key whose time is over, or that is evicted --notify_key()--> its event, at once
 *
 * - Events follow from the command and from what became of its keys, by its row in the command
 *   table: handlers send none, except for times of hash fields and for streams (notify_done()),
 *   and for a key that MOVE or COPY takes to another database.
 * - They stay on this node, as in Redis.
 *
 * Without memory an event is lost. With notify-keyspace-events "", the cost is one branch per
 * command.
 */
#pragma once
#include <stdint.h>

#include "app/db/config/notify_classes.h"
#include "proto/base/span.h"

struct call;
struct notice;
struct server;

struct notices {          /* the keys that the running command has changed */
	uint32_t classes; /* enum notify_class; 0: off */
	bool open;        /* a command runs that may have events */
	uint32_t db;      /* the command's; changes in other databases are not noted */
	struct notice *first, *last;
	uint32_t count;
	/* A hash table of the notices, for a command with many keys. */
	struct notice **table;
	uint32_t table_size; /* a power of two; 0: there is none */
};

/* Call these before and after a handler. notify_end() publishes the call's events. */
void notify_begin(struct server *server, const struct call *call);
void notify_end(struct server *server, const struct call *call);
/* Applies the current value of notify-keyspace-events. */
void notify_config_changed(struct server *server);
/* Reports an expired key that is about to be deleted. */
void notify_expired(struct server *server, struct span key);
/*
 * Reports expired hash fields. gone: the key was deleted with them. class is NOTIFY_HASH if a
 * command deleted them, else NOTIFY_EXPIRED.
 */
void notify_fields_expired(struct server *server, enum notify_class class, struct span key,
			   bool gone);
/* A handler reports these with notify_done(), where neither its row nor the key shows what it did.
 * Events are published in this order. */
enum notify_done {
	DONE_HSET = 1,
	DONE_HEXPIRE = 2,
	DONE_HEXPIRED = 4,
	DONE_XADD = 8,
	DONE_XTRIM = 16,
	DONE_XDEL = 32,
	DONE_XSETID = 64,
	DONE_XGROUP_CREATE = 128,
	DONE_XGROUP_SETID = 256,
	DONE_XGROUP_DESTROY = 512,
	DONE_XGROUP_CREATECONSUMER = 1024,
	DONE_XGROUP_DELCONSUMER = 2048,
	DONE_INCRBY = 4096,
	DONE_INCRBYFLOAT = 8192,
	DONE_EXPIRE = 16384,
	DONE_PERSIST = 32768,
};
void notify_done(struct server *server, struct span key, unsigned what);
/* Counts a write by a command that may name a key twice, so that each write gets an event. */
void notify_count_write(struct server *server, struct span key);
/* Notes a change of a key, right before or after it happens. */
void notify_note(struct server *server, struct span name);
/* Sets *key to the key that a message of such a channel is about. Returns false for any other
 * channel. */
bool notify_key_of_message(struct span channel, struct span text, struct span *key);
/* Publishes an event that is not a command's own, such as "expired" or "evicted". */
void notify_key(struct server *server, enum notify_class class, const char *event, struct span key);
