/* tests/sim/node/lcores_batch.c - cases of remote calls that travel in a batch
 * (app/serve/serve_batch.c), and of scatters with several remote calls for one lcore. The clients'
 * home is lcore 2. These cases stop lcores, so redis-server cannot run them;
 * tests/interop/lcores/test_scatter.py compares replies with it. */
#include <stdio.h>
#include <string.h>

#include "tests/sim/node/lcores.h"

#define HOME      2
#define TEXT_MAX  8192
#define GET_BYTES 32 /* at most, with a key of key_of() */

static struct serve *
serve_of(struct host *host, unsigned lcore)
{
	return &host->node.data[lcore - 1]->serve;
}

/* Sends the commands in one piece, each count times: "NAME KEY" with the key of the lcore. */
static void
send_times(struct caller *c, unsigned lcore, const char *const *names, const unsigned *counts)
{
	static char bytes[2 * SCATTER_CALLS_MAX * GET_BYTES];
	const char *key = key_of(lcore);
	size_t len = 0;
	for (unsigned i = 0; names[i] != NULL; i++)
		for (unsigned n = 0; n < counts[i]; n++)
			len += (size_t)snprintf(bytes + len, sizeof(bytes) - len,
						"*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
						strlen(names[i]), names[i], strlen(key), key);
	caller_send(c, bytes, len);
}

static void
send_increments(struct caller *c, unsigned lcore, unsigned count)
{
	send_times(c, lcore, (const char *[]){"INCR", NULL}, &count);
}

static void
hear_increments(struct caller *c, unsigned before, unsigned count)
{
	struct answer answer;
	for (unsigned i = before + 1; i <= before + count; i++) {
		caller_hear(c, &answer);
		expect(answer.kind == ANSWER_NUMBER && answer.number == i, "reply %u is %ld, %s", i,
		       answer.number, answer.text);
	}
}

/* The two clients' commands arrive in one turn of their lcore. */
static void
say_together(struct host *host, struct caller c[2], const char *first, const char *second)
{
	freeze(host, HOME, true);
	caller_say(&c[0], "%s %s", first, key_of(3));
	caller_say(&c[1], "%s %s", second, key_of(3));
	pass(QUICK_US);
	freeze(host, HOME, false);
}

void
clients_share_a_batch_and_keep_their_sessions(struct host *host)
{
	struct caller c[2];
	struct answer answer;
	char text[TEXT_MAX];
	dial(&c[0], host, HOME);
	dial(&c[1], host, HOME);
	caller_ask(&c[1], &answer, "HELLO 3 SETNAME second");
	caller_ask(&c[0], &answer, "CLIENT SETNAME first");
	caller_ask(&c[0], &answer, "CONFIG SET slowlog-log-slower-than 0");
	say_together(host, c, "GET", "HGETALL");
	size_t len = caller_read(&c[0], text, sizeof(text), SOON_US);
	expect(len == 5 && memcmp(text, "$-1\r\n", 5) == 0, "no null of RESP2");
	len = caller_read(&c[1], text, sizeof(text), SOON_US);
	expect(len == 4 && memcmp(text, "%0\r\n", 4) == 0, "no map of RESP3");
	expect(serve_of(host, HOME)->counters.remote_batches == 1, "they did not travel together");
	caller_say(&c[0], "SLOWLOG GET 2");
	pass(SOON_US);
	text[caller_read(&c[0], text, sizeof(text) - 1, SOON_US)] = '\0';
	const char *second = strstr(text, "second");
	expect(second != NULL && strstr(second, "first") != NULL, "SLOWLOG has %s", text);
	caller_say(&c[0], "CLIENT LIST");
	pass(SOON_US);
	text[caller_read(&c[0], text, sizeof(text) - 1, SOON_US)] = '\0';
	expect(strstr(text, "cmd=hgetall") != NULL, "CLIENT LIST has %s", text);
}

void
paused_write_does_not_stop_its_batch(struct host *host)
{
	struct caller c[2];
	struct answer answer;
	dial(&c[0], host, HOME);
	dial(&c[1], host, HOME);
	caller_ask(&c[0], &answer, "CLIENT PAUSE 500 WRITE");
	say_together(host, c, "INCR", "GET");
	caller_hear(&c[1], &answer);
	expect(answer.kind == ANSWER_NULL, "the read has waited, or the write has not");
	expect(serve_of(host, HOME)->counters.remote_batches == 1, "they did not travel together");
	hear_increments(&c[0], 0, 1);
}

