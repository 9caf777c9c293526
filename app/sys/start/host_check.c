/* app/sys/start/host_check.c - a table of the rights that each kind of device needs. The drop-ins
 * in app/packaging/systemd grant the same rights. */
#include "app/sys/start/host_check.h"

#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <linux/capability.h>
#include <mntent.h>
#include <pwd.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "app/sys/process/card.h"
#include "app/sys/process/dpdk_compat.h"
#include "app/sys/process/eal_option.h"
#include "app/sys/process/kernel_file.h"
#include "app/sys/process/local_route.h"
#include "app/sys/start/eal_defaults.h"
#include "app/sys/start/launch.h"

#define SERVICE_USER     "pollis"
#define SERVICE_DROP_INS "/etc/systemd/system/pollis.service.d"
#define PATH_SIZE        (2 * HOST_PATH_MAX)
#define MB_SUGGESTED     1024 /* of hugepages, if -m is not given */
#define MB_INTERFACE     160  /* locked by a shared interface with 15 data lcores and a large MTU */
#define BIT(capability)  (UINT64_C(1) << (capability))
#define NETWORK          (BIT(CAP_NET_ADMIN) | BIT(CAP_NET_RAW))

enum binding { TAP, AF_PACKET_DRIVER, AF_XDP_DRIVER, INTERFACE, MLX, VFIO, UIO, SERVICE_ADDRESS };

/* In the order of enum binding. */
static const struct {
	const char *name;
	uint64_t capabilities;
	const char *drop_in; /* NULL: the unit grants enough */
} bindings[] = {
	{"net_tap", BIT(CAP_NET_ADMIN), NULL},
	{"net_af_packet", BIT(CAP_NET_RAW), NULL},
	{"net_af_xdp", NETWORK | BIT(CAP_SYS_ADMIN), "net_af_xdp.conf"},
	{"interface", NETWORK | BIT(CAP_BPF) | BIT(CAP_PERFMON), "af_xdp.conf"},
	{"an NVIDIA or MANA NIC", NETWORK, NULL},
	{"vfio-pci", 0, "vfio.conf"},
	{"a NIC without an IOMMU", BIT(CAP_SYS_ADMIN) | BIT(CAP_DAC_OVERRIDE), "uio.conf"},
	{"service-address", NETWORK, "service_address.conf"},
};

static const char *const capability_names[] = {
	[CAP_DAC_OVERRIDE] = "CAP_DAC_OVERRIDE", [CAP_NET_ADMIN] = "CAP_NET_ADMIN",
	[CAP_NET_RAW] = "CAP_NET_RAW",           [CAP_SYS_ADMIN] = "CAP_SYS_ADMIN",
	[CAP_PERFMON] = "CAP_PERFMON",           [CAP_BPF] = "CAP_BPF",
};

struct check {
	const struct host *host;
	int argc;
	char **argv;
	FILE *out;
	unsigned errors;
};

/* ---- the process ---- */

static void
find_drop_ins(char folder[HOST_PATH_MAX])
{
	static const char installed[] = "/bin/pollis";
	char program[HOST_PATH_MAX / 2] = "";
	ssize_t len = readlink("/proc/self/exe", program, sizeof(program) - 1);
	ssize_t prefix = len - (ssize_t)strlen(installed);
	if (prefix > 0 && strcmp(program + prefix, installed) == 0)
		snprintf(folder, HOST_PATH_MAX, "%.*s/share/pollis/systemd", (int)prefix, program);
	else
		snprintf(folder, HOST_PATH_MAX, "/usr/share/pollis/systemd");
}

void
host_probe(struct host *host)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};
	struct rlimit limit = {0};
	struct passwd entry, *user = NULL;
	char strings[1024];
	syscall(SYS_capget, &header, sets);
	getrlimit(RLIMIT_MEMLOCK, &limit);
	getpwuid_r(geteuid(), &entry, strings, sizeof(strings), &user);
	*host = (struct host){.root = "",
			      .capabilities = (uint64_t)sets[1].effective << 32 | sets[0].effective,
			      .memlock_bytes = limit.rlim_cur};
	host->for_service =
		host->capabilities == 0 && user != NULL && strcmp(user->pw_name, SERVICE_USER) == 0;
	find_drop_ins(host->drop_ins);
}

/* ---- arguments and files ---- */

static const char *
value_of(const struct check *c, enum eal_option option)
{
	return eal_option(c->argc, c->argv, option, 0);
}

