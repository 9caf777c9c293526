/* app/node/loop/rewrite.h - CONFIG REWRITE: a helper thread reads, changes and replaces the
 * file; no lcore waits for the disk.
 *
 *     data lcore --MAIL_CALLS: waiter with a copy of its configuration--> rewrite_mail()
 *         --job--> helper: read, config_rewrite(), temporary file, fsync, rename
 *         --done--> rewrite_turn() --MAIL_REPLIES--> data lcore
 *
 * - One rewrite at a time, in the order the commands came; the answer leaves
 *   when the file is on disk.
 * - The file gets what CONFIG GET said on the asking lcore at that moment: the copy is
 *   its own (waiter.config).
 * - Rule "Rewrite inside EXEC". Inside EXEC the file is written at once, and everybody waits for
 *   the disk, as in Redis: the answer is one of several. If two overlap, the last to finish counts.
 * - ACL SAVE takes the same path, and replaces the aclfile.
 * Control lcore only, but for the two functions that EXEC uses.
 */
#pragma once
#include "app/node/cluster/config_file.h"
#include "app/node/requests/waiter.h"
#include "app/sys/threads/ipc/mail.h"

struct rewrite {
	struct disk *disk; /* NULL: the node has no file */
	struct mailboxes *mailboxes;
	struct allocator allocator;
	struct waiter_list waiting; /* the first one is under way, if any is */
	struct waiter_list answered;
	bool under_way;
	struct config_file_job job;
};

/* Starts the helper thread, if the node has a file. Returns false, with errno, if that fails. */
bool rewrite_open(struct rewrite *rewrite, const struct config *config, struct mailboxes *mailboxes,
		  struct idle *waker);
/* Waits for a rewrite that is under way, and ends the thread. */
void rewrite_close(struct rewrite *rewrite);
/* Queues a CONFIG REWRITE. Returns false if the mail is something else. */
bool rewrite_mail(struct rewrite *rewrite, const struct mail *mail);
/* Call this once a turn: it sends the replies of finished rewrites, and begins the next. */
void rewrite_turn(struct rewrite *rewrite);
/* Returns whether rewrite_turn() has work, so that control must not sleep. */
bool rewrite_waiting(const struct rewrite *rewrite);
/* These write a file at once, inside a barrier (rule "Rewrite inside EXEC"). They return NULL, or
 * why it failed. */
const char *rewrite_now(const struct config *config);
const char *rewrite_aclfile_now(const struct config *config);
