/* app/net/port/vlan.h - the 802.1Q tag of the node's VLAN: taken off when frames arrive, put on
 * when they leave, so that nothing above the port knows of it.
 *
 * The lcore that uses a queue calls these, through port_rx() and port_tx().
 */
#pragma once
#include <stdint.h>

struct rte_mbuf;

#define VLAN_TAG_SIZE 4

/* Takes the tags off. Frames that have no tag, or one of another VLAN, are freed. Returns how many
 * are left, at the front of the array and in their order. */
uint16_t vlan_untag(uint16_t vlan, struct rte_mbuf **frames, uint16_t count);
/* Adds the tag. Each frame must have VLAN_TAG_SIZE bytes of headroom. */
void vlan_tag(uint16_t vlan, struct rte_mbuf **frames, uint16_t count);
