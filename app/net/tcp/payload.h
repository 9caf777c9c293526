/* app/net/tcp/payload.h - payload that a stack's connections have carried, for counting bytes of
 * clients and not of packets. */
#pragma once
#include <stdint.h>

struct stack_payload { /* bytes in order, without headers; only the stack's lcore reads it */
	uint64_t in, acked, reads, writes;  /* reads, writes: segments with such bytes */
	uint64_t replica_in, replica_acked; /* of those: conn_set_replicates() */
};

struct conn;

/* Returns the bytes of its user that a connection has sent so far, without repetitions. */
uint64_t conn_payload_sent(const struct conn *conn);
