/* app/sys/threads/resolver.h - host names to addresses, without blocking the caller.
 *
 * Helper threads call getaddrinfo(), so names are resolved as for any program of the machine: by
 * /etc/hosts, and by DNS over the kernel's network, not over the node's port. A caller asks again
 * until it has an answer. An answer is kept only for RESOLVER_FRESH_MS, so that each attempt to
 * connect sees a changed address, as with redis-server.
 */
#pragma once
#include <stdint.h>

#include "proto/base/networks.h"
#include "proto/base/span.h"

#define RESOLVER_NAME_MAX  256  /* with its zero; DNS allows 253 characters */
#define RESOLVER_NAMES_MAX 2048 /* that are pending or fresh at once; further ones wait */
#define RESOLVER_FRESH_MS  1000
#define RESOLVER_POLL_US   2000 /* how soon a caller that got RESOLVE_PENDING should ask again */

enum resolve_result {
	RESOLVE_DONE,
	RESOLVE_PENDING,
	RESOLVE_FAILED, /* no address of the node's families, or the resolver does not run */
};

/* Starts the threads, which run until the process ends. Only addresses of the families in networks
 * are found, or of both if it is NULL; IPv4 is preferred. Main thread. 0 or negative errno. */
int resolver_start(const struct networks *networks);
/* host: a name or an address; the latter is never RESOLVE_PENDING. For any thread. It never
 * waits, but wakes a helper by a system call: call it when connecting, not for each request. */
enum resolve_result resolver_lookup(struct span host, struct address *address);
/* Finds the first address of this family, and waits for it. Returns 0, or an error of
 * getaddrinfo(). It needs no resolver_start(). */
int resolver_ask(const char *name, enum address_family family, struct address *address);
