/* app/node/requests/busy.c - clients while a script runs for longer than busy-reply-threshold.
 *
 * The lcore whose script it is calls serve_while_busy() and serve_refuse_mail() from within the
 * script. So does a script that waits for a slot or the barrier, while another lcore's script is
 * the long one. Requests take their usual way, but without the group, and admit.c lets only those
 * run that cannot disturb a command that is half done.
 */
#include "app/node/requests/connections.h"
#include "app/node/requests/deliver.h"
#include "app/node/requests/gather.h"
#include "app/node/requests/input.h"
#include "app/node/requests/park.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/route.h"
#include "app/node/requests/serve.h"

bool
serve_refuse_mail(struct serve *serve, const struct mail *mail)
{
	struct waiter *waiter = (struct waiter *)(uintptr_t)mail->a;
	if (mail->kind != MAIL_CALLS && mail->kind != MAIL_REPLIES)
		return false;
	serve->inside_script = true;
	if (waiter->gathers) {
		serve_drop_gathered(serve, waiter);
		waiter->gathers = false;
		waiter->postponed = VERDICT_SCRIPT;
		serve_return_unanswered(serve, waiter);
	} else {
		serve_mail(serve, mail);
	}
	serve->inside_script = false;
	return true;
}

/* The events of links, and of clients with a command under way, wait for the end of the script. */
static bool
keeps_events(const struct conn_head *head)
{
	const struct client *client = head->user;
	if (head->is_link || (head->events & CONN_ACCEPTED))
		return head->is_link;
	return client == NULL || client->in_group || client->waiter != NULL;
}

/* A blocked client that has left must not pop what the script pushes. */
static void
note_leaving(struct serve *serve, const struct conn_head *head)
{
	if (head->is_link || !(head->events & (CONN_PEER_DONE | CONN_END)))
		return;
	const struct client *client = head->user;
	if (client != NULL && client->waiter != NULL)
		serve_leave(serve, client->waiter);
}

void
serve_while_busy(struct serve *serve, uint64_t now_us)
{
	struct conn *conn, *first_kept = NULL;
	serve->inside_script = true;
	serve_refuse_acting(serve);
	serve_return_acted(serve); /* also what has run just before the script */
	serve_retry_parked(serve, now_us, serve_retry_alone);
	serve_end_inside_script(serve, now_us);
	while ((conn = stack_next_ready(serve->of.stack)) != NULL) {
		bool seen = conn == first_kept;
		if (!seen && !keeps_events(conn_head(conn))) {
			serve_conn(serve, conn, now_us);
			serve_end_inside_script(serve, now_us);
			continue;
		}
		note_leaving(serve, conn_head(conn));
		conn_remind(conn);
		if (seen)
			break;
		first_kept = first_kept != NULL ? first_kept : conn;
	}
	serve->inside_script = false;
}
