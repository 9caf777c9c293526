/* app/sys/threads/ipc/cluster_words.c - the copy is one block of DPDK's heap, so any lcore can free
 * it. */
#include "app/sys/threads/ipc/cluster_words.h"

#include <string.h>

#include <rte_malloc.h>

#include "app/sys/threads/ipc/mail.h"

struct cluster_words *
cluster_words_copy(const struct span *argv, uint32_t argc)
{
	size_t size = sizeof(struct cluster_words) + argc * sizeof(*argv);
	for (uint32_t i = 0; i < argc; i++)
		size += argv[i].len;
	struct cluster_words *words = rte_malloc("cluster words", size, 0);
	if (words == NULL)
		return NULL;
	uint8_t *at = (uint8_t *)&words->argv[argc];
	words->argc = argc;
	for (uint32_t i = 0; i < argc; i++) {
		memcpy(at, argv[i].at, argv[i].len);
		words->argv[i] = (struct span){at, argv[i].len};
		at += argv[i].len;
	}
	return words;
}

bool
cluster_words_send(struct mailboxes *mailboxes, unsigned from, unsigned to, const struct span *argv,
		   uint32_t argc)
{
	struct cluster_words *words = cluster_words_copy(argv, argc);
	if (words != NULL &&
	    mail_send(mailboxes, from, to, MAIL_CLUSTER_WORDS, (uintptr_t)words, 0))
		return true;
	rte_free(words);
	return false;
}