/* Returns 0 if the arguments ask for no particular amount. */
static uint64_t
wanted_mb(const struct check *c)
{
	static const enum eal_option options[] = {EAL_MEMORY, EAL_SOCKET_MEMORY};
	uint64_t sum = 0;
	for (size_t i = 0; i < countof(options); i++)
		for (const char *at = value_of(c, options[i]); at != NULL; at = strchr(at, ',')) {
			at += *at == ',';
			sum += strtoul(at, NULL, 10);
		}
	return sum;
}

static bool
accessible(const struct check *c, const char *name, int mode)
{
	char path[PATH_SIZE];
	snprintf(path, sizeof(path), "%s%s", c->host->root, name);
	return faccessat(AT_FDCWD, path, mode, AT_EACCESS) == 0;
}

/* The caller frees the result with globfree(). */
static glob_t
matches(const struct check *c, const char *pattern)
{
	char path[PATH_SIZE];
	glob_t found = {0};
	snprintf(path, sizeof(path), "%s%s", c->host->root, pattern);
	glob(path, 0, NULL, &found); /* NOLINT(concurrency-mt-unsafe): --check has one thread */
	return found;
}

static bool
exists(const struct check *c, const char *pattern)
{
	glob_t found = matches(c, pattern);
	size_t count = found.gl_pathc;
	globfree(&found);
	return count > 0;
}

static FILE *
error_line(struct check *c)
{
	c->errors++;
	return c->out;
}

/* ---- rights ---- */

static void
print_drop_in(const struct check *c, enum binding binding)
{
	fprintf(c->out,
		"install -D -m 644 -t " SERVICE_DROP_INS " %s/%s; systemctl daemon-reload\n",
		c->host->drop_ins, bindings[binding].drop_in);
}

static void
print_remedy(const struct check *c, enum binding binding)
{
	fputs(". Run the node as root, or as the service", c->out);
	if (bindings[binding].drop_in == NULL) {
		fputs(": systemctl start pollis\n", c->out);
		return;
	}
	fputs(" after: ", c->out);
	print_drop_in(c, binding);
}

static bool
has_drop_in(const struct check *c, enum binding binding)
{
	char path[PATH_SIZE];
	snprintf(path, sizeof(path), SERVICE_DROP_INS "/%s", bindings[binding].drop_in);
	return accessible(c, path, F_OK);
}

/* A drop-in of another name may grant the same, so its absence is only a warning. */
static void
check_drop_in(const struct check *c, enum binding binding)
{
	if (bindings[binding].drop_in == NULL || has_drop_in(c, binding))
		return;
	fprintf(c->out,
		"warning: the service lacks the rights for %s, unless you have granted them. Run: ",
		bindings[binding].name);
	print_drop_in(c, binding);
}

static void
check_rights(struct check *c, enum binding binding)
{
	uint64_t held = c->host->capabilities;
	if (held & BIT(CAP_SYS_ADMIN)) /* the kernel accepts it for these two */
		held |= BIT(CAP_BPF) | BIT(CAP_PERFMON);
	uint64_t missing = bindings[binding].capabilities & ~held;
	if (c->host->for_service) {
		check_drop_in(c, binding);
	} else if (missing != 0) {
		if (binding == INTERFACE && c->host->xdp_is_optional)
			fputs("warning: XDP will be off. This process lacks", c->out);
		else
			fputs("This process lacks", error_line(c));
		for (; missing != 0; missing &= missing - 1)
			fprintf(c->out, " %s", capability_names[__builtin_ctzll(missing)]);
		fprintf(c->out, ", which %s needs", bindings[binding].name);
		print_remedy(c, binding);
	}
}

static bool
may_lock(const struct check *c, uint64_t mb)
{
	return (c->host->capabilities & BIT(CAP_IPC_LOCK)) || c->host->memlock_bytes >> 20 >= mb;
}

/* The limit applies to all AF_XDP sockets of the user together, so the need is not known. */
static void
check_interface(struct check *c)
{
	check_rights(c, INTERFACE);
	if (!c->host->for_service && !may_lock(c, MB_INTERFACE))
		fprintf(c->out,
			"warning: this process may lock only %" PRIu64 " MB, which may be too "
			"little for interface. Grant CAP_IPC_LOCK, or run: ulimit -l unlimited\n",
			c->host->memlock_bytes >> 20);
}

