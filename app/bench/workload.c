/* app/bench/workload.c - copies prepared texts, keys and values; only numbers are formatted per
 * request. */
#include "app/bench/workload.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base/number.h"

#define STAMP_SIZE 8 /* bytes of a value that are made from the key */

/* A permutation of the 64-bit numbers (the finalizer of splitmix64). */
static inline uint64_t
mix(uint64_t x)
{
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
	x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
	return x ^ (x >> 31);
}

/* Reads the requests that the run needs. The options have been checked. */
static bool
read_templates(struct workload *w, const struct bench_options *o)
{
	const char *const lines[WORKLOAD_OP_COUNT] = {
		[WORKLOAD_GET] = o->get != NULL ? o->get : "GET {key}",
		[WORKLOAD_SET] = o->set != NULL ? o->set : "SET {key} {value}",
		[WORKLOAD_INFO] = "INFO dpdk memory cpu stats",
		[WORKLOAD_FILL] = o->fill,
		[WORKLOAD_COMMAND] = o->command,
		[WORKLOAD_ASIDE] = o->aside,
	};
	const bool used[WORKLOAD_OP_COUNT] = {
		[WORKLOAD_GET] = o->command == NULL && o->get_share > 0,
		[WORKLOAD_SET] =
			(o->load && o->fill == NULL) || (o->command == NULL && o->get_share < 1),
		[WORKLOAD_INFO] = true,
		[WORKLOAD_FILL] = o->fill != NULL,
		[WORKLOAD_COMMAND] = o->command != NULL,
		[WORKLOAD_ASIDE] = o->aside != NULL,
	};
	for (unsigned op = 0; op < WORKLOAD_OP_COUNT; op++) {
		struct template *t = &w->templates[op];
		bool inlined = op == WORKLOAD_COMMAND && o->inlined;
		if (lines[op] != NULL && !template_read(t, lines[op], o->key_size, inlined))
			return false;
		if (op == WORKLOAD_COMMAND && o->transaction > 0 &&
		    !template_make_transaction(t, o->transaction))
			return false;
		size_t size = template_size_max(t, o->key_size, o->value_max);
		if (used[op] && size > w->request_max) /* smaller requests use more of a frame */
			w->request_max = (uint32_t)size;
	}
	return true;
}

bool
workload_init(struct workload *w, const struct bench_options *o)
{
	static const char hexadecimal[] = "0123456789abcdef";
	*w = (struct workload){
		.keys = o->keys,
		.key_size = o->key_size,
		.value_min = o->value_min,
		.value_span = o->value_max - o->value_min + 1,
		.seed = mix(o->seed),
	};
	if (!read_templates(w, o))
		return false;
	w->pattern = malloc(o->value_max);
	if (w->pattern == NULL)
		return false;
	for (uint32_t i = 0; i < o->value_max; i++)
		w->pattern[i] = (uint8_t)('a' + i % 26);
	for (unsigned i = 0; i < 256; i++) {
		w->digits[i][0] = hexadecimal[i >> 4];
		w->digits[i][1] = hexadecimal[i & 15];
	}
	return true;
}

void
workload_free(struct workload *w)
{
	free(w->pattern);
}

uint32_t
workload_value_size(const struct workload *w, uint32_t key)
{
	if (w->value_span == 1)
		return w->value_min;
	return w->value_min + (uint32_t)(mix(key + 0x9e3779b97f4a7c15ull) % w->value_span);
}

static inline uint8_t *
put(uint8_t *at, const void *bytes, size_t len)
{
	memcpy(at, bytes, len);
	return at + len;
}

static uint8_t *
put_key(const struct workload *w, uint32_t key, uint8_t *at)
{
	uint64_t name = mix(key ^ w->seed);
	for (size_t i = 0; i < sizeof(name); i++) {
		memcpy(at + 2 * i, w->digits[name & 255], 2);
		name >>= 8;
	}
	memset(at + 2 * sizeof(name), '.', w->key_size - 2 * sizeof(name));
	return at + w->key_size;
}

static uint8_t *
put_value(const struct workload *w, uint32_t key, uint8_t *at, struct workload_gap *gap)
{
	uint32_t size = workload_value_size(w, key);
	uint64_t stamp = mix(key);
	uint32_t head = size < STAMP_SIZE ? size : STAMP_SIZE;
	at = put(at, &stamp, head);
	if (size < WORKLOAD_GAP_MIN || gap == NULL || gap->at != NULL)
		return put(at, w->pattern + head, size - head);
	gap->at = at;
	gap->bytes = (struct span){w->pattern + head, size - head};
	return at;
}

/* Writes the value as a bulk string. */
static uint8_t *
put_sized_value(const struct workload *w, uint32_t key, uint8_t *at, struct workload_gap *gap)
{
	char digits[NUMBER_SIZE_MAX];
	*at++ = '$';
	at = put(at, digits, number_format_unsigned(workload_value_size(w, key), digits));
	at = put(at, "\r\n", 2);
	at = put_value(w, key, at, gap);
	return put(at, "\r\n", 2);
}

static uint8_t *
put_number(uint32_t key, uint8_t *at)
{
	uint64_t number = mix(~(uint64_t)key);
	for (unsigned i = TEMPLATE_NUMBER_SIZE; i-- > 0; number /= 10)
		at[i] = (uint8_t)('0' + number % 10);
	return at + TEMPLATE_NUMBER_SIZE;
}

size_t
workload_request(const struct workload *w, enum workload_op op, uint32_t key, uint8_t *at,
		 struct workload_gap *gap)
{
	const struct template *t = &w->templates[op];
	const char *text = t->text;
	const uint8_t *start = at;
	bool named = false;
	for (uint32_t i = 0; i < t->count; i++)
		switch (t->parts[i].kind) {
		case TEMPLATE_TEXT:
			at = put(at, text, t->parts[i].len);
			text += t->parts[i].len;
			break;
		case TEMPLATE_KEY:
			if (named)
				key = key + 1 < w->keys ? key + 1 : 0;
			named = true;
			at = put_key(w, key, at);
			break;
		case TEMPLATE_NUMBER:
			at = put_number(key, at);
			break;
		case TEMPLATE_VALUE:
			at = put_sized_value(w, key, at, gap);
			break;
		}
	return (size_t)(at - start);
}

bool
workload_value_is(const struct workload *w, uint32_t key, uint32_t offset, struct span piece)
{
	if (offset < STAMP_SIZE) {
		uint64_t stamp = mix(key);
		size_t head = STAMP_SIZE - offset < piece.len ? STAMP_SIZE - offset : piece.len;
		if (memcmp(piece.at, (uint8_t *)&stamp + offset, head) != 0)
			return false;
		piece.at += head;
		piece.len -= head;
		offset += (uint32_t)head;
	}
	return piece.len == 0 || memcmp(piece.at, w->pattern + offset, piece.len) == 0;
}
