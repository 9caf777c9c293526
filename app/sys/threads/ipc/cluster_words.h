/* app/sys/threads/ipc/cluster_words.h - a CLUSTER command that travels in the replication stream,
 * as mail between the control lcore and data lcore 1 (MAIL_CLUSTER_WORDS). A single word for the
 * control lcore is the list of open slots in a snapshot. Any lcore may call this. */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct mailboxes;

struct cluster_words { /* the bytes of the arguments follow argv */
	uint32_t argc;
	struct span argv[];
};

/* Returns a copy of the command, which rte_free() releases, or NULL if there is no memory. */
[[nodiscard]] struct cluster_words *cluster_words_copy(const struct span *argv, uint32_t argc);
/* Mails a copy, which the receiver frees. Returns false if the ring is full or there is no
 * memory. */
[[nodiscard]] bool cluster_words_send(struct mailboxes *mailboxes, unsigned from, unsigned to,
				      const struct span *argv, uint32_t argc);
