/* tests/unit/cluster/test_credential.c - what a view knows of the keys of its members. The gate's
 * tests cover the frames and the logins. */
#include "cluster/membership/credential.h"

#include "cluster/membership/forget.h"
#include "tests/unit/cluster/cluster_fixture.h"
#include "tests/unit/runner.h"

static const struct bus_key key = {{1}}, other_key = {{2}};

static void
tell_key(struct cluster_fixture *t, uint32_t node, const struct bus_key *told)
{
	cluster_fixture_begin(t, 1);
	const struct credential shown =
		told != NULL ? (struct credential){CREDENTIAL_SIGNS, *told} : (struct credential){};
	credential_set(cluster_fixture_view(t, 1), node, &shown);
	ck_assert(cluster_fixture_view(t, 1)->save_wanted);
	cluster_fixture_end(t, 1);
}

START_TEST(a_member_is_admitted_by_what_it_has_shown_last)
{
	struct cluster_fixture *t = cluster_fixture_new(3);
	cluster_fixture_mesh(t);
	const struct cluster *c = cluster_fixture_view(t, 1);
	uint32_t node = cluster_fixture_index(t, 1, 2);
	const struct bus_head head = {.sender = c->nodes[node].id};
	ck_assert(!credential_admits(c, &head, NULL));
	tell_key(t, node, NULL);
	ck_assert(credential_admits(c, &head, NULL));
	tell_key(t, node, &key);
	ck_assert(!credential_admits(c, &head, NULL));
	ck_assert(!credential_admits(c, &head, &other_key));
	ck_assert(credential_admits(c, &head, &key));
	const struct bus_head own = {.sender = c->nodes[0].id};
	ck_assert(!credential_admits(c, &own, NULL));
	cluster_fixture_free(t);
}
END_TEST

START_TEST(only_a_hard_reset_drops_our_key)
{
	struct cluster_fixture *t = cluster_fixture_new(1);
	struct cluster *c = cluster_fixture_view(t, 0);
	c->own_key = (struct own_key){true, key};
	for (unsigned hard = 0; hard < 2; hard++) {
		ck_assert_int_eq(reset_node(c, hard, cluster_fixture_begin(t, 0)), RESET_DONE);
		cluster_fixture_end(t, 0);
		ck_assert(c->own_key.exists == !hard);
	}
	cluster_fixture_free(t);
}
END_TEST

int
main(void)
{
	return RUN_CASES("credential", a_member_is_admitted_by_what_it_has_shown_last,
			 only_a_hard_reset_drops_our_key);
}
