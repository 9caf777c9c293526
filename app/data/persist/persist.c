/* app/data/persist/persist.c - runs snapshots, files and the shutdown from a data lcore's loop. */
#include "app/data/persist/persist.h"

#include "app/data/persist/aof/aof_load.h"
#include "proto/base/elapsed.h"

#define WATCH_US     100000 /* between two checks of the save points */
#define SAVE_POLL_US 900000 /* added while the lcore sleeps, so that it wakes once a second */

bool
persist_open(struct persist *node)
{
	node->pieces.fd = -1;
	if (!rdb_file_open(node))
		return false;
	node->pieces.disk = disk_create(&node->idles[0], true);
	return node->pieces.disk != NULL && aof_open(node);
}

void
persist_close(struct persist *node)
{
	aof_close(node);
	aof_load_free(node->load.aof);
	rdb_file_close(&node->file);
	kept_file_close(&node->kept);
	file_pieces_close(&node->pieces);
}

bool
persist_turn(struct persist_lcore *l, uint64_t now_us)
{
	l->now_us = now_us;
	if (now_us >= l->watch_at_us) {
		l->watch_at_us = now_us + WATCH_US;
		if (l->self == 1) {
			rdb_file_watch(l);
			arrived_slots_watch(l);
			outdated_aof_watch(l);
			aof_watch(l);
		}
	}
	if (l->self == 1 && group_must_exit(l->node->group))
		shutdown_end_snapshots(l->node);
	bool busy = l->share != NULL && snapshot_turn(l);
	busy |= aof_turn(l);
	shutdown_watch_clients(l);
	if (l->self == 1) {
		busy |= replaced_files_turn(l->node);
		busy |= file_pieces_turn(&l->node->pieces);
		busy |= rdb_file_turn(l);
		busy |= kept_file_turn(l);
		busy |= rdb_load_turn(l);
		shutdown_turn(l);
	}
	snapshot_return_parts(l);
	return busy;
}

uint64_t
persist_next_at(const struct persist_lcore *l)
{
	if (!snapshot_waits(l) || l->used != NULL)
		return l->now_us;
	/* Nothing wakes an lcore when the snapshot becomes unwanted, so it polls. */
	uint64_t at = l->share != NULL ? l->watch_at_us : UINT64_MAX;
	if (l->share != NULL && key_delay_waits(&l->snapshot_delay, l->now_us))
		at = sooner(at, l->snapshot_delay.until_us);
	if (l->batch.until_us != 0)
		at = sooner(at, l->batch.crowded_until_us);
	at = sooner(at, shutdown_next_at(l));
	if (l->self != 1)
		return at;
	if (server_config(l->server)->save_points.count > 0 || aof_is_watched(l->node) ||
	    l->node->file.lacked_memory)
		at = sooner(at, l->watch_at_us + SAVE_POLL_US);
	return sooner(sooner(at, kept_file_next_at(l)), rdb_load_next_at(l));
}

bool
persist_has_work(const struct persist_lcore *l)
{
	return !snapshot_waits(l) ||
	       (l->self == 1 &&
		(rdb_file_waiting(&l->node->file) || kept_file_has_work(&l->node->kept) ||
		 disk_waiting(l->node->pieces.disk) || aof_has_work(l->node)));
}

bool
persist_mail(struct persist_lcore *l, const struct mail *mail)
{
	struct remote_part *part = (struct remote_part *)(uintptr_t)mail->a;
	switch (mail->kind) {
	case MAIL_SNAPSHOT:
		if (part != NULL)
			snapshot_part(l, part);
		else
			snapshot_share_end(l, mail->b != 0);
		return true;
	case MAIL_PART_DONE:
		snapshot_part_done(l, part);
		return true;
	case MAIL_SIGNAL:
		shutdown_ask_later(l, (unsigned)mail->a);
		return true;
	default:
		return false;
	}
}
