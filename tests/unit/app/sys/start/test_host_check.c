/* tests/unit/app/sys/start/test_host_check.c - what --check says on a machine whose /sys, /proc
 * and /dev are folders of the test. */
#include "app/sys/start/host_check.h"

#include <linux/capability.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "app/sys/process/dpdk_compat.h"
#include "app/sys/process/local_route.h"
#include "tests/unit/runner.h"

#define BIT(capability) (UINT64_C(1) << (capability))
#define ROOT            UINT64_MAX
#define UNIT            (BIT(CAP_NET_ADMIN) | BIT(CAP_NET_RAW))
#define HUGE            "--in-memory -m 64 "
#define NETVSC          HUGE "--vdev net_vdev_netvsc0,ignore=1 "
#define WITH_VMBUS      "mkdir -p sys/bus/vmbus/drivers/uio_hv_generic/a-b; "
#define WITH_VERBS      "mkdir dev/infiniband; touch dev/infiniband/uverbs0"

/* NICs 1 to 7: kernel driver, vfio-pci, uio, vfio-pci without an IOMMU, mlx5, vfio-pci whose device
 * cannot be opened, MANA. There are 1124 MB of hugepages, and 100 MB of them are free. */
static const char machine[] =
	"nic() { d=sys/bus/pci/devices/0000:00:0$1.0; mkdir -p $d; echo 0x020000 >$d/class; "
	"ln -s x/$2 $d/driver; [ -z \"$3\" ] || ln -s x/$3 $d/iommu_group; }; "
	"pages() { d=sys/kernel/mm/hugepages/hugepages-$1kB; mkdir -p $d; echo $2 "
	">$d/nr_hugepages; "
	"echo $3 >$d/free_hugepages; }; "
	"nic 1 e1000e 7; nic 2 vfio-pci 8; nic 3 uio_pci_generic; nic 4 vfio-pci 9; "
	"nic 5 mlx5_core; nic 6 vfio-pci 10; nic 7 mana; pages 2048 50 50; pages 1048576 1 0; "
	"mkdir -p dev/vfio dev/net dev/hugepages proc; touch dev/vfio/8 dev/vfio/noiommu-9 "
	"dev/net/tun";

struct example {
	const char *eal_args;
	uint64_t capabilities;
	unsigned errors;
	const char *output; /* a part of it; NULL: there is none */
	const char *change; /* shell commands that change the machine */
	enum { PLAIN, SERVICE, INTERFACE } kind;
};

/* clang-format off */
static const struct example examples[] = {
	{"", 0, 0, NULL, NULL, PLAIN},
	{HUGE "-a 00:01.0", ROOT, 1, "dpdk-devbind.py -b vfio-pci 0000:00:01.0", NULL, PLAIN},
	{HUGE "-a 00:09.0", ROOT, 1, "no PCI device has the address 0000:00:09.0", NULL, PLAIN},
	{HUGE "-a 00:02.0", 0, 0, NULL, NULL, PLAIN},
	{"--no-huge -m 129 -a 00:02.0", 0, 1, "may lock only 128 MB", NULL, PLAIN},
	{"--no-huge -m 129 -a 00:02.0", BIT(CAP_IPC_LOCK), 0, NULL, NULL, PLAIN},
	{HUGE "-a 00:06.0", 0, 1, "cannot open /dev/vfio/10", NULL, PLAIN},
	{HUGE "-a 00:03.0", ROOT, 0, NULL, NULL, PLAIN},
	{HUGE "-a 00:03.0", UNIT, 1, "lacks CAP_DAC_OVERRIDE CAP_SYS_ADMIN,", NULL, PLAIN},
	{HUGE "-a 00:04.0", UNIT, 1, " drop-ins/uio.conf; systemctl daemon-reload", NULL, PLAIN},
	{"--no-huge -a 00:03.0", ROOT, 1, "needs hugepages", NULL, PLAIN},
	{HUGE "-a 00:05.0", ROOT, 1, "modprobe -a ib_uverbs mlx5_ib", NULL, PLAIN},
	{HUGE "-a 00:05.0", UNIT, 0, NULL, WITH_VERBS, PLAIN},
	{NETVSC "-a 00:07.0", ROOT, 1, "must stay bound to mana", WITH_VMBUS, PLAIN},
	{NETVSC "-a 00:07.0", ROOT, 0, NULL, WITH_VMBUS WITH_VERBS, PLAIN},
	{HUGE "--no-pci", ROOT, 1, "No NIC is bound", NULL, PLAIN},
	{HUGE "--no-pci", UNIT, 1, "uio.conf", WITH_VMBUS, PLAIN},
	{HUGE "--no-pci", ROOT, 1, "No NIC is bound", WITH_VERBS, PLAIN},
	{NETVSC "--no-pci", ROOT, 1, "set-override UUID uio_hv_generic", NULL, PLAIN},
	{NETVSC "--no-pci", ROOT, 0, NULL, WITH_VMBUS, PLAIN},
	{NETVSC "--no-pci", UNIT, 1, "uio.conf", WITH_VMBUS, PLAIN},
	{NETVSC "-a 00:05.0", UNIT, 1, "uio.conf", WITH_VMBUS WITH_VERBS, PLAIN},
	{"--no-huge --no-pci --vdev net_tap0", UNIT, 0, NULL, NULL, PLAIN},
	{"--no-huge --no-pci --vdev net_tap0", UNIT, 1, "modprobe tun", "rm dev/net/tun", PLAIN},
	{"--no-huge --no-pci --vdev net_null0 --vdev=net_tap0", 0, 1, "lacks CAP_NET_ADMIN,", NULL, PLAIN},
	{"--no-huge --no-pci --vdev net_af_packet0", 0, 1, "lacks CAP_NET_RAW,", NULL, PLAIN},
	{HUGE "--no-pci --vdev net_af_xdp0", UNIT, 1, "/net_af_xdp.conf", NULL, PLAIN},
#if DPDK_AF_XDP_NEEDS_HUGEPAGES
	{"--no-huge --no-pci --vdev net_af_xdp0", ROOT, 1, "Remove --no-huge", NULL, PLAIN},
#endif
	{"", UNIT, 1, "lacks CAP_PERFMON CAP_BPF,", NULL, INTERFACE},
	{"-l 0,1", UNIT | BIT(CAP_SYS_ADMIN), 0, "warning: this process may lock only 128 MB", NULL, INTERFACE},
	{"-l 0,1", UNIT | BIT(CAP_SYS_ADMIN) | BIT(CAP_IPC_LOCK), 0, NULL, NULL, INTERFACE},
	{"--in-memory -m 100 -a 00:02.0", ROOT, 0, NULL, NULL, PLAIN},
	{"--in-memory -m1124 -a 00:02.0", ROOT, 0, "warning: only 100 MB of hugepages are free", NULL, PLAIN},
	{"--in-memory --socket-mem=1024,102 -a 00:02.0", ROOT, 1, "pollis-hugepages reserve 2\n", NULL, PLAIN},
	{"--in-memory -a 00:02.0", ROOT, 1, "reserve 1024\n", "rm -r sys/kernel", PLAIN},
	{"-m 64 -a 00:02.0", ROOT, 1, "Add --in-memory", NULL, PLAIN},
	{"-m 64 -a 00:02.0", ROOT, 0, NULL, "echo none /dev/hugepages hugetlbfs rw 0 0 >proc/mounts", PLAIN},
	{"-m 64 -a 00:02.0 --huge-dir /dev/hugepages", ROOT, 0, NULL, NULL, PLAIN},
	{"--no-huge --no-pci --vdev net_tap0", 0, 0, NULL, NULL, SERVICE},
	{HUGE "-a 00:06.0", 0, 0, "/vfio.conf; systemctl daemon-reload", NULL, SERVICE},
	{HUGE "-a 00:03.0", 0, 0, NULL, "d=etc/systemd/system/pollis.service.d; mkdir -p $d; touch $d/uio.conf", SERVICE},
};
/* clang-format on */

