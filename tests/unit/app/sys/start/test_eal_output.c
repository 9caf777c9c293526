/* tests/unit/app/sys/start/test_eal_output.c - messages as DPDK 22.11's drivers and its PCI bus
 * print them, and what the operator is told. */
#include "app/sys/start/eal_output.h"

#include <string.h>
#include <unistd.h>

#include <rte_log.h>

#include "app/sys/process/card.h"
#include "tests/unit/runner.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define PROBE        "EAL: Probe PCI driver: net_x (8086:1592) device: 0000:18:00.0 (socket 0)\n"
#define REFUSED                                                                                    \
	"EAL: Requested device 0000:18:00.0 cannot be used\nEAL: Bus (pci) probe "                 \
	"failed.\nTELEMETRY: No legacy callbacks, legacy socket not created\n"
#define SAFE_MODE "ice_dev_init(): Failed to load the DDP package,Entering Safe Mode\n"

START_TEST(a_bound_card_without_a_port_is_explained)
{
	static const struct {
		const char *noise, *words;
	} cases[] = {
		{PROBE "ice_dev_init(): Failed to load the DDP package,Use safe-mode-support=1 to "
		       "enter Safe Mode\n" REFUSED,
		 "net_ice needs its DDP package"},
		{"EAL: 0000:18:00.0 VFIO group is not viable!\n" REFUSED,
		 "all devices in the IOMMU group"},
		{PROBE "eth_ixgbe_dev_init(): Unsupported SFP+ Module\n" REFUSED,
		 "(eth_ixgbe_dev_init(): Unsupported SFP+ Module; EAL: Requested device "
		 "0000:18:00.0 cannot be used)"},
		{PROBE "x_init(): failed to initialize the device\n" REFUSED,
		 "driver failed (x_init(): failed to initialize"},
		{"EAL: Detected CPU lcores: 2\n",
		 "0000:18:00.0 is bound to vfio-pci, but no DPDK driver"},
	};
	const struct cards cards = {
		.at = {{.address = "0000:18:00.0", .state = CARD_BOUND, .driver = "vfio-pci"}},
		.count = 1,
		.huge = true};
	for (size_t i = 0; i < COUNT(cases); i++) {
		char error[EAL_ERROR_MAX];
		eal_explain_no_port(&cards, cases[i].noise, error);
		ck_assert_msg(strstr(error, cases[i].words) != NULL, "case %zu: %s", i, error);
		ck_assert_msg(strchr(error, '\n') == NULL && strstr(error, "vdev") == NULL, "%s",
			      error);
	}
}
END_TEST

START_TEST(warnings_of_drivers_are_kept_as_long_as_they_fit)
{
	struct eal_output output;
	FILE *file = tmpfile();
	ck_assert_ptr_nonnull(file);
	FILE *stream = eal_output_open(&output, fileno(file));
	ck_assert_ptr_nonnull(stream);
	int type = rte_log_register("pmd.net.test");
	ck_assert_int_ge(type, 0);
	uint32_t driver = (uint32_t)type;
	rte_log_set_level(driver, RTE_LOG_INFO);
	rte_openlog_stream(stream);
	int printed =
		rte_log(RTE_LOG_WARNING, RTE_LOGTYPE_EAL, "EAL: No free 1048576 kB hugepages\n");
	printed += rte_log(RTE_LOG_NOTICE, driver, "ice_load_pkg_type(): Active package is: 1.3\n");
	printed += rte_log(RTE_LOG_WARNING, driver, SAFE_MODE);
	ck_assert_str_eq(output.warnings, SAFE_MODE);
	for (unsigned i = 0; i < EAL_WARNINGS_MAX; i++)
		printed += rte_log(RTE_LOG_ERR, driver, SAFE_MODE);
	size_t line = strlen(SAFE_MODE);
	ck_assert_uint_eq(strlen(output.warnings), (EAL_WARNINGS_MAX - 1) / line * line);
	ck_assert_int_eq(lseek(fileno(file), 0, SEEK_END), printed);
	rte_openlog_stream(NULL);
	fclose(stream);
	fclose(file);
}
END_TEST

int
main(void)
{
	return RUN_CASES("eal_output", a_bound_card_without_a_port_is_explained,
			 warnings_of_drivers_are_kept_as_long_as_they_fit);
}
