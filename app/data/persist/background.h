/* app/data/persist/background.h - the row of a background job on the data lcores.
 *
 * A job has one row: in jobs[] of persist.c if it takes a struct persist_lcore, else in that of
 * repl.c. Each column may be left out. The jobs of a table are called in the order of their rows.
 */
#pragma once
#include <stdcountof.h>
#include <stdint.h>

constexpr uint64_t JOB_WATCH_US = 100000;
constexpr uint64_t JOB_IDLE_US = 900000; /* watch_at_us plus this wakes an lcore once a second */

/* The steps of a barrier, in their order. repl_act() gives the reasons. */
enum barrier_step : uint8_t {
	STEP_KEEP,     /* before any key is deleted */
	STEP_SIGNAL,   /* also while the files are loaded, like the step before */
	STEP_LOAD,     /* only then */
	STEP_OLD_ROLE, /* before a change of role */
	STEP_NEW_ROLE, /* after it */
	STEP_SNAPSHOT, /* the history is final */
};

/* clang-format off */
#define JOB_COLUMNS(state)                                                                         \
	bool on_each_lcore;                 /* otherwise only data lcore 1 runs the job */         \
	void (*begin)(state *);             /* each turn, before watch and turn */                 \
	void (*watch)(state *);             /* every JOB_WATCH_US while the lcore is awake */      \
	bool (*turn)(state *);              /* each turn; true keeps the lcore awake */            \
	uint64_t (*next_at)(const state *); /* when to wake, in monotonic us, or UINT64_MAX */     \
	bool (*has_work)(const state *);    /* asked before the lcore sleeps; true prevents it */  \
	struct {                                                                                   \
		enum barrier_step step;                                                            \
		bool (*wants)(const state *); /* asked each turn, and again at the step */         \
		void (*act)(state *);         /* called at the step if wants is still true */      \
	} barrier;                                                                                 \
	bool acts_always                    /* act is called even if wants is false */

/* Runs a statement for each row, named job, that lcore l runs and that has the column. GCC unrolls
 * a loop only after inlining, so with a loop each turn would pay for a call to each idle job. */
#define EACH_JOB(table, l, ...) do {                                                               \
	static_assert(countof(table) <= 16, "add a JOB_FOUR() to EACH_JOB()");                     \
	const bool is_first = (l)->self == 1;                                                      \
	JOB_FOUR(0, table, __VA_ARGS__) JOB_FOUR(4, table, __VA_ARGS__)                            \
	JOB_FOUR(8, table, __VA_ARGS__) JOB_FOUR(12, table, __VA_ARGS__) } while (0)
#define JOB_FOUR(i, ...) JOB_ONE(i, __VA_ARGS__) JOB_ONE((i) + 1, __VA_ARGS__)                     \
	JOB_ONE((i) + 2, __VA_ARGS__) JOB_ONE((i) + 3, __VA_ARGS__)
#define JOB_ONE(i, table, column, ...) if ((i) < (int)countof(table)) {                            \
	const typeof(*(table)) *job = &(table)[(i) % countof(table)];                              \
	if (job->column != nullptr && (job->on_each_lcore || is_first)) __VA_ARGS__; }
#define JOBS_ACT(table, l, now) EACH_JOB(table, l, barrier.act, if (job->barrier.step == (now) &&  \
	(job->acts_always || job->barrier.wants(l))) job->barrier.act(l))
/* clang-format on */