static void
shell(const char *folder, const char *commands)
{
	char *line;
	ck_assert_int_gt(asprintf(&line, "set -e; cd %s; %s", folder, commands), 0);
	ck_assert_int_eq(system(line), 0); /* NOLINT(concurrency-mt-unsafe) */
	free(line);
}

START_TEST(each_lack_is_named_with_its_remedy)
{
	for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
		const struct example *e = &examples[i];
		char root[] = "/tmp/test_host_check.XXXXXX", output[2048] = "";
		ck_assert_ptr_nonnull(mkdtemp(root));
		shell(root, machine);
		if (e->change != NULL)
			shell(root, e->change);
		const struct host host = {
			root, e->capabilities, 128 << 20, e->kind == SERVICE, "drop-ins", false};
		FILE *out = fmemopen(output, sizeof(output), "w");
		unsigned errors =
			host_check(&host, e->eal_args,
				   e->kind == INTERFACE ? HOST_INTERFACE : HOST_DPDK_PORT, out);
		fclose(out);
		shell(root, "rm -r \"$PWD\"");
		ck_assert_msg(errors == e->errors, "%s: %u errors: %s", e->eal_args, errors,
			      output);
		ck_assert_msg(e->output != NULL ? strstr(output, e->output) != NULL
						: output[0] == '\0',
			      "%s: %s", e->eal_args, output);
	}
}
END_TEST

START_TEST(the_drop_in_of_a_service_address_meets_the_needs_of_the_service_only)
{
	static const struct {
		bool for_service, has_drop_in;
		unsigned unmet;
		const char *output; /* how it begins; empty: there is none */
	} cases[] = {
		{false, false, 0, ""},
		{true, false, NEED_CAPABILITIES, ""},
		{true, true, NEED_CAPABILITIES | NEED_TUN | NEED_ARP_IGNORE, ""},
		{true, false, NEED_CAPABILITIES | NEED_ARP_ANNOUNCE,
		 "service-address needs these settings: sysctl -w "
		 "net.ipv4.conf.all.arp_announce=2. For the service, run: install"},
		{false, true, NEED_NET_RAW | NEED_TUN,
		 "service-address needs CAP_NET_RAW (run as root or as the service), and access to "
		 "/dev/net/tun (modprobe tun). "},
	};
	for (size_t i = 0; i < countof(cases); i++) {
		char root[] = "/tmp/test_host_check.XXXXXX", output[2048] = "";
		ck_assert_ptr_nonnull(mkdtemp(root));
		if (cases[i].has_drop_in)
			shell(root, "d=etc/systemd/system/pollis.service.d; mkdir -p $d; "
				    "touch $d/service_address.conf");
		const struct host host = {.root = root, .for_service = cases[i].for_service};
		FILE *out = fmemopen(output, sizeof(output), "w");
		unsigned errors = host_check_service_address(&host, cases[i].unmet, out);
		fclose(out);
		shell(root, "rm -r \"$PWD\"");
		ck_assert_uint_eq(errors, cases[i].output[0] != '\0');
		ck_assert_msg(strstr(output, cases[i].output) == output, "%zu: %s", i, output);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("host_check", each_lack_is_named_with_its_remedy,
			 the_drop_in_of_a_service_address_meets_the_needs_of_the_service_only);
}
