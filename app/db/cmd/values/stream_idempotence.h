/* app/db/cmd/values/stream_idempotence.h - the options IDMP and IDMPAUTO of XADD. */
#pragma once
#include "app/db/cmd/values/stream_words.h"

#define IID_HASH_SIZE 16u

struct idempotence {
	struct span producer, iid;
	uint8_t hash[IID_HASH_SIZE]; /* IDMPAUTO: iid points here, so the struct must not move */
};

/* Reads the option at o->idmp_at. IDMPAUTO computes the iid from the fields. */
void idempotence_begin(struct idempotence *i, const struct call *call,
		       const struct stream_options *o, const struct stream_fields *fields);
/* If the call repeats an earlier one, it replies with that entry's ID, ends m and returns true. */
bool idempotence_reply_repeated(struct members *m, const struct call *call,
				const struct stream_options *o, const struct idempotence *i,
				struct resp_writer *w);
/* As stream_add(), and records the iid. fields is NULL if the entry already exists. False: no
 * memory, and no entry was added. */
bool idempotence_add(struct members *m, const struct idempotence *i, struct stream_id id,
		     const struct stream_fields *fields);
/* Feeds the record as XIDMPRECORD if is_kept, and the stream's settings before its first record.
 * Call it after the entry has been fed. */
void idempotence_feed(struct members *m, const struct idempotence *i, struct stream_id id,
		      bool is_kept);
