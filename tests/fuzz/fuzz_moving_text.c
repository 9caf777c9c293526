/* tests/fuzz/fuzz_moving_text.c - the text by which streams and RDB files describe a slot
 * migration. A task that it creates has a text that gives the same task again, and its records
 * fit. */
#include <string.h>

#include "app/data/repl/moving_slots.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct moving_slots first, second;
	static uint8_t records[4 * MOVING_TEXT_MAX];
	memset(&first, 0, sizeof(first));
	memset(&second, 0, sizeof(second));
	moving_take_text(&first, (struct span){data, size});
	if (!first.tasks[0].in_use)
		return 0;
	struct span text = moving_text(&first, &first.tasks[0], NULL);
	moving_take_text(&second, text);
	ASSERT(second.tasks[0].in_use);
	ASSERT(span_equal(text, moving_text(&second, &second.tasks[0], NULL)));
	ASSERT(memcmp(first.task_of, second.task_of, sizeof(first.task_of)) == 0);
	size_t bound = moving_write_records(&first, true, NULL, 0);
	ASSERT(bound <= sizeof(records));
	ASSERT(bound == 0 || moving_write_records(&first, true, records, bound) <= bound);
	return 0;
}
