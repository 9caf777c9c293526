/* app/db/exec/newer_kind.h - the fed commands that some replicas lack (feed.h "Atomic units"). */
#pragma once

struct server_group;

/* A set of kinds has a bit for each. REPLCONF ACK carries one, so the numbers must not change. */
enum newer_kind {
	NEWER_FIELD_TIMES, /* HPEXPIREAT, HPERSIST */
	NEWER_STREAMS,     /* XCFGSET, XIDMPRECORD, XNACK */
	NEWER_KINDS,
};
#define NEWER_ALL ((1u << NEWER_KINDS) - 1)

/* Returns the kinds that an attached replica lacks. Any lcore may call it. */
unsigned feed_kinds_lacked(const struct server_group *group);
