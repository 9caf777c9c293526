/* tests/unit/app/net/port/test_vlan.c - tags are taken and given, also of frames that are kept for
 * retransmission.
 */
#include "app/net/port/vlan.h"

#include <string.h>

#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define POOL_MBUFS 63
#define VLAN       7

static struct rte_mempool *pool;

static struct rte_mbuf *
frame_of(const char *bytes, uint16_t len)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	ck_assert_ptr_nonnull(m);
	memcpy(rte_pktmbuf_append(m, len), bytes, len);
	return m;
}

START_TEST(a_tag_stands_behind_the_addresses_and_is_taken_off_again)
{
	static const char plain[] = "ddddddssssss\x08\x00payload";
	static const char tagged[] = "ddddddssssss\x81\x00\x00\x07\x08\x00payload";
	struct rte_mbuf *m = frame_of(plain, sizeof(plain) - 1);
	m->l2_len = 14;
	rte_mbuf_refcnt_set(m, 2); /* a connection keeps it */
	vlan_tag(VLAN, &m, 1);
	ck_assert_uint_eq(m->data_len, sizeof(tagged) - 1);
	ck_assert_uint_eq(m->pkt_len, sizeof(tagged) - 1);
	ck_assert_uint_eq(m->l2_len, 18);
	ck_assert_mem_eq(rte_pktmbuf_mtod(m, char *), tagged, sizeof(tagged) - 1);
	ck_assert_uint_eq(vlan_untag(VLAN, &m, 1), 1);
	ck_assert_uint_eq(m->data_len, sizeof(plain) - 1);
	ck_assert_mem_eq(rte_pktmbuf_mtod(m, char *), plain, sizeof(plain) - 1);
	rte_mbuf_refcnt_set(m, 1);
	rte_pktmbuf_free(m);
}
END_TEST

START_TEST(other_frames_are_freed_and_the_rest_keep_their_order)
{
	static const char *const frames[] = {
		"ddddddssssss\x81\x00\x60\x07\x08\x00"
		"1", /* with a priority */
		"ddddddssssss\x81\x00\x60\x08\x08\x00"
		"2", /* another VLAN */
		"ddddddssssss\x08\x06\x60\x07\x08\x00"
		"3", /* no tag */
		"ddddddssssss\x81\x00\x00\x07\x08\x06"
		"4",
		"ddddddssssss\x81\x00\x00\x07\x08\x06"
		"5", /* cut off inside of the tag */
	};
	unsigned baseline = rte_mempool_avail_count(pool);
	struct rte_mbuf *m[5];
	for (unsigned i = 0; i < 5; i++)
		m[i] = frame_of(frames[i], i < 4 ? 19 : 17);
	ck_assert_uint_eq(vlan_untag(VLAN, m, 5), 2);
	ck_assert_int_eq(rte_pktmbuf_mtod(m[0], char *)[14], '1');
	ck_assert_int_eq(rte_pktmbuf_mtod(m[1], char *)[14], '4');
	rte_pktmbuf_free_bulk(m, 2);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), baseline);
}
END_TEST

int
main(void)
{
	pool = eal_pool(POOL_MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("vlan", a_tag_stands_behind_the_addresses_and_is_taken_off_again,
			 other_frames_are_freed_and_the_rest_keep_their_order);
}
