/* app/db/store/slot_table.c - the shared region of slot ownership. */
#include "app/db/store/slot_table.h"

#include <stdio.h>
#include <string.h>

#define MAGIC 0x706f6c6c69732d73ull /* "pollis-s" */

static_assert(sizeof(struct slot_endpoint) == 8 + SLOT_ENDPOINT_MAX, "bump the layout version");
static_assert(SLOT_ENDPOINT_MAX % 8 == 0, "read as words");

size_t
slot_table_size(void)
{
	return sizeof(struct slot_table);
}

static bool
fits(const void *mem, size_t size)
{
	return mem != NULL && size >= sizeof(struct slot_table) &&
	       (uintptr_t)mem % alignof(struct slot_table) == 0;
}

struct slot_table *
slot_table_format(void *mem, size_t size)
{
	struct slot_table *t = mem;
	if (!fits(mem, size))
		return NULL;
	memset(mem, 0, sizeof(*t));
	for (unsigned i = 0; i < SLOT_COUNT; i++)
		atomic_init(&t->words[i], slot_word(SLOT_UNOWNED, SLOT_NODE_NONE));
	atomic_init(&t->primary, SLOT_NODE_NONE);
	atomic_init(&t->successor_node, SLOT_NODE_NONE);
	t->layout_version = SLOT_TABLE_VERSION;
	t->magic = MAGIC;
	return t;
}

struct slot_table *
slot_table_attach(void *mem, size_t size)
{
	struct slot_table *t = mem;
	if (!fits(mem, size) || t->magic != MAGIC || t->layout_version != SLOT_TABLE_VERSION)
		return NULL;
	return t;
}

bool
slot_table_set(struct slot_table *t, uint16_t slot, uint32_t word)
{
	if (slot_table_get(t, slot) == word)
		return false;
	/* A reader of the word also sees the endpoint that was written before it. */
	atomic_store_explicit(&t->words[slot], word, memory_order_release);
	return true;
}

void
slot_table_set_mode(struct slot_table *t, uint32_t mode, uint32_t primary)
{
	const uint32_t others = SLOT_MODE_OF_REPLICATION;
	atomic_store_explicit(&t->primary, primary, memory_order_relaxed);
	slot_table_change_mode(t, mode & ~others, ~mode & ~others);
}

void
slot_mode_change(_Atomic uint32_t *mode, uint32_t set, uint32_t clear)
{
	uint32_t old = atomic_load_explicit(mode, memory_order_relaxed);
	while (!atomic_compare_exchange_weak_explicit(mode, &old, (old & ~clear) | set,
						      memory_order_release, memory_order_relaxed))
		;
}

void
slot_table_change_mode(struct slot_table *t, uint32_t set, uint32_t clear)
{
	slot_mode_change(&t->mode, set, clear);
}

static bool
write_endpoint(struct slot_endpoint *e, const char *text)
{
	uint64_t words[SLOT_ENDPOINT_MAX / 8] = {0};
	size_t len = strlen(text);
	if (len >= SLOT_ENDPOINT_MAX)
		return false;
	memcpy(words, text, len);
	bool same = true;
	for (unsigned i = 0; i < SLOT_ENDPOINT_MAX / 8; i++)
		same &= atomic_load_explicit(&e->text[i], memory_order_relaxed) == words[i];
	if (same)
		return false;
	uint64_t version = atomic_load_explicit(&e->version, memory_order_relaxed);
	/* A reader that sees one of the new words also sees the odd version, and reads again. */
	atomic_store_explicit(&e->version, version + 1, memory_order_relaxed);
	for (unsigned i = 0; i < SLOT_ENDPOINT_MAX / 8; i++)
		atomic_store_explicit(&e->text[i], words[i], memory_order_release);
	atomic_store_explicit(&e->version, version + 2, memory_order_release);
	return true;
}

bool
slot_table_set_endpoint(struct slot_table *t, uint32_t node, const char *text)
{
	return node < SLOT_TABLE_NODES && write_endpoint(&t->endpoints[node], text);
}

void
slot_table_set_successor(struct slot_table *t, uint32_t node, const char *text)
{
	if (node != SLOT_NODE_NONE)
		write_endpoint(&t->successor, text);
	atomic_store(&t->successor_node, node);
}

static bool
read_endpoint(const struct slot_endpoint *e, char text[SLOT_ENDPOINT_MAX])
{
	uint64_t words[SLOT_ENDPOINT_MAX / 8], before, after;
	do {
		before = atomic_load_explicit(&e->version, memory_order_acquire);
		for (unsigned i = 0; i < SLOT_ENDPOINT_MAX / 8; i++)
			words[i] = atomic_load_explicit(&e->text[i], memory_order_acquire);
		after = atomic_load_explicit(&e->version, memory_order_relaxed);
	} while (before != after || before % 2 != 0);
	memcpy(text, words, SLOT_ENDPOINT_MAX);
	return text[0] != '\0';
}

bool
slot_table_endpoint(const struct slot_table *t, uint32_t node, char text[SLOT_ENDPOINT_MAX])
{
	return node < SLOT_TABLE_NODES && read_endpoint(&t->endpoints[node], text);
}

static void
put_port(const struct slot_table *t, uint32_t node, uint16_t slot, bool tls,
	 char text[SLOT_ENDPOINT_MAX])
{
	uint32_t word = atomic_load_explicit(&t->lcore_ports[node], memory_order_relaxed);
	struct lcore_ports ports = {(uint16_t)(word >> 8), (uint8_t)word};
	uint16_t tls_port =
		tls ? atomic_load_explicit(&t->tls_ports[node], memory_order_relaxed) : 0;
	uint16_t port = lcore_port_of(ports, slot, tls_port);
	char *colon = strrchr(text, ':');
	if (port != 0 && colon != NULL)
		snprintf(colon, (size_t)(text + SLOT_ENDPOINT_MAX - colon), ":%u", port);
}

bool
slot_table_endpoint_of(const struct slot_table *t, uint32_t node, uint16_t slot, bool tls,
		       char text[SLOT_ENDPOINT_MAX])
{
	if (!slot_table_endpoint(t, node, text))
		return false;
	put_port(t, node, slot, tls, text);
	return true;
}

bool
slot_table_successor_of(const struct slot_table *t, uint32_t node, uint16_t slot, bool tls,
			char text[SLOT_ENDPOINT_MAX])
{
	if (node >= SLOT_TABLE_NODES || node != atomic_load(&t->successor_node) ||
	    !read_endpoint(&t->successor, text))
		return false;
	put_port(t, node, slot, tls, text);
	return true;
}

void
slot_table_set_tls_port(struct slot_table *t, uint32_t node, uint16_t port)
{
	if (node < SLOT_TABLE_NODES)
		atomic_store_explicit(&t->tls_ports[node], port, memory_order_relaxed);
}

void
slot_table_set_lcore_ports(struct slot_table *t, uint32_t node, struct lcore_ports ports)
{
	if (node < SLOT_TABLE_NODES)
		atomic_store_explicit(&t->lcore_ports[node],
				      (uint32_t)ports.first << 8 | ports.count,
				      memory_order_relaxed);
}

void
slot_table_publish(struct slot_table *t)
{
	atomic_fetch_add_explicit(&t->generation, 1, memory_order_release);
}
