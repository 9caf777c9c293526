/* cluster/address/holder.h - what one node does with the service address. It obeys the elections,
 * and has no part in them. A dead node's keeper runs it too, as a node that is no primary.
 *
 *                 may speak, not probed            somebody answers
 *     STANDBY ------------------------> PROBING ----------------------> CONFLICT (probes again)
 *      ^  | may speak, probed
 *      |  '----------> HOLDING --no primary any more--> YIELDING --1 s--> REFUSING
 *      '-------------------'----------------------------------'---------------'
 *                     another host claims the address, and we may not speak
 *
 * - Rule "Safety does not depend on the address". It only chooses the node. The lease and the
 *   fences decide what that node answers, as at its own address.
 * - Rule "Speak under the lease". A primary announces the address only while no other node can
 *   serve its shard. So the first announcement comes when writes work, and a node that was frozen
 *   or has restarted says nothing.
 * - Rule "Repeat and defend". Announcements follow after 2, 6 and 18 ms and so on, and then each
 *   second. A claim of another host gets one within HOLDER_DEFEND_US.
 * - Rule "Probe first". If the shard has not had the address, another host may have it. Of two
 *   hosts that probe together, the one with the lower MAC goes on.
 * - Rule "Yield in silence". A client that is reset before the successor's announcement would send
 *   its SYN to the wrong node. So a former holder waits for that announcement.
 * - Rule "Explain an outage". If a holder cannot speak for HOLDER_STRANDED_US and hears no claim,
 *   there is no successor. It answers questions again, so that new clients get its error.
 *
 * Times are monotonic microseconds. A zeroed struct is in STANDBY.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/service_frames.h"

constexpr uint64_t HOLDER_ANNOUNCE_US = 1'000'000;
constexpr uint64_t HOLDER_DEFEND_US = 50'000;
constexpr uint64_t HOLDER_PROBE_US = 1'000'000; /* as duplicate address detection */
constexpr uint64_t HOLDER_RETRY_US = 10'000'000;
constexpr uint64_t HOLDER_YIELD_US = 1'000'000;
constexpr uint64_t HOLDER_STRANDED_US = 2 * HOLDER_ANNOUNCE_US;
constexpr uint64_t HOLDER_RIVAL_US = 60'000'000; /* so long a rival's claim is remembered */

enum holder_state : uint8_t {
	HOLDER_STANDBY,
	HOLDER_PROBING,
	HOLDER_CONFLICT,
	HOLDER_HOLDING,
	HOLDER_YIELDING,
	HOLDER_REFUSING,
	HOLDER_STATE_COUNT,
};

/* The functions return a set of these. The caller obeys the new state, and then them in this
 * order. */
enum holder_action {
	HOLDER_ANSWER = 1,
	HOLDER_PROBE = 2,
	HOLDER_ANNOUNCE = 4,
	HOLDER_END_CLIENTS = 8,     /* reset our own connections at the address */
	HOLDER_TICKLE_SYNS = 16,    /* those that have come here in vain */
	HOLDER_TICKLE_CLIENTS = 32, /* those of our predecessor */
	HOLDER_NOTE_PROBED = 64,    /* facts.is_probed is true from now on */
};

struct holder_facts {
	uint64_t now_us; /* read after the last frame has arrived */
	bool is_primary;
	bool may_speak; /* rule "Speak under the lease" */
	/* A slow command or a handover has stopped the lease, but a replica still echoes our beats.
	 * Only a forced election can have replaced us, so we go on answering questions. */
	bool is_echoed;
	bool is_probed; /* as in struct service_choice */
	struct ether_address mac;
	bool is_taken; /* the map names it for another shard, which may be between two holders */
};

struct holder {
	enum holder_state state;
	unsigned probes; /* sent in this attempt; 0: none is under way */
	uint64_t due_us; /* of the state's next probe, announcement or end */
	uint64_t announced_us, pause_us;
	uint64_t mute_since_us; /* HOLDING: when we first saw that we may not speak; 0: we may */
	struct ether_address rival;
	uint64_t rival_first_us, rival_last_us; /* HOLDING: its claims; 0: there were none */
};

/* Returns the enum value without its prefix, in lower case. */
const char *holder_state_name(enum holder_state state);
/* Call this in each turn, before holder_hear(). */
unsigned holder_run(struct holder *h, const struct holder_facts *facts);
unsigned holder_hear(struct holder *h, const struct holder_facts *facts,
		     const struct service_heard *heard);
/* Returns when holder_run() is due if the facts do not change, or UINT64_MAX. */
uint64_t holder_next_at(const struct holder *h);
/* Returns whether the host with the MAC h->rival uses the address. One claim proves nothing: a
 * holder may have frozen just before it sent it. */
bool holder_has_rival(const struct holder *h, uint64_t now_us);
