/* tests/fuzz/fuzz_acl.c - ACL rules: whatever is accepted is saved in a form that gives the same
 * users again, both as an ACL file and as the user lines of CONFIG REWRITE.
 *
 * The input is read as an ACL file, and also as arguments of ACL SETUSER, one in each line.
 */
#include <stdlib.h>
#include <string.h>

#include "app/db/acl/setup.h"
#include "app/db/cmd/commands.h"
#include "app/db/store/allocator.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

static void
check_problem(void *owner, struct config_place place, const char *text)
{
	(void)owner, (void)place;
	ASSERT(text[0] != '\0' && strpbrk(text, "\r\n") == NULL);
}

static bool
set_up(struct acl_users *users, const struct config *config)
{
	const struct acl_catalog catalog = redis_commands().catalog;
	return acl_setup_users(users, config, &catalog, (struct acl_reporter){check_problem, NULL});
}

static void
check_same_list(const struct acl_item *a, const struct acl_item *b)
{
	for (; a != NULL && b != NULL; a = a->next, b = b->next)
		ASSERT(a->tag == b->tag && span_equal(acl_item_bytes(a), acl_item_bytes(b)));
	ASSERT(a == b);
}

static void
check_same_user(const struct acl_user *a, const struct acl_user *b)
{
	const struct acl_selector *s = &a->root, *t = &b->root;
	ASSERT(span_equal(a->name, b->name) && a->enabled == b->enabled && a->nopass == b->nopass);
	check_same_list(a->passwords, b->passwords);
	for (; s != NULL && t != NULL; s = s->next, t = t->next) {
		ASSERT(s->all_keys == t->all_keys && s->all_channels == t->all_channels);
		ASSERT(memcmp(s->commands, t->commands, sizeof(s->commands)) == 0);
		ASSERT(s->limits_databases == t->limits_databases);
		check_same_list(s->databases, t->databases);
		check_same_list(s->keys, t->keys);
		check_same_list(s->channels, t->channels);
		check_same_list(s->rules, t->rules);
	}
	ASSERT(s == t);
}

static void
check_defines(const struct config *config, const struct acl_users *users)
{
	struct acl_users again = {.allocator = users->allocator};
	ASSERT(set_up(&again, config) && again.count == users->count);
	for (size_t i = 0; i < users->count; i++)
		check_same_user(users->all[i], again.all[i]);
	acl_users_free(&again);
}

static void
check_rewritten(const struct acl_users *users)
{
	struct config config;
	struct config_text reader;
	char error[CONFIG_ERROR_MAX];
	ASSERT(config_init(&config) && acl_store_users(users, &config, users->allocator));
	size_t size = config_rewrite(&config, "", 0, NULL, 0);
	char *text = malloc(size + 1);
	ASSERT(text != NULL && config_rewrite(&config, "", 0, text, size) == size);
	config_text_open(&reader, text, size, 1);
	ASSERT(config_read(&config, &reader, error) == CONFIG_OK);
	check_defines(&config, users);
	free(text);
	config_free(&config);
}

static void
add_by_setuser(struct acl_users *users, const struct config *config, struct span input)
{
	const struct acl_catalog catalog = redis_commands().catalog;
	const struct acl_context context = acl_context_of(config, &catalog, users->allocator);
	struct acl_user *user = acl_new_user(&context, SPAN("fuzz")), *unused = user;
	struct acl_rules rules;
	ASSERT(user != NULL);
	acl_rules_begin(&rules, &context, user);
	for (size_t from = 0, i = 0; i < input.len; i++)
		if (input.at[i] == '\n') {
			acl_rules_add(&rules, (struct span){input.at + from, i - from});
			from = i + 1;
		}
	if (acl_rules_end(&rules) == ACL_OK)
		ASSERT(acl_users_put(users, user, &unused));
	acl_rules_free(&rules);
	acl_user_free(users->allocator, unused);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct span input = {data, size};
	struct config config;
	struct allocator heap;
	struct acl_users users = {.allocator = &heap};
	char error[CONFIG_ERROR_MAX];
	allocator_init_libc(&heap);
	ASSERT(config_init(&config) &&
	       config_set(&config, "aclfile", "f", true, error) == CONFIG_OK);
	ASSERT(config_secret_set(&config.users_text, input));
	if (!set_up(&users, &config))
		ASSERT(config_secret_set(&config.users_text, SPAN("")) && set_up(&users, &config));
	add_by_setuser(&users, &config, input);
	ASSERT(acl_store_users(&users, &config, &heap));
	ASSERT(config_set(&config, "acl-pubsub-default", "allchannels", true, error) == CONFIG_OK);
	check_defines(&config, &users);
	check_rewritten(&users);
	acl_users_free(&users);
	config_free(&config);
	ASSERT(heap.used == 0);
	return 0;
}
