/* app/net/port/xdp/program.c - the maps of both programs, and the bpf() system call. */
#include "app/net/port/xdp/program.h"

#include <endian.h>
#include <errno.h>
#include <linux/if_link.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "app/net/port/xdp/code.h"
#include "app/sys/process/secret.h"

#define HAS_FRAGS (1u << 5)             /* BPF_F_XDP_HAS_FRAGS of Linux 5.18 */
#define RING_SIZE ((size_t)1024 * 1024) /* about 5,700 SYNs; Linux's backlog is at most 4,096 */

static const struct xdp_program closed = {
	-1, -1, -1, -1, -1, -1, -1, NULL, NULL, NULL, {{0}, 0, NULL}};

/* The kernel wants all unused bytes to be zero, which an initializer of a union does not ensure. */
static void
clear(union bpf_attr *attributes)
{
	memset(attributes, 0, sizeof(*attributes));
}

static int
call_bpf(enum bpf_cmd command, union bpf_attr *attributes)
{
	long rc = syscall(SYS_bpf, command, attributes, sizeof(*attributes));
	return rc < 0 ? -errno : (int)rc;
}

static int
keep(int *fd, int result)
{
	*fd = result < 0 ? -1 : result;
	return result < 0 ? result : 0;
}

static int
create_map(enum bpf_map_type type, uint32_t entries, uint32_t key_size, uint32_t value_size)
{
	union bpf_attr a;
	clear(&a);
	a.map_type = type;
	a.key_size = key_size;
	a.value_size = value_size;
	a.max_entries = entries;
	a.map_flags = type == BPF_MAP_TYPE_ARRAY ? BPF_F_MMAPABLE : 0;
	return call_bpf(BPF_MAP_CREATE, &a);
}

static int
create_maps(struct xdp_program *p)
{
	const uint32_t word = sizeof(uint32_t);
	int rc = keep(&p->table, create_map(BPF_MAP_TYPE_ARRAY, 1, word, sizeof(*p->mapped)));
	if (rc == 0)
		rc = keep(&p->sockets, create_map(BPF_MAP_TYPE_XSKMAP, XDP_QUEUES_MAX, word, word));
	if (rc == 0)
		rc = keep(&p->buckets, create_map(BPF_MAP_TYPE_ARRAY, p->flows.bucket_count, word,
						  sizeof(struct flows_bucket)));
	return rc < 0 ? rc : keep(&p->syns, create_map(BPF_MAP_TYPE_RINGBUF, RING_SIZE, 0, 0));
}

static size_t
page_size(void)
{
	return (size_t)sysconf(_SC_PAGESIZE);
}

static size_t
buckets_size(const struct xdp_program *p)
{
	return p->flows.bucket_count * sizeof(struct flows_bucket);
}

static void *
map_memory(int fd, size_t size, int access, size_t offset)
{
	void *at = mmap(NULL, size, access, MAP_SHARED | MAP_POPULATE, fd, (off_t)offset);
	return at != MAP_FAILED ? at : NULL;
}

/* The ring has a page for each position. Its bytes follow twice, so no record wraps around. */
static int
map_maps(struct xdp_program *p)
{
	p->mapped = map_memory(p->table, sizeof(*p->mapped), PROT_READ | PROT_WRITE, 0);
	p->consumer = map_memory(p->syns, page_size(), PROT_READ | PROT_WRITE, 0);
	p->producer = map_memory(p->syns, page_size() + 2 * RING_SIZE, PROT_READ, page_size());
	p->flows.buckets = map_memory(p->buckets, buckets_size(p), PROT_READ | PROT_WRITE, 0);
	bool has_ring = p->consumer != NULL && p->producer != NULL;
	return has_ring && p->mapped != NULL && p->flows.buckets != NULL ? 0 : -errno;
}

static int
load_code(const struct code *c, enum bpf_prog_type type, uint32_t flags)
{
	union bpf_attr a;
	clear(&a);
	a.prog_type = type;
	a.insns = (uintptr_t)c->at;
	a.insn_cnt = (uint32_t)c->count;
	a.license = (uintptr_t) "BSD-3-Clause";
	a.prog_flags = flags;
	memcpy(a.prog_name, "pollis", sizeof("pollis"));
	return call_bpf(BPF_PROG_LOAD, &a);
}

