/* app/sys/start/eal_output.c - a table of DPDK's messages, each with what to do about it. */
#include "app/sys/start/eal_output.h"

#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include <rte_errno.h>
#include <rte_log.h>

#include "app/sys/process/card.h"

#define EAL_WORDS_MAX 200

/* rte_log flushes after each message, so level and type are those of this text. */
static ssize_t
take_message(void *cookie, const char *text, size_t len)
{
	struct eal_output *output = cookie;
	size_t used = strlen(output->warnings);
	if (rte_log_cur_msg_loglevel() <= (int)RTE_LOG_WARNING &&
	    rte_log_cur_msg_logtype() != RTE_LOGTYPE_EAL && len < EAL_WARNINGS_MAX - used) {
		memcpy(output->warnings + used, text, len);
		output->warnings[used + len] = '\0';
	}
	ssize_t written = write(output->fd, text, len);
	return written < 0 ? 0 : written;
}

FILE *
eal_output_open(struct eal_output *output, int fd)
{
	*output = (struct eal_output){.fd = fd};
	return fopencookie(output, "w", (cookie_io_functions_t){.write = take_message});
}

static const struct {
	const char *said; /* in EAL's own output */
	const char *means;
} causes[] = {
	{.said = "Cannot get hugepage information",
	 .means = "no hugepages: run pollis-hugepages reserve 1024 (app/tools/hugepages), or start "
		  "with --no-huge -m 512"},
	{.said = "No free hugepages",
	 .means = "no free hugepages: run pollis-hugepages reserve 1024 (app/tools/hugepages), or "
		  "start with --no-huge -m 512"},
	{.said = "fd on hugepage file",
	 .means = "no write permission on the hugetlbfs mount: add --in-memory, which needs no "
		  "mount, or chown the mount point"},
	{.said = "Cannot init memory",
	 .means = "cannot allocate memory: run pollis-hugepages reserve 1024 (app/tools/hugepages) "
		  "and keep ulimit -n above the number of pages, "
		  "or start with --no-huge -m 512"},
	{.said = "Cannot create lock on",
	 .means = "another process uses this --file-prefix: stop it, or choose another "
		  "--file-prefix"},
	{.said = "Cannot open /dev/net/tun",
	 .means = "/dev/net/tun is missing or not accessible: modprobe tun, and run as root or "
		  "with CAP_NET_ADMIN"},
	{.said = "Unable to create TAP interface",
	 .means = "cannot create the tap interface: check that its iface= name is unused, and run "
		  "as root or with CAP_NET_ADMIN"},
	{.said = "Could not open AF_PACKET",
	 .means = "packet sockets are not permitted: run as root or with CAP_NET_RAW"},
	{.said = "SIOCGIFINDEX", .means = "the interface in --vdev does not exist: see ip link"},
	{.said = "backend set up fails",
	 .means = "no process listens on the vhost-user socket in --vdev: start the vhost backend "
		  "first"},
	{.said = "Unable to parse device",
	 .means = "unknown driver in --vdev: see drivers-config/ for the driver names"},
	{.said = "failed to initialize",
	 .means = "a --vdev cannot be used: see its arguments in drivers-config/"},
	{.said = "failed to create",
	 .means = "a --vdev cannot be created: see its arguments in drivers-config/"},
	{.said = "is not viable",
	 .means = "all devices in the IOMMU group must be bound to vfio-pci: ls "
		  "/sys/bus/pci/devices/ADDRESS/iommu_group/devices"},
	{.said = "Device or resource busy",
	 .means = "another process uses the NIC: stop it, or select another NIC with -a"},
	{.said = "Failed to load the DDP package",
	 .means = "net_ice needs its DDP package in /lib/firmware/intel/ice/ddp: see "
		  "drivers-config/"},
	{.said = "invalid core",
	 .means = "-l or --lcores names a core that does not exist on this machine"},
	{.said = "unrecognized option", .means = "unknown EAL option in eal-args or before \"--\""},
	{.said = "ARGPARSE: unknown argument",
	 .means = "unknown EAL option in eal-args or before \"--\""},
	{.said = "Permission denied",
	 .means = "permission denied: run as root, or see drivers-config/README.md"},
};

/* Returns the remedy for a known cause in EAL's output; NULL if there is none. */
static const char *
known_cause(const char *noise)
{
	for (size_t i = 0; i < countof(causes); i++)
		if (strstr(noise, causes[i].said) != NULL)
			return causes[i].means;
	return NULL;
}

/* Copies the last two lines before end as one: what failed, and often its cause before it. EAL says
 * some things twice, once as FATAL. */
static void
last_words(const char *noise, const char *end, char out[EAL_WORDS_MAX])
{
	static const char twice[] = "FATAL: ";
	const char *lines[2] = {"", ""};
	int lengths[2] = {0, 0};
	for (unsigned found = 0; found < 2 && end > noise;) {
		const char *start = end;
		while (start > noise && start[-1] != '\n')
			start--;
		size_t len = (size_t)(end - start);
		if (len > 0 && memmem(start, len, twice, sizeof(twice) - 1) == NULL) {
			lines[found] = start;
			lengths[found++] = (int)len;
		}
		end = start > noise ? start - 1 : noise;
	}
	snprintf(out, EAL_WORDS_MAX, "%.*s; %.*s", lengths[1], lines[1], lengths[0], lines[0]);
}

void
eal_explain_failure(const char *noise, int code, char error[EAL_ERROR_MAX])
{
	char words[EAL_WORDS_MAX];
	const char *cause = known_cause(noise);
	last_words(noise, noise + strlen(noise), words);
	if (cause != NULL)
		snprintf(error, EAL_ERROR_MAX, "EAL initialization failed: %s", cause);
	else
		snprintf(error, EAL_ERROR_MAX, "EAL initialization failed: %.24s (%s)",
			 rte_strerror(code), words);
}

void
eal_explain_no_port(const struct cards *cards, const char *noise, char error[EAL_ERROR_MAX])
{
	char text[CARD_TEXT_MAX], words[EAL_WORDS_MAX];
	/* The PCI bus ends each failed probe with this line. Before it the driver has said why, in
	 * words that may look like those of a virtual device. */
	const char *refused = strstr(noise, " cannot be used");
	const char *cause = known_cause(noise);
	if (refused != NULL && cause != NULL && strstr(cause, "--vdev") != NULL)
		cause = NULL;
	if (cards_trouble(cards, text)) {
		cause = text;
	} else if (cause == NULL && refused != NULL) {
		last_words(noise, refused + strcspn(refused, "\n"), words);
		snprintf(text, sizeof(text), "the NIC driver failed (%s)", words);
		cause = text;
	} else if (cause == NULL && cards->count > 0) {
		snprintf(text, sizeof(text),
			 "%s is bound to %s, but no DPDK driver supports it: install its "
			 "librte-net-* package, or bind another NIC",
			 cards->at[0].address, cards->at[0].driver);
		cause = text;
	} else if (cause == NULL) {
		cause = "use -a with a NIC that dpdk-devbind.py -s shows as bound, or a virtual "
			"device such as --vdev net_tap0,iface=dtap0 (drivers-config/)";
	}
	snprintf(error, EAL_ERROR_MAX, "no port: %.240s", cause);
}
