/* app/net/port/bond.h - what a port of DPDK's net_bonding needs beyond other ports.
 *
 * The driver is a plug-in that may not be installed, so none of its own functions is called.
 */
#pragma once
#include <stdint.h>

#define BOND_MEMBERS_MAX 8
#define BOND_LACP_MS     50 /* the driver wants a transmit burst at least every 100 ms */

struct bond {
	uint16_t count; /* 0: the port is no bond */
	uint16_t members[BOND_MEMBERS_MAX];
	bool lacp; /* mode 4 */
};

/* These functions return 0 or negative errno, and do nothing for a port that is no bond. */

bool bond_is_port(uint16_t id);
/* The driver adds its members only when it is first configured, and knows their limits only then.
 * So this configures it for the time being. */
int bond_add_members(uint16_t id);
/* -ENODEV: it has no members; -E2BIG: it has more than BOND_MEMBERS_MAX. */
int bond_read(uint16_t id, struct bond *bond);
/* With LACP the driver drops broadcasts, and so ARP requests, unless it takes all multicast. */
int bond_take_broadcasts(uint16_t id, const struct bond *bond);
/* Resets the members of a stopped bond. */
int bond_reset_members(const struct bond *bond);
