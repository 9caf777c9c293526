/* app/net/tls/preload.h - reads the certificates for a CONFIG SET on a helper thread, while that
 * command waits and the lcores serve other clients. The thread also frees the replaced ones.
 *
 * Files are read for one command at a time, and no other command uses the result. Any data lcore
 * may call these functions.
 */
#pragma once
#include "app/net/tls/context.h"
#include "app/sys/threads/worker.h"

/* This names a command, and the configuration that it changes. */
struct tls_asker {
	uint64_t client_id, command, tls_version;
};

struct tls_preload {
	pthread_mutex_t lock;
	struct worker worker;
	uint64_t kept_until_us; /* after that, another command may discard the result */
	/* The rest belongs to the thread while it has a job. */
	struct tls_asker asker;
	bool is_wanted, is_usable;
	struct tls_values tls;
	char dir[PATH_MAX];
	bool verifies_nodes;
	struct tls_loaded loaded;
	char error[TLS_ERROR_MAX];
};

void tls_preload_init(struct tls_preload *p);
void tls_preload_free(struct tls_preload *p);
/* Returns whether the thread is at work, so that tls_preload_waits() would return true. */
bool tls_preload_is_busy(struct tls_preload *p, uint64_t now_us);
/* Begins to read the files if it can. Returns whether the command should wait, and ask again. */
bool tls_preload_waits(struct tls_preload *p, const struct tls_asker *asker,
		       const struct tls_source *source, uint64_t now_us);
/* Works as tls_context_load(), but is quick if the files have been read for this command. Call it
 * inside a barrier. */
bool tls_preload_finish(struct tls_preload *p, const struct tls_asker *asker,
			struct tls_context *context, const struct tls_source *source,
			char error[TLS_ERROR_MAX]);
