/* app/node/service_address/clients.c - a feed has only bits, and reads each client when it sends
 * it. So a connection that begins and ends between two reports costs no byte. */
#include "app/node/service_address/clients.h"

#include "app/db/store/allocator.h"

constexpr uint32_t COPY_SIZE_MIN = 1024;

/* ---- copies ---- */

static bool
make_room(struct client_copy *copy, uint32_t place, struct allocator *a)
{
	uint32_t size = copy->size != 0 ? copy->size : COPY_SIZE_MIN;
	while (size <= place)
		size *= 2;
	if (size == copy->size)
		return true;
	struct service_client *at =
		a->resize(a, copy->at, copy->size * sizeof(*at), size * sizeof(*at));
	if (at == nullptr)
		return false;
	memset(at + copy->size, 0, (size - copy->size) * sizeof(*at));
	copy->at = at;
	copy->size = size;
	return true;
}

void
client_copy_apply(struct client_copy *copy, const struct service_report *report,
		  struct allocator *a)
{
	if (report->is_first)
		client_copy_free(copy, a);
	for (uint32_t i = 0; i < report->count && make_room(copy, report->changes[i].place, a);
	     i++) {
		struct service_client *client = &copy->at[report->changes[i].place];
		copy->count -= !address_is_none(client->address);
		*client = report->changes[i].client;
		copy->count += !address_is_none(client->address);
	}
}

void
client_copy_free(struct client_copy *copy, struct allocator *a)
{
	if (copy->at != nullptr)
		a->release(a, copy->at, copy->size * sizeof(*copy->at));
	*copy = (struct client_copy){};
}

/* ---- feeds ---- */

static uint32_t
words_of(uint32_t places)
{
	return (places + SERVICE_WORD_PLACES - 1) / SERVICE_WORD_PLACES;
}

static size_t
feed_words(const struct client_tables *tables)
{
	return (size_t)words_of(tables->shared->table_size) * tables->lcores;
}

/* No later word of a feed has a bit. */
static uint32_t
used_words(const struct client_tables *tables)
{
	uint32_t most = 0;
	for (unsigned i = 0; i < tables->lcores; i++) {
		uint32_t used = atomic_load(&tables->shared->tables[i].used);
		most = used > most ? used : most;
	}
	return words_of(most) * tables->lcores;
}

bool
client_feed_open(struct client_feed *feed, const struct client_tables *tables, uint64_t link)
{
	size_t words = feed_words(tables);
	uint64_t *bits = tables->allocator->alloc(tables->allocator, 2 * words * sizeof(*bits));
	if (bits == nullptr)
		return false;
	memset(bits, 0, 2 * words * sizeof(*bits));
	memset(bits, 0xff, used_words(tables) * sizeof(*bits));
	*feed = (struct client_feed){.link = link,
				     .changed = bits,
				     .filled = bits + words,
				     .is_new = true,
				     .lags = true};
	return true;
}

void
client_feed_close(struct client_feed *feed, const struct client_tables *tables)
{
	if (feed->changed != nullptr)
		tables->allocator->release(tables->allocator, feed->changed,
					   2 * feed_words(tables) * sizeof(*feed->changed));
	*feed = (struct client_feed){};
}

bool
client_feeds_collect(struct client_feed *feeds, unsigned count, const struct client_tables *tables)
{
	bool any = false;
	for (uint32_t w = 0, end = used_words(tables); w < end; w++) {
		_Atomic uint64_t *word =
			&tables->shared->tables[w % tables->lcores].changed[w / tables->lcores];
		if (atomic_load(word) == 0)
			continue;
		uint64_t bits = atomic_exchange(word, 0);
		any = true;
		for (unsigned i = 0; i < count; i++) {
			if (feeds[i].changed == nullptr)
				continue;
			feeds[i].changed[w] |= bits;
			feeds[i].lags = true;
		}
	}
	return any;
}

/* Adds the changes of one word, as far as they fit. */
static void
add_word(struct client_feed *feed, const struct client_tables *tables, uint32_t w,
	 struct service_report *report)
{
	unsigned lcore = w % tables->lcores;
	const struct service_entry *entries = tables->shared->tables[lcore].entries;
	while (feed->changed[w] != 0 && report->count < SERVICE_CHANGES_MAX) {
		unsigned at = (unsigned)__builtin_ctzll(feed->changed[w]);
		uint64_t bit = UINT64_C(1) << at;
		uint32_t index = w / tables->lcores * SERVICE_WORD_PLACES + at;
		struct service_client client = service_entry_read(&entries[index]);
		/* A torn client would make the report malformed. Its place is marked again. */
		if (!address_is_unicast(client.address) || (client.mac.bytes[0] & 1) != 0)
			client = (struct service_client){};
		bool exists = !address_is_none(client.address);
		if (exists || (feed->filled[w] & bit) != 0)
			report->changes[report->count++] =
				(struct service_change){index * tables->lcores + lcore, client};
		feed->changed[w] &= ~bit;
		feed->filled[w] = exists ? feed->filled[w] | bit : feed->filled[w] & ~bit;
	}
}

/* A report begins where the last one ended, so that busy places cannot starve the later ones. */
bool
client_feed_next(struct client_feed *feed, const struct client_tables *tables,
		 struct service_report *report)
{
	uint32_t words = used_words(tables);
	report->is_first = feed->is_new;
	report->lacks_clients = false;
	report->count = 0;
	for (uint32_t i = 0; i < words && report->count < SERVICE_CHANGES_MAX; i++) {
		add_word(feed, tables, feed->next, report);
		feed->next = (feed->next + 1) % words;
	}
	feed->is_new = false;
	feed->lags = report->count == SERVICE_CHANGES_MAX;
	return report->is_first || report->count > 0;
}

uint32_t
client_tables_count(const struct client_tables *tables)
{
	uint32_t count = 0;
	for (unsigned i = 0; i < tables->lcores; i++)
		count += atomic_load(&tables->shared->tables[i].count);
	return count;
}
