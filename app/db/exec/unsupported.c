/* app/db/exec/unsupported.c - a list of names for each feature. */
#include "app/db/exec/unsupported.h"

#include <string.h>
#include <strings.h>

static const struct {
	const char *name;
	const char *commands; /* one that ends in a dot is a prefix */
} features[] = {
	{"arrays", "arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems "
		   "arlen armget armset arnext arop arring arscan arseek arset"},
	{"vector sets", "vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange "
			"vrem vsetattr vsim"},
	{"modules", "bf. cf. cms. ft. json. tdigest. topk. ts."},
	{"the tracking of hot keys", "hotkeys"},
};

const char *
unsupported_feature(struct span command)
{
	for (size_t i = 0; i < sizeof(features) / sizeof(features[0]); i++)
		for (const char *name = features[i].commands; *name != '\0';) {
			size_t len = strcspn(name, " ");
			bool fits = name[len - 1] == '.' ? command.len > len : command.len == len;
			if (fits && strncasecmp(name, (const char *)command.at, len) == 0)
				return features[i].name;
			name += len + (name[len] == ' ');
		}
	return NULL;
}
