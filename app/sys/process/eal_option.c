/* app/sys/process/eal_option.c - EAL judges the arguments, so unknown ones are passed over. */
#include "app/sys/process/eal_option.h"

#include <getopt.h>
#include <stddef.h>

/* All of EAL's, so that no value is taken for options. "-" keeps the order, ":" keeps quiet. */
#define LETTERS "-:a:b:c:d:hl:m:n:r:R::s:S:v"

static const struct option names[] = {
	{"allow", required_argument, NULL, EAL_ALLOW},
	{"block", required_argument, NULL, EAL_BLOCK},
	{"coremask", required_argument, NULL, EAL_CORE_MASK},
	{"file-prefix", required_argument, NULL, EAL_FILE_PREFIX},
	{"huge-dir", required_argument, NULL, EAL_HUGE_DIR},
	{"huge-unlink", optional_argument, NULL, EAL_HUGE_OTHER},
	{"huge-worker-stack", optional_argument, NULL, EAL_HUGE_OTHER},
	{"in-memory", no_argument, NULL, EAL_IN_MEMORY},
	{"lcores", required_argument, NULL, EAL_LCORES},
	{"memory-size", required_argument, NULL, EAL_MEMORY},
	{"no-huge", no_argument, NULL, EAL_NO_HUGE},
	{"no-pci", no_argument, NULL, EAL_NO_PCI},
	{"no-shconf", no_argument, NULL, EAL_NO_SHCONF},
	{"no-telemetry", no_argument, NULL, EAL_TELEMETRY},
	{"numa-mem", required_argument, NULL, EAL_SOCKET_MEMORY},
	{"socket-mem", required_argument, NULL, EAL_SOCKET_MEMORY},
	{"telemetry", no_argument, NULL, EAL_TELEMETRY},
	{"vdev", required_argument, NULL, EAL_VDEV},
	{NULL},
};

const char *
eal_option(int argc, char *const *argv, enum eal_option option, unsigned skipped)
{
	int found;
	optind = 0;
	do
		found = getopt_long(argc, argv, LETTERS, names, NULL); /* NOLINT(*-mt-unsafe) */
	while (found != -1 && (found != (int)option || skipped-- > 0));
	const char *value = optarg != NULL ? optarg : "";
	/* EAL sets optind to 1, which would leave "-" in force for it. */
	optind = 0;
	(void)getopt(1, argv, ""); /* NOLINT(*-mt-unsafe) */
	return found != -1 ? value : NULL;
}
