/* app/net/port/xdp/support.h - in which modes XDP works on an interface. That the kernel attaches a
 * program does not show it. */
#pragma once
#include "app/sys/process/interface.h"

enum xdp_redirect { REDIRECT_UNKNOWN, REDIRECT_NO, REDIRECT_YES };

struct xdp_support {
	enum xdp_redirect redirect; /* in native mode; Linux tells since 6.3 */
	bool takes_long_frames;     /* AF_XDP does since Linux 6.6 */
	bool always_merges;         /* the device's LRO or GRO cannot be turned off */
};

/* Asks the kernel, and changes nothing. */
struct xdp_support xdp_support_read(const struct interface *interface);
/* Returns whether the interface is virtual, so that its frames may be merged segments, and may have
 * unfinished checksums. */
bool xdp_is_virtual(const struct interface *interface);
/* These return why the mode would not work, or NULL. */
const char *xdp_native_obstacle(const struct interface *interface, struct xdp_support support);
const char *xdp_generic_obstacle(const struct interface *interface, struct xdp_support support);
/* Returns whether generic mode is the faster one where both work. */
bool xdp_prefers_generic(const struct interface *interface);
