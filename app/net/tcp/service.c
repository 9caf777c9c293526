/* app/net/tcp/service.c - a stack's part in the service address. Its hot paths only carry the flag
 * at_service from the packet to the connection, and back. */
#include "app/net/tcp/service.h"

#include <stdcountof.h>

#include "app/net/tcp/stack_internal.h"
#include "proto/base/assert.h"
#include "proto/base/shared_words.h"

static_assert(sizeof(struct service_client) <= sizeof(struct service_entry), "it fits");

/* ---- tables ---- */

struct service_client
service_entry_read(const struct service_entry *entry)
{
	struct service_client client;
	uint64_t words[countof(entry->words)];
	for (size_t i = 0; i < countof(words); i++)
		words[i] = atomic_load_explicit(&entry->words[i], memory_order_relaxed);
	memcpy(&client, words, sizeof(client));
	return client;
}

static void
write_entry(struct service_entry *entry, const struct service_client *client)
{
	uint64_t words[countof(entry->words)] = {};
	if (client != nullptr)
		memcpy(words, client, sizeof(*client));
	for (size_t i = 0; i < countof(words); i++)
		atomic_store_explicit(&entry->words[i], words[i], memory_order_relaxed);
}

void
service_note_syn(struct service_syns *syns, const struct packet *segment)
{
	if ((segment->segment.flags & (TCP_SYN | TCP_ACK | TCP_RST)) != TCP_SYN)
		return;
	const struct service_client client = service_client_of(segment);
	uint32_t count = atomic_load(&syns->count);
	write_entry(&syns->entries[count % SERVICE_SYNS_MAX], &client);
	atomic_store(&syns->count, count + 1);
}

bool
service_next_syn(const struct service_syns *syns, uint32_t *next, uint32_t end,
		 struct service_client *client)
{
	if (end - *next > SERVICE_SYNS_MAX)
		*next = end - SERVICE_SYNS_MAX;
	if (*next == end)
		return false;
	*client = service_entry_read(&syns->entries[(*next)++ % SERVICE_SYNS_MAX]);
	return true;
}

void
stack_set_service_client(struct stack *stack, uint32_t place, const struct service_client *client)
{
	struct service_shared *service = stack->config.service;
	struct service_table *table = &service->tables[stack->config.self - 1];
	ASSERT(place < service->table_size);
	bool had_client = !address_is_none(service_entry_read(&table->entries[place]).address);
	if (client == nullptr && !had_client)
		return;
	write_entry(&table->entries[place], client);
	atomic_store_explicit(&table->count, table->count + (client != nullptr) - had_client,
			      memory_order_relaxed);
	if (place >= table->used)
		atomic_store(&table->used, place + 1);
	atomic_fetch_or(&table->changed[place / SERVICE_WORD_PLACES],
			UINT64_C(1) << place % SERVICE_WORD_PLACES);
	/* An end can wait for the control lcore's next turn: a needless tickle does no harm. */
	if (client != nullptr && !service->has_news && !atomic_exchange(&service->has_news, true))
		service->wake(service->owner);
}

static uint32_t
place_of(const struct conn *conn)
{
	const struct stack *stack = conn->stack;
	uint32_t number = stack_conn_number(stack, conn);
	return number != 0 ? number - 1
			   : stack->config.conn_share + (uint32_t)(conn - stack->more_conns);
}

void
service_conn_established(struct conn *conn, const struct packet *packet)
{
	const struct service_client client = service_client_of(packet);
	stack_set_service_client(conn->stack, place_of(conn), &client);
}

void
service_conn_ended(struct conn *conn)
{
	conn->stack->service_conns--;
	stack_set_service_client(conn->stack, place_of(conn), nullptr);
}

/* The stack's own connections are never at the address then, so the places do not collide. The
 * kernel knows the next hop. */
bool
service_socket_accepted(struct conn *conn, uint32_t place)
{
	struct stack *stack = conn->stack;
	const struct conn_head *head = &conn->head;
	if (stack->config.service == nullptr || stack->config.self == 0)
		return true;
	if (service_is_due(stack))
		stack_follow_service(stack);
	const struct packet_host host = host_at(&stack->config.host, true);
	if (!address_equal(conn_local_address(conn), host_address_for(&host, head->remote_address)))
		return true;
	if (!service_is_served(stack))
		return false;
	conn->flags |= CONN_SERVICE;
	stack->service_conns++;
	stack_set_service_client(stack, place,
				 &(struct service_client){.address = head->remote_address,
							  .port = head->remote_port,
							  .local_port = head->local_port});
	return true;
}

