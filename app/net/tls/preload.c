/* app/net/tls/preload.c - a worker with one job, which frees the last result and reads the next. */
#include "app/net/tls/preload.h"

#include <stdio.h>
#include <string.h>

#define KEPT_US 500000 /* the command may have been refused, or its client killed */

static void
run(void *owner, void *)
{
	struct tls_preload *p = owner;
	const struct tls_source source = {&p->tls, p->dir, p->verifies_nodes};
	tls_loaded_free(&p->loaded);
	p->is_usable = p->is_wanted && tls_read_files(&source, &p->loaded, p->error);
	explicit_bzero(&p->tls, sizeof(p->tls)); /* it has the passphrases */
}

void
tls_preload_init(struct tls_preload *p)
{
	*p = (struct tls_preload){
		.lock = PTHREAD_MUTEX_INITIALIZER,
		.worker = {.run = run, .owner = p, .jobs_max = 1, .background = true}};
}

void
tls_preload_free(struct tls_preload *p)
{
	worker_stop(&p->worker);
	if (p->is_wanted)
		tls_loaded_free(&p->loaded);
}

static bool
has_job(struct tls_preload *p, uint64_t now_us)
{
	if (worker_collect(&p->worker) != NULL)
		p->kept_until_us = p->is_wanted ? now_us + KEPT_US : 0;
	return !worker_has_room(&p->worker);
}

static bool
was_read_for(const struct tls_preload *p, const struct tls_asker *asker)
{
	return p->is_wanted && memcmp(&p->asker, asker, sizeof(*asker)) == 0;
}

bool
tls_preload_is_busy(struct tls_preload *p, uint64_t now_us)
{
	if (pthread_mutex_trylock(&p->lock) != 0)
		return true;
	bool is_busy = has_job(p, now_us);
	pthread_mutex_unlock(&p->lock);
	return is_busy;
}

/* Returns false if there is no thread. */
static bool
begin(struct tls_preload *p, const struct tls_asker *asker, const struct tls_source *source)
{
	if (!p->worker.started && worker_start(&p->worker, "tls-files") < 0)
		return false;
	p->asker = *asker;
	p->is_wanted = true;
	p->tls = *source->tls;
	p->verifies_nodes = source->verifies_nodes;
	snprintf(p->dir, sizeof(p->dir), "%s", source->dir);
	worker_submit(&p->worker, p);
	return true;
}

bool
tls_preload_waits(struct tls_preload *p, const struct tls_asker *asker,
		  const struct tls_source *source, uint64_t now_us)
{
	if (pthread_mutex_trylock(&p->lock) != 0)
		return true;
	bool waits = has_job(p, now_us);
	if (!waits && !was_read_for(p, asker))
		waits = (p->asker.client_id != asker->client_id && now_us < p->kept_until_us) ||
			begin(p, asker, source);
	pthread_mutex_unlock(&p->lock);
	return waits;
}

bool
tls_preload_finish(struct tls_preload *p, const struct tls_asker *asker,
		   struct tls_context *context, const struct tls_source *source,
		   char error[TLS_ERROR_MAX])
{
	if (!worker_has_room(&p->worker) || !was_read_for(p, asker) ||
	    strcmp(p->dir, source->dir) != 0)
		return tls_context_load(context, source, error);
	bool is_usable = p->is_usable;
	if (is_usable)
		tls_context_install(context, source, &p->loaded);
	else
		memcpy(error, p->error, TLS_ERROR_MAX);
	p->is_wanted = false;
	worker_submit(&p->worker, p);
	return is_usable;
}
