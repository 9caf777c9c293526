/* app/sys/process/netlink.h - requests and notifications of the kernel's netlink sockets, which
 * libmnl builds and parses. These calls block, so they are for startup and for helper threads. */
#pragma once
#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

#include "proto/base/address.h"
#include "proto/base/span.h"

#define NETLINK_REQUEST_MAX 256

union netlink_request {
	struct nlmsghdr header;
	uint8_t bytes[NETLINK_REQUEST_MAX];
};

/* groups: the RTMGRP_ bits of the notifications to receive. Returns a socket or negative errno. */
int netlink_open(int protocol, uint32_t groups);
/* Begins a request with the fixed header of its type. Attributes follow with mnl_attr_put(). */
struct nlmsghdr *netlink_begin(union netlink_request *request, uint16_t type, uint16_t flags,
			       const void *header, size_t size);
/* Adds 4 or 16 bytes, or nothing for ADDRESS_NONE. */
void netlink_put_address(struct nlmsghdr *request, uint16_t type, struct address address);
/* Sends a request on a socket without groups, and gives each reply to reader, which may be NULL.
 * A reader returns MNL_CB_OK. Returns 0 or negative errno. */
int netlink_ask(int fd, const struct nlmsghdr *request, mnl_cb_t reader, void *owner);
/* Reads one datagram of notifications. Returns 0, -EAGAIN if there is none, or another negative
 * errno if some were lost. */
int netlink_receive(int fd, mnl_cb_t reader, void *owner);

/* Copies the fixed header of a message, and sets the attributes behind it. False: it is too short.
 */
bool netlink_split(const struct nlmsghdr *message, void *header, size_t size,
		   struct span *attributes);
/* Returns the value of an attribute, which is empty if there is none. */
struct span netlink_attribute(struct span attributes, uint16_t type);
uint32_t netlink_number(struct span attributes, uint16_t type, uint32_t otherwise);
/* Converts a value of 4 or 16 bytes. Any other one gives ADDRESS_NONE. */
struct address netlink_address(struct span value);
