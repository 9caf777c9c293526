/* app/node/requests/verdict.h - what happens to a parsed command: it runs, is refused, or waits. */
#pragma once

enum verdict {
	VERDICT_RUN,  /* call_execute() gets it, and may still answer with an error */
	VERDICT_BUSY, /* it is refused, because a script has run for too long */
	/* These waits are short, so the command is tried again in each turn. */
	VERDICT_TURN, /* the turn is spent, or the barrier or older commands go first */
	/* Background jobs go first (turn.h "Held turns"); it is tried again after them. */
	VERDICT_DEBT,
	VERDICT_ROOM,   /* memory must be freed, a value copied, messages delivered or files read */
	VERDICT_SLOT,   /* another lcore has locked its slot */
	VERDICT_SCRIPT, /* it cannot run in the middle of a script */
	/* From here on the client counts as blocked, and pause.c says when it is tried again. */
	VERDICT_MIGRATE, /* MIGRATE is moving its key */
	VERDICT_NODE,    /* the disk is behind, or the node is taking over */
	/* app/db/exec/admit/sync_wait.h. A stock server would refuse the command, so a reset drops
	 * it. */
	VERDICT_SHARD,
	VERDICT_ROLE, /* the node has restarted, and may be about to learn of its successor */
	/* From here on stock servers block too, and so drop the command if its client leaves. */
	VERDICT_HANDOVER, /* app/db/exec/admit/held_slots.h */
	VERDICT_PAUSE,    /* CLIENT PAUSE, a manual failover or a shutdown */
};