int
xdp_program_load(struct xdp_program *program, uint32_t flows_max)
{
	struct code code;
	*program = closed;
	program->flows.bucket_count = flows_buckets_for(flows_max);
	int rc = secret_fill(program->flows.secret, sizeof(program->flows.secret));
	if (rc == 0)
		rc = create_maps(program);
	if (rc == 0)
		rc = map_maps(program);
	if (rc < 0)
		return rc;
	code_of_filter(&code, program);
	rc = keep(&program->filter, load_code(&code, BPF_PROG_TYPE_SOCKET_FILTER, 0));
	if (rc < 0)
		return rc;
	code_of_xdp(&code, program);
	/* With this flag, drivers accept the program on an interface with jumbo frames. */
	rc = load_code(&code, BPF_PROG_TYPE_XDP, HAS_FRAGS);
	return keep(&program->code, rc == -EINVAL ? load_code(&code, BPF_PROG_TYPE_XDP, 0) : rc);
}

void
xdp_program_set_address(const struct xdp_program *program, enum address_family family,
			struct address own)
{
	uint64_t words[2];
	memcpy(words, own.bytes, sizeof(words));
	for (unsigned i = 0; i < 2; i++)
		atomic_store(&program->mapped->addresses[family][i], words[i]);
}

void
xdp_program_leave_syns(const struct xdp_program *program, bool leaves)
{
	atomic_store(&program->mapped->leaves_syns, leaves);
}

bool
xdp_program_take_syn(const struct xdp_program *program, struct xdp_syn *syn)
{
	unsigned long at = atomic_load(program->consumer);
	const char *record = (const char *)program->producer + page_size() + at % RING_SIZE;
	if (at == atomic_load(program->producer) ||
	    (atomic_load((const _Atomic uint32_t *)(const void *)record) & BPF_RINGBUF_BUSY_BIT))
		return false;
	memcpy(syn, record + BPF_RINGBUF_HDR_SZ, sizeof(*syn));
	atomic_store(program->consumer, at + BPF_RINGBUF_HDR_SZ + sizeof(*syn));
	syn->flow.remote_port = be16toh(syn->flow.remote_port);
	syn->flow.local_port = be16toh(syn->flow.local_port);
	return true;
}

uint64_t
xdp_program_lost_syns(const struct xdp_program *program)
{
	return atomic_load(&program->mapped->lost_syns);
}

void
xdp_program_admit(const struct xdp_program *program, const struct flow *flow, uint32_t seq)
{
	uint64_t hash = flows_hash(&program->flows, flow);
	struct xdp_opening *opening = &program->mapped->admitted[hash >> OPENING_SHIFT];
	atomic_store(&opening->seq, seq);
	atomic_store(&opening->hash, (uint32_t)hash);
}

void
xdp_program_revoke(const struct xdp_program *program, const struct flow *flow)
{
	uint64_t hash = flows_hash(&program->flows, flow);
	struct xdp_opening *opening = &program->mapped->admitted[hash >> OPENING_SHIFT];
	atomic_compare_exchange_strong(&opening->hash, &(uint32_t){(uint32_t)hash}, 0);
}

int
xdp_program_add_socket(const struct xdp_program *program, uint32_t queue, int fd)
{
	union bpf_attr a;
	clear(&a);
	a.map_fd = (uint32_t)program->sockets;
	a.key = (uintptr_t)&queue;
	a.value = (uintptr_t)&fd;
	return call_bpf(BPF_MAP_UPDATE_ELEM, &a);
}

int
xdp_program_attach(struct xdp_program *program, unsigned interface, bool native)
{
	union bpf_attr a;
	clear(&a);
	a.link_create.prog_fd = (uint32_t)program->code;
	a.link_create.target_ifindex = interface;
	a.link_create.attach_type = BPF_XDP;
	a.link_create.flags = native ? XDP_FLAGS_DRV_MODE : XDP_FLAGS_SKB_MODE;
	return keep(&program->link, call_bpf(BPF_LINK_CREATE, &a));
}

void
xdp_program_close(struct xdp_program *p)
{
	const int fds[] = {p->link, p->code, p->filter, p->syns, p->buckets, p->sockets, p->table};
	for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
		if (fds[i] >= 0)
			close(fds[i]);
	if (p->mapped != NULL)
		munmap(p->mapped, sizeof(*p->mapped));
	if (p->flows.buckets != NULL)
		munmap(p->flows.buckets, buckets_size(p));
	if (p->consumer != NULL)
		munmap(p->consumer, page_size());
	if (p->producer != NULL)
		munmap(p->producer, page_size() + 2 * RING_SIZE);
	*p = closed;
}
