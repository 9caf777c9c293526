/* app/db/config/notify_classes.c - converts between letters and classes. */
#include "app/db/config/notify_classes.h"

#include <string.h>

static const char letters[] = "g$lshzxetdnKEm"; /* by bit */

bool
notify_parse(const char *text, uint32_t *classes)
{
	*classes = 0;
	for (; *text != '\0'; text++) {
		const char *at = strchr(letters, *text);
		if (*text == 'A')
			*classes |= NOTIFY_ALL;
		else if (at != NULL)
			*classes |= UINT32_C(1) << (at - letters);
		else
			return false;
	}
	return true;
}

void
notify_text(uint32_t classes, char text[NOTIFY_TEXT_MAX])
{
	size_t len = 0;
	if ((classes & NOTIFY_ALL) == NOTIFY_ALL) {
		text[len++] = 'A';
		classes &= ~(uint32_t)NOTIFY_ALL;
	}
	for (unsigned i = 0; letters[i] != '\0'; i++)
		if (classes & UINT32_C(1) << i)
			text[len++] = letters[i];
	text[len] = '\0';
}
