/* tests/unit/cluster/test_fuzz_reach.c - the fuzz target of the cluster reaches what it is for. */
#include "tests/unit/runner.h"

#include <glob.h>
#include <stdio.h>

#include "proto/base/prng.h"
#include "tests/fuzz/fuzz_cluster.h"
#include "tests/fuzz/target.h"

#define INPUTS    200
#define INPUT_MAX 4096

START_TEST(random_inputs_reach_the_handler_of_every_message_in_every_mode)
{
	uint8_t input[INPUT_MAX / 4];
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned i = 0; i < INPUTS; i++) {
		for (size_t at = 0; at < sizeof(input); at++)
			input[at] = (uint8_t)prng_next(&prng);
		LLVMFuzzerTestOneInput(input, sizeof(input));
	}
	const struct reach *reach = fuzz_cluster_reach();
	for (unsigned type = 0; type < MODULE_TYPE_COUNT; type++)
		for (unsigned mode = 0; mode < MODE_COUNT && module_fields(type) != NULL; mode++)
			ck_assert_msg(reach->handled[mode][0][type] &&
					      reach->handled[mode][1][type],
				      "message %u is not handled in mode %u", type, mode);
}
END_TEST

/* A node sends most messages only after it has taken others, so this shows depth. */
START_TEST(the_seeds_make_the_node_send_every_message)
{
	uint8_t input[INPUT_MAX];
	glob_t seeds;
	ck_assert_int_eq(glob(SEEDS "/*", 0, NULL, &seeds), 0);
	for (size_t i = 0; i < seeds.gl_pathc; i++) {
		FILE *file = fopen(seeds.gl_pathv[i], "rb");
		ck_assert_ptr_nonnull(file);
		LLVMFuzzerTestOneInput(input, fread(input, 1, sizeof(input), file));
		fclose(file);
	}
	globfree(&seeds);
	for (unsigned type = 0; type < MODULE_TYPE_COUNT; type++)
		ck_assert_msg(module_fields(type) == NULL || fuzz_cluster_reach()->sent[type],
			      "no seed makes the node send message %u", type);
}
END_TEST

int
main(void)
{
	return RUN_CASES("fuzz_reach",
			 random_inputs_reach_the_handler_of_every_message_in_every_mode,
			 the_seeds_make_the_node_send_every_message);
}
