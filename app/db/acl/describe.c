/* app/db/acl/describe.c - the order of the rules is that of Redis: flags, passwords, keys,
 * channels, databases, commands, selectors. */
#include "app/db/acl/describe.h"

void
acl_describe_commands(const struct acl_selector *selector, struct acl_text *text)
{
	acl_text_add(text, selector->from_all_commands ? SPAN("+@all") : SPAN("-@all"));
	for (const struct acl_item *rule = selector->rules; rule != NULL; rule = rule->next) {
		acl_text_add(text, SPAN(" "));
		acl_text_add(text, acl_item_bytes(rule));
	}
}

static struct span
key_prefix(const struct acl_item *key)
{
	if (key->tag != ACL_READ_WRITE)
		return key->tag == ACL_READ ? SPAN("%R~") : SPAN("%W~");
	/* "~*" would be read as allkeys, which allows no other pattern beside it. */
	return span_equal(acl_item_bytes(key), SPAN("*")) ? SPAN("%RW~") : SPAN("~");
}

void
acl_describe_keys(const struct acl_selector *selector, struct acl_text *text)
{
	if (selector->all_keys)
		acl_text_add(text, SPAN("~*"));
	for (const struct acl_item *key = selector->keys; key != NULL; key = key->next) {
		acl_text_add(text, key_prefix(key));
		acl_text_add(text, acl_item_bytes(key));
		acl_text_add(text, key->next != NULL ? SPAN(" ") : SPAN(""));
	}
}

void
acl_describe_channels(const struct acl_selector *selector, struct acl_text *text)
{
	if (selector->all_channels)
		acl_text_add(text, SPAN("&*"));
	for (const struct acl_item *c = selector->channels; c != NULL; c = c->next) {
		acl_text_add(text, SPAN("&"));
		acl_text_add(text, acl_item_bytes(c));
		acl_text_add(text, c->next != NULL ? SPAN(" ") : SPAN(""));
	}
}

void
acl_describe_databases(const struct acl_selector *selector, struct acl_text *text)
{
	if (!selector->limits_databases)
		acl_text_add(text, SPAN("alldbs"));
	for (const struct acl_item *db = selector->databases; db != NULL; db = db->next) {
		acl_text_add(text, db == selector->databases ? SPAN("db=") : SPAN(","));
		acl_text_add(text, acl_item_bytes(db));
	}
}

static void
describe_selector(const struct acl_selector *selector, struct acl_text *text)
{
	acl_describe_keys(selector, text);
	if (selector->all_keys || selector->keys != NULL)
		acl_text_add(text, SPAN(" "));
	if (!selector->all_channels)
		acl_text_add(text, SPAN("resetchannels "));
	acl_describe_channels(selector, text);
	if (selector->all_channels || selector->channels != NULL)
		acl_text_add(text, SPAN(" "));
	if (selector->limits_databases) {
		acl_describe_databases(selector, text);
		acl_text_add(text, selector->databases != NULL ? SPAN(" ") : SPAN("resetdbs "));
	}
	acl_describe_commands(selector, text);
}

void
acl_describe_user(const struct acl_user *user, struct acl_text *text)
{
	acl_text_add(text, SPAN("user "));
	acl_text_add(text, user->name);
	acl_text_add(text, user->enabled ? SPAN(" on ") : SPAN(" off "));
	if (user->nopass)
		acl_text_add(text, SPAN("nopass "));
	for (const struct acl_item *hash = user->passwords; hash != NULL; hash = hash->next) {
		acl_text_add(text, SPAN("#"));
		acl_text_add(text, acl_item_bytes(hash));
		acl_text_add(text, SPAN(" "));
	}
	describe_selector(&user->root, text);
	for (const struct acl_selector *s = user->root.next; s != NULL; s = s->next) {
		acl_text_add(text, SPAN(" ("));
		describe_selector(s, text);
		acl_text_add(text, SPAN(")"));
	}
}
