/* app/sys/start/eal.h - starts EAL, and explains a failure in one line. */
#pragma once
#include <stddef.h>

#define EAL_DATA_LCORES_MAX 15
#define EAL_ERROR_MAX       256

struct eal_lcores { /* EAL lcore ids */
	unsigned control;
	unsigned data[EAL_DATA_LCORES_MAX];
	unsigned data_count;
};

/* Returns 0, or negative errno with one line in error that names the cause and what to do. Cards
 * that another node uses are refused, or passed over if none was named. Once per process. */
int eal_start(int argc, char **argv, struct eal_lcores *lcores, char error[EAL_ERROR_MAX]);
/* The same for a node that uses none of DPDK's ports. */
int eal_start_without_port(int argc, char **argv, struct eal_lcores *lcores,
			   char error[EAL_ERROR_MAX]);
/* Logs what drivers of cards warned of during eal_start(), for instance net_ice of its safe mode.
 * Call this when the log is open. */
void eal_log_warnings(void);
/* How many cores the data lcores have among them; fewer than data_count: some share one. */
unsigned eal_data_cores(const struct eal_lcores *lcores);
/* How many data lcores are on another NUMA node than socket_id. */
unsigned eal_far_lcores(const struct eal_lcores *lcores, int socket_id);
/* Returns the bytes of EAL's heaps on NUMA nodes without a data lcore; *total: on all nodes. */
size_t eal_far_memory(const struct eal_lcores *lcores, size_t *total);
