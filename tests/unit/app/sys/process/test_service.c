/* tests/unit/app/sys/process/test_service.c - messages as sd_notify(3) describes them, received by
 * a socket as systemd has it. */
#include "app/sys/process/service.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "app/sys/threads/log.h"
#include "tests/unit/runner.h"

struct folder {
	char path[64], file[96];
};

static void
make_folder(struct folder *folder, const char *name)
{
	strcpy(folder->path, "/tmp/pollis-service-XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(folder->path));
	snprintf(folder->file, sizeof(folder->file), "%s/%s", folder->path, name);
}

static void
remove_folder(const struct folder *folder)
{
	unlink(folder->file);
	ck_assert_int_eq(rmdir(folder->path), 0);
}

/* A manager that listens at an address: a file, or an abstract one with a zero in front. */
static int
listen_at(const char *address, size_t len)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
	memcpy(at.sun_path, address, len);
	ck_assert_int_eq(bind(fd, (struct sockaddr *)&at,
			      (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)),
			 0);
	return fd;
}

static void
expect(int fd, const char *message)
{
	char got[256] = "";
	ssize_t n = recv(fd, got, sizeof(got) - 1, 0);
	ck_assert_int_eq(n, (ssize_t)strlen(message));
	ck_assert_str_eq(got, message);
}

static size_t
read_file(const char *path, char *text, size_t size)
{
	FILE *file = fopen(path, "r");
	ck_assert_ptr_nonnull(file);
	size_t n = fread(text, 1, size - 1, file);
	text[n] = '\0';
	fclose(file);
	return n;
}

START_TEST(systemd_is_told_at_the_socket_that_it_names)
{
	static const enum supervised modes[] = {SUPERVISED_SYSTEMD, SUPERVISED_AUTO};
	struct folder folder;
	struct service service;
	make_folder(&folder, "notify");
	int fd = listen_at(folder.file, strlen(folder.file) + 1);
	setenv("NOTIFY_SOCKET", folder.file, 1);
	for (unsigned i = 0; i < 2; i++) {
		ck_assert_int_eq(service_supervise(&service, modes[i]), SUPERVISION_SYSTEMD);
		expect(fd, "STATUS=Pollis is loading...\n");
		service_notify(&service, "READY=1\n");
		expect(fd, "READY=1\n");
		service_close(&service);
		service_notify(&service, "STOPPING=1\n");
		ck_assert_int_eq(recv(fd, (char[8]){0}, 8, 0), -1);
	}
	close(fd);
	remove_folder(&folder);
}
END_TEST

START_TEST(an_abstract_socket_has_an_at_sign_in_front)
{
	char name[64];
	struct service service;
	int len = snprintf(name, sizeof(name), "@pollis-test-%d", (int)getpid());
	setenv("NOTIFY_SOCKET", name, 1);
	name[0] = '\0';
	int fd = listen_at(name, (size_t)len);
	ck_assert_int_eq(service_supervise(&service, SUPERVISED_SYSTEMD), SUPERVISION_SYSTEMD);
	expect(fd, "STATUS=Pollis is loading...\n");
	service_close(&service);
	close(fd);
}
END_TEST

START_TEST(without_a_supervisor_nothing_is_sent)
{
	static const struct {
		const char *socket;
		enum supervised mode;
		enum supervision expected;
	} cases[] = {
		{NULL, SUPERVISED_NO, SUPERVISION_NONE},
		{"/tmp", SUPERVISED_NO, SUPERVISION_NONE},
		{NULL, SUPERVISED_AUTO, SUPERVISION_NONE},
		{NULL, SUPERVISED_SYSTEMD, SUPERVISION_NO_SOCKET},
		{"/nonexistent/notify", SUPERVISED_SYSTEMD, SUPERVISION_NO_ANSWER},
		{"relative", SUPERVISED_SYSTEMD, SUPERVISION_NO_ANSWER},
		{"/nonexistent/notify", SUPERVISED_AUTO, SUPERVISION_NO_ANSWER},
	};
	struct service service;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		unsetenv("NOTIFY_SOCKET");
		if (cases[i].socket != NULL)
			setenv("NOTIFY_SOCKET", cases[i].socket, 1);
		ck_assert_int_eq(service_supervise(&service, cases[i].mode), cases[i].expected);
		ck_assert(!service.is_supervised);
		service_notify(&service, "READY=1\n");
		service_notify(NULL, "READY=1\n");
		service_close(&service);
	}
}
END_TEST

