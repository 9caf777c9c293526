/* app/node/cluster/cluster_node_state.h - what the files of a cluster node share.
 * Private to app/node/cluster. */
#pragma once
#include "app/db/store/allocator.h"
#include "app/node/cluster/bus.h"
#include "app/node/cluster/cluster_node.h"
#include "app/node/cluster/deferred_effects.h"
#include "app/node/cluster/notice_calls.h"
#include "app/node/cluster/publish.h"
#include "app/node/cluster/replies.h"
#include "app/node/cluster/timeline.h"
#include "app/sys/threads/activity.h"
#include "app/sys/threads/disk.h"
#include "cluster/core/step.h"
#include "cluster/core/view.h"
#include "cluster/election/ballot.h"
#include "cluster/election/election.h"
#include "proto/base/counter.h"

struct rte_memzone;

struct save {            /* one at a time (cluster.h "One save at a time") */
	uint64_t number; /* 0: none under way */
	/* Must be answered before the save counts (cluster_node.h "Quiesce before revealing"). */
	uint64_t quiesce;
	uint64_t retry_at_ms; /* when to repeat a failed save; 0: none failed */
	uint64_t begun_ms;    /* when the helper got the last text */
	uint64_t fold_at_ms;  /* when a new text replaces appended lines; 0: none */
	struct save_failures failures;
	bool dirty;      /* something that has changed is not in the file yet */
	bool waits;      /* the text is to be made when the helper is free */
	bool extensible; /* the file ends with a whole line of ours */
	bool with_helper;
	bool fatal; /* a save has failed, and the node must exit (cluster_node.h "Failed saves") */
	bool in_file; /* the last save is in the file, or may be written later */
	uint8_t *text;
	size_t size; /* of text */
	struct disk_replace job;
	struct activity activity; /* of job, if a decision waits for it */
};

struct cluster_node_counters {
	_Atomic uint64_t steps, saves, saves_failed, quiesces, deferred_effects_refused,
		stopped_data;
	_Atomic uint64_t traced[TRACE_COUNT], refused[MESSAGE_REFUSAL_COUNT], ballots[BALLOT_COUNT];
	_Atomic uint64_t elections[ELECTION_REFUSAL_COUNT], votes[VOTE_IGNORED_COUNT];
	_Atomic uint64_t requests[REQUEST_REFUSAL_COUNT], consents[CONSENT_REFUSAL_COUNT];
	_Atomic uint64_t quick_ends[QUICK_END_COUNT], detector_refusals[DETECTOR_REFUSAL_COUNT];
	_Atomic uint64_t longest_step_us, longest_turn_us, longest_beat_gap_ms;
	_Atomic uint64_t stalls, longest_stall_us;
	_Atomic uint64_t replies_made, logins_failed;
	_Atomic uint64_t promoted_at_s; /* the Unix time of the last promotion */
};

enum hold_state { HOLD_OPEN, HOLD_DEPOSED, HOLD_ABANDONED };

struct hold { /* hold.c */
	enum hold_state state;
	uint64_t quiesce;  /* that ends the state */
	uint64_t until_us; /* what the data lcores were told last */
};

struct settings_basis { /* from what cluster_settings() has made the cluster's configuration */
	bool is_made, files_edited;
	uint64_t version;
};

struct cluster_node {
	struct cluster_node_options of;
	struct allocator allocator;
	struct cluster *cluster;
	struct effects *effects;
	const struct rte_memzone *slots_zone;
	struct slot_table *slots;
	struct published published;
	struct gate *gate;
	struct bus *bus;
	int notice_fd;          /* notice_socket.h; negative: none */
	bus_link notice_link;   /* whose peer it listens to */
	bool lacks_raw_sockets; /* which the log has said */
	struct notice_calls notice_calls;
	struct disk *disk;
	struct deferred deferred;
	struct save save;
	struct hold hold;
	struct settings_basis settings;
	struct replies replies;
	uint64_t now_us, now_ms;
	struct {
		uint64_t until_us; /* the end of the sleep after the last turn; 0: there was none */
		uint64_t view_version; /* plus 1; 0: none was seen */
		bool knows_a_replica;  /* in that version */
	} rest;
	uint64_t full_logged, full_log_at_ms; /* see watch_node_limit() */
	uint64_t unix_ms;                     /* the wall clock at now_ms; see set_time() */
	uint64_t quiesce_asked, quiesce_answered;
	/* Writes are paused once pause_quiesce is answered, and their replies have arrived. */
	uint64_t pause_began_ms, pause_until_ms, pause_quiesce;
	bool pause_needs_round; /* one more quiesce is to follow pause_quiesce */
	bool paused_seen;       /* a step knows that writes are paused */
	bool begun;
	bool tls_cluster, tls_replication; /* as effects_follow_tls() saw them last */
	uint32_t followed; /* the primary that the data lcores were last told of, or NODE_NONE */
	struct role_change role; /* what they were told */
	uint64_t config_version; /* of the configuration that the last turn has seen */
	unsigned outages;        /* set of enum outage, as of this turn */
	uint64_t stalled_ms;     /* since when a data lcore is stalled; 0: none is */
	bool stall_logged;
	bool was_held; /* knock_holds(), as effects_follow_knock() saw it last */
	bool put_off;  /* the last command left something to the next step */
	/* The state that our data will have after the pending change of role. */
	struct dataset dataset_asked;
	const uint32_t *loaded_keys; /* key counts during CLUSTER_LOADED; else NULL */
	uint64_t dropped_logged_ms;  /* when dropped messages were last logged */
	bool slots_dropped;
	struct slot_bitmap dropped;
	struct sync_orders orders; /* as they were last published */
	uint32_t report_version;   /* of the report that the last turn has seen */
	struct timeline timeline;
	uint64_t saved_offset;
	uint64_t doubted_ms;             /* repl_facts.primary_doubted_ms in the last turn */
	bool link_was_up;                /* to our primary, in the last turn */
	uint32_t grantee;                /* slot_claim.grantee in the last turn */
	struct replica_set recorded_set; /* by set_folder_record() */
	bool is_outgrown;                /* by set_folder_watch_shards() */
	struct cluster_node_counters counters;
};

