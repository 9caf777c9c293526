/* app/db/cmd/scripts/scripting.h - the scripts and functions of one server: when one may start,
 * what its commands may do, and what becomes of their effects.
 *
 *     EVAL  --> text found, or compiled --> script_run() --> interpreter --> its reply
 *     FCALL --> function found -------------^                |  ^
 *                                             redis.call     v  |
 *                                              script_command(): refused, or run as a client's
 *
 * - Rule "Effects are replicated". Replicas get what a script's commands did, as one MULTI ... EXEC
 *   if it is more than one.
 * - Rule "Admitted once". Its commands are checked against the conditions under which it, or its
 *   transaction, was admitted (struct conditions). Once one that writes has been called, none is
 *   refused for the state of the node.
 * - Rule "Scripts at a replica". A script without flags runs at a cluster replica, because it may
 *   only read. If a write is refused there and the script ends with an error, it gets the
 *   redirection of a script that is known to write. The client then repeats it, so this applies
 *   only if it has neither written nor published, and is not part of a transaction.
 * - Rule "Locks of a script". A script begins with the locks of its declared keys. It locks further
 *   slots as it meets them, and keeps all to its end. For a command that needs a barrier, it stops
 *   the other servers from then on. So it is as if it had run alone.
 * - Rule "Undeclared keys". Two such scripts could each wait for a slot that the other holds, so
 *   only one runs at a time: it holds LOCK_ANY_KEY. A script that provably uses only its declared
 *   keys does not need that lock: app/db/script/declared_keys.h.
 * - Texts and libraries are known to all servers at once.
 * - Rule "One state of a library". A function that uses its library's variables is never proven.
 *   All unproven functions run in one interpreter, under LOCK_ANY_KEY: shared_interpreter.h.
 * - Rule "Time in a script". No key expires during a script. For its first 100 ms, time also stands
 *   still for TIME and for TTLs; then it moves on, so that a script which waits for it ends. A long
 *   wait for a lock moves the time of TTLs on too, since Redis would have started the script after
 *   that wait.
 */
#pragma once
#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts.h"
#include "app/db/cmd/scripts/shared_interpreter.h"
#include "app/db/exec/admit/access.h"
#include "app/db/script/library.h"
#include "app/db/script/script_cache.h"
#include "app/db/store/buffer.h"

enum script_kind { SCRIPT_TEXT, SCRIPT_FUNCTION, SCRIPT_KINDS };

/* What is about to run. */
struct script_start {
	enum script_kind kind;
	struct script_source source;
	const char *name;                 /* its SHA-1, or the function's */
	unsigned flags;                   /* enum script_flag */
	_Atomic enum script_reach *reach; /* kept with the text */
};

struct script_run {              /* the one that runs */
	const struct call *call; /* EVAL or FCALL; NULL: none does */
	const struct script_start *start;
	struct resp_writer *writer; /* of its reply */
	bool read_only;             /* it may not write */
	bool wrote;            /* from then on, the node's state refuses none of its commands */
	bool oom_at_start;     /* memory was short when it began, and it may not take more */
	bool has_effects;      /* it has written or published */
	bool needs_primary;    /* a write to our primary's slot was refused */
	uint16_t refused_slot; /* that slot */
	unsigned targets;      /* enum script_target */
	uint64_t began, events_at_us; /* ticks; since then: when others are looked after */
	uint64_t time_us;             /* script_time_us(); 0: not asked yet */
	bool time_is_stale;           /* it has run so long that later commands need a new time */
	int32_t slot; /* all its keys are to be of it; -1: of any, or none was used yet */
};

#define SCRIPTS_RECENT  16u
#define SCRIPT_NOTE_MAX 2048u

struct script_note { /* the call that runs for long, for other lcores: busy.c */
	_Atomic uint32_t version;
	_Atomic uint64_t words[1 + SCRIPT_NOTE_MAX / sizeof(uint64_t)];
};

struct scripting {
	struct server *server;
	_Atomic uint32_t state; /* enum script_state (busy.h); 0: no script runs */
	struct interpreter *interpreters[SCRIPT_KINDS]; /* made when they are needed first */
	struct shared_interpreter shared;
	struct script *recent[SCRIPTS_RECENT];       /* found by their texts, without a digest */
	struct script *recent_names[SCRIPTS_RECENT]; /* found by their digests' texts */
	struct session session;                      /* the client of the script's commands */
	struct buffer reply;                         /* of the last command */
	char denial[ACCESS_TEXT_MAX]; /* the error of the last command that its user may not run */
	struct script_note note;
	uint64_t load_until; /* ticks: deadline of the library that loads; 0: none */
	struct script_run run;
};

/* Creates an interpreter whose host is this server. Returns NULL without memory. */
[[nodiscard]] struct interpreter *
scripting_new_interpreter(struct scripting *s, enum script_kind kind, struct allocator *allocator);
/* Returns this server's own one of that kind. NULL: no memory, and the error has been written. */
struct interpreter *scripting_interpreter(struct scripting *s, enum script_kind kind,
					  struct resp_writer *w);
/* Destroys all servers' interpreters of that kind. Call it inside a barrier. */
void scripting_end_interpreters(struct server_group *group, enum script_kind kind);

/* The texts that EVAL and SCRIPT LOAD have brought; NULL: none yet. */
struct script_cache *scripting_cache(const struct server_group *group);
/* Returns the cache that all servers share, created on first use. NULL: no memory. */
struct script_cache *scripting_open_cache(struct server *server);
/* Returns the script of that text, valid until the next barrier, or NULL if it is not in the
 * cache. */
struct script *scripting_find_text(struct scripting *s, struct span text);
/* Does the same for a SHA-1, as a client gives it. */
struct script *scripting_find_name(struct scripting *s, struct span name);
/* Frees all cached scripts, for SCRIPT FLUSH. Call it inside a barrier. */
void scripting_flush(struct server_group *group);
/* Returns the limit for the scripts of EVAL (script_cache.h "Eviction of scripts"). */
uint64_t scripting_cache_limit(const struct config *config);

/* Runs a script and writes its reply. Its keys and arguments begin at argv[3]. */
void script_run(struct scripting *s, struct call *call, const struct script_start *start,
		uint32_t key_count, struct resp_writer *w);
/* script_command.c: struct script_host.call. */
struct span script_command(void *scripting, const struct span *argv, uint32_t argc,
			   unsigned protocol);
/* script_command.c: struct script_host.redirect, knows and permits. */
bool script_redirect(void *scripting, struct resp_writer *w);
bool script_knows(void *scripting, const struct span *argv, uint32_t argc);
bool script_permits(void *scripting, const struct span *argv, uint32_t argc);
/* script_route.c: struct script_host.uses_declared_keys. */
bool script_uses_declared_keys(void *scripting, const struct command_shape *shape);