void
service_socket_ended(struct conn *conn, uint32_t place)
{
	if (!conn_is_at_service(conn))
		return;
	conn->stack->service_conns--;
	stack_set_service_client(conn->stack, place, nullptr);
}

bool
stack_has_service_orphans(const struct stack *stack)
{
	const struct conn *conn;
	TAILQ_FOREACH (conn, &stack->orphans, ready_link)
		if (conn_is_at_service(conn) && conn->tx_bytes > 0)
			return true;
	const struct layer *layer;
	for (unsigned kind = 0; kind < LAYER_KINDS && stack_has_kernel(stack); kind++)
		LIST_FOREACH (layer, &stack->layers.providers[kind]->layers, link)
			if (layer->closing && !layer->ended && conn_is_at_service(layer->upper) &&
			    conn_unacknowledged(layer->upper) > 0)
				return true;
	return false;
}

/* ---- orders ---- */

void
service_set_address(struct service_shared *service, const struct service_address *address)
{
	shared_words_write(&service->address_version, service->address, address,
			   countof(service->address));
	service_end_connections(service);
}

void
service_end_connections(struct service_shared *service)
{
	atomic_fetch_add(&service->ends, 1);
	atomic_fetch_add(&service->orders, 1);
}

static void
end_connections(struct stack *stack)
{
	for (uint32_t i = 0; i < stack->conns_touched && stack->service_conns > 0; i++) {
		struct conn *conn = stack_conn_at(stack, i);
		if ((conn->flags & (CONN_SERVICE | CONN_ENDED)) == CONN_SERVICE)
			conn_abort(conn);
	}
	struct layer *layer;
	if (stack_has_kernel(stack))
		LIST_FOREACH (layer, &stack->layers.providers[LAYER_KERNEL]->layers, link)
			if (conn_is_at_service(layer->upper))
				layer_abort(layer);
}

static void
take_address(struct stack *stack, const struct service_address *address)
{
	struct packet_host *host = &stack->config.host;
	bool joins = !address_equal(host->service_ipv6, address->of[ADDRESS_IPV6]);
	host->service = address_to_ipv4(address->of[ADDRESS_IPV4]);
	host->service_ipv6 = address->of[ADDRESS_IPV6];
	if (joins && stack->nd.state != ND_OFF && stack->config.feed == nullptr) {
		mld_join(&stack->mld, stack->now_us);
		link_rearm(stack);
	}
}

void
stack_follow_service(struct stack *stack)
{
	const struct service_shared *service = stack->config.service;
	const struct packet_host *host = &stack->config.host;
	struct service_address address;
	uint32_t orders = atomic_load(&service->orders), ends = atomic_load(&service->ends),
		 version;
	if (!shared_words_read(&service->address_version, service->address, &address,
			       countof(service->address), &version))
		return;
	bool moves = host->service != address_to_ipv4(address.of[ADDRESS_IPV4]) ||
		     !address_equal(host->service_ipv6, address.of[ADDRESS_IPV6]);
	if (ends != stack->service_ends || moves)
		end_connections(stack);
	stack->service_ends = ends;
	if (moves && stack->service_conns > 0)
		return;
	take_address(stack, &address);
	stack->service_orders = orders;
}

bool
service_is_served(const struct stack *stack)
{
	return atomic_load(&stack->config.service->mode) == SERVICE_SERVES;
}

/* ---- the control lcore's frames ---- */

void
service_hear(struct stack *stack, const struct service_heard *heard)
{
	struct service_shared *service = stack->config.service;
	if (stack->config.self == 0 && service->heard_count < SERVICE_HEARD_MAX)
		service->heard[service->heard_count++] = *heard;
}

/* The other half stays free for the bus's own ARP and resets. */
bool
stack_has_room_for(const struct stack *stack, uint32_t frames)
{
	return stack->control_count + frames <= STACK_CONTROL_MAX / 2;
}

void
stack_send_service_frame(struct stack *stack, struct span frame, struct address client)
{
	static const uint8_t unknown[MAC_SIZE];
	struct rte_mbuf *m = rte_pktmbuf_alloc(stack->config.control);
	if (m == nullptr) {
		counter_add(&stack->counters.no_mbuf, 1);
		return;
	}
	memcpy(rte_pktmbuf_append(m, (uint16_t)frame.len), frame.at, frame.len);
	if (memcmp(frame.at, unknown, MAC_SIZE) != 0 || neighbour_resolve(stack, m, client))
		stack_control_push(stack, m);
}
