/* app/serve/serve_prefetch.c - lets the cache misses of a burst of remote calls overlap.
 *
 * With random keys a remote call carries one command, whose misses would follow each other: the
 * remote call and the key's name from another core, then table, bucket and entry from memory. So
 * each of these steps is taken for the whole burst before the first command runs.
 */
#include "app/serve/serve_internal.h"

#include "app/cmd/command.h"
#include "proto/base/assert.h"

/* Returns the remote call that a mail carries, or NULL. */
static struct remote_call *
remote_call_in(const struct mail *mail)
{
	bool carries = mail->kind == MAIL_CALLS || mail->kind == MAIL_REPLIES;
	return carries ? (struct remote_call *)(uintptr_t)mail->a : NULL;
}

void
serve_prefetch_mail(struct serve *serve, const struct mail *mails, unsigned count)
{
	const struct keyspace *keyspace = serve->of.server->keys;
	const struct key *keys[KEY_GROUP_MAX];
	struct remote_call *p;
	size_t n = 0;
	DASSERT(count <= KEY_GROUP_MAX);
	for (unsigned i = 0; i < count; i++)
		if ((p = remote_call_in(&mails[i])) != NULL)
			remote_call_prefetch(p);
	for (unsigned i = 0; i < count; i++) {
		if ((p = remote_call_in(&mails[i])) == NULL)
			continue;
		remote_call_prefetch_rest(p);
		if (mails[i].kind != MAIL_CALLS)
			continue;
		p->prefetched = n + p->count <= KEY_GROUP_MAX; /* else right before it runs */
		for (uint32_t k = 0; k < p->count; k++) {
			const struct key *key = &p->calls[k].key;
			if (key->at == NULL)
				continue;
			__builtin_prefetch(key->at);
			keyspace_prefetch_table(keyspace, key);
			if (p->prefetched)
				keys[n++] = key;
		}
	}
	if (n > 0)
		keyspace_prefetch(keyspace, keys, n);
}
