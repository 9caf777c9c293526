/* app/sys/threads/crash.c - the handler of fatal signals, and the start of the reporter. */
#include "app/sys/threads/crash.h"

#include <execinfo.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "app/sys/threads/folder.h"
#include "app/sys/threads/libc_clone.h"

#define SIGNAL_STACK_BYTES   (64u << 10)
#define REPORTER_STACK_BYTES (256u << 10)
#define REPORTER_S           5    /* after which a reporter that is blocked ends */
#define REPORT_WAIT_MS       200  /* for the reporter, where no keeper speeds up the failover */
#define SECOND_CRASH_MS      1000 /* another thread leaves this time to the first that crashed */

struct crash_state {
	void (*report)(const struct crash *crash);
	struct sigaction before[NSIG];
	atomic_bool enabled, crashed;
	atomic_int keeper_fd; /* 0: there is no keeper */
	bool ends_helpers;    /* the keeper and the reporter end with the node */
	struct crash crash;
	alignas(64) char stack[REPORTER_STACK_BYTES];
};

struct crash_thread {
	const char *const *command;
	struct failed_assertion assertion;
	atomic_bool unwinds;
	sigjmp_buf unwinding_failed;
	alignas(64) char stack[SIGNAL_STACK_BYTES];
};

static struct crash_state *
crash_state(void)
{
	static struct crash_state state;
	return &state;
}

static struct crash_thread *
this_thread(void)
{
	static thread_local struct crash_thread thread;
	return &thread;
}

/* Ends the process if the log blocks. */
static void
report_with_deadline(const struct crash_state *state)
{
	sigset_t alarm_only;
	sigemptyset(&alarm_only);
	sigaddset(&alarm_only, SIGALRM);
	signal(SIGALRM, SIG_DFL);
	alarm(REPORTER_S);
	pthread_sigmask(SIG_UNBLOCK, &alarm_only, NULL);
	state->report(&state->crash);
	alarm(0);
}

/* The reporter has copies of the node's descriptors, which would keep its sockets and locks. */
static int
run_reporter(void *state)
{
	cpu_set_t all;
	memset(&all, 0xff, sizeof(all));
	folder_close_all_but_first();
	sched_setaffinity(0, sizeof(all), &all);
	setrlimit(RLIMIT_CORE, &(struct rlimit){0});
	report_with_deadline(state);
	return 0;
}

/* A backtrace begins here if the address of a call was bad. */
static void
bad_function_pointer(void)
{
}

static void *
program_counter(ucontext_t *context)
{
#ifdef __aarch64__
	return &context->uc_mcontext.pc;
#else
	return &context->uc_mcontext.gregs[REG_RIP];
#endif
}

/* A damaged stack makes the unwinder fault. The frames up to there are kept. */
static void
collect_frames(struct crash *crash, ucontext_t *context)
{
	void (*stand_in)(void) = bad_function_pointer;
	void *pc;
	memcpy(&pc, program_counter(context), sizeof(pc));
	if (crash->signal == SIGSEGV && pc == crash->address)
		memcpy(program_counter(context), &stand_in, sizeof(stand_in));
	sigset_t faults, before;
	sigemptyset(&faults);
	sigaddset(&faults, SIGSEGV);
	sigaddset(&faults, SIGBUS);
	pthread_sigmask(SIG_UNBLOCK, &faults, &before);
	if (sigsetjmp(this_thread()->unwinding_failed, 0) == 0) {
		this_thread()->unwinds = true;
		backtrace(crash->frames, CRASH_FRAMES_MAX);
	}
	this_thread()->unwinds = false;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	memcpy(program_counter(context), &pc, sizeof(pc));
}

static void
start_report(struct crash_state *state, ucontext_t *context)
{
	int reporter = -1;
	collect_frames(&state->crash, context);
	libc_clone(run_reporter, state->stack + sizeof(state->stack), CLONE_VM | CLONE_PIDFD, state,
		   &reporter);
	if (reporter < 0) /* the limit of processes or open files is reached */
		report_with_deadline(state);
	else if (state->keeper_fd == 0 || state->ends_helpers)
		poll(&(struct pollfd){.fd = reporter, .events = POLLIN}, 1, REPORT_WAIT_MS);
}