void
batches_end_at_their_limit(struct host *host)
{
	struct caller c;
	struct serve *serve = serve_of(host, HOME);
	dial(&c, host, HOME);
	for (unsigned i = 0; i < 2; i++) {
		serve->batching.under_way = SERVE_BATCHES_MAX - 1 + i; /* as if others were */
		send_increments(&c, 3, 2);
		hear_increments(&c, 2 * i, 2);
		expect(serve->counters.remote_batches == 1, "%lu batches",
		       serve->counters.remote_batches);
	}
}

/* First the ring to the serving lcore is full, then the one back. */
void
batches_pass_full_rings(struct host *host)
{
	struct caller c;
	struct serve *serve = serve_of(host, HOME);
	dial(&c, host, HOME);
	freeze(host, 3, true);
	fill_ring(serve->of.mailboxes, HOME, 3);
	send_increments(&c, 3, 2);
	pass(QUICK_US);
	expect(serve->counters.mail_full == 1, "the ring was not full");
	freeze(host, 3, false);
	hear_increments(&c, 0, 2);
	freeze(host, 3, true);
	send_increments(&c, 3, 2);
	pass(QUICK_US);
	freeze(host, HOME, true);
	fill_ring(serve->of.mailboxes, 3, HOME);
	freeze(host, 3, false);
	pass(QUICK_US);
	expect(!STAILQ_EMPTY(&serve_of(host, 3)->batching.done), "the ring back was not full");
	freeze(host, HOME, false);
	hear_increments(&c, 2, 2);
}

/* ---- long scatters ---- */

static struct serve *
open_scattering_client(struct host *host, struct caller *c)
{
	struct answer answer;
	dial(c, host, HOME);
	caller_ask(c, &answer, "CONFIG SET pipeline-order slot");
	serve_of(host, HOME)->of.shares_cores = false; /* else long pipelines run at the barrier */
	return serve_of(host, HOME);
}

/* All of the pipeline has arrived when its lcore begins with it. Its first command is incomplete in
 * the first segment, so that the segments are joined. */
static void
send_one_source(struct host *host, struct caller *c, unsigned count)
{
	char start[GET_BYTES];
	int len = snprintf(start, sizeof(start), "*2\r\n$4\r\nINCR\r\n$%zu\r\n%s\r\n",
			   strlen(key_of(3)), key_of(3));
	caller_send(c, start, 1);
	pass(QUICK_US);
	freeze(host, HOME, true);
	caller_send(c, start + 1, (size_t)len - 1);
	send_increments(c, 3, count - 1);
	pass(QUICK_US);
	freeze(host, HOME, false);
}

void
scatter_ends_at_its_limit_of_commands(struct host *host)
{
	struct caller c;
	const struct serve *serve = open_scattering_client(host, &c);
	for (unsigned past = 0; past < 2; past++) {
		uint64_t before = serve->counters.calls_away;
		freeze(host, 3, true);
		send_one_source(host, &c, SCATTER_CALLS_MAX + past);
		pass(QUICK_US);
		expect(serve->counters.calls_away - before == SCATTER_CALLS_MAX,
		       "%lu commands are under way", serve->counters.calls_away - before);
		freeze(host, 3, false);
		hear_increments(&c, past * SCATTER_CALLS_MAX, SCATTER_CALLS_MAX + past);
	}
}

/* Each command has too many arguments to share a remote call. */
void
scatter_ends_at_its_limit_of_remote_calls(struct host *host)
{
	static char bytes[(SCATTER_REMOTE_CALLS_MAX + 1) * REMOTE_CALL_ARGS_MAX * 8];
	const unsigned items = REMOTE_CALL_ARGS_MAX / 2;
	struct caller c;
	struct answer answer;
	const struct serve *serve = open_scattering_client(host, &c);
	size_t len = 0;
	for (unsigned i = 0; i <= SCATTER_REMOTE_CALLS_MAX; i++) {
		len += (size_t)sprintf(bytes + len, "*%u\r\n$5\r\nRPUSH\r\n$%zu\r\n%s\r\n",
				       items + 2, strlen(key_of(3)), key_of(3));
		for (unsigned n = 0; n < items; n++)
			len += (size_t)sprintf(bytes + len, "$1\r\nx\r\n");
	}
	caller_send(&c, bytes, 1);
	pass(QUICK_US);
	freeze(host, HOME, true);
	freeze(host, 3, true);
	caller_send(&c, bytes + 1, len - 1);
	pass(QUICK_US);
	freeze(host, HOME, false);
	pass(QUICK_US);
	expect(serve->counters.calls_away == SCATTER_REMOTE_CALLS_MAX, "%lu are under way",
	       serve->counters.calls_away);
	freeze(host, 3, false);
	for (unsigned i = 1; i <= SCATTER_REMOTE_CALLS_MAX + 1; i++) {
		caller_hear(&c, &answer);
		expect(answer.number == (int64_t)i * items, "reply %u is %ld", i, answer.number);
	}
}

