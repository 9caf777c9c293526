/* app/sys/threads/resolver.c - a table of names under one mutex, which callers only try to take. */
#include "app/sys/threads/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <string.h>

#include "app/sys/threads/monotonic.h"
#include "app/sys/threads/socket_address.h"
#include "app/sys/threads/thread.h"

#define THREADS 4 /* a name whose server does not answer occupies one for many seconds */

enum query_state { QUERY_UNUSED, QUERY_WAITING, QUERY_RUNNING, QUERY_ANSWERED };

struct query {
	enum query_state state;
	struct address address; /* ADDRESS_NONE: none was found */
	uint64_t at_ms;         /* when it began to wait, or was answered */
	char name[RESOLVER_NAME_MAX];
};

struct resolver {
	pthread_mutex_t lock;
	pthread_cond_t work;
	bool running;
	bool lacks[ADDRESS_FAMILIES]; /* the node has no address of this family */
	unsigned count;               /* of queries that were ever used */
	struct query queries[RESOLVER_NAMES_MAX];
};

/* Static, because getaddrinfo() cannot be interrupted: the threads outlive every owner. */
static struct resolver *
resolver(void)
{
	static struct resolver state = {.lock = PTHREAD_MUTEX_INITIALIZER,
					.work = PTHREAD_COND_INITIALIZER};
	return &state;
}

int
resolver_ask(const char *name, enum address_family family, struct address *address)
{
	const struct addrinfo hints = {.ai_family = family == ADDRESS_IPV4 ? AF_INET : AF_INET6,
				       .ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	int rc = getaddrinfo(name, NULL, &hints, &found);
	if (rc != 0)
		return rc;
	union socket_address first = {0};
	memcpy(&first, found->ai_addr, found->ai_addrlen);
	*address = socket_address_ip(&first);
	freeaddrinfo(found);
	return 0;
}

/* Asks for one family at a time. With AF_UNSPEC, getaddrinfo() would choose between them by the
 * kernel's routes, which say nothing about the node's port. */
static struct address
ask_system(const struct resolver *r, const char *name)
{
	struct address address;
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
		if (!r->lacks[family] && resolver_ask(name, family, &address) == 0)
			return address;
	return ADDRESS_NONE;
}

static struct query *
longest_waiting(struct resolver *r)
{
	struct query *oldest = NULL;
	for (struct query *q = r->queries; q < r->queries + r->count; q++)
		if (q->state == QUERY_WAITING && (oldest == NULL || q->at_ms < oldest->at_ms))
			oldest = q;
	return oldest;
}

static void *
answer_queries(void *unused)
{
	struct resolver *r = resolver();
	pthread_mutex_lock(&r->lock);
	for (;;) {
		struct query *q = longest_waiting(r);
		if (q == NULL) {
			pthread_cond_wait(&r->work, &r->lock);
			continue;
		}
		q->state = QUERY_RUNNING; /* nobody changes its name now */
		pthread_mutex_unlock(&r->lock);
		struct address address = ask_system(r, q->name);
		pthread_mutex_lock(&r->lock);
		q->state = QUERY_ANSWERED;
		q->address = address;
		q->at_ms = monotonic_ms();
	}
	return unused;
}

int
resolver_start(const struct networks *networks)
{
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
		resolver()->lacks[family] = networks != NULL && !networks_have(networks, family);
	resolver()->running = true;
	for (unsigned i = 0; i < THREADS; i++) {
		pthread_t thread;
		int rc = thread_start(&thread, "pollis-resolve", answer_queries, NULL);
		if (rc < 0)
			return rc;
		pthread_detach(thread);
	}
	return 0;
}

/* Returns the query for that name, else an unused one. NULL: the table is full. */
static struct query *
find_query(struct resolver *r, struct span host, uint64_t now_ms)
{
	struct query *unused = NULL;
	for (struct query *q = r->queries; q < r->queries + r->count; q++) {
		if (q->state == QUERY_ANSWERED && now_ms - q->at_ms > RESOLVER_FRESH_MS)
			q->state = QUERY_UNUSED;
		if (q->state == QUERY_UNUSED)
			unused = unused != NULL ? unused : q;
		else if (q->name[host.len] == '\0' && memcmp(q->name, host.at, host.len) == 0)
			return q;
	}
	return unused == NULL && r->count < RESOLVER_NAMES_MAX ? &r->queries[r->count++] : unused;
}

enum resolve_result
resolver_lookup(struct span host, struct address *address)
{
	struct resolver *r = resolver();
	if (address_parse(host, address))
		return r->lacks[address_family(*address)] ? RESOLVE_FAILED : RESOLVE_DONE;
	if (!r->running || host.len == 0 || host.len >= RESOLVER_NAME_MAX ||
	    memchr(host.at, '\0', host.len) != NULL)
		return RESOLVE_FAILED;
	if (pthread_mutex_trylock(&r->lock) != 0)
		return RESOLVE_PENDING;
	enum resolve_result result = RESOLVE_PENDING;
	uint64_t now_ms = monotonic_ms();
	struct query *q = find_query(r, host, now_ms);
	if (q != NULL && q->state == QUERY_UNUSED) {
		*q = (struct query){.state = QUERY_WAITING, .at_ms = now_ms};
		memcpy(q->name, host.at, host.len);
		pthread_cond_signal(&r->work);
	} else if (q != NULL && q->state == QUERY_ANSWERED) {
		*address = q->address;
		result = address_is_none(q->address) ? RESOLVE_FAILED : RESOLVE_DONE;
	}
	pthread_mutex_unlock(&r->lock);
	return result;
}
