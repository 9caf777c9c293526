/* app/sys/process/interface.c - uses ioctl() and netlink, not sysfs, which may show another
 * namespace. */
#include "app/sys/process/interface.h"

#include <errno.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/sys/process/kernel_file.h"
#include "app/sys/process/netlink.h"

static bool
ask_driver(int fd, struct ifreq request, void *command)
{
	request.ifr_data = command;
	return ioctl(fd, SIOCETHTOOL, &request) == 0;
}

/* Drivers need not answer any of these. */
static void
read_driver(int fd, const struct ifreq *request, struct interface *interface)
{
	struct ethtool_drvinfo driver = {.cmd = ETHTOOL_GDRVINFO};
	struct ethtool_channels channels = {.cmd = ETHTOOL_GCHANNELS};
	struct ethtool_cmd link = {.cmd = ETHTOOL_GSET};
	if (ask_driver(fd, *request, &driver)) {
		snprintf(interface->driver, sizeof(interface->driver), "%.31s", driver.driver);
		interface->is_hardware =
			driver.bus_info[0] != '\0' && strcmp(driver.bus_info, "N/A") != 0;
	}
	if (ask_driver(fd, *request, &channels)) {
		interface->rx_queues = (uint16_t)(channels.combined_count + channels.rx_count);
		if (channels.combined_count + channels.tx_count > 0)
			interface->tx_queues =
				(uint16_t)(channels.combined_count + channels.tx_count);
	}
	if (ask_driver(fd, *request, &link) && ethtool_cmd_speed(&link) != (uint32_t)SPEED_UNKNOWN)
		interface->mbps = ethtool_cmd_speed(&link);
}

static int
read_properties(int fd, struct interface *interface)
{
	struct ifreq request = {.ifr_ifindex = (int)interface->index};
	if (ioctl(fd, SIOCGIFNAME, &request) < 0 || ioctl(fd, SIOCGIFHWADDR, &request) < 0)
		return -errno;
	memcpy(interface->name, request.ifr_name, sizeof(interface->name));
	memcpy(interface->mac, request.ifr_hwaddr.sa_data, sizeof(interface->mac));
	interface->is_ethernet = request.ifr_hwaddr.sa_family == ARPHRD_ETHER;
	if (ioctl(fd, SIOCGIFMTU, &request) < 0)
		return -errno;
	interface->mtu = request.ifr_mtu < UINT16_MAX ? (uint16_t)request.ifr_mtu : UINT16_MAX;
	if (ioctl(fd, SIOCGIFFLAGS, &request) < 0)
		return -errno;
	interface->is_up = (request.ifr_flags & IFF_UP) != 0;
	interface->has_link = (request.ifr_flags & IFF_RUNNING) != 0;
	read_driver(fd, &request, interface);
	return 0;
}

int
interface_read(unsigned index, struct interface *interface)
{
	*interface = (struct interface){.index = index, .tx_queues = 1};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	int rc = read_properties(fd, interface);
	if (rc == -ENODEV) /* it may have been renamed between two calls */
		rc = read_properties(fd, interface);
	close(fd);
	return rc;
}

int
interface_find(const char *name, struct interface *interface)
{
	unsigned index = if_nametoindex(name);
	return index != 0 ? interface_read(index, interface) : -ENODEV;
}

uint16_t
interface_ipv6_mtu(const struct interface *interface)
{
	uint64_t mtu = kernel_file_number("/proc/sys/net/ipv6/conf/%s/mtu", interface->name);
	return mtu != 0 && mtu < interface->mtu ? (uint16_t)mtu : interface->mtu;
}

/* ---- addresses ---- */

#define DUMPS_MAX 100

struct choice {
	unsigned index;
	const struct bind_list *bind; /* NULL: nothing is chosen */
	const struct networks *own;
	unsigned present; /* the families of own that the interface has */
	struct networks found;
	struct networks named; /* the first addresses that bind names */
};

