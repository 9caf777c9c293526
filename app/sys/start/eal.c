/* app/sys/start/eal.c - rte_eal_init() prints many lines when it fails. They are captured here,
 * and eal_output.h makes one line of them.
 */
#include "app/sys/start/eal.h"

#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_ethdev.h>
#include <rte_lcore.h>
#include <rte_log.h>
#include <rte_malloc.h>

#include "app/sys/process/card.h"
#include "app/sys/start/eal_output.h"
#include "app/sys/threads/log.h"

#define EAL_NOISE_MAX 8192
#define CORES_SYSFS   "/sys/devices/system/cpu"

#if defined(__x86_64__)
#define REBUILD(feature)                                                                           \
	"pollis: this build needs " feature ", which the processor lacks: build it on this "       \
	"machine, or use the package (scripts/package)\n"

/* A build for one processor (-march=native) would end with SIGILL on an older one. This function is
 * compiled for any x86-64. It runs before libc and the sanitizers are set up. */
__attribute__((target("arch=x86-64"), no_sanitize("address", "thread"))) static void
refuse_older_processor(void)
{
	const char *lacks = NULL;
	__builtin_cpu_init();
#ifdef __AVX512VBMI2__
	lacks = __builtin_cpu_supports("avx512vbmi2") ? lacks : REBUILD("AVX-512 VBMI2");
#endif
#ifdef __AVX512F__
	lacks = __builtin_cpu_supports("avx512f") ? lacks : REBUILD("AVX-512");
#endif
#ifdef __AVX2__
	lacks = __builtin_cpu_supports("avx2") ? lacks : REBUILD("AVX2");
#endif
#ifdef __AVX__
	lacks = __builtin_cpu_supports("avx") ? lacks : REBUILD("AVX");
#endif
	if (!__builtin_cpu_supports("sse4.2"))
		lacks = "pollis: DPDK needs SSE4.2, which the processor lacks: give a virtual "
			"machine "
			"the CPU model host, or x86-64-v2 or newer\n";
	if (lacks == NULL)
		return;
	if (write(STDERR_FILENO, lacks, strlen(lacks)) < 0)
		errno = 0;
	_exit(EXIT_FAILURE);
}

/* A constructor would be too late: those of DPDK's libraries run first, and use SSE4. */
/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): it points to code */
static void (*const check_processor)(void)
	__attribute__((section(".preinit_array"), used)) = refuse_older_processor;
#endif

static int
find_lcores(struct eal_lcores *lcores, char error[EAL_ERROR_MAX])
{
	unsigned id;
	lcores->control = rte_get_main_lcore();
	lcores->data_count = 0;
	RTE_LCORE_FOREACH_WORKER (id) {
		if (lcores->data_count == EAL_DATA_LCORES_MAX) {
			snprintf(error, EAL_ERROR_MAX,
				 "at most %d data lcores are supported: list fewer cores in -l",
				 EAL_DATA_LCORES_MAX);
			return -E2BIG;
		}
		lcores->data[lcores->data_count++] = id;
	}
	if (lcores->data_count > 0)
		return 0;
	snprintf(error, EAL_ERROR_MAX,
		 "two lcores are needed (control and data): use -l 0,1, or --lcores 0@0,1@0 on one "
		 "core");
	return -EINVAL;
}

unsigned
eal_data_cores(const struct eal_lcores *lcores)
{
	cpu_set_t all;
	CPU_ZERO(&all);
	for (unsigned i = 0; i < lcores->data_count; i++) {
		cpu_set_t own = rte_lcore_cpuset(lcores->data[i]);
		CPU_OR(&all, &all, &own);
	}
	return (unsigned)CPU_COUNT(&all);
}

unsigned
eal_far_lcores(const struct eal_lcores *lcores, int socket_id)
{
	unsigned far = 0;
	for (unsigned i = 0; i < lcores->data_count; i++)
		far += (int)rte_lcore_to_socket_id(lcores->data[i]) != socket_id;
	return far;
}

