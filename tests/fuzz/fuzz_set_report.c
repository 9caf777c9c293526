/* tests/fuzz/fuzz_set_report.c - the INFO of a listed address: a report that counts as whole must
 * come back unchanged when it is written and read again. */
#include "app/data/repl/set/report.h"
#include "app/db/exec/text.h"
#include "app/net/resp/link.h"
#include "proto/base/assert.h"
#include "proto/base/fields.h"
#include "tests/fuzz/target.h"

#define TEXT_MAX 2048

/* Cuts the lines as link_read_line() does. */
static struct set_report
read_report(struct span text)
{
	struct set_report report = {0};
	while (text.len > 0) {
		char line[LINK_LINE_MAX] = "";
		struct span field = field_next(&text, "\r\n");
		memcpy(line, field.at, field.len < sizeof(line) ? field.len : sizeof(line) - 1);
		set_report_read(&report, line);
	}
	return report;
}

static struct span
write_report(const struct set_report *report, char at[TEXT_MAX])
{
	struct text text = {.at = at, .size = TEXT_MAX};
	set_report_write(report, &text);
	return (struct span){(const uint8_t *)at, text.len};
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char first[TEXT_MAX], second[TEXT_MAX];
	struct set_report report = read_report((struct span){data, size});
	if (!set_report_is_whole(&report))
		return 0;
	struct span written = write_report(&report, first);
	struct set_report again = read_report(written);
	ASSERT(set_report_is_whole(&again));
	ASSERT(span_equal(written, write_report(&again, second)));
	return 0;
}