static int
consider_address(const struct nlmsghdr *message, void *owner)
{
	/* IFA_F_TEMPORARY is also IFA_F_SECONDARY of IPv4. An address that is still tentative is
	 * taken: no SYN reaches the node until the kernel uses it. */
	const unsigned unfit = IFA_F_TEMPORARY | IFA_F_DEPRECATED | IFA_F_DADFAILED;
	struct choice *choice = owner;
	struct ifaddrmsg header;
	struct span attributes;
	if (!netlink_split(message, &header, sizeof(header), &attributes) ||
	    header.ifa_index != choice->index)
		return MNL_CB_OK;
	struct span local = netlink_attribute(attributes, IFA_LOCAL);
	struct address address =
		netlink_address(local.len > 0 ? local : netlink_attribute(attributes, IFA_ADDRESS));
	enum address_family family = address_family(address);
	const struct network network = {.own = address, .prefix = header.ifa_prefixlen};
	if (!address_is_unicast(address))
		return MNL_CB_OK;
	if (address_equal(address, choice->own->of[family].own))
		choice->present |= 1u << family;
	if (choice->bind == NULL || header.ifa_scope >= RT_SCOPE_LINK)
		return MNL_CB_OK;
	if (!networks_have(&choice->named, family) && bind_names(choice->bind, address))
		choice->named.of[family] = network;
	if (!networks_have(&choice->found, family) && (header.ifa_flags & unfit) == 0)
		choice->found.of[family] = network;
	return MNL_CB_OK;
}

/* An IP version that bind omits keeps its address, for the connections that the node opens. */
static void
prefer_bound(struct choice *choice)
{
	unsigned covered = bind_families(choice->bind, &choice->found);
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
		if ((covered & 1u << family) == 0 && networks_have(&choice->named, family))
			choice->found.of[family] = choice->named.of[family];
}

int
interface_follow_addresses(unsigned index, const struct bind_list *bind, struct networks *networks)
{
	const struct ifaddrmsg all = {.ifa_family = AF_UNSPEC};
	union netlink_request room;
	struct nlmsghdr *request = netlink_begin(&room, RTM_GETADDR, NLM_F_DUMP, &all, sizeof(all));
	struct choice choice;
	int rc = -EINTR; /* an address has changed during the dump */
	for (unsigned i = 0; i < DUMPS_MAX && rc == -EINTR; i++) {
		choice = (struct choice){.index = index, .bind = bind, .own = networks};
		int fd = netlink_open(NETLINK_ROUTE, 0);
		if (fd < 0)
			return fd;
		rc = netlink_ask(fd, request, consider_address, &choice);
		close(fd);
	}
	if (rc < 0)
		return rc;
	if (bind != NULL)
		prefer_bound(&choice);
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		if (networks_have(networks, family) || !networks_have(&choice.found, family))
			continue;
		networks->of[family] = choice.found.of[family];
		choice.present |= 1u << family;
	}
	return (int)choice.present;
}

/* Returns why the interface cannot be shared, or NULL. */
static const char *
refuse(const char *name, const struct bind_list *bind, struct networks *networks)
{
	struct interface interface = {0};
	int rc = interface_find(name, &interface);
	if (rc == -ENODEV)
		return "there is no such interface: 'ip address' lists them";
	if (rc == 0 && address_is_none(networks_main(networks)))
		rc = interface_follow_addresses(interface.index, bind, networks);
	if (rc < 0)
		return rte_strerror(-rc);
	if (!interface.is_ethernet)
		return "it is not an Ethernet interface: choose another one, or remove interface";
	return interface.is_up ? NULL : "it is down: bring it up with 'ip link set'";
}

bool
interface_choose_addresses(const char *name, const struct bind_list *bind,
			   struct networks *networks, char *error, size_t size)
{
	const char *why = refuse(name, bind, networks);
	if (why != NULL)
		snprintf(error, size, "interface %.40s: %s", name, why);
	return why == NULL;
}
