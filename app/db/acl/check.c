/* app/db/acl/check.c - each selector is asked about the whole request, because the rights of two
 * selectors do not add up. */
#include "app/db/acl/check.h"

#include <stdcountof.h>
#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/glob.h"
#include "proto/base/number.h"

static bool
allows_database(const struct acl_selector *s, uint32_t db)
{
	const struct acl_item *item = s->databases;
	while (item != NULL && item->tag < db)
		item = item->next;
	DASSERT(item == NULL || item->next == NULL || item->tag < item->next->tag);
	return item != NULL && item->tag == db;
}

static bool
allows_all_databases(const struct acl_selector *s, uint32_t count)
{
	uint32_t next = 0;
	for (const struct acl_item *db = s->databases; db != NULL && db->tag == next; db = db->next)
		next++;
	return next >= count;
}

/* A database that does not exist is not denied, because the command itself refuses it. */
static struct acl_verdict
check_databases(const struct acl_selector *s, const struct acl_request *r)
{
	const struct acl_databases *d = &r->databases;
	for (uint32_t i = 0, at = d->named.first; i < d->named.count; i++, at += d->named.step) {
		int64_t db;
		if (number_parse(r->argv[at].at, r->argv[at].len, &db) && db >= 0 &&
		    db < d->count && !allows_database(s, (uint32_t)db))
			return (struct acl_verdict){ACL_DENIED_DATABASE, at};
	}
	if ((d->uses_selected && !allows_database(s, d->selected)) ||
	    (d->uses_all && !allows_all_databases(s, d->count)))
		return (struct acl_verdict){ACL_DENIED_DATABASE, 0};
	return (struct acl_verdict){ACL_ALLOWED, 0};
}

static bool
allows_all_subcommands(const struct acl_selector *s, const struct acl_catalog *catalog,
		       unsigned container)
{
	struct span name = span_of(catalog->command(container).name);
	for (unsigned row = 0; row < catalog->count; row++)
		if (!acl_selector_has_command(s, row) &&
		    acl_is_part_of(span_of(catalog->command(row).name), name))
			return false;
	return true;
}

static bool
allows_first_argument(const struct acl_selector *s, unsigned row, struct span argument)
{
	for (const struct acl_item *rule = s->rules; rule != NULL; rule = rule->next) {
		if (rule->tag != row)
			continue;
		const uint8_t *allowed = (const uint8_t *)memchr(rule->bytes, '|', rule->len) + 1;
		size_t len = (size_t)(rule->bytes + rule->len - allowed);
		if (acl_equal_nocase(argument, (struct span){allowed, len}))
			return true;
	}
	return false;
}

static bool
allows_command(const struct acl_selector *s, const struct acl_request *r)
{
	if (r->row == ACL_NO_ROW)
		return true;
	if (r->unlisted_in != NULL)
		return allows_all_subcommands(s, r->unlisted_in, r->row);
	return acl_selector_has_command(s, r->row) ||
	       (r->argc > 1 && allows_first_argument(s, r->row, r->argv[1]));
}

static bool
allows_key(const struct acl_selector *s, struct span key, unsigned rights)
{
	for (const struct acl_item *p = s->keys; p != NULL; p = p->next)
		if ((p->tag & rights) == rights && glob_match(acl_item_bytes(p), key, false))
			return true;
	return false;
}

static bool
allows_any_key(const struct acl_selector *s, enum acl_right right)
{
	for (const struct acl_item *p = s->keys; p != NULL; p = p->next)
		if ((p->tag & right) && span_equal(acl_item_bytes(p), SPAN("*")))
			return true;
	return s->all_keys;
}

/* A pattern is allowed only if the selector has that very pattern. */
static bool
allows_channel(const struct acl_selector *s, struct span name, bool pattern)
{
	for (const struct acl_item *p = s->channels; p != NULL; p = p->next)
		if (pattern ? span_equal(acl_item_bytes(p), name)
			    : glob_match(acl_item_bytes(p), name, false))
			return true;
	return s->all_channels;
}

static struct acl_verdict
check_selector(const struct acl_selector *s, const struct acl_request *r)
{
	DASSERT(!s->all_keys || s->keys == NULL);
	DASSERT(!s->all_channels || s->channels == NULL);
	DASSERT(s->limits_databases || s->databases == NULL);
	if (s->limits_databases) {
		struct acl_verdict verdict = check_databases(s, r);
		if (verdict.denial != ACL_ALLOWED)
			return verdict;
	}
	if (!allows_command(s, r))
		return (struct acl_verdict){ACL_DENIED_COMMAND, 0};
	for (size_t k = 0; k < countof(r->keys) && !s->all_keys; k++) {
		const struct acl_range *keys = &r->keys[k].at;
		for (uint32_t i = 0, at = keys->first; i < keys->count; i++, at += keys->step)
			if (!allows_key(s, r->argv[at], r->keys[k].rights))
				return (struct acl_verdict){ACL_DENIED_KEY, at};
	}
	if (r->reads_any_key && !allows_any_key(s, ACL_READ))
		return (struct acl_verdict){ACL_DENIED_KEY, 0};
	const struct acl_range *channels = &r->channels;
	for (uint32_t i = 0, at = channels->first; i < channels->count; i++, at += channels->step)
		if (!allows_channel(s, r->argv[at], r->channel_patterns))
			return (struct acl_verdict){ACL_DENIED_CHANNEL, at};
	return (struct acl_verdict){ACL_ALLOWED, 0};
}

__attribute__((flatten)) struct acl_verdict
acl_check(const struct acl_user *user, const struct acl_request *request)
{
	struct acl_verdict furthest = {ACL_DENIED_DATABASE, 0};
	for (const struct acl_selector *s = &user->root; s != NULL; s = s->next) {
		struct acl_verdict verdict = check_selector(s, request);
		if (verdict.denial == ACL_ALLOWED)
			return verdict;
		if (verdict.denial > furthest.denial ||
		    (verdict.denial == furthest.denial && verdict.argument > furthest.argument))
			furthest = verdict;
	}
	return furthest;
}

bool
acl_allows_writing_all(const struct acl_user *user, unsigned row)
{
	for (const struct acl_selector *s = &user->root; s != NULL; s = s->next)
		if (allows_any_key(s, ACL_WRITE) && !s->limits_databases &&
		    acl_selector_has_command(s, row))
			return true;
	return false;
}

bool
acl_allows_channel(const struct acl_user *user, struct span name, bool pattern)
{
	for (const struct acl_selector *s = &user->root; s != NULL; s = s->next)
		if (allows_channel(s, name, pattern))
			return true;
	return false;
}