static void
check_vfio(struct check *c, const struct card *card)
{
	char device[HOST_PATH_MAX];
	snprintf(device, sizeof(device), "/dev/vfio/noiommu-%s", card->group);
	if (accessible(c, device, F_OK)) {
		check_rights(c, UIO);
		return;
	}
	check_rights(c, VFIO);
	if (c->host->for_service)
		return;
	snprintf(device, sizeof(device), "/dev/vfio/%s", card->group);
	if (!accessible(c, device, R_OK | W_OK)) {
		fprintf(error_line(c), "This process cannot open %s, the device of %s", device,
			card->address);
		print_remedy(c, VFIO);
	}
	if (!may_lock(c, wanted_mb(c) > 0 ? wanted_mb(c) : MB_SUGGESTED))
		fprintf(error_line(c),
			"vfio-pci locks all the node's memory, but this process may lock only "
			"%" PRIu64 " MB. Grant CAP_IPC_LOCK, or run: ulimit -l unlimited\n",
			c->host->memlock_bytes >> 20);
}

/* ---- devices ---- */

static void
check_card(struct check *c, const struct cards *cards, const struct card *card)
{
	char text[CARD_TEXT_MAX];
	if (card->state == CARD_SHARED && exists(c, "/dev/infiniband/uverbs*"))
		check_rights(c, MLX);
	else if (card_trouble(cards, card, text))
		fprintf(error_line(c), "%s\n", text);
	else if (strcmp(card->driver, "vfio-pci") == 0)
		check_vfio(c, card);
	else
		check_rights(c, UIO);
}

static void
check_virtual_device(struct check *c, const char *name)
{
	for (enum binding binding = TAP; binding <= AF_XDP_DRIVER; binding++) {
		if (strncmp(name, bindings[binding].name, strlen(bindings[binding].name)) != 0)
			continue;
		if (binding == TAP && !accessible(c, "/dev/net/tun", F_OK))
			fprintf(error_line(c), "net_tap needs /dev/net/tun. Run: modprobe tun\n");
		if (binding == AF_XDP_DRIVER && DPDK_AF_XDP_NEEDS_HUGEPAGES &&
		    value_of(c, EAL_NO_HUGE) != NULL)
			fputs("net_af_xdp of this DPDK needs hugepages. Remove --no-huge\n",
			      error_line(c));
		check_rights(c, binding);
	}
}

/* The profile of netvsc names this device only to keep EAL away from the kernel's interfaces. */
static bool
makes_no_port(const char *name)
{
	return strstr(name, "net_vdev_netvsc") == name && strstr(name, "ignore=1") != NULL;
}

static void
check_devices(struct check *c, const struct cards *cards)
{
	bool has_virtual_port = false, wants_vmbus = false;
	const char *name;
	for (unsigned i = 0; (name = eal_option(c->argc, c->argv, EAL_VDEV, i)) != NULL; i++) {
		check_virtual_device(c, name);
		wants_vmbus |= makes_no_port(name);
		has_virtual_port |= !makes_no_port(name);
	}
	for (unsigned i = 0; i < cards->count; i++)
		check_card(c, cards, &cards->at[i]);
	if (has_virtual_port || (cards->count > 0 && !wants_vmbus))
		return;
	if (exists(c, "/sys/bus/vmbus/drivers/uio_hv_generic/*-*"))
		check_rights(c, UIO);
	else if (wants_vmbus)
		fprintf(error_line(c),
			"No NIC is bound to uio_hv_generic. With the UUID of a second NIC, run: "
			"modprobe uio_hv_generic; driverctl -b vmbus set-override UUID "
			"uio_hv_generic\n");
	else if (value_of(c, EAL_NO_PCI) == NULL && exists(c, "/dev/infiniband/uverbs*"))
		check_rights(c, MLX);
	else
		fprintf(error_line(c),
			"No NIC is bound for DPDK, and eal-args has no --vdev. Name a NIC "
			"with -a; to list them, run: dpdk-devbind.py -s\n");
}

/* ---- memory ---- */

/* Adds up one counter of all sizes of hugepages. */
static uint64_t
hugepages_mb(const struct check *c, const char *counter)
{
	char pattern[HOST_PATH_MAX];
	uint64_t kb = 0;
	snprintf(pattern, sizeof(pattern), "/sys/kernel/mm/hugepages/hugepages-*kB/%s", counter);
	glob_t found = matches(c, pattern);
	for (size_t i = 0; i < found.gl_pathc; i++)
		kb += kernel_file_number("%s", found.gl_pathv[i]) *
		      strtoul(strrchr(found.gl_pathv[i], '-') + 1, NULL, 10);
	globfree(&found);
	return kb / 1024;
}

