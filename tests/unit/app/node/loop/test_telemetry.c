/* tests/unit/app/node/loop/test_telemetry.c - an answer for DPDK's tools that is being made at the
 * end.
 *
 * The functions of rte_telemetry.h that app/node/loop/telemetry.c calls are here: so its callbacks
 * can be called, and lose their core in between.
 */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rte_telemetry.h>

#include "app/node/loop/node.h"
#include "app/sys/process/dpdk_compat.h"
#include "tests/unit/runner.h"

#define CALLBACKS_MAX 8
#define LATE_US       50000

struct rte_tel_data {
	uint64_t busy_cycles; /* what was told last */
	unsigned fields;
};

static struct {
	const char *command;
	telemetry_cb tell;
} callbacks[CALLBACKS_MAX];
static unsigned callback_count;
static _Atomic bool pauses, is_inside, has_answered;

int
rte_telemetry_register_cmd(const char *command, telemetry_cb tell, const char *help)
{
	(void)help;
	if (strncmp(command, "/pollis/", 8) != 0)
		return 0; /* the libraries', before main() */
	ck_assert(callback_count < CALLBACKS_MAX);
	callbacks[callback_count].command = command;
	callbacks[callback_count++].tell = tell;
	return 0;
}

int
rte_tel_data_start_dict(struct rte_tel_data *d)
{
	memset(d, 0, sizeof(*d));
	if (!atomic_load(&pauses))
		return 0;
	atomic_store(&is_inside, true);
	usleep(LATE_US); /* another thread has the core */
	return 0;
}

int
rte_tel_data_start_array(struct rte_tel_data *d, enum rte_tel_value_type type)
{
	(void)type;
	return rte_tel_data_start_dict(d);
}

int
rte_tel_data_add_array_string(struct rte_tel_data *d, const char *text)
{
	(void)text;
	d->fields++;
	return 0;
}

int
rte_tel_data_add_dict_string(struct rte_tel_data *d, const char *name, const char *value)
{
	(void)name, (void)value;
	d->fields++;
	return 0;
}

int
rte_tel_data_add_dict_uint(struct rte_tel_data *d, const char *name, uint64_t value)
{
	if (strcmp(name, "busy_cycles") == 0)
		d->busy_cycles = value;
	d->fields++;
	return 0;
}

struct rte_tel_data *
rte_tel_data_alloc(void)
{
	return calloc(1, sizeof(struct rte_tel_data));
}

int
rte_tel_data_add_dict_container(struct rte_tel_data *d, const char *name, struct rte_tel_data *one,
				int keep)
{
	ck_assert_int_eq(keep, 0);
	ck_assert(strncmp(name, "lcore", 5) == 0);
	d->busy_cycles += one->busy_cycles;
	d->fields++;
	free(one);
	return 0;
}

static telemetry_cb
callback_of(const char *command)
{
	for (unsigned i = 0; i < callback_count; i++)
		if (strcmp(callbacks[i].command, command) == 0)
			return callbacks[i].tell;
	ck_abort_msg("no command %s", command);
	return NULL;
}

static void *
ask(void *answer)
{
	callback_of("/pollis/lcores")("/pollis/lcores", NULL, answer);
	atomic_store(&has_answered, true);
	return NULL;
}

START_TEST(the_node_stays_until_an_answer_is_made)
{
	struct local_node *node = calloc(1, sizeof(*node));
	struct data_lcore *lcore = aligned_alloc(64, (sizeof(*lcore) + 63) / 64 * 64);
	struct rte_tel_data answer;
	struct port port = {};
	pthread_t asks;
	memset(lcore, 0, sizeof(*lcore));
	atomic_store(&lcore->counters.busy_cycles, 7);
	node->port = node->wire.port = &port;
	node->data_count = 1;
	node->data[0] = lcore;
	ck_assert_int_eq(telemetry_open(node), 0);
	atomic_store(&pauses, true);
	ck_assert_int_eq(pthread_create(&asks, NULL, ask, &answer), 0);
	while (!atomic_load(&is_inside))
		usleep(100);
	telemetry_close();
	ck_assert_msg(atomic_load(&has_answered), "an answer is still being made");
	memset(lcore, 0xff, sizeof(*lcore)); /* as node_destroy() */
	free(lcore);
	free(node);
	ck_assert_int_eq(pthread_join(asks, NULL), 0);
	ck_assert_uint_eq(answer.fields, 1);
	ck_assert_uint_eq(answer.busy_cycles, 7);
	ask(&answer);
	ck_assert_uint_eq(answer.fields, 0); /* there is no node any more */
}
END_TEST

int
main(void)
{
	return RUN_CASES("telemetry", the_node_stays_until_an_answer_is_made);
}
