/* app/sys/process/crash_report.c - the lines of a crash report, with the phrases of Redis that
 * monitoring looks for.
 *
 * Function names come from the symbol tables in the files. dladdr() would take a lock, and knows
 * only exported functions, of which an optimised node has none.
 */
#include "app/sys/process/crash_report.h"

#include <fcntl.h>
#include <link.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "app/sys/threads/log.h"
#include "proto/base/span.h"

static struct span
map_file(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return (struct span){0};
	size_t len = (size_t)lseek(fd, 0, SEEK_END);
	const void *at = mmap(NULL, len, PROT_READ, MAP_PRIVATE, fd, 0);
	close(fd);
	return at != MAP_FAILED ? (struct span){at, len} : (struct span){0};
}

/* Returns "?" if the file is stripped. It is trusted, because the node has run its code. */
static const char *
function_at(struct span file, uintptr_t offset)
{
	const Elf64_Ehdr *header = (const void *)file.at;
	if (file.len < sizeof(*header) ||
	    header->e_shoff + header->e_shnum * sizeof(Elf64_Shdr) > file.len)
		return "?";
	const Elf64_Shdr *sections = (const void *)(file.at + header->e_shoff);
	for (const Elf64_Shdr *s = sections; s < sections + header->e_shnum; s++) {
		if (s->sh_type != SHT_SYMTAB && s->sh_type != SHT_DYNSYM)
			continue;
		const Elf64_Sym *symbol = (const void *)(file.at + s->sh_offset);
		for (size_t left = s->sh_size / sizeof(*symbol); left > 0; left--, symbol++)
			if (ELF64_ST_TYPE(symbol->st_info) == STT_FUNC &&
			    offset - symbol->st_value < symbol->st_size)
				return (const char *)file.at + sections[s->sh_link].sh_offset +
				       symbol->st_name;
	}
	return "?";
}

/* Returns the file whose code is at this address, or NULL. Linkers put code before the dynamic
 * section, except in the vDSO, which has no file. _dl_find_object() would need glibc 2.35, and
 * dl_iterate_phdr() takes a lock. */
static const struct link_map *
object_at(uintptr_t address)
{
	const struct link_map *object = _r_debug.r_map;
	while (object != NULL && (address < object->l_addr || address >= (uintptr_t)object->l_ld))
		object = object->l_next;
	return object;
}

static void
report_frame(pid_t pid, unsigned number, char *address)
{
	const struct link_map *object = object_at((uintptr_t)address);
	if (object == NULL) {
		log_crash(pid, "#%u %p", number, (void *)address);
		return;
	}
	const char *library = object->l_name;
	uintptr_t offset = (uintptr_t)address - object->l_addr;
	struct span file = map_file(library[0] != '\0' ? library : "/proc/self/exe");
	log_crash(pid, "#%u %s (%s+0x%lx)", number, function_at(file, offset),
		  library[0] != '\0' ? library : "pollis", offset);
	if (file.len > 0)
		munmap((void *)(uintptr_t)file.at, file.len);
}

static void
report_frames(const struct crash *crash)
{
	void *const *frames = crash->frames;
	while (*frames != NULL && *frames++ != crash->handler_return)
		continue;
	log_crash(crash->pid, "------ STACK TRACE ------");
	/* All but the first are return addresses. The byte before one belongs to the call. */
	for (unsigned i = 0; frames[i] != NULL; i++)
		report_frame(crash->pid, i, (char *)frames[i] - (i > 0));
}

void
crash_report(const struct crash *crash, const char *version)
{
	const struct failed_assertion *failed = &crash->assertion;
	pid_t pid = crash->pid;
	if (crash->in_full)
		log_crash(pid, "=== POLLIS BUG REPORT START: Cut & paste starting from here ===");
	if (failed->file != NULL)
		log_crash(pid, "%s:%d: %s: assertion failed: %s", failed->file, failed->line,
			  failed->function, failed->expression);
	if (!crash->in_full)
		return;
	log_crash(pid, "Pollis %s crashed by signal: %d (SIG%s), si_code: %d", version,
		  crash->signal, sigabbrev_np(crash->signal), crash->code);
	if (crash->code > 0)
		log_crash(pid, "Accessing address: %p", crash->address);
	else if (crash->sender != pid)
		log_crash(pid, "Killed by PID: %d", (int)crash->sender);
	log_crash(pid, "Thread: %s (%d), command: %s", crash->thread, (int)crash->thread_id,
		  crash->command != NULL ? crash->command : "none");
	report_frames(crash);
	log_crash(pid, "=== POLLIS BUG REPORT END ===");
}