static void
record(struct crash_state *state, const siginfo_t *info, ucontext_t *context, void *handler_return)
{
	const struct crash_thread *thread = this_thread();
	struct crash *crash = &state->crash;
	if (atomic_exchange(&state->crashed, true)) {
		poll(NULL, 0, SECOND_CRASH_MS);
		return;
	}
	if (state->keeper_fd != 0)
		eventfd_write(state->keeper_fd, 1);
	crash->thread_id = gettid();
	prctl(PR_GET_NAME, crash->thread);
	crash->signal = info->si_signo;
	crash->code = info->si_code;
	crash->address = info->si_addr;
	crash->sender = info->si_pid;
	crash->command = thread->command != NULL ? *thread->command : NULL;
	crash->assertion = thread->assertion;
	crash->in_full = state->enabled;
	crash->handler_return = handler_return;
	if (crash->in_full || crash->assertion.file != NULL)
		start_report(state, context);
}

/* A fault happens again after the return, so that the core or a sanitizer shows its place. */
static void
on_fatal_signal(int number, siginfo_t *info, void *context)
{
	struct crash_state *state = crash_state();
	if (this_thread()->unwinds)
		siglongjmp(this_thread()->unwinding_failed, 1);
	/* The keeper inherits this handler. A sanitizer may abort after its own report. */
	if (getpid() == state->crash.pid && gettid() != state->crash.thread_id)
		record(state, info, context, __builtin_return_address(0));
	folder_enter_for_core();
	sigaction(number, &state->before[number], NULL);
	bool is_fault =
		number == SIGSEGV || number == SIGBUS || number == SIGILL || number == SIGFPE;
	if (!is_fault || info->si_code <= 0)
		raise(number);
}

static void
note_assertion(const struct failed_assertion *failed)
{
	this_thread()->assertion = *failed;
}

/* The end of process 1 ends its PID namespace. Before Linux 5.16, a signal that can dump a core
 * ends all processes that share the memory. */
static bool
crash_ends_helpers(void)
{
	struct utsname system;
	return getpid() == 1 || uname(&system) < 0 || strverscmp(system.release, "5.16") < 0;
}

void
crash_install(void (*report)(const struct crash *crash))
{
	static const int fatal[] = {SIGSEGV, SIGBUS, SIGILL,  SIGFPE, SIGABRT,
				    SIGQUIT, SIGSYS, SIGTRAP, SIGXCPU};
	struct crash_state *state = crash_state();
	struct sigaction action = {.sa_sigaction = on_fatal_signal,
				   .sa_flags = SA_SIGINFO | SA_ONSTACK};
	void *frame;
#ifdef __SANITIZE_THREAD__
	return; /* it would take the reporter for the thread that crashed */
#endif
	backtrace(&frame, 1); /* the first call loads a library, which a handler must not do */
	sigfillset(&action.sa_mask);
	state->report = report;
	state->crash.pid = getpid();
	state->ends_helpers = crash_ends_helpers();
	crash_prepare_thread(NULL);
	for (size_t i = 0; i < countof(fatal); i++) {
		struct sigaction *before = &state->before[fatal[i]];
		if (sigaction(fatal[i], NULL, before) == 0 && before->sa_handler != SIG_IGN)
			sigaction(fatal[i], &action, NULL);
	}
	assert_set_reporter(note_assertion);
}

void
crash_log_enable(bool enabled)
{
	crash_state()->enabled = enabled;
}

void
crash_set_keeper(int fd)
{
	crash_state()->keeper_fd = fd;
}

void
crash_prepare_thread(const char *const *command)
{
	struct crash_thread *thread = this_thread();
	stack_t before;
	thread->command = command;
	/* AddressSanitizer has installed a stack of its own. */
	if (sigaltstack(NULL, &before) == 0 && (before.ss_flags & SS_DISABLE))
		sigaltstack(&(stack_t){.ss_sp = thread->stack, .ss_size = sizeof(thread->stack)},
			    NULL);
}
