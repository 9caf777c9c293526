/* app/net/tls/memory.c - OpenSSL's allocation functions. A block has no header: its size decides
 * whether it can be a spare. */
#include "app/net/tls/memory.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "proto/base/counter.h"

/* The requests that a spare serves. A buffer holds a record of 16 KB with its overhead. */
static const struct {
	size_t min, max;
} sizes[TLS_SPARE_SIZES] = {
	[TLS_SPARE_SMALL] = {1, 64},
	[TLS_SPARE_BUFFER] = {16384, 18432},
};

/* OpenSSL passes no owner to its allocation functions. */
static struct tls_spares **
chosen(void)
{
	/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): per thread */
	static thread_local struct tls_spares *spares;
	return &spares;
}

static void *
allocate(size_t size, const char *, int)
{
	struct tls_spares *spares = *chosen();
	if (spares == NULL)
		return malloc(size);
	for (unsigned i = 0; i < TLS_SPARE_SIZES; i++) {
		struct tls_spare_stack *stack = &spares->of[i];
		if (size < sizes[i].min || size > sizes[i].max)
			continue;
		if (stack->count > 0)
			return stack->blocks[--stack->count];
		size = sizes[i].max; /* so that it becomes a spare */
	}
	counter_add(&spares->misses, 1);
	return malloc(size);
}

static void *
resize(void *block, size_t size, const char *, int)
{
	if (*chosen() != NULL)
		counter_add(&(*chosen())->misses, 1);
	return realloc(block, size);
}

static void
release(void *block, const char *, int)
{
	struct tls_spares *spares = *chosen();
	if (block == NULL)
		return;
	size_t size = malloc_usable_size(block);
	for (unsigned i = 0; spares != NULL && i < TLS_SPARE_SIZES; i++) {
		struct tls_spare_stack *stack = &spares->of[i];
		if (size >= sizes[i].max && size < 2 * sizes[i].max &&
		    stack->count < TLS_SPARES_MAX) {
			stack->blocks[stack->count++] = block;
			return;
		}
	}
	explicit_bzero(block, size);
	free(block);
}

void
tls_memory_install(void)
{
	CRYPTO_set_mem_functions(allocate, resize, release);
}

bool
tls_spares_fill(struct tls_spares *spares)
{
	for (unsigned i = 0; i < TLS_SPARE_SIZES; i++) {
		struct tls_spare_stack *stack = &spares->of[i];
		for (; stack->count < TLS_SPARES_MAX; stack->count++) {
			stack->blocks[stack->count] = malloc(sizes[i].max);
			if (stack->blocks[stack->count] == NULL)
				return false;
		}
	}
	return true;
}

void
tls_spares_free(struct tls_spares *spares)
{
	for (unsigned i = 0; i < TLS_SPARE_SIZES; i++)
		while (spares->of[i].count > 0)
			free(spares->of[i].blocks[--spares->of[i].count]);
}

void
tls_spares_use(struct tls_spares *spares)
{
	*chosen() = spares;
}
