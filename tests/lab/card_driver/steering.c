/* tests/lab/card_driver/steering.c - RSS as an eBPF program, by which the kernel chooses the tap's
 * queue. So frames reach a queue without the help of an lcore, as on a card. The program computes
 * the Toeplitz hash of TCP's addresses and ports. All other frames go to queue 0. */
#include "tests/lab/card_driver/card.h"

#include <errno.h>
#include <linux/bpf.h>
#include <linux/if_tun.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PROGRAM_MAX 4096
#define IP_AT       RTE_ETHER_HDR_LEN
#define TYPE_AT     (IP_AT - 2)

enum { LOADED = BPF_REG_0, BIT = BPF_REG_1, FRAME = BPF_REG_6, HASH = BPF_REG_7 };

struct program {
	unsigned count;
	struct bpf_insn at[PROGRAM_MAX];
};

static void
emit(struct program *p, unsigned code, unsigned to, unsigned from, int16_t skip, uint32_t value)
{
	if (p->count == PROGRAM_MAX)
		card_fault("the steering program is too long");
	p->at[p->count++] =
		(struct bpf_insn){(uint8_t)code, to & 0xf, from & 0xf, skip, (int32_t)value};
}

static void
compute(struct program *p, unsigned operation, unsigned to, uint32_t value)
{
	emit(p, BPF_ALU | operation | BPF_K, to, 0, 0, value);
}

static void
load(struct program *p, unsigned size, unsigned offset)
{
	emit(p, BPF_LD | BPF_ABS | size, 0, 0, 0, offset);
}

/* Ends with this queue, unless the comparison of reg with value holds. */
static void
choose_unless(struct program *p, uint16_t queue, unsigned reg, unsigned comparison, uint32_t value)
{
	emit(p, BPF_JMP | comparison | BPF_K, reg, 0, 2, value);
	compute(p, BPF_MOV, BPF_REG_0, queue);
	emit(p, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

static void
require(struct program *p, unsigned size, unsigned offset, uint32_t mask, uint32_t value)
{
	load(p, size, offset);
	compute(p, BPF_AND, LOADED, mask);
	choose_unless(p, 0, LOADED, BPF_JEQ, value);
}

/* Returns the 32 bits of the key that begin at this one. */
static uint32_t
key_window(const uint8_t *key, unsigned bit)
{
	uint64_t bits = 0;
	for (unsigned i = 0; i < 5; i++)
		bits = bits << 8 | key[bit / 8 + i];
	return (uint32_t)(bits >> (8 - bit % 8));
}

/* Hashes so many bytes of the frame, and ends with the table's entry. */
static void
choose_by_hash(struct program *p, const struct card_rss *rss, unsigned offset, unsigned bytes)
{
	compute(p, BPF_MOV, HASH, 0);
	for (unsigned bit = 0; bit < 8 * bytes; bit++) {
		if (bit % 32 == 0)
			load(p, BPF_W, offset + bit / 8);
		emit(p, BPF_ALU | BPF_MOV | BPF_X, BIT, LOADED, 0, 0);
		compute(p, BPF_RSH, BIT, 31 - bit % 32);
		compute(p, BPF_AND, BIT, 1);
		compute(p, BPF_MUL, BIT, key_window(rss->key, bit));
		emit(p, BPF_ALU | BPF_XOR | BPF_X, HASH, BIT, 0, 0);
	}
	compute(p, BPF_AND, HASH, CARD_TABLE_SIZE - 1);
	for (unsigned i = 0; i < CARD_TABLE_SIZE; i++)
		choose_unless(p, rss->table[i], HASH, BPF_JNE, i);
}

static void
write_program(struct program *p, const struct card_rss *rss)
{
	emit(p, BPF_ALU64 | BPF_MOV | BPF_X, FRAME, BPF_REG_1, 0, 0);
	if (rss->types & RTE_ETH_RSS_NONFRAG_IPV6_TCP) {
		load(p, BPF_H, TYPE_AT);
		unsigned jump = p->count;
		emit(p, BPF_JMP | BPF_JNE | BPF_K, LOADED, 0, 0, RTE_ETHER_TYPE_IPV6);
		require(p, BPF_B, IP_AT + offsetof(struct rte_ipv6_hdr, proto), 0xff, IPPROTO_TCP);
		choose_by_hash(p, rss, IP_AT + offsetof(struct rte_ipv6_hdr, src_addr), 2 * 16 + 4);
		p->at[jump].off = (int16_t)(p->count - jump - 1);
	}
	if (rss->types & RTE_ETH_RSS_NONFRAG_IPV4_TCP) {
		require(p, BPF_H, TYPE_AT, 0xffff, RTE_ETHER_TYPE_IPV4);
		require(p, BPF_B, IP_AT, 0xff, RTE_IPV4_VHL_DEF);
		require(p, BPF_H, IP_AT + offsetof(struct rte_ipv4_hdr, fragment_offset),
			RTE_IPV4_HDR_MF_FLAG | RTE_IPV4_HDR_OFFSET_MASK, 0);
		require(p, BPF_B, IP_AT + offsetof(struct rte_ipv4_hdr, next_proto_id), 0xff,
			IPPROTO_TCP);
		choose_by_hash(p, rss, IP_AT + offsetof(struct rte_ipv4_hdr, src_addr), 2 * 4 + 4);
	}
	compute(p, BPF_MOV, BPF_REG_0, 0);
	emit(p, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

void
steering_load(int tap, const struct card_rss *rss)
{
	static struct program program;
	static union bpf_attr request; /* the kernel wants all other bytes to be 0 */
	program.count = 0;
	write_program(&program, rss);
	request.prog_type = BPF_PROG_TYPE_SOCKET_FILTER;
	request.insns = (uintptr_t)program.at;
	request.insn_cnt = program.count;
	request.license = (uintptr_t) "BSD";
	/* The tap raises a signal for each frame, and a signal ends the verifier with EAGAIN. */
	sigset_t all, before;
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &before);
	int fd = (int)syscall(SYS_bpf, BPF_PROG_LOAD, &request, sizeof(request));
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (fd < 0 || ioctl(tap, TUNSETSTEERINGEBPF, &fd) < 0)
		card_fault("the kernel refuses the steering program: errno %d", errno);
	close(fd);
}
