/* app/port/profile.h - what is known of a driver beyond what its device reports: one file of
 * drivers-config/ as a struct.
 *
 *     <name>.conf --profile_find()--> text --profile_parse()--> struct profile --> port_plan()
 *
 * P1  A file must contain every directive exactly once: a missing one is an error, not a hidden
 *     default.
 * P2  A profile can only restrict what a device reports: an offload that the device lacks stays
 *     off.
 *
 * The syntax is redis.conf's: one directive per line, a name and then words; # begins a comment.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PROFILE_NAME_MAX  32
#define PROFILE_NOTE_MAX  96
#define PROFILE_ERROR_MAX 256
#define PROFILE_RING_MAX  32768
#define PROFILE_MTU_MAX   9600

/* In tx_offloads, beside DPDK's bits: long frames may point at values instead of copying them. */
#define PROFILE_TX_ZERO_COPY (UINT64_C(1) << 63)

struct profile {
	char driver[PROFILE_NAME_MAX];    /* from rte_eth_dev_info; "any" fits all */
	char tested_on[PROFILE_NOTE_MAX]; /* "nothing yet" if it was not tested */
	bool adaptive;                    /* default of idle-mode */
	bool rx_interrupts;               /* its descriptors wake epoll; if not, sleeps are short */
	bool mac_apart; /* the kernel's interface has the port's MAC address: use another one */
	bool isolated;  /* and take its frames alone: the kernel keeps the others (isolate.h) */
	bool rss;       /* supports RSS; without it software passes packets to the right lcore */
	uint16_t rx_ring, tx_ring;         /* wanted sizes, within the device's limits */
	uint16_t queues_max;               /* 0: as many as the device has */
	uint16_t mtu_max;                  /* 0: what the device reports */
	uint64_t rx_offloads, tx_offloads; /* RTE_ETH_*_OFFLOAD_*: offloads that may be used */
};

enum profile_result {
	PROFILE_OK,
	PROFILE_ABSENT,     /* no such file */
	PROFILE_UNREADABLE, /* it cannot be read, or is too long */
	PROFILE_UNKNOWN,    /* an unknown directive */
	PROFILE_BAD_VALUE,
	PROFILE_TWICE,      /* a directive is stated twice */
	PROFILE_INCOMPLETE, /* a directive is missing (P1) */
	PROFILE_MISMATCH,   /* it is for another driver */
	PROFILE_RESULT_COUNT,
};

/* Sets small rings and no offloads, for drivers without a file. */
void profile_default(struct profile *profile, const char *driver);
/* The same with a long receive ring: a card drops what finds it full, a virtual device's peer waits
 * or has a queue of its own. */
void profile_default_for_card(struct profile *profile, const char *driver);
/* A pure function. *line: where the error is; 0: in no particular line. error: one line, unless the
 * result is PROFILE_OK. */
enum profile_result profile_parse(struct profile *profile, const char *text, size_t len, int *line,
				  char error[PROFILE_ERROR_MAX]);
/* dir "": ../share/pollis/drivers-config relative to the program's folder. name "": the driver's
 * own profile. If there is no such file the result is PROFILE_ABSENT and *profile has defaults,
 * which the caller may use. Reads a file: for start-up only. */
enum profile_result profile_find(struct profile *profile, const char *dir, const char *name,
				 const char *driver, char error[PROFILE_ERROR_MAX]);
