/* app/sys/process/netlink.c - one request at a time on a socket, so sequence numbers stay 0. */
#include "app/sys/process/netlink.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DATAGRAM_MAX 32768 /* the kernel's largest for a dump */
#define IPV4_SIZE    4u

int
netlink_open(int protocol, uint32_t groups)
{
	struct sockaddr_nl local = {.nl_family = AF_NETLINK, .nl_groups = groups};
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
	if (fd < 0)
		return -errno;
	if (bind(fd, (struct sockaddr *)&local, sizeof(local)) == 0)
		return fd;
	int rc = -errno;
	close(fd);
	return rc;
}

struct nlmsghdr *
netlink_begin(union netlink_request *request, uint16_t type, uint16_t flags, const void *header,
	      size_t size)
{
	bool is_dump = (flags & NLM_F_DUMP) == NLM_F_DUMP; /* it ends with NLMSG_DONE */
	struct nlmsghdr *message = mnl_nlmsg_put_header(request);
	message->nlmsg_type = type;
	message->nlmsg_flags = NLM_F_REQUEST | flags | (is_dump ? 0 : NLM_F_ACK);
	memcpy(mnl_nlmsg_put_extra_header(message, size), header, size);
	return message;
}

void
netlink_put_address(struct nlmsghdr *request, uint16_t type, struct address address)
{
	size_t size = address_is_ipv4(address) ? IPV4_SIZE : sizeof(address.bytes);
	if (!address_is_none(address))
		mnl_attr_put(request, type, size, address.bytes + sizeof(address.bytes) - size);
}

/* Returns MNL_CB_OK if more may follow, MNL_CB_STOP at the end of an answer, or negative errno. */
static int
read_datagram(int fd, int flags, mnl_cb_t reader, void *owner)
{
	alignas(struct nlmsghdr) uint8_t bytes[DATAGRAM_MAX];
	ssize_t len = TEMP_FAILURE_RETRY(recv(fd, bytes, sizeof(bytes), flags));
	int rc = len < 0 ? MNL_CB_ERROR : mnl_cb_run(bytes, (size_t)len, 0, 0, reader, owner);
	return rc == MNL_CB_ERROR ? -errno : rc;
}

int
netlink_ask(int fd, const struct nlmsghdr *request, mnl_cb_t reader, void *owner)
{
	int rc = send(fd, request, request->nlmsg_len, 0) < 0 ? -errno : MNL_CB_OK;
	while (rc == MNL_CB_OK)
		rc = read_datagram(fd, 0, reader, owner);
	return rc;
}

int
netlink_receive(int fd, mnl_cb_t reader, void *owner)
{
	int rc = read_datagram(fd, MSG_DONTWAIT, reader, owner);
	return rc < 0 ? rc : 0;
}

bool
netlink_split(const struct nlmsghdr *message, void *header, size_t size, struct span *attributes)
{
	size_t len = mnl_nlmsg_get_payload_len(message);
	if (len < MNL_ALIGN(size))
		return false;
	memcpy(header, mnl_nlmsg_get_payload(message), size);
	*attributes =
		(struct span){mnl_nlmsg_get_payload_offset(message, size), len - MNL_ALIGN(size)};
	return true;
}

struct span
netlink_attribute(struct span attributes, uint16_t type)
{
	const uint8_t *end = attributes.at + attributes.len;
	for (const void *at = attributes.at; mnl_attr_ok(at, (int)(end - (const uint8_t *)at));
	     at = mnl_attr_next(at))
		if (mnl_attr_get_type(at) == type)
			return (struct span){mnl_attr_get_payload(at),
					     mnl_attr_get_payload_len(at)};
	return (struct span){attributes.at, 0};
}

uint32_t
netlink_number(struct span attributes, uint16_t type, uint32_t otherwise)
{
	struct span value = netlink_attribute(attributes, type);
	if (value.len == sizeof(otherwise))
		memcpy(&otherwise, value.at, sizeof(otherwise));
	return otherwise;
}

struct address
netlink_address(struct span value)
{
	struct address address = ADDRESS_NONE;
	if (value.len == IPV4_SIZE)
		return address_from_ipv4(load_be32(value.at));
	if (value.len == sizeof(address.bytes))
		memcpy(address.bytes, value.at, value.len);
	return address;
}