/* A pause begins while a write and more reads of its key than one remote call has are in the
 * ring. */
static void
pause_a_write_before_reads(struct host *host, struct caller *c, struct caller *admin)
{
	struct answer answer;
	freeze(host, 3, true);
	caller_say(admin, "CLIENT PAUSE 5000 WRITE");
	pass(QUICK_US);
	send_times(c, 3, (const char *[]){"INCR", "GET", NULL},
		   (unsigned[]){1, 2 * CALL_GROUP_MAX});
	pass(QUICK_US);
	freeze(host, 3, false);
	caller_hear(admin, &answer);
	pass(SOON_US);
}

void
reads_stay_behind_a_paused_write(struct host *host)
{
	struct caller c, admin;
	struct answer answer;
	open_scattering_client(host, &c);
	dial(&admin, host, 1);
	pause_a_write_before_reads(host, &c, &admin);
	caller_ask(&admin, &answer, "CLIENT UNPAUSE");
	hear_increments(&c, 0, 1);
	for (unsigned i = 0; i < 2 * CALL_GROUP_MAX; i++) {
		caller_hear(&c, &answer);
		expect(strcmp(answer.text, "1") == 0, "read %u has overtaken the write", i);
	}
}

void
client_of_a_long_scatter_may_leave(struct host *host)
{
	struct caller c, admin;
	const struct serve *serve = open_scattering_client(host, &c);
	dial(&admin, host, 1);
	pause_a_write_before_reads(host, &c, &admin);
	expect(serve->scatters == 1, "no scatter waits");
	leave(&c, &admin, HANGS_UP, 0);
	pass(CLOSE_US);
	expect(serve->scatters == 0, "its reads wait for the end of the pause");
}

/* The write at the head of a scatter is dropped during a pause, because its client has left. More
 * writes of the key are in a batch that the lcore reads only after the pause. */
void
late_batch_leaves_no_gap_in_a_slot(struct host *host)
{
	struct caller c, admin;
	struct answer answer;
	struct mail mails[2];
	const struct serve *serve = open_scattering_client(host, &c);
	struct mailboxes *mailboxes = serve->of.mailboxes;
	dial(&admin, host, 1);
	freeze(host, 3, true);
	caller_say(&admin, "CLIENT PAUSE 5000 WRITE");
	pass(QUICK_US);
	send_one_source(host, &c, 2 * REMOTE_BATCH_CALLS_MAX);
	pass(QUICK_US);
	expect(mail_receive(mailboxes, 3, mails, 2) == 2 && mails[0].kind == MAIL_BATCH &&
		       mails[1].kind == MAIL_BATCH,
	       "the scatter is not in two batches");
	mail_send(mailboxes, HOME, 3, MAIL_BATCH, mails[0].a, mails[0].b);
	freeze(host, 3, false);
	caller_hear(&admin, &answer);
	leave(&c, &admin, HANGS_UP, 0);
	pass(SOON_US);
	caller_ask(&admin, &answer, "CLIENT UNPAUSE");
	pass(SOON_US);
	mail_send(mailboxes, HOME, 3, MAIL_BATCH, mails[1].a, mails[1].b);
	pass(SOON_US);
	expect(serve->scatters == 0, "the scatter has not ended");
	caller_ask(&admin, &answer, "GET %s", key_of(3));
	expect(answer.kind == ANSWER_NULL, "%s later writes have run", answer.text);
}

/* QUIET_REMOTE_CALLS of serve_batch.c. */
void
quiet_lcore_frees_its_spare_remote_calls(struct host *host)
{
	struct caller c;
	struct serve *serve = serve_of(host, HOME);
	dial(&c, host, HOME);
	send_increments(&c, 3, 2);
	hear_increments(&c, 0, 2);
	freeze(host, HOME, true);
	for (unsigned sent = 33; sent >= 32; sent--) {
		serve->batching.sent_at_trim = serve->counters.remote_calls_sent - sent;
		host->node.data[HOME - 1]->tick_at_us = 0;
		one_turn(host, HOME);
		expect((serve->remote_calls.spare_count > 0) == (sent == 33) &&
			       (serve->batching.spare_count > 0) == (sent == 33),
		       "%u spares after %u remote calls", serve->remote_calls.spare_count, sent);
	}
	freeze(host, HOME, false);
}
