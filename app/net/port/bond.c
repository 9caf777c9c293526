/* app/net/port/bond.c - members are known by a flag that the driver sets, and the mode by its
 * argument.
 */
#include "app/net/port/bond.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <rte_dev.h>
#include <rte_devargs.h>
#include <rte_ethdev.h>
#include <rte_kvargs.h>

#include "app/sys/process/dpdk_compat.h"

#define MODE_LACP 4

static bool
read_if_bond(uint16_t id, struct rte_eth_dev_info *info)
{
	return rte_eth_dev_info_get(id, info) == 0 && strcmp(info->driver_name, "net_bonding") == 0;
}

bool
bond_is_port(uint16_t id)
{
	struct rte_eth_dev_info info;
	return read_if_bond(id, &info);
}

int
bond_add_members(uint16_t id)
{
	const struct rte_eth_conf conf = {.link_speeds = RTE_ETH_LINK_SPEED_AUTONEG};
	return bond_is_port(id) ? rte_eth_dev_configure(id, 1, 1, &conf) : 0;
}

static bool
uses_lacp(const struct rte_eth_dev_info *info)
{
	const struct rte_devargs *devargs = rte_dev_devargs(info->device);
	struct rte_kvargs *arguments =
		devargs != NULL ? rte_kvargs_parse(devargs->args, NULL) : NULL;
	const char *mode = rte_kvargs_get(arguments, "mode");
	bool lacp = mode != NULL && strtol(mode, NULL, 10) == MODE_LACP;
	rte_kvargs_free(arguments);
	return lacp;
}

/* Any other bond of EAL has not been configured, and so has no members. */
int
bond_read(uint16_t id, struct bond *bond)
{
	struct rte_eth_dev_info info;
	*bond = (struct bond){.count = 0};
	if (!read_if_bond(id, &info))
		return 0;
	bond->lacp = uses_lacp(&info);
	for (uint16_t other = 0; other < RTE_MAX_ETHPORTS; other++) {
		if (!rte_eth_dev_is_valid_port(other) || rte_eth_dev_info_get(other, &info) < 0 ||
		    (*info.dev_flags & RTE_ETH_DEV_BONDING_MEMBER) == 0)
			continue;
		if (bond->count == BOND_MEMBERS_MAX)
			return -E2BIG;
		bond->members[bond->count++] = other;
	}
	return bond->count > 0 ? 0 : -ENODEV;
}

int
bond_take_broadcasts(uint16_t id, const struct bond *bond)
{
	if (!bond->lacp || rte_eth_allmulticast_enable(id) == 0)
		return 0;
	return rte_eth_promiscuous_enable(id);
}

int
bond_reset_members(const struct bond *bond)
{
	for (uint16_t i = 0; i < bond->count; i++) {
		int rc = rte_eth_dev_reset(bond->members[i]);
		if (rc < 0 && rc != -ENOTSUP)
			return rc;
	}
	return 0;
}
