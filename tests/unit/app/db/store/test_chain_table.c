/* tests/unit/app/db/store/test_chain_table.c - every node is found while the table is resized, and
 * few move at once. */
#include "app/db/store/chain_table.h"

#include "proto/base/prng.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define NODES     700u
#define MOVES_MAX 48u

static struct chain_table table;
static struct chain_node nodes[NODES];

static void
check(unsigned count)
{
	static const struct chain_bucket *buckets[NODES];
	unsigned moved = 0, listed = 0;
	for (unsigned i = 0; i < count; i++) {
		const struct chain_bucket *bucket = chain_table_bucket(&table, nodes[i].hash);
		const struct chain_node *n = LIST_FIRST(bucket);
		while (n != NULL && n != &nodes[i])
			n = LIST_NEXT(n, link);
		ck_assert(n != NULL);
		moved += buckets[i] != bucket;
		buckets[i] = bucket;
	}
	CHAIN_FOREACH (n, &table)
		listed++;
	ck_assert(listed == count && moved <= MOVES_MAX);
}

START_TEST(a_table_grows_and_shrinks_in_steps)
{
	struct limited memory;
	struct prng prng;
	prng_seed(&prng, 1);
	limited_init(&memory);
	chain_table_init(&table);
	for (unsigned i = 0; i < NODES; i++) {
		nodes[i].hash = prng_next(&prng);
		memory.refuse_all = i % 3 != 0;
		chain_table_add(&table, &memory.table, &nodes[i]);
		check(i + 1);
	}
	ck_assert_uint_ge(table.now.size, NODES);
	for (unsigned i = NODES; i-- > 0;) {
		chain_table_remove(&table, &memory.table, &nodes[i]);
		check(i);
		ck_assert_uint_le(table.now.size, 16 * (i + 1));
	}
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("chain_table", a_table_grows_and_shrinks_in_steps);
}
