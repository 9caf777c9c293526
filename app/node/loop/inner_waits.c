/* app/node/loop/inner_waits.c - polls until a MIGRATE's target or the control lcore has
 * answered. */
#include "app/node/loop/inner_waits.h"

#include "app/db/exec/handler.h"
#include "app/node/loop/data.h"
#include "app/node/requests/post.h"
#include "app/sys/threads/ipc/relax.h"

static uint64_t
let_time_pass(void *data_lcore)
{
	struct data_lcore *d = data_lcore;
	if (d->idle_mode == IDLE_ADAPTIVE)
		relax_sleep_briefly();
	else
		relax(0);
	data_process_events(d, false);
	return clock_now_us(d->clock);
}

unsigned
inner_migrate(void *data_lcore, struct transfer *transfer)
{
	struct data_lcore *d = data_lcore;
	return migrate_inside(&d->serve, transfer, let_time_pass, d);
}

void
inner_ask_control(void *data_lcore, const struct call *call, struct resp_writer *w)
{
	struct data_lcore *d = data_lcore;
	struct waiter *waiter = waiter_create(d->allocator, call->argc);
	atomic_bool answered = false;
	if (waiter == NULL) {
		reply_out_of_memory(w);
		return;
	}
	session_stand_in(&waiter->session, session_origin(call->session));
	waiter->session.protocol = w->protocol;
	waiter_add(waiter, call);
	while (!mail_send(d->mailboxes, d->index, 0, MAIL_CALLS, (uintptr_t)waiter,
			  (uintptr_t)&answered))
		let_time_pass(d);
	while (!atomic_load_explicit(&answered, memory_order_acquire))
		let_time_pass(d);
	resp_raw(w, (struct span){waiter->bytes, waiter->inline_len});
	for (const struct remote_part *part = waiter->parts.first; part != NULL; part = part->next)
		resp_raw(w, part->bytes);
	w->failed |= waiter->writer.failed;
	w->errors += waiter->writer.errors;
	w->error = waiter->writer.errors > 0 ? waiter->writer.error : w->error;
	serve_drop_parts(&d->serve, &waiter->parts);
	waiter_free(d->allocator, waiter);
}
