/* app/sys/process/netlink.h - requests and notifications of the kernel's routing socket
 * (rtnetlink(7)). These calls block, so they are for startup and for helper threads. */
#pragma once
#include <linux/rtnetlink.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/base/span.h"

#define NETLINK_BODY_MAX   128
#define NETLINK_FIELDS_MAX 6

struct netlink_message {
	uint16_t type;    /* RTM_... */
	struct span body; /* a fixed header that depends on the type, and then attributes */
};

struct netlink_request {
	uint16_t type, flags; /* NLM_F_DUMP, or flags for one object */
	const void *header;
	size_t header_size;
	struct {
		uint16_t type;
		struct span value; /* empty: the attribute is left out */
	} attributes[NETLINK_FIELDS_MAX];
};

typedef void netlink_reader(void *owner, const struct netlink_message *message);

/* groups: the RTMGRP_ bits of the notifications to receive. Returns a socket or negative errno. */
int netlink_open(int protocol, uint32_t groups);
/* Sends a request on a socket without groups, and gives each reply to reader, which may be NULL.
 * Returns 0 or negative errno. */
int netlink_ask(int fd, const struct netlink_request *request, netlink_reader *reader, void *owner);
/* Reads one datagram of notifications. Returns 0, -EAGAIN if there is none, or another negative
 * errno if some were lost. */
int netlink_receive(int fd, netlink_reader *reader, void *owner);

/* Writes an attribute, which must fit, unless value is empty. Returns its size with padding. */
size_t netlink_put(uint8_t *at, size_t room, uint16_t type, struct span value);
/* Copies the fixed header of body, and sets the attributes behind it. False: body is too short. */
bool netlink_split(struct span body, void *header, size_t size, struct span *attributes);
/* Returns the value of an attribute, which is empty if there is none. */
struct span netlink_attribute(struct span attributes, uint16_t type);
uint32_t netlink_number(struct span attributes, uint16_t type, uint32_t otherwise);
/* Converts a value of 4 or 16 bytes. Any other one gives ADDRESS_NONE. */
struct address netlink_address(struct span value);
/* The reverse. The value points into address, and is empty for ADDRESS_NONE. */
struct span netlink_value_of(const struct address *address);
