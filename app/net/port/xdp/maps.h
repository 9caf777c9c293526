/* app/net/port/xdp/maps.h - what the node shares with its BPF programs (sort.bpf.c). They have no C
 * library, so this header includes only what the compiler brings. */
#pragma once
#include <stdint.h>

#ifdef __bpf__
#define XDP_SHARED /* each aligned load or store of BPF is atomic */
#else
#define XDP_SHARED _Atomic
#endif

#define XDP_QUEUES_MAX    512
#define XDP_SYN_MAX       134 /* bytes of a frame with all options; a longer SYN is the kernel's */
#define FLOWS_BUCKET_SIZE 16
#define FLOWS_KEY_WORDS   5
#define OPENING_SHIFT     48 /* what remains of a connection's hash is its index */
#define OPENINGS_MAX      (1u << (64 - OPENING_SHIFT))

enum { XDP_IPV4, XDP_IPV6, XDP_FAMILIES };

union xdp_address { /* as struct address */
	uint32_t words[4];
	uint64_t halves[2];
};

union xdp_key { /* as struct flow begins, but the ports are in network byte order */
	struct {
		uint32_t remote[4];
		uint16_t remote_port, local_port;
	};
	uint32_t words[FLOWS_KEY_WORDS];
};

struct xdp_record { /* a SYN in the ring, laid out as struct xdp_syn */
	union xdp_address local;
	union xdp_key key;
	uint32_t unused; /* the rest of struct flow */
	uint32_t seq;
	uint16_t len;
	uint8_t frame[XDP_SYN_MAX];
};

struct flows_bucket {
	XDP_SHARED uint64_t hashes[FLOWS_BUCKET_SIZE]; /* 0: free */
};

struct xdp_opening {              /* a recent SYN */
	XDP_SHARED uint32_t hash; /* the lower half */
	XDP_SHARED uint32_t seq;
};

struct xdp_table {
	uint64_t secret[FLOWS_KEY_WORDS]; /* these two are those of struct flows */
	uint32_t bucket_count;
	XDP_SHARED uint32_t leaves_syns;                /* xdp_program_leave_syns() */
	XDP_SHARED uint64_t addresses[XDP_FAMILIES][2]; /* the node's; all zero: it has none */
	XDP_SHARED uint64_t lost_syns;
	/* The SYNs that XDP has seen, and those that the node has got. A host that the firewall
	 * keeps out can overwrite only the former, which are needed for microseconds. */
	struct xdp_opening offered[OPENINGS_MAX], admitted[OPENINGS_MAX];
	/* By IPv4 identification: the sender of the last first fragment, if that was the node's. */
	uint32_t senders[UINT16_MAX + 1];
};

/* The hash is multilinear, which takes few BPF instructions. The last step spreads consecutive
 * ports, whose sums have equal distances. The result is odd. */
static inline __attribute__((always_inline)) uint64_t
xdp_hash(const uint64_t secret[FLOWS_KEY_WORDS], const union xdp_key *key)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < FLOWS_KEY_WORDS; i++)
		sum += key->words[i] * secret[i];
	return (sum ^ sum >> 32) * UINT64_C(0x9e3779b97f4a7c15) | 1;
}
