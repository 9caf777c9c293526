/* tests/unit/app/data/migration/test_migration_jobs.c - the table of jobs, and the ranges of Redis.
 * The errors are those of Redis 8.8. */
#include "app/data/migration/job.h"

#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture t;
static struct slot_range parsed[SLOT_COUNT];

START_TEST(redis_ranges_are_sorted_joined_and_checked)
{
	static const char *const rows[][2] = {
		{"7 9 0 0 10 16383", "$11\r\n0-0 7-16383\r\n"},
		{"1 16384", "-ERR Invalid or out of range slot\r\n"},
		{"5 4 x 1", "-ERR Invalid or out of range slot\r\n"},
		{"5 4", "-ERR start slot number 5 is greater than end slot number 4\r\n"},
		{"1 5 3 9", "-ERR Slot 3 specified multiple times\r\n"},
	};
	session_fixture_open(&t, NULL, 0);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct slot_ranges ranges = {.at = parsed};
		session_fixture_identify(&t, rows[i][0]);
		session_fixture_writer(&t);
		if (ranges_parse_redis(t.call.argv, t.call.argc, &ranges, &t.writer))
			ranges_reply(ranges, &t.writer);
		ck_assert_str_eq(session_fixture_reply(&t), rows[i][1]);
	}
	session_fixture_close(&t);
}
END_TEST

static struct job *
add(struct jobs *jobs, enum job_protocol protocol, uint16_t slot)
{
	struct slot_range range = {slot, slot};
	struct job model = {.protocol = protocol, .state = "connecting", .ranges = {&range, 1}};
	memset(model.name, 'a' + slot, JOB_NAME_LEN);
	return jobs_add(jobs, &model, 1000);
}

START_TEST(only_finished_jobs_of_one_protocol_leave_the_history)
{
	struct allocator heap;
	struct jobs jobs;
	struct slot_bitmap map;
	allocator_init_libc(&heap);
	jobs_init(&jobs, &heap);
	struct job *running = add(&jobs, JOB_VALKEY, 0), *other = add(&jobs, JOB_REDIS, 1);
	ck_assert_uint_eq(jobs.tasks_of[1], 1);
	job_end(&jobs, other, JOB_CANCELLED, 2000);
	job_end(&jobs, add(&jobs, JOB_VALKEY, 2), JOB_FAILED, 2000);
	struct job *newest = add(&jobs, JOB_VALKEY, 3);
	job_end(&jobs, newest, JOB_SUCCEEDED, 2000);
	ck_assert_str_eq(other->state, "canceled");
	ck_assert_uint_eq(jobs.running[JOB_VALKEY][JOB_EXPORT], 1);
	ck_assert_uint_eq(jobs.tasks_of[0] + jobs.tasks_of[1], 0);
	jobs_slots(&jobs, JOB_EXPORT, &map);
	ck_assert_uint_eq(map.bytes[0], 1);
	jobs_limit(&jobs, JOB_VALKEY, 2);
	ck_assert(TAILQ_FIRST(&jobs.list) == newest && TAILQ_NEXT(newest, link) == other);
	jobs_limit(&jobs, JOB_VALKEY, 0);
	ck_assert(TAILQ_FIRST(&jobs.list) == other && TAILQ_NEXT(other, link) == running);
	jobs_free(&jobs);
	ck_assert_uint_eq(heap.used, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("migration_jobs", redis_ranges_are_sorted_joined_and_checked,
			 only_finished_jobs_of_one_protocol_leave_the_history);
}
