/* app/db/exec/table/unsupported.c - the list is searched only for an unknown command. */
#include "app/db/exec/table/unsupported.h"

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

static const struct unsupported_feature features[] = {
	{"arrays", 1,
	 "arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen "
	 "armget "
	 "armset arnext arop arring arscan arseek arset"},
	{"vector sets", 1,
	 "vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr "
	 "vsim"},
	{"modules", 1, "bf. cf. cms. ft. json. tdigest. topk. ts."},
	{"TTLs of set members", 1,
	 "saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime spttl "
	 "sttl"},
	{"keys that are exempt from eviction", 2, "bless"},
	{"compressed bitmaps", 1, "bitconvert bitrangeintarray"},
	{"compressed bitmaps", 2, "bitroarop"},
	{"moves between sorted sets", 1, "bzmove zmove zmovemember"},
	{"path hashes", 1,
	 "phdel phget phgetall phmget phmset phpathcount phpathdel phpathexists phpathscan "
	 "phprefixes phscan phset"},
};

const struct unsupported_feature *
unsupported_feature_of(struct span command)
{
	for (size_t i = 0; i < countof(features); i++)
		for (const char *name = features[i].commands; *name != '\0';) {
			size_t len = strcspn(name, " ");
			bool fits = name[len - 1] == '.' ? command.len > len : command.len == len;
			if (fits && strncasecmp(name, (const char *)command.at, len) == 0)
				return &features[i];
			name += len + (name[len] == ' ');
		}
	return nullptr;
}