/* cluster_settings.c. Fills all of *out from the directives. */
void cluster_settings(const struct cluster_node_options *of, struct cluster_config *out);
/* save.c. Locks and reads nodes.conf. Returns false with the reason in error. */
bool save_open(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX]);
/* Writes what is pending; waits for the disk. */
void save_close(struct cluster_node *node);
/* Starts the save for an EFFECT_PERSIST. If its text is made later, it holds newer state too. */
void save_begin(struct cluster_node *node, const struct effect *persist);
/* Returns whether all decisions so far are in the file, except those that may be written later. */
bool save_is_current(const struct cluster_node *node);
/* Returns whether a save is complete that save_turn() has not reported yet. */
bool save_is_over(const struct cluster_node *node);
/* Takes finished saves from the helper thread, and repeats failed ones. Returns the number of the
 * state that is on disk and quiesced, or 0. */
uint64_t save_turn(struct cluster_node *node);
/* set_folder.c. Returns false, with the reason in error, if the view that was just loaded is not
 * that of this member of a replica set, or the node is not ready to leave its set. */
bool set_folder_fits(const struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX]);
/* Copies the directive replica-set and our place in it into the view. Returns whether that has
 * changed the view. Like set_folder_fits(), it may wait for DNS. */
bool set_folder_record(struct cluster_node *node);
/* Returns the set that the note names. A missing or damaged line gives one without a name. */
struct replica_set set_folder_recorded(const struct set_note *note);
/* Records the addresses after a CONFIG SET, and lets the next step save them. */
void set_folder_follow_config(struct cluster_node *node);
/* Ends a member that still has replica-set when its cluster has got a second shard. */
void set_folder_watch_shards(struct cluster_node *node);
/* knock.c. Begins the search for an original, after nodes.conf was read. Returns false, with the
 * reason in error, if the file is marked as a copy. */
bool knock_begin(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX]);
void knock_turn(struct cluster_node *node);
/* These return whether an original may run, and whether one does, so that this node must end. */
bool knock_holds(const struct cluster_node *node);
bool knock_has_found(const struct cluster_node *node);
/* rest.c. Reports a late turn as a stall. Call it before the node gets the turn's time. */
void rest_end(struct cluster_node *node, uint64_t now_us);
/* hold.c. Call it after a turn's steps, before their beats leave. */
void hold_turn(struct cluster_node *node);
/* effects.c. Carries out the effects of the last step. */
void effects_run(struct cluster_node *node);
/* Counts an EFFECT_TRACE, and its reason if it is a refusal. */
void effects_count_trace(struct cluster_node_counters *c, const struct effect *e);
/* Publishes the slot table, with a quiesce request if a data lcore has lost slots by it. */
void effects_publish(struct cluster_node *node);
/* Passes the slots and the role of nodes.conf to the data lcores, in the first turn. */
void effects_begin(struct cluster_node *node);
/* Gives the data lcores other nodes' ports anew, if tls-cluster or tls-replication has changed. */
void effects_follow_tls(struct cluster_node *node);
/* Tells the data lcores our primary's address only while knock_holds() is false. */
void effects_follow_knock(struct cluster_node *node);
/* In its last turn before a pause, a data lcore may have answered another one's blocked client.
 * At a service address that reply must count as unreceived, so the pause needs a second quiesce. */
void effects_follow_pause(struct cluster_node *node);
/* Carries out the deferred effects that waited for the save with this number. */
void effects_release(struct cluster_node *node, uint64_t number);
/*
 * Asks all data lcores to pass a loop boundary, and returns the quiesce request's number, which
 * cluster_node_quiesced() reports when they have.
 */
uint64_t effects_ask_quiesce(struct cluster_node *node);
/*
 * These return the state and the offset of our data, as an election counts them: for the role that
 * the data lcores were last asked to take.
 */
struct dataset cluster_node_dataset(const struct cluster_node *node);
uint64_t cluster_node_offset(const struct cluster_node *node);

/* service_message.c: returns whether the event was a peer's message about the service address. */
bool service_message_take(struct cluster_node *node, const struct cluster_event *event);