static bool
has_writable_hugetlbfs(const struct check *c)
{
	char path[PATH_SIZE], strings[4096];
	struct mntent mount;
	bool found = false;
	if (value_of(c, EAL_HUGE_DIR) != NULL)
		return accessible(c, value_of(c, EAL_HUGE_DIR), W_OK);
	snprintf(path, sizeof(path), "%s/proc/mounts", c->host->root);
	FILE *mounts = setmntent(path, "r");
	if (mounts == NULL)
		return false;
	while (!found && getmntent_r(mounts, &mount, strings, sizeof(strings)) != NULL)
		found = strcmp(mount.mnt_type, "hugetlbfs") == 0 &&
			accessible(c, mount.mnt_dir, W_OK);
	endmntent(mounts);
	return found;
}

static void
check_hugepages(struct check *c)
{
	uint64_t wanted = wanted_mb(c), total = hugepages_mb(c, "nr_hugepages");
	uint64_t unused = hugepages_mb(c, "free_hugepages");
	if (total == 0 || total < wanted)
		fprintf(error_line(c),
			"The machine has %" PRIu64 " MB of hugepages, too few for eal-args. Run: "
			"pollis-hugepages reserve %" PRIu64 "\n",
			total, wanted > 0 ? wanted - total : MB_SUGGESTED);
	else if (unused < wanted) /* the node that is to be restarted may have them */
		fprintf(c->out,
			"warning: only %" PRIu64 " MB of hugepages are free. Unless this node is "
			"running now, run: pollis-hugepages reserve %" PRIu64 "\n",
			unused, wanted - unused);
	if (value_of(c, EAL_IN_MEMORY) != NULL || has_writable_hugetlbfs(c))
		return;
	fprintf(c->host->for_service ? c->out : error_line(c),
		"%sThis user cannot write to a hugetlbfs mount. Add --in-memory to eal-args\n",
		c->host->for_service ? "warning: " : "");
}

static void
check_all(struct check *c, enum host_path path)
{
	char sysfs[PATH_SIZE];
	struct cards cards;
	snprintf(sysfs, sizeof(sysfs), "%s" CARD_SYSFS, c->host->root);
	cards_find(&cards, c->argc, c->argv, sysfs);
	if (path == HOST_INTERFACE)
		check_interface(c);
	if (c->argc == 1) /* they will be on the command line */
		return;
	if (path == HOST_DPDK_PORT)
		check_devices(c, &cards);
	/* Without a DPDK port, hugepages are used only on request (eal_defaults.h). */
	if (cards.huge &&
	    (path == HOST_DPDK_PORT || wanted_mb(c) > 0 || value_of(c, EAL_IN_MEMORY) != NULL))
		check_hugepages(c);
}

unsigned
host_check(const struct host *host, const char *eal_args, enum host_path path, FILE *out)
{
	char program[] = "pollis", *command[] = {program};
	struct launch launch;
	struct check c = {.host = host, .out = out};
	if (launch_read(&launch, 1, command) && launch_take_eal(&launch, eal_args)) {
		c.argc = launch.eal_count;
		c.argv = launch.eal;
		if (path == HOST_SOCKETS && eal_names_device(&launch)) {
			fputs(EAL_DEVICE_NEEDS_IP "\n", error_line(&c));
			path = HOST_DPDK_PORT;
		}
		check_all(&c, path);
	} else {
		fputs("out of memory\n", error_line(&c));
	}
	launch_free(&launch);
	return c.errors;
}

/* The unit grants the capabilities, and its drop-in sees to the rest before each start. */
unsigned
host_check_service_address(const struct host *host, unsigned unmet, FILE *out)
{
	char text[LOCAL_ROUTE_TEXT_MAX];
	struct check c = {.host = host, .out = out};
	if (host->for_service)
		unmet &= has_drop_in(&c, SERVICE_ADDRESS) ? 0 : ~(unsigned)NEED_CAPABILITIES;
	if (unmet == 0)
		return 0;
	local_route_explain(unmet, text, sizeof(text));
	fprintf(error_line(&c), "%s. For the service, run: ", text);
	print_drop_in(&c, SERVICE_ADDRESS);
	return c.errors;
}
