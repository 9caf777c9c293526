/* proto/inet/conn_figures.c - one form for clients, bus links and the link to the primary. */
#include "proto/inet/conn_figures.h"

#include <stdcountof.h>
#include <string.h>

#include "proto/base/number.h"

#define STATE_MAX 16

static char *
append(char *at, const char *text, size_t len)
{
	memcpy(at, text, len);
	return at + len;
}

const char *
conn_figures_text(const struct conn_figures *f, char separator, char text[CONN_FIGURES_TEXT_MAX])
{
	const struct {
		char name[sizeof("retrans=")];
		uint32_t value;
	} fields[] = {
		{"rtt=", f->rtt},
		{"rttvar=", f->rtt_deviation},
		{"rto=", f->rto},
		{"mss=", f->mss},
		{"retrans=", f->retransmits},
		{"cwnd=", f->congestion_window},
		{"snd-wnd=", f->send_window},
		{"rcv-wnd=", f->receive_window},
		{"unacked=", f->unacknowledged},
		{"unsent=", f->unsent},
	};
	static_assert(sizeof("tcp=") + STATE_MAX + countof(fields) * sizeof("retrans=4294967295") <=
		      CONN_FIGURES_TEXT_MAX);
	const char *state = f->state != NULL ? f->state : "none";
	char digits[NUMBER_SIZE_MAX];
	char *at = append(append(text, "tcp=", strlen("tcp=")), state, strnlen(state, STATE_MAX));
	for (size_t i = 0; i < countof(fields); i++) {
		*at++ = separator;
		at = append(at, fields[i].name, strlen(fields[i].name));
		at = append(at, digits, number_format_unsigned(fields[i].value, digits));
	}
	*at = '\0';
	return text;
}
