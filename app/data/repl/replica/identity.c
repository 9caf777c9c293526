/* app/data/repl/replica/identity.c - checks that the node at our primary's address is our
 * primary. */
#include "app/data/repl/replica/identity.h"

#include "app/data/repl/repl.h"
#include "proto/base/fields.h"

enum sync_end
identity_on_answer(struct repl_lcore *l, struct span answer)
{
	struct repl_facts *facts = l->node->facts;
	struct node_id id;
	if (span_begins(answer, SPAN("-NOAUTH")))
		return SYNC_END_AUTH_NEEDED;
	bool has_id = node_id_parse(field_next(&answer, " "), &id);
	atomic_store(&facts->primary_doubted_ms, has_id ? 0 : l->now_us / 1000);
	return !has_id || node_id_equal(&id, &l->node->applied.id) ? SYNC_END_NONE
								   : SYNC_END_OTHER_NODE;
}

/* While a change of role is on its way, the PONG may be that of our next primary. */
bool
identity_allows_psync(const struct repl_lcore *l)
{
	const struct repl_facts *facts = l->node->facts;
	uint64_t doubted_ms = atomic_load(&facts->primary_doubted_ms);
	return doubted_ms == 0 || (atomic_load(&facts->primary_confirmed_ms) == doubted_ms &&
				   repl_facts_role_is_settled(facts));
}
