/* app/net/port/capture.h - copies the frames of a port for pollis-capture.
 *
 *     port_rx(), port_tx() --filter--> rte_pcapng_copy() --ring--> capture_stream() --> a socket
 *
 * The copies have pools of their own, so a slow reader costs no traffic: what does not fit is
 * missed, and counted. The pools take memory only during a capture.
 *
 * The stream consists of pcapng's packet blocks, and the tool writes the file's header. DPDK's
 * functions for that need an ethdev, which a shared interface is not, and wait for its link.
 */
#pragma once
#include <stdint.h>

#define CAPTURE_ERROR_MAX   128 /* the longest string of DPDK's telemetry */
#define CAPTURE_SECONDS_MAX 86400u
#define CAPTURE_SNAP_MAX    65280u /* with its block, such a frame fits one mbuf */

struct port;
struct rte_mbuf;

struct capture_order {
	int fd;             /* a stream socket. The capture ends when its peer shuts it down. */
	uint32_t seconds;   /* or after this time */
	uint32_t snap_len;  /* bytes to keep of each frame, up to CAPTURE_SNAP_MAX */
	const char *filter; /* in the syntax of libpcap; "": all frames */
};

struct capture_result {
	uint64_t missed;               /* frames that matched, and found no room */
	char error[CAPTURE_ERROR_MAX]; /* "": none */
};

/* Makes captures possible on a started port. Returns false without memory. Main lcore. */
bool capture_open(struct port *port);
/* Ends a running capture, and lets no other begin. Any thread. */
void capture_cancel(struct port *port);
/* Call it when no lcore uses the port, and capture_stream() is not running. */
void capture_close(struct port *port);
/* Runs one capture, and returns at its end. A port has one at a time. Any thread but an lcore. */
struct capture_result capture_stream(struct port *port, const struct capture_order *order);
/* For port_rx() and port_tx(), while port->is_captured is set. The frames stay the caller's. */
void capture_frames(struct port *port, uint16_t queue, struct rte_mbuf *const *frames,
		    uint16_t count, bool are_sent);
