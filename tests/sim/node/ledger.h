/* tests/sim/node/ledger.h - clients whose keys tell exactly which of their writes a node has.
 *
 * Each client has an *account*: some keys in one slot. It runs the transactions 1, 2, 3 ..., by
 * MULTI or by a script. Each increments a counter, sets one key of a ring, and deletes another. It
 * runs only if the counter is that of its predecessor, so it can be sent again.
 *
 * L1  The keys of an account are those after some transaction that was sent: none is missing, no
 *     deleted one is back, and no transaction is there in part or twice.
 * L2  No acknowledged transaction is lost, unless ledger_recover() allows it.
 * L3  After a power failure, no transaction is lost that was promised to be on disk: by
 *     appendfsync always, by WAITAOF, or by a load.
 * L4  If a restart keeps a transaction, it keeps all that were acknowledged before that was sent.
 */
#pragma once
#include <stdint.h>

#define LEDGER_ACCOUNTS     6
#define LEDGER_VERSIONS_MAX 16384

struct clients;
struct ledger;

struct account {
	struct ledger *ledger;
	char tag[8];
	int task;
	uint32_t sent, acked;
	uint32_t kept;    /* no read may show less */
	uint32_t written; /* survives a crash of the process */
	uint32_t durable; /* survives a power failure */
	uint32_t ballast; /* the size of a value that never changes */
	/* When each transaction was first sent, and acknowledged; 0: not yet. */
	uint64_t sent_us[LEDGER_VERSIONS_MAX], acked_us[LEDGER_VERSIONS_MAX];
};

struct ledger {
	struct clients *counts; /* for the summary */
	bool syncs_always;
	uint64_t pause_us; /* at most, between two transactions of a client */
	/* The append-only file protects the transactions that are sent from then on. */
	uint64_t logged_from_us;
	bool stopping;
	struct account accounts[LEDGER_ACCOUNTS];
};

/* Creates the accounts. The fields above stopping must be set, and the others zero. */
void ledger_open(struct ledger *ledger);
void ledger_start(struct ledger *ledger);
/* Waits until the clients have ended. */
void ledger_stop(struct ledger *ledger);
/* Notes that all transactions that were acknowledged before that time are on disk. */
void ledger_note_sync(struct ledger *ledger, uint64_t before_us);

/* The clients must be stopped for the following functions. This one checks L1 and L2. */
void ledger_audit(struct ledger *ledger);
/* Checks L1 to L4 after a restart of the only primary, and goes on from what that has loaded. */
void ledger_recover(struct ledger *ledger, bool lost_power);
