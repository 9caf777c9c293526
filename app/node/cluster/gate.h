/* app/node/cluster/gate.h - the start of each link of the bus, and the decision to admit it
 * (cluster/RULES.md "Start of a link", "Admission" and "Logins"). D dials A:
 *
 *     D                                A
 *     KNOCKED    ------ KNOCK ------>  ACCEPTED      stock answers PONG, and gets no PROOF
 *                <--- CHALLENGE -----  CHALLENGED    signed with A's key
 *     INTRODUCED ------ PROOF ------>  PROVED
 *                -- ordinary frame ->  refused, or OPEN once the link belongs to a peer
 *     OPEN       <- ordinary frame --
 *
 * A node that has just started sends FIRST_PROOF instead, and is ASKED until HEARD_AT comes.
 *
 * Until it has checked the other end, neither sends an address or a password, and cluster/ sees no
 * frame. The gate reads the view, and changes it only by events. Used by the control lcore only.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/node/cluster/original.h"
#include "app/node/cluster/signing.h"
#include "cluster/cluster.h"

struct config;
struct conn;
struct gate;
struct node_logins;
struct text;

/* So many signatures are made or checked in one round. A check takes about 0.1 ms, and a node that
 * starts in a large cluster has a thousand to do. */
#define GATE_SIGNATURES_MAX 4
/* For so long after a peer's move, a cache of DNS may give its former address. */
constexpr uint64_t GATE_STALE_NAME_MS = 60'000;

enum gate_stage {
	GATE_ACCEPTED,
	GATE_CHALLENGED,
	GATE_PROVED,
	GATE_KNOCKED,
	GATE_ASKED,
	GATE_INTRODUCED,
	GATE_OPEN,
};

enum gate_proof { PROOF_NONE, PROOF_UNCHECKED, PROOF_VALID };

struct gate_link {
	/* The bus sets these when the connection is established, and zeroes the rest. */
	bus_link id;
	struct bus_place own, peer;
	const struct conn *conn; /* for its certificate */

	enum gate_stage stage;
	struct exchange exchange;
	enum gate_proof proof; /* of key, by signature */
	struct bus_key key;
	uint8_t signature[BUS_SIGNATURE_SIZE];
	bool has_login;   /* A: one of those in PROOF is valid */
	bool sent_login;  /* A: PROOF had one */
	bool is_for_meet; /* D: our operator has named this address */
};

enum gate_verdict {
	GATE_PASS,      /* the frame is for the cluster */
	GATE_TAKEN,     /* nothing follows from it but the reply */
	GATE_CONNECTED, /* after the reply, our outbound link is up */
	GATE_REFUSED,   /* end the link: its peer is not admitted */
	GATE_FAILED,    /* end the link: its answer is unusable, or there is no memory */
};

struct gate_answer {
	enum gate_verdict verdict;
	struct span reply; /* a frame to send, or empty; valid until the next call */
};

struct gate_options {
	struct cluster *cluster;
	const struct config *config;
	struct node_logins *logins;
	int (*fill_secret)(void *at, size_t size); /* returns 0 if it has done so */
	_Atomic uint64_t *logins_failed;           /* a counter */
	void (*on_event)(void *owner, const struct cluster_event *event);
	/* Gets the first user of a PROOF without a valid login, for ACL LOG. */
	void (*on_failed_login)(void *owner, struct span user, const struct gate_link *link);
	void *owner;
};

/* Returns NULL without memory. options is copied, and what it points to must outlive the gate. */
struct gate *gate_create(const struct gate_options *options);
void gate_destroy(struct gate *gate); /* gate may be NULL */
/* Takes our key from the view, and makes one if that has none. Call it whenever our id may have
 * changed, before the view is saved. After a failure no link can begin. */
bool gate_follow_identity(struct gate *gate);

/* Returns the search for our original, which the gate keeps. */
struct original *gate_original(struct gate *gate);

/* Begins a round of the bus. */
void gate_begin_round(struct gate *gate, uint64_t now_ms);
/* Returns whether the link's next frame must wait for a later round (GATE_SIGNATURES_MAX). */
bool gate_must_wait(const struct gate *gate, const struct gate_link *link);
struct gate_answer gate_on_connect(struct gate *gate, struct gate_link *link);
/* Handles a valid frame. This may cause events, after which the cluster may have closed links. */
struct gate_answer gate_on_frame(struct gate *gate, struct gate_link *link,
				 const struct bus_msg *msg);
/* Reports that the peer has ended a link, and that we have no other one to its bus. A node keeps
 * one link from each peer, so it also closes the older of two that it has admitted. */
void gate_on_end(struct gate *gate, const struct gate_link *link);

/* Returns whether any machine is admitted without a password. */
bool gate_is_open(const struct gate *gate);
/* Returns whether refusals in either direction go on, and then appends their cure. */
bool gate_describe_refusals(const struct gate *gate, struct text *t);
