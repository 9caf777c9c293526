/* app/net/port/xdp/program.c - libbpf loads and attaches the programs of sort.bpf.c. */
#include "app/net/port/xdp/program.h"

#include <endian.h>
#include <errno.h>
#include <linux/if_link.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "app/sys/process/secret.h"

#define HAS_FRAGS (1u << 5) /* BPF_F_XDP_HAS_FRAGS of Linux 5.18 */
#define ONE_TAKEN (-ECANCELED)

static_assert(sizeof(struct xdp_record) == sizeof(struct xdp_syn) &&
		      offsetof(struct xdp_record, frame) == offsetof(struct xdp_syn, frame),
	      "a record is copied whole");
static_assert((int)XDP_IPV4 == (int)ADDRESS_IPV4 && (int)XDP_IPV6 == (int)ADDRESS_IPV6,
	      "they index the addresses");

static int
load_object(struct xdp_program *p, uint32_t flags)
{
	bpf_object__close(p->object);
	p->object = bpf_object__open_mem(xdp_object, xdp_object_size, NULL);
	if (p->object == NULL)
		return -errno;
	bpf_map__set_max_entries(bpf_object__find_map_by_name(p->object, "buckets"),
				 p->flows.bucket_count);
	bpf_program__set_flags(bpf_object__find_program_by_name(p->object, "pollis"), flags);
	return bpf_object__load(p->object);
}

static int
map_fd(const struct xdp_program *p, const char *name)
{
	return bpf_object__find_map_fd_by_name(p->object, name);
}

static size_t
buckets_size(const struct xdp_program *p)
{
	return p->flows.bucket_count * sizeof(struct flows_bucket);
}

static void *
map_memory(int fd, size_t size)
{
	void *at = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, fd, 0);
	return at != MAP_FAILED ? at : NULL;
}

/* An error makes libbpf stop behind this record. */
static int
take_record(void *taken, void *record, size_t size)
{
	memcpy(taken, record, size);
	return ONE_TAKEN;
}

int
xdp_program_load(struct xdp_program *p, uint32_t flows_max)
{
	*p = (struct xdp_program){.link = -1, .flows.bucket_count = flows_buckets_for(flows_max)};
	libbpf_set_print(NULL); /* the caller explains a failure in one line */
	/* With this flag, drivers accept the program on an interface with jumbo frames. */
	int rc = load_object(p, HAS_FRAGS);
	if (rc == -EINVAL)
		rc = load_object(p, 0);
	if (rc < 0)
		return rc;
	p->code = bpf_program__fd(bpf_object__find_program_by_name(p->object, "pollis"));
	p->filter = bpf_program__fd(bpf_object__find_program_by_name(p->object, "pollis_syns"));
	p->syns = map_fd(p, "syns");
	p->mapped = map_memory(map_fd(p, "table"), sizeof(*p->mapped));
	p->flows.buckets = map_memory(map_fd(p, "buckets"), buckets_size(p));
	if (p->mapped == NULL || p->flows.buckets == NULL)
		return -errno;
	p->ring = ring_buffer__new(p->syns, take_record, &p->taken, NULL);
	if (p->ring == NULL)
		return -errno;
	rc = secret_fill(p->flows.secret, sizeof(p->flows.secret));
	memcpy(p->mapped->secret, p->flows.secret, sizeof(p->flows.secret));
	p->mapped->bucket_count = p->flows.bucket_count;
	return rc;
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
	if (ring_buffer__consume(program->ring) != ONE_TAKEN)
		return false;
	*syn = program->taken;
	syn->flow.remote_port = be16toh(syn->flow.remote_port);
	syn->flow.local_port = be16toh(syn->flow.local_port);
	syn->flow.at_service = false;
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
	return bpf_map_update_elem(map_fd(program, "sockets"), &queue, &fd, BPF_ANY);
}

int
xdp_program_attach(struct xdp_program *program, unsigned interface, bool native)
{
	LIBBPF_OPTS(bpf_link_create_opts, options,
		    .flags = native ? XDP_FLAGS_DRV_MODE : XDP_FLAGS_SKB_MODE);
	program->link = bpf_link_create(program->code, (int)interface, BPF_XDP, &options);
	return program->link < 0 ? program->link : 0;
}

void
xdp_program_close(struct xdp_program *p)
{
	if (p->link >= 0)
		close(p->link);
	ring_buffer__free(p->ring);
	bpf_object__close(p->object);
	if (p->mapped != NULL)
		munmap(p->mapped, sizeof(*p->mapped));
	if (p->flows.buckets != NULL)
		munmap(p->flows.buckets, buckets_size(p));
	*p = (struct xdp_program){.link = -1};
}
