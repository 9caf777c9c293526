/* tests/unit/proto/aof/test_claim.c - the text of a claim, and which files meet it. */
#include <stdio.h>

#include "proto/aof/claim.h"
#include "tests/unit/runner.h"

#define OLDEST  "154f18f2c8fbc7356d78d04f820162fc073045f2"
#define OLD     "9a915f411460f54043850c1ec02b4fceb6e5263a"
#define CURRENT "0b1d9bd1c5a3e2f40788c1a6c36c0e7f5a1d4e92"
#define FOREIGN "7e57d004aa6b1c0f3d2e9b8a7c6d5e4f30211203"

static struct aof_claim
example(void)
{
	struct aof_claim claim = {.born_ns = UINT64_MAX, .exact_from = 7, .synced = 500};
	memcpy(claim.id, CURRENT, AOF_ID_LEN);
	aof_lineage_add(&claim.lineage, OLDEST, 100);
	aof_lineage_add(&claim.lineage, OLD, 600);
	return claim;
}

static bool
is_met(const char *id, uint64_t offset, struct aof_lineage *lineage)
{
	struct aof_claim claim = example();
	struct aof_position position = {.offset = offset};
	memcpy(position.id, id, strlen(id));
	return aof_claim_is_met(&claim, &position, lineage);
}

START_TEST(a_text_with_any_change_is_void)
{
	struct aof_claim claim = example(), read;
	uint8_t text[AOF_CLAIM_SIZE];
	aof_claim_format(&claim, text);
	ck_assert(aof_claim_parse((struct span){text, sizeof(text)}, &read));
	ck_assert_mem_eq(&read, &claim, sizeof(claim));
	for (size_t i = 0; i < sizeof(text); i++) {
		ck_assert(!aof_claim_parse((struct span){text, i}, &read));
		text[i] ^= 1;
		ck_assert(!aof_claim_parse((struct span){text, sizeof(text)}, &read));
		text[i] ^= 1;
	}
}
END_TEST

START_TEST(the_recorded_claim_is_read)
{
	uint8_t text[AOF_CLAIM_SIZE + 1];
	struct aof_claim claim;
	FILE *file = fopen(GOLDEN "claim/nodes.conf.claim", "rb");
	ck_assert_ptr_nonnull(file);
	size_t len = fread(text, 1, sizeof(text), file);
	fclose(file);
	ck_assert(aof_claim_parse((struct span){text, len}, &claim));
	ck_assert_uint_eq(claim.exact_from, 312);
	ck_assert_uint_eq(claim.synced, 1946);
	ck_assert_uint_eq(claim.lineage.ancestors[0].end, 1465);
	ck_assert_int_eq(claim.lineage.ancestors[1].id[0], 0);
}
END_TEST

START_TEST(shorter_or_foreign_files_do_not_meet_it)
{
	struct aof_lineage lineage;
	ck_assert(is_met(CURRENT, 500, &lineage));
	ck_assert(!is_met(CURRENT, 499, &lineage));
	ck_assert(!is_met(OLD, 499, &lineage));
	ck_assert(!is_met(FOREIGN, 900, &lineage));
	ck_assert(!is_met("", 900, &lineage));
}
END_TEST

START_TEST(ancestors_end_where_the_files_do)
{
	struct aof_lineage lineage;
	ck_assert(is_met(CURRENT, 550, &lineage));
	ck_assert_uint_eq(aof_lineage_find(&lineage, OLD)->end, 550);
	ck_assert_uint_eq(aof_lineage_find(&lineage, OLDEST)->end, 100);
	ck_assert(is_met(OLD, 550, &lineage));
	ck_assert_ptr_null(aof_lineage_find(&lineage, OLD));
	ck_assert_uint_eq(aof_lineage_find(&lineage, OLDEST)->end, 100);
}
END_TEST

START_TEST(the_oldest_id_for_the_same_data_is_found)
{
	struct aof_lineage lineage = example().lineage;
	aof_lineage_add(&lineage, CURRENT, 600);
	ck_assert_mem_eq(aof_lineage_oldest(&lineage, 600)->id, OLD, AOF_ID_LEN);
	ck_assert_ptr_null(aof_lineage_oldest(&lineage, 601));
	for (unsigned i = 2; i < AOF_ANCESTORS_MAX; i++)
		aof_lineage_add(&lineage, FOREIGN, 700);
	ck_assert_ptr_null(aof_lineage_find(&lineage, OLDEST));
	ck_assert_ptr_nonnull(aof_lineage_find(&lineage, OLD));
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_claim", a_text_with_any_change_is_void, the_recorded_claim_is_read,
			 shorter_or_foreign_files_do_not_meet_it, ancestors_end_where_the_files_do,
			 the_oldest_id_for_the_same_data_is_found);
}
