/* app/node/loop/capture_request.c - runs in the thread that telemetry has for each client. */
#include "app/node/loop/capture_request.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_telemetry.h>

#include "app/net/port/capture.h"
#include "app/net/port/port.h"
#include "app/sys/process/dpdk_compat.h"
#include "proto/base/number.h"

/* Returns the text before the next blank, and moves *at behind that. */
static struct span
next_word(const char **at)
{
	struct span word = {(const uint8_t *)*at, strcspn(*at, " ")};
	*at += word.len + ((*at)[word.len] == ' ');
	return word;
}

static bool
next_number(const char **at, uint32_t max, uint32_t *out)
{
	struct span word = next_word(at);
	int64_t number;
	if (!number_parse(word.at, word.len, &number) || number < 1 || number > max)
		return false;
	*out = (uint32_t)number;
	return true;
}

static bool
parse(const char *at, struct sockaddr_un *reader, struct capture_order *order)
{
	struct span name = next_word(&at);
	int len = snprintf(reader->sun_path, sizeof(reader->sun_path), "%s/%.*s",
			   rte_eal_get_runtime_dir(), (int)name.len, (const char *)name.at);
	bool is_valid = memchr(name.at, '/', name.len) == NULL &&
			(size_t)len < sizeof(reader->sun_path) &&
			next_number(&at, CAPTURE_SECONDS_MAX, &order->seconds) &&
			next_number(&at, CAPTURE_SNAP_MAX, &order->snap_len);
	order->filter = at;
	return is_valid;
}

/* Frames have passwords and values, so the folder's permissions are not trusted alone. */
static bool
connect_to_reader(int fd, const struct sockaddr_un *reader)
{
	struct ucred peer;
	socklen_t size = sizeof(peer);
	return connect(fd, (const struct sockaddr *)reader, sizeof(*reader)) == 0 &&
	       getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
	       (peer.uid == 0 || peer.uid == geteuid());
}

static struct capture_result
run(struct port *port, const char *params)
{
	struct sockaddr_un reader = {.sun_family = AF_UNIX};
	struct capture_order order;
	if (!port_has_device(port))
		return (struct capture_result){
			.error = "this node uses the kernel's sockets: capture with tcpdump"};
	if (port->capture == NULL)
		return (struct capture_result){.error = "the node had no memory for captures"};
	if (params == NULL || !parse(params, &reader, &order))
		return (struct capture_result){.error = "invalid parameters: use pollis-capture"};
	struct capture_result result = {
		.error = "no program of root or of the node's user listens at that socket"};
	order.fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (order.fd < 0)
		return (struct capture_result){.error = "the node cannot open another socket"};
	if (connect_to_reader(order.fd, &reader))
		result = capture_stream(port, &order);
	close(order.fd);
	return result;
}

void
capture_request_run(struct port *port, const char *params, struct rte_tel_data *out)
{
	struct capture_result result = run(port, params);
	if (result.error[0] != '\0')
		rte_tel_data_add_dict_string(out, "error", result.error);
	else
		rte_tel_data_add_dict_uint(out, "missed", result.missed);
}