START_TEST(the_pid_file_is_there_until_the_end)
{
	char text[32], expected[32];
	struct folder folder;
	struct service service;
	make_folder(&folder, "pid");
	service_supervise(&service, SUPERVISED_NO);
	ck_assert_int_eq(service_write_pid(&service, "/nonexistent/pid"), -ENOENT);
	ck_assert_int_eq(service_write_pid(&service, folder.file), 0);
	read_file(folder.file, text, sizeof(text));
	snprintf(expected, sizeof(expected), "%d\n", (int)getpid());
	ck_assert_str_eq(text, expected);
	service_close(&service);
	ck_assert_int_eq(access(folder.file, F_OK), -1);
	remove_folder(&folder);
}
END_TEST

/* logrotate renames the file and tells nobody: Debian's /etc/logrotate.d/redis-server. */
START_TEST(a_log_file_that_was_renamed_is_made_anew)
{
	char text[512], moved[128];
	struct folder folder;
	make_folder(&folder, "log");
	snprintf(moved, sizeof(moved), "%s.1", folder.file);
	ck_assert_int_eq(log_to_file("/nonexistent/log"), -ENOENT);
	ck_assert_int_eq(log_to_file(folder.file), 0);
	log_warning("first %d", 1);
	ck_assert_int_eq(rename(folder.file, moved), 0);
	log_set_role(true);
	log_warning("second");
	read_file(moved, text, sizeof(text));
	ck_assert_ptr_nonnull(strstr(text, " # first 1\n"));
	ck_assert_ptr_nonnull(strstr(text, ":M "));
	read_file(folder.file, text, sizeof(text));
	ck_assert_ptr_nonnull(strstr(text, " # second\n"));
	ck_assert_ptr_nonnull(strstr(text, ":S "));
	ck_assert_ptr_null(strstr(text, "first"));
	unlink(moved);
	remove_folder(&folder);
}
END_TEST

/* LOG_LINE_MAX, with the zero at the end. */
START_TEST(a_message_is_cut_after_767_bytes_and_its_line_still_ends)
{
	char text[2048];
	struct folder folder;
	make_folder(&folder, "log");
	ck_assert_int_eq(log_to_file(folder.file), 0);
	log_warning("%0766d%s", 0, "a");
	log_warning("%0766d%s", 0, "bc");
	read_file(folder.file, text, sizeof(text));
	ck_assert_ptr_nonnull(strstr(text, "0a\n"));
	ck_assert_ptr_nonnull(strstr(text, "0b\n"));
	remove_folder(&folder);
}
END_TEST

/* A FIFO without a reader blocks open(), like a disk that stalls. */
START_TEST(with_its_thread_a_stalled_log_blocks_nobody_and_counts_what_it_drops)
{
	enum { LINES = 3000 };
	char line[256], expected[64];
	unsigned kept = 0;
	struct folder folder;
	make_folder(&folder, "log");
	ck_assert_int_eq(log_to_file(folder.file), 0);
	ck_assert(unlink(folder.file) == 0 && mkfifo(folder.file, 0600) == 0);
	ck_assert_int_eq(log_use_thread(), 0);
	for (unsigned i = 0; i < LINES; i++)
		log_warning("line %u", i);
	FILE *log = fopen(folder.file, "r+e");
	ck_assert_ptr_nonnull(log);
	for (long last = -1; strstr(fgets(line, sizeof(line), log), " # line ") != NULL; kept++) {
		long number = strtol(strrchr(line, ' '), NULL, 10);
		ck_assert_int_gt(number, last);
		last = number;
	}
	snprintf(expected, sizeof(expected), " # %u log lines were dropped", LINES - kept);
	ck_assert_ptr_nonnull(strstr(line, expected));
	ck_assert_uint_gt(kept, 0);
	log_flush();
	fclose(log);
	remove_folder(&folder);
}
END_TEST

START_TEST(a_flush_waits_for_the_log_thread)
{
	char text[4096];
	struct folder folder;
	make_folder(&folder, "log");
	ck_assert_int_eq(log_to_file(folder.file), 0);
	ck_assert_int_eq(log_use_thread(), 0);
	for (unsigned i = 1; i <= 50; i++)
		log_warning("line %u", i);
	log_flush();
	read_file(folder.file, text, sizeof(text));
	ck_assert_ptr_nonnull(strstr(text, " # line 50\n"));
	remove_folder(&folder);
}
END_TEST

int
main(int argc, char **argv)
{
	service_title_prepare(argc, argv);
	return RUN_CASES("service", systemd_is_told_at_the_socket_that_it_names,
			 an_abstract_socket_has_an_at_sign_in_front,
			 without_a_supervisor_nothing_is_sent, the_pid_file_is_there_until_the_end,
			 a_log_file_that_was_renamed_is_made_anew,
			 a_message_is_cut_after_767_bytes_and_its_line_still_ends,
			 with_its_thread_a_stalled_log_blocks_nobody_and_counts_what_it_drops,
			 a_flush_waits_for_the_log_thread);
}
