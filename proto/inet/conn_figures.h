/* proto/inet/conn_figures.h - the state of a TCP connection, for operators. */
#pragma once
#include <stdint.h>

#define CONN_FIGURES_TEXT_MAX 256

/* Times are in microseconds, and the rest is in bytes or segments. */
struct conn_figures {
	const char *state; /* NULL: there is no connection */
	uint32_t rtt, rtt_deviation, rto, mss;
	uint32_t congestion_window, send_window, receive_window;
	uint32_t unacknowledged, unsent;
	uint32_t retransmits; /* 65535: so many or more */
};

/* Writes "tcp=STATE rtt=N ..." with the separator between the fields, and returns text. */
const char *conn_figures_text(const struct conn_figures *f, char separator,
			      char text[CONN_FIGURES_TEXT_MAX]);