size_t
eal_far_memory(const struct eal_lcores *lcores, size_t *total)
{
	size_t far = 0;
	*total = 0;
	for (unsigned i = 0; i < rte_socket_count(); i++) {
		int socket_id = rte_socket_id_by_idx(i);
		struct rte_malloc_socket_stats stats;
		if (rte_malloc_get_socket_stats(socket_id, &stats) != 0)
			continue;
		*total += stats.heap_totalsz_bytes;
		if (eal_far_lcores(lcores, socket_id) == lcores->data_count)
			far += stats.heap_totalsz_bytes;
	}
	return far;
}

struct capture {
	struct eal_output output;
	int screen;        /* a descriptor of our own stderr */
	bool initializing; /* inside rte_eal_init() */
};

/* Static, because a signal handler reads it, and EAL's threads may write after a failure. */
static struct capture *
capture(void)
{
	static struct capture at;
	return &at;
}

static void
say(const char *text)
{
	for (ssize_t n; *text != '\0'; text += n) {
		n = write(capture()->screen, text, strlen(text));
		if (n <= 0)
			return;
	}
}

[[noreturn]] static void
exit_with(const char *error)
{
	log_fatal(error); /* NOLINT(bugprone-signal-handler): it takes no lock */
	say("pollis: ");
	say(error);
	say("\n");
	_exit(EXIT_FAILURE);
}

/* EAL ends the process where it cannot have a pipe or a thread, and so does glibc where it lacks a
 * library: their words would be lost with the temporary file. A handler of SIGABRT, so it uses
 * nothing that takes a lock. */
static void
on_abort(int)
{
	char error[EAL_NOISE_MAX] = "EAL initialization failed: ";
	size_t used = strlen(error);
	char *noise = error + used;
	ssize_t n = lseek(capture()->output.fd, 0, SEEK_SET) < 0
			    ? 0
			    : read(capture()->output.fd, noise, sizeof(error) - used - 1);
	noise[n > 0 ? n : 0] = '\0';
	const char *panic = strstr(noise, "PANIC in ");
	if (panic != NULL) {
		/* The cause is in the next line, then comes a stack. */
		size_t len = strcspn(panic, "\n");
		if (panic[len] != '\0')
			len += 1 + strcspn(panic + len + 1, "\n");
		memmove(noise, panic, len);
		noise[len] = '\0';
	}
	for (char *end = strchr(noise, '\n'); end != NULL; end = strchr(end, '\n'))
		*end = ' ';
	exit_with(error);
}

/* EAL has failed, but its threads go on and may meet the same trouble: main() is about to tell the
 * reason, and to end the process. */
static void
on_late_abort(int)
{
	const struct timespec second = {.tv_sec = 1};
	nanosleep(&second, NULL);
	_exit(EXIT_FAILURE);
}

/* Since DPDK 25.11, EAL calls exit() for an option that it cannot parse. */
static void
on_exit_in_eal(int status, void *)
{
	char noise[EAL_NOISE_MAX], error[EAL_ERROR_MAX];
	if (!capture()->initializing || status == EXIT_SUCCESS)
		return;
	ssize_t n = pread(capture()->output.fd, noise, sizeof(noise) - 1, 0);
	noise[n > 0 ? n : 0] = '\0';
	eal_explain_failure(noise, EINVAL, error);
	exit_with(error);
}

/* Captures EAL's output in a temporary file: it logs to a stream, and to stderr until its log is
 * ready. */
static int
init_quietly(int argc, char **argv, char noise[EAL_NOISE_MAX])
{
	FILE *file = tmpfile();
	int saved = dup(STDERR_FILENO);
	if (file == NULL || saved < 0) {
		if (file != NULL)
			fclose(file);
		if (saved >= 0)
			close(saved);
		rte_openlog_stream(stdout);
		return rte_eal_init(argc, argv);
	}
	capture()->screen = saved;
	FILE *stream = eal_output_open(&capture()->output, fileno(file));
	dup2(fileno(file), STDERR_FILENO);
	rte_openlog_stream(stream); /* NULL: stderr, which is the file too */
	void (*before)(int) = signal(SIGABRT, on_abort);
	on_exit(on_exit_in_eal, NULL);
	capture()->initializing = true;
	int taken = rte_eal_init(argc, argv);
	capture()->initializing = false;
	signal(SIGABRT, taken < 0 ? on_late_abort : before);
	dup2(saved, STDERR_FILENO);
	close(saved);
	closelog(); /* EAL opens syslog even if it is not wanted */
	rewind(file);
	size_t n = fread(noise, 1, EAL_NOISE_MAX - 1, file);
	noise[n] = '\0';
	if (taken < 0)
		return taken; /* what EAL's threads still say goes to the file */
	/* As in redis-server, until logfile names a file. */
	rte_openlog_stream(stdout);
	if (stream != NULL)
		fclose(stream);
	fclose(file);
	return taken;
}

