/* app/net/port/xdp/support.c - what the kernel tells, and the rules that follow. */
#include "app/net/port/xdp/support.h"

#include <linux/ethtool.h>
#include <linux/genetlink.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "app/net/port/xdp/xsk.h"
#include "app/sys/process/netlink.h"

/* From linux/netdev.h of Linux 6.3. */
enum { NETDEV_GET = 1, NETDEV_INDEX = 1, NETDEV_XDP_FEATURES = 3, NETDEV_REDIRECTS = 1 << 1 };

#define FEATURE_BITS 32 /* in a block */
#define FEATURES_MAX 256

struct answer {
	uint16_t attribute;
	void *value;
	size_t size;
};

static int
read_answer(const struct nlmsghdr *message, void *wanted)
{
	const struct answer *answer = wanted;
	struct genlmsghdr header;
	struct span attributes;
	if (!netlink_split(message, &header, sizeof(header), &attributes))
		return MNL_CB_OK;
	struct span value = netlink_attribute(attributes, answer->attribute);
	if (value.len == answer->size)
		memcpy(answer->value, value.at, value.len);
	return MNL_CB_OK;
}

static enum xdp_redirect
read_redirect(int fd, uint32_t index)
{
	struct genlmsghdr header = {.cmd = CTRL_CMD_GETFAMILY, .version = 1};
	uint16_t family = 0;
	uint64_t features = 0;
	struct answer number = {CTRL_ATTR_FAMILY_ID, &family, sizeof(family)};
	struct answer bits = {NETDEV_XDP_FEATURES, &features, sizeof(features)};
	union netlink_request room;
	struct nlmsghdr *request = netlink_begin(&room, GENL_ID_CTRL, 0, &header, sizeof(header));
	mnl_attr_put_strz(request, CTRL_ATTR_FAMILY_NAME, "netdev");
	if (netlink_ask(fd, request, read_answer, &number) < 0)
		return REDIRECT_UNKNOWN;
	header.cmd = NETDEV_GET;
	request = netlink_begin(&room, family, 0, &header, sizeof(header));
	mnl_attr_put_u32(request, NETDEV_INDEX, index);
	if (netlink_ask(fd, request, read_answer, &bits) < 0)
		return REDIRECT_UNKNOWN;
	return (features & NETDEV_REDIRECTS) != 0 ? REDIRECT_YES : REDIRECT_NO;
}

static bool
ask_driver(int fd, const struct interface *interface, void *command)
{
	struct ifreq request = {.ifr_data = command};
	memcpy(request.ifr_name, interface->name, sizeof(interface->name));
	return ioctl(fd, SIOCETHTOOL, &request) == 0;
}

/* Only the names of features are stable, not their numbers. */
static bool
always_merges(int fd, const struct interface *interface)
{
	struct {
		uint32_t command, count;
		struct ethtool_get_features_block at[FEATURES_MAX / FEATURE_BITS];
	} states = {.command = ETHTOOL_GFEATURES, .count = FEATURES_MAX / FEATURE_BITS};
	struct {
		uint32_t command, set, count;
		char at[FEATURES_MAX][ETH_GSTRING_LEN];
	} names = {.command = ETHTOOL_GSTRINGS, .set = ETH_SS_FEATURES};
	if (!ask_driver(fd, interface, &states) || states.count > FEATURES_MAX / FEATURE_BITS ||
	    !ask_driver(fd, interface, &names))
		return false;
	for (uint32_t i = 0; i < names.count; i++) {
		const struct ethtool_get_features_block *block = &states.at[i / FEATURE_BITS];
		bool is_fixed_on =
			((block->active & ~block->available) >> i % FEATURE_BITS & 1) != 0;
		if (is_fixed_on &&
		    (strcmp(names.at[i], "rx-gro-hw") == 0 || strcmp(names.at[i], "rx-lro") == 0))
			return true;
	}
	return false;
}

struct xdp_support
xdp_support_read(const struct interface *interface)
{
	struct xdp_support support = {.takes_long_frames = xsk_takes_long_frames()};
	int fd = netlink_open(NETLINK_GENERIC, 0);
	if (fd < 0)
		return support;
	support.redirect = read_redirect(fd, interface->index);
	support.always_merges = always_merges(fd, interface);
	close(fd);
	return support;
}

/* ---- rules ---- */

static bool
has_driver(const struct interface *interface, const char *const *drivers)
{
	while (*drivers != NULL && strcmp(interface->driver, *drivers) != 0)
		drivers++;
	return *drivers != NULL;
}

static bool
is_veth(const struct interface *interface)
{
	return strcmp(interface->driver, "veth") == 0;
}

bool
xdp_is_virtual(const struct interface *interface)
{
	static const char *const drivers[] = {"virtio_net", "hv_netvsc", "vif", "tun", NULL};
	return !interface->is_hardware || has_driver(interface, drivers);
}

const char *
xdp_native_obstacle(const struct interface *interface, struct xdp_support support)
{
	static const char *const redirect_since_5_9[] = {"bnxt_en",    "i40e", "ice", "ixgbe",
							 "mlx5_core",  "sfc",  "tun", "veth",
							 "virtio_net", NULL};
	/* A bond, and netvsc with a virtual function, hand a native program to the devices below
	 * them. The frames of those devices cannot reach a socket of this interface. */
	if ((!interface->is_hardware && !is_veth(interface)) ||
	    strcmp(interface->driver, "hv_netvsc") == 0)
		return "native XDP does not work on top of other interfaces";
	if (support.redirect == REDIRECT_NO)
		return "its driver cannot redirect frames in native XDP";
	if (support.redirect == REDIRECT_UNKNOWN && !has_driver(interface, redirect_since_5_9))
		return "its driver is not known to redirect frames in native XDP";
	return NULL;
}

/* Generic mode turns off the interface's own merging, and the kernel logs a WARNING if it cannot.
 * That does not stop a hypervisor, or the devices below the interface. */
const char *
xdp_generic_obstacle(const struct interface *interface, struct xdp_support support)
{
	if (support.always_merges)
		return "generic XDP cannot stop the device from merging segments";
	if (!support.takes_long_frames && xdp_is_virtual(interface))
		return "generic XDP would lose merged segments before Linux 6.6";
	return NULL;
}

/* A native program on a veth takes segmentation offload from the other end. */
bool
xdp_prefers_generic(const struct interface *interface)
{
	return is_veth(interface);
}
