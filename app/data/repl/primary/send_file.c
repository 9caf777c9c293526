/* app/data/repl/primary/send_file.c - one helper writes the files, and another reads them, one
 * piece at a time for each replica. Jobs outlive the replicas that they were for. */
#include "app/data/repl/primary/send_file.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "app/data/persist/persist.h"
#include "app/data/repl/primary/replicas_internal.h"
#include "app/sys/threads/folder.h"

/* With its header a piece fills one size class of the allocator. */
#define PIECE_SIZE ((size_t)256 * 1024 - sizeof(struct remote_part))
#define SEND_AHEAD (1u << 20) /* bytes that are queued beside those in flight */

struct file_job { /* job must be first */
	struct disk_job job;
	bool under_way;
	int fd;
};

/* One replica's way through a file. */
struct delivery { /* read must be first */
	struct file_job read;
	struct delivery *next;
	struct replica *replica;   /* NULL: it needs no more */
	uint64_t offset;           /* of the next piece */
	struct remote_part *piece; /* that has been asked for; NULL: none */
};

struct sent_file {
	struct sent_file *next;
	struct delivery *deliveries;
	int fd; /* -1: it is being written, has failed, or is being closed */
	uint64_t size;
	struct file_job close;
};

struct file_sender {
	struct snapshot_file out;
	struct disk *reader;
	struct sent_file *files;
	struct sent_file *written; /* the one of them that out writes; NULL: none */
};

/* ---- on the helpers ---- */

static void
run_read(struct disk_job *job)
{
	const struct delivery *d = (struct delivery *)job;
	ssize_t n = pread(d->read.fd, d->piece + 1, d->piece->bytes.len, (off_t)d->offset);
	job->result = n < 0 ? -errno : (size_t)n < d->piece->bytes.len ? -EIO : 0;
}

static void
run_close(struct disk_job *job)
{
	close(((struct file_job *)job)->fd);
	job->result = 0;
}

/* ---- writing ---- */

static void
note_disk_error(struct repl_lcore *l, int error)
{
	atomic_store(&l->node->sync_file_failed, true);
	notes_add(l->notes, NOTE_WARNING,
		  "The file for a full sync has failed: %s. The next full sync is diskless",
		  strerrordesc_np(-error));
}

static void
on_written(struct persist_lcore *persist, int result)
{
	struct repl_lcore *l = persist->replication;
	struct file_sender *s = l->file_sender;
	struct sent_file *file = s->written;
	s->written = NULL;
	file->fd = s->out.fd;
	file->size = s->out.size;
	s->out.fd = -1;
	if (s->out.error != 0 || (result < 0 && !s->out.failed))
		note_disk_error(l, result);
	for (struct delivery *d = file->deliveries; d != NULL; d = d->next) {
		if (d->replica == NULL || state_of(d->replica) != REPLICA_SNAPSHOT)
			continue;
		if (result == 0)
			replica_announce_payload(l, d->replica, file->size);
		else
			replica_cut_off(l, d->replica, CUT_SNAPSHOT);
	}
}

static bool
open_sender(struct repl_lcore *l)
{
	static const struct snapshot_file_use use = {.ended = on_written, .unnamed = true};
	struct idle *waker = &l->node->idles[l->self - 1];
	struct file_sender *s = l->allocator->alloc(l->allocator, sizeof(*s));
	if (s == NULL)
		return false;
	*s = (struct file_sender){.reader = disk_create(waker, false)};
	s->out = (struct snapshot_file){.disk = disk_create(waker, true), .use = &use, .fd = -1};
	l->file_sender = s;
	if (s->reader == NULL || s->out.disk == NULL)
		send_file_close(l);
	return l->file_sender != NULL;
}

bool
send_file_prepare(struct repl_lcore *l, const struct replica *first)
{
	if ((server_config(l->server)->repl_diskless_sync && first->capa_eof) ||
	    first->without_keys || first->terms.is_our_primary ||
	    atomic_exchange(&l->node->sync_file_failed, false) ||
	    (l->file_sender == NULL && !open_sender(l)))
		return false;
	struct file_sender *s = l->file_sender;
	struct sent_file *file = l->allocator->alloc(l->allocator, sizeof(*file));
	if (file == NULL)
		return false;
	*file = (struct sent_file){.next = s->files, .fd = -1};
	s->files = s->written = file;
	s->out.reader = first->reader;
	return true;
}

void
send_file_add(struct repl_lcore *l, struct replica *r)
{
	struct sent_file *file = l->file_sender->written;
	r->delivery = l->allocator->alloc(l->allocator, sizeof(*r->delivery));
	if (r->delivery == NULL) {
		replica_cut_off(l, r, CUT_NO_ROOM);
		return;
	}
	*r->delivery = (struct delivery){.next = file->deliveries, .replica = r};
	file->deliveries = r->delivery;
}

void
send_file_begin(struct repl_lcore *l, const struct snapshot_history *history)
{
	struct snapshot_file *out = &l->file_sender->out;
	char name[64];
	snprintf(name, sizeof(name), "temp-%u-lcore-%u.rdb", server_process(l->server)->id,
		 l->self);
	folder_path(out->temporary, server_config(l->server)->dir, name);
	notes_add(l->notes, NOTE_NOTICE, "Starting BGSAVE for SYNC with target: disk");
	snapshot_file_begin(l->persist, out, history, true);
}

bool
send_file_is_writing(const struct repl_lcore *l)
{
	return l->file_sender != NULL && l->file_sender->written != NULL;
}

