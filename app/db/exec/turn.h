/* app/db/exec/turn.h - the budget of work for one turn of a data lcore, and where its time went.
 *
 * - Rule "One quantum". A turn has a *share* for commands, one for transmission, and one that its
 *   jobs divide. A share ends after a *quantum* of time or SHARE_UNITS of work, whichever comes
 *   first. A unit is a command, a key or bucket visited, a frame, or a KB copied.
 * - The quantum is QUANTUM_US. Each share of commands ends with a frame that is not full, so where
 *   the kernel sends the frames it is longer, up to QUANTUM_MAX_US (turn_note_send()).
 * - Work that can be large is done in steps of 1 to 2 us, and asks turn_is_spent() between them.
 *   Its first step is always taken, and the rest resumes in later turns. A turn stays below
 *   TURN_UNITS.
 * - Rule "Commands run to the end". A command is never interrupted. Once the share is spent, only
 *   short commands begin, unless no other kind has run in this turn (turn_is_full()). Others that
 *   have proved as quick as a step go on for a few quanta, since parking would cost more. A slow
 *   one ends the share early if less than half of its time is left.
 * - A turn of LONG_TURN_US or more is a *stall*, and is recorded (stats/stalls.h).
 * - Rule "Time owed to jobs". Housekeeping, a snapshot, a primary's stream and a migration are
 *   *jobs*. While one is behind, the time of commands is *owed* to the jobs. In each turn they get
 *   as much as its commands took, and up to a quantum of the older debt, but at most JOBS_US.
 * - Rule "Held turns". If more than QUANTUM_MAX_US stays owed after a long command, the next turns
 *   are *held*: they run only short commands. That ends when the debt is paid, when no job can go
 *   on, or after twice the time of the command.
 */
#pragma once
#include <stdint.h>

#define QUANTUM_US     10u
#define QUANTUM_MAX_US 150u
#define SHARE_UNITS    2048u
#define TURN_UNITS     8192u
#define LONG_TURN_US   1000u
#define JOBS_US        300u
#define OWED_MAX_US    100000u

struct call;
struct server;

enum turn_phase {
	PHASE_OTHER,
	PHASE_RECEIVE,
	PHASE_COMMAND,
	PHASE_MESSAGES,
	PHASE_EVICTION,
	PHASE_DEFRAG,
	PHASE_LAZYFREE,
	PHASE_EXPIRY,
	PHASE_SCRIPT_GC,
	PHASE_CLIENTS,
	PHASE_BARRIER,
	PHASE_PERSISTENCE,
	PHASE_REPLICATION,
	PHASE_MIGRATION,
	PHASE_TRANSMIT,
	PHASE_COUNT
};

struct turn_share { /* where it ends */
	uint64_t units, ticks;
};

struct turn_call {
	uint64_t ticks, client_id;
	unsigned row;
};

/* What a turn leaves to do. */
struct turn_jobs {
	unsigned behind; /* jobs that could take another step at once */
	bool worked;     /* one has taken a step, and may find more in the next frames */
};

struct turn_debt {
	uint64_t ticks, held_until_ticks;
	unsigned jobs; /* that were behind after the last turn */
	bool holds;
};

struct turn {
	struct turn_debt debt;
	uint64_t client_ticks; /* PHASE_COMMAND at turn_end_commands(); before it, UINT64_MAX */
	struct turn_share share;
	uint64_t send_ticks; /* what the cheapest frames have cost of late */
	uint64_t units;      /* so far in all turns, without those that the keyspace counts */
	uint64_t began_units, began_ticks;
	uint64_t ticks;           /* when the last phase ended */
	uint64_t most_units;      /* of one turn, since CONFIG RESETSTAT */
	bool wire_is_behind;      /* frames wait to be received or sent */
	unsigned long_calls;      /* that have run; they are those that are not short */
	uint64_t long_call_ticks; /* for each of them, in the last turn that had any */
	struct turn_call slowest; /* ticks 0: none */
	uint64_t phase_ticks[PHASE_COUNT];
};

/* Begins a turn with the share of the commands. Before the first turn nothing is limited. */
void turn_begin(struct server *server, uint64_t ticks);
void turn_end(struct server *server);
/* Returns the quantum in ticks. */
uint64_t turn_quantum(const struct server *server);
/* Reports that it took so long to send a frame, or to write to a socket. */
void turn_note_send(struct server *server, uint64_t ticks);
/* Begins another share, and returns the current one for turn_end_share(). */
struct turn_share turn_begin_share(struct server *server, uint64_t ticks);
/* Works as turn_begin_share(), for one job's part of the quantum or of what is owed. */
struct turn_share turn_begin_job(struct server *server);
/* Returns the length of such a share. */
uint64_t turn_job_ticks(const struct server *server);
/* Later commands of this turn are those of a job, such as a primary's stream. */
void turn_end_commands(struct server *server);
/* Updates the debt at the end of a turn, and decides whether the next one is held. */
void turn_settle(struct server *server, struct turn_jobs jobs);
void turn_end_share(struct server *server, struct turn_share outer);
void turn_spend(struct server *server, uint64_t units);
/* Returns whether any unit has been spent in this turn. */
bool turn_has_worked(const struct server *server);
/* It reads no clock, and goes by the end of the last phase. */
bool turn_is_spent(const struct server *server);
/* Books a step as one unit and its time, and returns whether the share allows another. */
bool turn_goes_on(struct server *server, enum turn_phase phase);
/* Returns to how many clients a step of housekeeping may send something. They are fewer while the
 * wire is behind, because requests and replies would queue behind their frames. */
unsigned turn_frames(const struct server *server);
void turn_note_wire(struct server *server, bool is_behind);
/* These book the time since the end of the last phase. The first reads the clock. */
void turn_mark(struct server *server, enum turn_phase phase);
void turn_mark_at(struct server *server, enum turn_phase phase, uint64_t ticks);
/* Returns the time from the end of the last phase until ticks. */
uint64_t turn_unbooked(const struct server *server, uint64_t ticks);
/* Books a call, or several like it, that took so long and ended at ticks. */
void turn_mark_call(struct server *server, const struct call *call, uint64_t took, uint64_t ticks);
/* Returns whether commands that are not short have to wait for a later turn (rules
 * "Commands run to the end" and "Held turns"). */
bool turn_is_full(const struct server *server);
/* Returns whether so many calls that are not short are likely to spend the share. Further ones
 * would be parsed in vain. */
bool turn_is_filled_by(const struct server *server, unsigned calls);
bool turn_is_held(const struct server *server);
void turn_note_long_call(struct server *server);
