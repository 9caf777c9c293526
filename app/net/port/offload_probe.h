/* app/net/port/offload_probe.h - asks a driver which transmit offloads it really takes.
 *
 * A capability bit only says that the device has an offload for some frames. Amazon's ENA, for one,
 * computes checksums for IPv4 alone. The last word is that of rte_eth_tx_prepare(), which is too
 * costly to call for each frame.
 */
#pragma once

struct port;

/* Offers a started port one frame for each planned offload and IP version, without sending it, and
 * notes in port->plan.refused what may not be used. Returns 0 or negative errno. Main lcore. */
int offload_probe(struct port *port);
