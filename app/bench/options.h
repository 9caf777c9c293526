/* app/bench/options.h - the options of a run. For start-up only. */
#pragma once
#include <stdint.h>

#include "proto/resp/reply.h"

#define BENCH_ERROR_MAX       256
#define BENCH_CONNECTIONS_MAX 200000
#define BENCH_ADDRESSES_MAX   16
#define BENCH_PIPELINE_MAX    4096
#define BENCH_TRANSACTION_MAX 16
#define BENCH_KEY_SIZE_MIN    16 /* a key's name has sixteen hexadecimal digits */
#define BENCH_KEY_SIZE_MAX    250
#define BENCH_VALUE_SIZE_MAX  (1u << 20)

/* What every reply to --command must be. */
struct bench_reply {
	bool checked;         /* false: anything but an error */
	enum reply_kind kind; /* a null reply of any kind counts as a miss */
	int64_t size;         /* bytes of a bulk string, elements of an array; -1: any */
};

struct bench_options {
	uint32_t ip, netmask, gateway; /* ours, in host order; not for kernel sockets */
	uint16_t mtu;
	bool long_frames; /* the other end of net_vhost takes frames of many segments */
	uint32_t server;
	uint16_t port;
	bool tls;
	const char *cert, *key, *cacert; /* files for TLS */
	uint32_t connections, pipeline;
	/* How many addresses of ours, from ip on. Connections use them in turn. Not for kernel
	 * sockets. */
	uint32_t addresses;
	uint32_t active; /* how many connections send, chosen again each second; 0: all */
	/* SYNs per second from random addresses; 0: none. Not for kernel sockets. */
	double flood;
	uint64_t flood_frames; /* how many frames in all; 0: until the run ends */
	bool hostile;          /* frames of any kind instead of SYNs */
	uint32_t keys, key_size, value_min, value_max;
	double zipf;           /* the exponent of the keys' distribution; 0: uniform */
	double get_share;      /* share of GET in the requests; the others are SET */
	const char *get, *set; /* their templates (template.h); NULL: the plain commands */
	const char *command;   /* a template instead of GET and SET; NULL: none */
	bool inlined;          /* sent as one line, not as an array */
	uint32_t transaction;  /* command is sent so many times between MULTI and EXEC; 0: alone */
	bool wait;             /* WAIT 1 0 follows the last request of each batch */
	struct bench_reply reply;
	const char *fill;  /* a template for loading, instead of SET */
	const char *aside; /* a template that one connection sends while the others are measured */
	uint64_t aside_requests; /* how many; 0: until the run ends */
	double rate;             /* open loop: requests per second; 0: closed loop */
	uint64_t seed;
	uint64_t order; /* changes the sequence of requests, but not the names of the keys */
	double seconds, warm_up_seconds;
	uint64_t requests; /* 0: until seconds have passed */
	bool load;         /* first SET every key once */
	bool load_only;
	bool counters; /* the text shows every counter of the server that changed */
	bool quiet;    /* no progress lines */
	bool json;     /* print a JSON object instead of text */
	bool help;
};

/* Parses argv, without the program's name. stack is true for our own stack, which needs an address.
 * On failure it returns false, with one line in error. The texts in *o point into argv. */
bool bench_options_read(struct bench_options *o, int argc, char **argv, bool stack,
			char error[BENCH_ERROR_MAX]);
/* The text of --help for these options. */
extern const char bench_options_help[];
