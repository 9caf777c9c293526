/* app/sys/process/libraries.c - a segment that was never writable equals its file. The program's
 * own are left alone, since a debugger may have set breakpoints there. */
#include "app/sys/process/libraries.h"

#include <link.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include <rte_common.h>

static bool
has_relocated_code(const struct dl_phdr_info *library)
{
	for (unsigned i = 0; i < library->dlpi_phnum; i++) {
		if (library->dlpi_phdr[i].p_type != PT_DYNAMIC)
			continue;
		const Elf64_Dyn *d =
			(const void *)(library->dlpi_addr + library->dlpi_phdr[i].p_vaddr);
		for (; d->d_tag != DT_NULL; d++)
			if (d->d_tag == DT_TEXTREL ||
			    (d->d_tag == DT_FLAGS && (d->d_un.d_val & DF_TEXTREL) != 0))
				return true;
	}
	return false;
}

static bool
has_writable(const struct dl_phdr_info *library, uintptr_t from, uintptr_t to)
{
	for (unsigned i = 0; i < library->dlpi_phnum; i++) {
		const Elf64_Phdr *s = &library->dlpi_phdr[i];
		uintptr_t at = library->dlpi_addr + s->p_vaddr;
		if (s->p_type == PT_LOAD && (s->p_flags & PF_W) != 0 && at < to &&
		    from < at + s->p_memsz)
			return true;
	}
	return false;
}

/* The first segment goes last, because it holds the list of segments. */
static int
release(struct dl_phdr_info *library, size_t, void *)
{
	uintptr_t page = (uintptr_t)getpagesize();
	if (library->dlpi_name[0] != '/' || has_relocated_code(library))
		return 0;
	for (unsigned i = library->dlpi_phnum; i-- > 0;) {
		const Elf64_Phdr segment = library->dlpi_phdr[i];
		uintptr_t at = library->dlpi_addr + segment.p_vaddr;
		uintptr_t from = RTE_ALIGN_FLOOR(at, page);
		uintptr_t to = RTE_ALIGN_CEIL(at + segment.p_filesz, page);
		if (segment.p_type == PT_LOAD && !has_writable(library, from, to))
			madvise((void *)from, to - from, MADV_DONTNEED);
	}
	return 0;
}

void
libraries_release_pages(void)
{
	dl_iterate_phdr(release, NULL);
}
