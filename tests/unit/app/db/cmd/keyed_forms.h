/* tests/unit/app/db/cmd/keyed_forms.h - the commands that have several keys, or keys in odd
 * places. */
#pragma once
#include <stdio.h>

#include "tests/unit/app/db/cmd/locked_group.h"

enum type { NONE, STRING, LIST, SET, ZSET, HASH, STREAM, HLL, TYPES };

/* K stands for a key of the form's type. Each of these succeeds. */
static const struct form {
	enum type type;
	const char *line;
} keyed[] = {
	{STRING, "BITOP AND K K K"},
	{STRING, "COPY K K DB 0 REPLACE"},
	{STRING, "DEL K K K"},
	{STRING, "EXISTS K K K"},
	{STRING, "LCS K K IDX"},
	{STRING, "MGET K K K"},
	{STRING, "MSET K v K w"},
	{STRING, "MSETEX 2 K v K w XX PX 100"},
	{STRING, "RENAME K K"},
	{STRING, "RENAMENX K absent"},
	{STRING, "TOUCH K K K"},
	{STRING, "UNLINK K K K"},
	{STRING, "WATCH K K K"},
	{STRING, "MEMORY USAGE K SAMPLES 1"},
	{STRING, "OBJECT ENCODING K"},
	{STRING, "EVAL return(redis.call('mget',unpack(KEYS))) 2 K K K"},
	{STRING, "EVAL_RO return(redis.call('mget',KEYS[1],ARGV[1])) 2 K K K"},
	{STRING, "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 2 K K K"},
	{STRING, "EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 2 K K K"},
	{STRING, "FCALL f 2 K K K"},
	{STRING, "FCALL_RO f 2 K K K"},
	{NONE, "MSETNX K v K w"},
	{NONE, "MIGRATE host 1 K 0 1 COPY"},
	{NONE, "MIGRATE host 1  0 1 AUTH keys AUTH2 keys keys KEYS K K"},
	{NONE, "SSUBSCRIBE K K"},
	{NONE, "SUNSUBSCRIBE K K"},
	{LIST, "BLMOVE K K LEFT RIGHT 0"},
	{LIST, "BLMPOP 0 2 absent K LEFT COUNT 1"},
	{LIST, "BLPOP absent K K 0"},
	{LIST, "BRPOP absent K K 0"},
	{LIST, "BRPOPLPUSH K K 0"},
	{LIST, "LMOVE K K LEFT RIGHT"},
	{LIST, "LMOVEM K K LEFT RIGHT COUNT 2 BULK"},
	{LIST, "LMPOP 2 absent K LEFT COUNT 1"},
	{LIST, "RPOPLPUSH K K"},
	{LIST, "SORT K LIMIT 0 2 STORE K"},
	{LIST, "SORT K STORE K ALPHA STORE K STORE K"},
	{LIST, "SORT K BY store GET store GET # STORE K"},
	{LIST, "SORT K BY w* GET h*->f STORE K"},
	{LIST, "SORT K BY nosort BY w* STORE by"},
	{LIST, "SORT_RO K BY nosort GET K"},
	{LIST, "SORT_RO K LIMIT 0 2 GET w*"},
	{SET, "SDIFF K K K"},
	{SET, "SDIFFSTORE K K K"},
	{SET, "SINTER K K K"},
	{SET, "SINTERCARD 2 K K LIMIT 1"},
	{SET, "SINTERSTORE K K K"},
	{SET, "SMOVE K K m"},
	{SET, "SUNION K K K"},
	{SET, "SUNIONSTORE K K K"},
	{ZSET, "BZMPOP 0 2 absent K MIN COUNT 1"},
	{ZSET, "BZPOPMAX absent K K 0"},
	{ZSET, "BZPOPMIN absent K K 0"},
	{ZSET, "GEORADIUS K 1 2 900 km COUNT 1 STORE K"},
	{ZSET, "GEORADIUS K 1 2 900 km STORE K STOREDIST K STORE K STOREDIST store"},
	{ZSET, "GEORADIUSBYMEMBER K m 900 km STOREDIST K ASC STORE K"},
	{ZSET, "GEORADIUSBYMEMBER K store 900 km STORE storedist STORE K"},
	{ZSET, "GEORADIUS_RO K 1 2 900 km"},
	{ZSET, "GEORADIUSBYMEMBER_RO K m 900 km"},
	{ZSET, "GEOSEARCH K FROMMEMBER m BYRADIUS 900 km"},
	{ZSET, "GEOSEARCHSTORE K K FROMMEMBER m BYRADIUS 900 km STOREDIST"},
	{ZSET, "ZDIFF 2 K K WITHSCORES"},
	{ZSET, "ZDIFFSTORE K 2 K K"},
	{ZSET, "ZINTER 2 K K WEIGHTS 1 2"},
	{ZSET, "ZINTERCARD 2 K K LIMIT 1"},
	{ZSET, "ZINTERSTORE K 2 K K AGGREGATE MAX"},
	{ZSET, "ZMPOP 2 absent K MAX"},
	{ZSET, "ZRANGESTORE K K 0 -1"},
	{ZSET, "ZUNION 3 K K K"},
	{ZSET, "ZUNIONSTORE K 1 K"},
	{STREAM, "XREAD COUNT 1 BLOCK 1 STREAMS K K 0 0"},
	{STREAM, "XREAD STREAMS streams K $ 0"},
	{STREAM, "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS K K > 0"},
	{STREAM, "XREADGROUP GROUP g c CLAIM 0 STREAMS K K > >"},
	{STREAM, "XREADGROUP GROUP streams streams STREAMS K K > >"},
	{STREAM, "XREADGROUP NOACK GROUP count group GROUP g streams STREAMS K >"},
	{STREAM, "XGROUP CREATE K new $"},
	{STREAM, "XINFO STREAM K FULL"},
	{HLL, "PFCOUNT K K K"},
	{HLL, "PFDEBUG GETREG K"},
	{HLL, "PFMERGE K K K"},
};

/* Makes the key hold a value of that type, through the client of member 1. */
static inline void
fill(struct locked_group *g, const char *key, enum type type)
{
	static const char *const fills[TYPES][4][2] = {
		[STRING] = {{"SET", "12"}},
		[LIST] = {{"RPUSH", "1 2 3"}},
		[SET] = {{"SADD", "m 1"}},
		[ZSET] = {{"GEOADD", "1 2 m 1 3 store"}},
		[HASH] = {{"HSET", "1 2 f v"}},
		[STREAM] = {{"XADD", "1-1 f v"},
			    {"XGROUP CREATE", "g 0"},
			    {"XGROUP CREATE", "streams 0"}},
		[HLL] = {{"PFADD", "m"}},
	};
	char line[1024]; /* gcc 14 takes an array of keys for one key */
	snprintf(line, sizeof(line), "DEL %s", key);
	locked_say(g, 1, line);
	for (unsigned i = 0; fills[type][i][0] != NULL; i++) {
		snprintf(line, sizeof(line), "%s %s %s", fills[type][i][0], key, fills[type][i][1]);
		locked_say(g, 1, line);
	}
}
