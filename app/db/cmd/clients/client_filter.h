/* app/db/cmd/clients/client_filter.h - the filters of CLIENT LIST and CLIENT KILL.
 *
 *     [NOT-]ID id ...   [NOT-]TYPE t   [NOT-]ADDR a   [NOT-]LADDR a   [NOT-]IP ip   [NOT-]USER u
 *     [NOT-]NAME n      [NOT-]FLAGS f  [NOT-]CAPA c   [NOT-]DB n      [NOT-]LIB-NAME n
 *     [NOT-]LIB-VER v   MAXAGE s       IDLE s         SKIPME YES|NO
 *
 * A client must meet all of them. Repeated lists of IDs add up; of any other filter, the last
 * counts.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct call;
struct resp_writer;
struct server;
struct session;

enum client_property {
	BY_ID,
	BY_TYPE,
	BY_ADDR,
	BY_LADDR,
	BY_IP,
	BY_USER,
	BY_NAME,
	BY_FLAGS,
	BY_CAPA,
	BY_DB,
	BY_LIB_NAME,
	BY_LIB_VER,
	BY_MAXAGE, /* this and the next have no NOT- form */
	BY_IDLE,
	CLIENT_PROPERTY_COUNT,
};

struct client_condition {
	const struct span *values; /* in the call's argv; NULL: it was not given */
	uint32_t count;            /* more than 1 only for IDs */
	int64_t number;            /* the value of TYPE, DB, MAXAGE or IDLE */
};

struct client_filter {
	struct client_condition is[CLIENT_PROPERTY_COUNT], is_not[CLIENT_PROPERTY_COUNT];
	uint64_t skipped_id; /* the caller's, after SKIPME YES; else 0 */
	const struct server *server;
};

/* Parses the filters from argv[2] on. kills: the call is CLIENT KILL, for which SKIPME YES is the
 * default. On error it replies and returns false. */
bool client_filter_parse(const struct server *server, const struct call *call, bool kills,
			 struct client_filter *f, struct resp_writer *w);
bool client_filter_matches(const struct client_filter *f, const struct session *s);
