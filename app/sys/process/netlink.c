/* app/sys/process/netlink.c - headers are copied out of the datagrams, so alignment does not
 * matter. */
#include "app/sys/process/netlink.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/base/assert.h"

#define DATAGRAM_MAX 32768 /* the kernel's largest for a dump */
#define IPV4_SIZE    4u
#define GOES_ON      1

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

static struct span
skip(struct span bytes, size_t count)
{
	count = NLMSG_ALIGN(count) < bytes.len ? NLMSG_ALIGN(count) : bytes.len;
	return (struct span){bytes.at + count, bytes.len - count};
}

bool
netlink_split(struct span body, void *header, size_t size, struct span *attributes)
{
	if (body.len < size)
		return false;
	memcpy(header, body.at, size);
	*attributes = skip(body, size);
	return true;
}

/* Returns GOES_ON, or the result of the request if the datagram ends it. */
static int
read_datagram(int fd, int flags, netlink_reader *reader, void *owner)
{
	uint8_t bytes[DATAGRAM_MAX];
	struct nlmsghdr header;
	struct netlink_message message;
	ssize_t len = recv(fd, bytes, sizeof(bytes), flags);
	if (len < 0)
		return errno == EINTR ? GOES_ON : -errno;
	for (struct span rest = {bytes, (size_t)len};
	     netlink_split(rest, &header, sizeof(header), &message.body);
	     rest = skip(rest, header.nlmsg_len)) {
		int result = 0;
		if (header.nlmsg_len < sizeof(header) || header.nlmsg_len > rest.len)
			return -EBADMSG;
		message.type = header.nlmsg_type;
		message.body.len = header.nlmsg_len - sizeof(header);
		if (message.type == NLMSG_DONE || message.type == NLMSG_ERROR) {
			netlink_split(message.body, &result, sizeof(result), &rest);
			return result < 0 ? result : 0;
		}
		if (reader != NULL)
			reader(owner, &message);
	}
	return GOES_ON;
}

size_t
netlink_put(uint8_t *at, size_t room, uint16_t type, struct span value)
{
	struct rtattr attribute = {.rta_len = (uint16_t)RTA_LENGTH(value.len), .rta_type = type};
	if (value.len == 0)
		return 0;
	ASSERT(RTA_SPACE(value.len) <= room);
	memcpy(at, &attribute, sizeof(attribute));
	memcpy(at + sizeof(attribute), value.at, value.len);
	return RTA_SPACE(value.len);
}

int
netlink_ask(int fd, const struct netlink_request *request, netlink_reader *reader, void *owner)
{
	uint8_t bytes[NLMSG_HDRLEN + NETLINK_BODY_MAX] = {0};
	struct nlmsghdr header = {.nlmsg_type = request->type,
				  .nlmsg_flags = NLM_F_REQUEST | request->flags};
	size_t len = NLMSG_SPACE(request->header_size);
	ASSERT(len <= sizeof(bytes));
	if ((request->flags & NLM_F_DUMP) != NLM_F_DUMP) /* a dump ends with NLMSG_DONE */
		header.nlmsg_flags |= NLM_F_ACK;
	memcpy(bytes + NLMSG_HDRLEN, request->header, request->header_size);
	for (unsigned i = 0; i < NETLINK_FIELDS_MAX; i++)
		len += netlink_put(bytes + len, sizeof(bytes) - len, request->attributes[i].type,
				   request->attributes[i].value);
	header.nlmsg_len = (uint32_t)len;
	memcpy(bytes, &header, sizeof(header));
	int rc = send(fd, bytes, len, 0) < 0 ? -errno : GOES_ON;
	while (rc == GOES_ON)
		rc = read_datagram(fd, 0, reader, owner);
	return rc;
}

int
netlink_receive(int fd, netlink_reader *reader, void *owner)
{
	int rc = read_datagram(fd, MSG_DONTWAIT, reader, owner);
	return rc < 0 ? rc : 0;
}

struct span
netlink_attribute(struct span attributes, uint16_t type)
{
	struct rtattr header;
	struct span value;
	while (netlink_split(attributes, &header, sizeof(header), &value) &&
	       header.rta_len >= sizeof(header) && header.rta_len <= attributes.len) {
		if ((header.rta_type & NLA_TYPE_MASK) == type)
			return (struct span){value.at, header.rta_len - sizeof(header)};
		attributes = skip(attributes, header.rta_len);
	}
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

struct span
netlink_value_of(const struct address *address)
{
	if (address_is_ipv4(*address))
		return (struct span){address->bytes + sizeof(address->bytes) - IPV4_SIZE,
				     IPV4_SIZE};
	return (struct span){address->bytes,
			     address_is_none(*address) ? 0 : sizeof(address->bytes)};
}