/* Adds "-b ADDRESS" for each card that another node uses, since probing one may reset it. The
 * caller frees the array. */
static char **
pass_over(struct cards *cards, int *argc, char **argv)
{
	size_t room = (size_t)*argc + (size_t)2 * CARDS_MAX + 1;
	char **out = calloc(room, sizeof(char *));
	int count = 0;
	if (out == NULL)
		return NULL;
	out[count++] = argv[0];
	for (unsigned i = 0; i < cards->count; i++) {
		if (!cards->at[i].taken)
			continue;
		out[count++] = (char *)(uintptr_t) "-b"; /* EAL copies what it keeps */
		out[count++] = cards->at[i].address;
	}
	memcpy(out + count, argv + 1, (size_t)(*argc - 1) * sizeof(char *));
	*argc += count - 1;
	return out;
}

/* EAL knows only the cores that have this file. Without any, it blames its arguments. */
static bool
finds_cores(void)
{
	char path[sizeof(CORES_SYSFS) + 32];
	for (int core = 0; core < CPU_SETSIZE; core++) {
		snprintf(path, sizeof(path), CORES_SYSFS "/cpu%d/topology/core_id", core);
		if (access(path, F_OK) == 0)
			return true;
	}
	return false;
}

static int
start(int argc, char **argv, bool needs_port, struct eal_lcores *lcores, char error[EAL_ERROR_MAX])
{
	struct cards cards;
	if (!finds_cores()) {
		snprintf(error, EAL_ERROR_MAX,
			 "DPDK cannot find the processor's cores in " CORES_SYSFS
			 ": mount /sys, which may be read-only");
		return -ENOENT;
	}
	cards_find(&cards, argc, argv, CARD_SYSFS);
	if (!cards_lock(&cards, CARD_LOCKS, error))
		return -EBUSY;
	/* The library reports each table that it allocates. A later --log-level overrides this. */
	rte_log_set_level_pattern("lib.ip_frag", RTE_LOG_NOTICE);
	char *noise = calloc(1, EAL_NOISE_MAX);
	char **arguments = pass_over(&cards, &argc, argv);
	int rc = noise == NULL || arguments == NULL ? -ENOMEM : 0;
	if (rc == 0 && init_quietly(argc, arguments, noise) < 0) {
		rc = rte_errno > 0 ? -rte_errno : -EIO; /* EAL does not always say */
		eal_explain_failure(noise, -rc, error);
	} else if (rc == 0) {
		rc = find_lcores(lcores, error);
		if (rc == 0 && needs_port && rte_eth_find_next(0) >= RTE_MAX_ETHPORTS) {
			eal_explain_no_port(&cards, noise, error);
			rc = -ENODEV;
		}
		if (rc < 0)
			rte_eal_cleanup();
	}
	/* Virtual devices complain of features that nobody asked for: net_tap of rte_flow. */
	if (rc == 0 && cards.count == 0)
		capture()->output.warnings[0] = '\0';
	free(arguments);
	free(noise);
	return rc;
}

int
eal_start(int argc, char **argv, struct eal_lcores *lcores, char error[EAL_ERROR_MAX])
{
	return start(argc, argv, true, lcores, error);
}

int
eal_start_without_port(int argc, char **argv, struct eal_lcores *lcores, char error[EAL_ERROR_MAX])
{
	return start(argc, argv, false, lcores, error);
}

void
eal_log_warnings(void)
{
	for (const char *at = capture()->output.warnings; *at != '\0';) {
		size_t len = strcspn(at, "\n");
		if (len > 0)
			log_warning("Driver message during startup: %.*s", (int)len, at);
		at += len + (at[len] != '\0');
	}
}
