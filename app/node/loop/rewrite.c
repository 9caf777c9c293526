/* app/node/loop/rewrite.c - a queue of waiters, which rewrite the file one after the other. */
#include "app/node/loop/rewrite.h"

#include <errno.h>
#include <string.h>

#include <rte_errno.h>

#include "app/db/exec/clients/users.h"
#include "app/sys/threads/log.h"

static bool
saves_users(const struct waiter *p)
{
	return call_is(&p->calls[0], "acl");
}

/* CONFIG REWRITE does not pass through call_execute() here, so this does what it does around a
 * command. */
static void
answer(struct rewrite *r, struct waiter *p, const char *error)
{
	struct session *session = p->calls[0].session;
	bool silent = (session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT)) != 0;
	struct resp_writer bin = {.sink = &call_nowhere, .protocol = session->protocol};
	waiter_open(p, 0, &r->allocator);
	struct resp_writer *w = silent ? &bin : &p->writer;
	session->commands++;
	session->last_command = call_name(&p->calls[0]);
	session->flags &= ~(uint32_t)(SESSION_REPLY_SKIP_NEXT | SESSION_ASKING);
	if (error == NULL)
		resp_simple(w, "OK");
	else if (saves_users(p))
		resp_error(w, ERROR_ACL_SAVE);
	else
		resp_errorf(w, "ERR Rewriting config file: %s", error);
	p->failed = error != NULL;
	waiter_close(p);
	p->to = p->home;
	STAILQ_INSERT_TAIL(&r->answered, p, link);
}

static void
log_result(bool users, const char *error)
{
	const char *command = users ? "ACL SAVE" : "CONFIG REWRITE";
	if (error == NULL)
		log_warning("%s executed with success.", command);
	else
		log_warning("%s failed: %s", command, error);
}

static struct config_file_job
job_for(bool users, const struct config *config)
{
	return (struct config_file_job){.job.run = users ? config_file_save_users : config_file_run,
					.config = config};
}

static const char *
error_of(const struct config_file_job *job)
{
	return job->job.result == 0 ? NULL : job->error;
}

static const char *
run_now(bool users, const struct config *config)
{
	struct config_file_job job = job_for(users, config);
	job.job.run(&job.job);
	log_result(users, error_of(&job));
	return job.job.result == 0 ? NULL : rte_strerror(-job.job.result);
}

const char *
rewrite_now(const struct config *config)
{
	return run_now(false, config);
}

const char *
rewrite_aclfile_now(const struct config *config)
{
	return run_now(true, config);
}

static void
finish(struct rewrite *r, const char *error)
{
	struct waiter *p = STAILQ_FIRST(&r->waiting);
	STAILQ_REMOVE_HEAD(&r->waiting, link);
	r->under_way = false;
	log_result(saves_users(p), error);
	answer(r, p, error);
}

static void
begin(struct rewrite *r)
{
	struct waiter *p = STAILQ_FIRST(&r->waiting);
	if (r->under_way || p == NULL)
		return;
	r->job = job_for(saves_users(p), p->config);
	r->under_way = p->config != NULL && disk_submit(r->disk, &r->job.job);
	if (p->config == NULL) /* the asking lcore had no memory for its copy */
		finish(r, rte_strerror(ENOMEM));
}

bool
rewrite_mail(struct rewrite *rewrite, const struct mail *mail)
{
	struct waiter *p = (struct waiter *)(uintptr_t)mail->a;
	if (mail->kind != MAIL_CALLS || p->calls[0].route != ROUTE_REWRITE)
		return false;
	STAILQ_INSERT_TAIL(&rewrite->waiting, p, link);
	return true;
}

void
rewrite_turn(struct rewrite *rewrite)
{
	struct waiter *p;
	if (rewrite->disk == NULL)
		return;
	if (disk_done(rewrite->disk) != NULL)
		finish(rewrite, error_of(&rewrite->job));
	begin(rewrite);
	while ((p = STAILQ_FIRST(&rewrite->answered)) != NULL) {
		STAILQ_REMOVE_HEAD(&rewrite->answered, link); /* once sent, home may free it */
		if (!mail_send(rewrite->mailboxes, 0, p->home, MAIL_REPLIES, (uintptr_t)p, 0)) {
			STAILQ_INSERT_HEAD(&rewrite->answered, p, link);
			return;
		}
	}
}

bool
rewrite_waiting(const struct rewrite *rewrite)
{
	return rewrite->disk != NULL &&
	       (disk_waiting(rewrite->disk) || !STAILQ_EMPTY(&rewrite->answered) ||
		(!rewrite->under_way && !STAILQ_EMPTY(&rewrite->waiting)));
}

bool
rewrite_open(struct rewrite *rewrite, const struct config *config, struct mailboxes *mailboxes,
	     struct idle *waker)
{
	memset(rewrite, 0, sizeof(*rewrite));
	STAILQ_INIT(&rewrite->waiting);
	STAILQ_INIT(&rewrite->answered);
	rewrite->mailboxes = mailboxes;
	allocator_init_libc(&rewrite->allocator);
	if (config->file[0] == '\0' && config->aclfile[0] == '\0')
		return true;
	rewrite->disk = disk_create(waker, false);
	return rewrite->disk != NULL;
}

void
rewrite_close(struct rewrite *rewrite)
{
	if (rewrite->disk != NULL)
		disk_destroy(rewrite->disk);
}