/* ---- sending ---- */

static void
free_piece(void *repl_lcore, void *remote_part)
{
	const struct repl_lcore *l = repl_lcore;
	struct remote_part *piece = remote_part;
	server_drop_snapshot_bytes(l->server, piece->size);
	remote_part_free(piece);
}

void
send_file_forget(struct replica *r)
{
	if (r->delivery != NULL)
		r->delivery->replica = NULL;
	r->delivery = NULL;
}

static bool
submit(struct repl_lcore *l, struct file_job *j, void (*run)(struct disk_job *job), int fd)
{
	*j = (struct file_job){.job = {.run = run}, .fd = fd};
	j->under_way = disk_submit(l->file_sender->reader, &j->job);
	return j->under_way;
}

/* If the helper has too many jobs, a later turn tries again. */
static void
read_piece(struct repl_lcore *l, const struct sent_file *file, struct delivery *d)
{
	uint64_t left = file->size - d->offset;
	d->piece = remote_part_create(l->allocator, l->self, PIECE_SIZE);
	if (d->piece == NULL) {
		replica_cut_off(l, d->replica, CUT_NO_ROOM);
		return;
	}
	server_add_snapshot_bytes(l->server, d->piece->size);
	d->piece->bytes.len = left < PIECE_SIZE ? left : PIECE_SIZE;
	if (submit(l, &d->read, run_read, file->fd))
		return;
	free_piece(l, d->piece);
	d->piece = NULL;
}

/* Returns true if the connection has taken the piece over. */
static bool
send_piece(struct repl_lcore *l, const struct sent_file *file, struct delivery *d)
{
	struct replica *r = d->replica;
	if (d->read.job.result < 0) {
		note_disk_error(l, d->read.job.result);
		replica_cut_off(l, r, CUT_SNAPSHOT);
		return false;
	}
	d->offset += d->piece->bytes.len;
	if (!conn_reference(r->client->conn, d->piece->bytes, free_piece, l, d->piece)) {
		replica_cut_off(l, r, CUT_NO_ROOM);
		return false;
	}
	if (d->offset == file->size)
		replica_end_payload(l, r);
	return true;
}

/* Takes one step. Returns false if the delivery has ended. */
static bool
deliver(struct repl_lcore *l, const struct sent_file *file, struct delivery *d)
{
	if (d->read.under_way)
		return true;
	bool wanted = d->replica != NULL && state_of(d->replica) == REPLICA_SNAPSHOT;
	if (d->piece != NULL && !(wanted && send_piece(l, file, d)))
		free_piece(l, d->piece);
	d->piece = NULL;
	if (!wanted || state_of(d->replica) != REPLICA_SNAPSHOT)
		return false;
	if (file->fd >= 0 && conn_waiting(d->replica->client->conn) < SEND_AHEAD)
		read_piece(l, file, d);
	return true;
}

static void
free_delivery(struct repl_lcore *l, struct delivery **link)
{
	struct delivery *d = *link;
	*link = d->next;
	if (d->replica != NULL)
		send_file_forget(d->replica);
	if (d->piece != NULL)
		free_piece(l, d->piece);
	l->allocator->release(l->allocator, d, sizeof(*d));
}

/* Takes one step for each of the file's replicas. Returns false if the file can be freed. */
static bool
deliver_all(struct repl_lcore *l, struct sent_file *file)
{
	struct file_sender *s = l->file_sender;
	for (struct delivery **link = &file->deliveries; *link != NULL;)
		if (deliver(l, file, *link))
			link = &(*link)->next;
		else
			free_delivery(l, link);
	if (file->deliveries != NULL)
		return true;
	if (file == s->written)
		snapshot_file_give_up(l->node->persist, &s->out, "its replicas have gone");
	else if (file->fd >= 0 && submit(l, &file->close, run_close, file->fd))
		file->fd = -1;
	return file == s->written || file->fd >= 0 || file->close.under_way;
}

static void
free_file(struct repl_lcore *l, struct sent_file **link)
{
	struct sent_file *file = *link;
	*link = file->next;
	l->allocator->release(l->allocator, file, sizeof(*file));
}

bool
send_file_turn(struct repl_lcore *l)
{
	struct file_sender *s = l->file_sender;
	struct disk_job *job;
	if (s == NULL || s->files == NULL)
		return false;
	bool busy = snapshot_file_turn(l->persist, &s->out, true);
	while ((job = disk_done(s->reader)) != NULL) {
		((struct file_job *)job)->under_way = false;
		busy = true;
	}
	for (struct sent_file **link = &s->files; *link != NULL;)
		if (deliver_all(l, *link))
			link = &(*link)->next;
		else
			free_file(l, link);
	return busy;
}

bool
send_file_has_work(const struct repl_lcore *l)
{
	const struct file_sender *s = l->file_sender;
	return s != NULL && (disk_waiting(s->out.disk) || disk_waiting(s->reader));
}

void
send_file_close(struct repl_lcore *l)
{
	struct file_sender *s = l->file_sender;
	if (s == NULL)
		return;
	snapshot_file_close(&s->out);
	disk_destroy(s->reader);
	while (s->files != NULL) {
		while (s->files->deliveries != NULL)
			free_delivery(l, &s->files->deliveries);
		if (s->files->fd >= 0)
			close(s->files->fd);
		free_file(l, &s->files);
	}
	l->allocator->release(l->allocator, s, sizeof(*s));
	l->file_sender = NULL;
}
