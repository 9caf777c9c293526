/* tests/unit/app/db/cmd/test_replies.c - what redis-server 7.0.15 replied to these lines, in this
 * order: several sorted sets made into one, pops from the first of several keys, SORT, places,
 * HyperLogLogs. With one member, and with three that hold the keys among them.
 */
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

struct row {
	const char *words;
	const char *reply; /* a space for each end of a line */
};

static const struct row rows[] = {
	{"ZADD a 1 x 2 y 3 z", ":3"},
	{"ZADD b 10 y 20 z 30 w", ":3"},
	{"SADD s x w 7", ":3"},
	{"SET text v", "+OK"},
	{"ZUNION 2 a b WITHSCORES", "*8 $1 x $1 1 $1 y $2 12 $1 z $2 23 $1 w $2 30"},
	{"ZUNION 2 a b WEIGHTS 2 0.5 AGGREGATE MAX WITHSCORES",
	 "*8 $1 x $1 2 $1 y $1 5 $1 z $2 10 $1 w $2 15"},
	{"ZUNION 2 a s WITHSCORES", "*10 $1 7 $1 1 $1 w $1 1 $1 x $1 2 $1 y $1 2 $1 z $1 3"},
	{"ZINTER 2 a b WITHSCORES AGGREGATE MIN", "*4 $1 y $1 2 $1 z $1 3"},
	{"ZINTER 2 a none", "*0"},
	{"ZINTER 2 a b WEIGHTS inf -inf WITHSCORES", "*4 $1 y $1 0 $1 z $1 0"},
	{"ZDIFF 2 a b WITHSCORES", "*2 $1 x $1 1"},
	{"ZINCRBY a NX m", "-ERR syntax error"},
	{"ZDIFF 1 a WEIGHTS 1", "-ERR syntax error"},
	{"ZINTERCARD 2 a b", ":2"},
	{"ZINTERCARD 2 a b LIMIT 1", ":1"},
	{"ZINTERCARD 2 a b LIMIT -1", "-ERR LIMIT can't be negative"},
	{"ZUNIONSTORE d 2 a b", ":4"},
	{"ZRANGE d 0 -1 WITHSCORES", "*8 $1 x $1 1 $1 y $2 12 $1 z $2 23 $1 w $2 30"},
	{"ZINTERSTORE d 2 a none", ":0"},
	{"EXISTS d", ":0"},
	{"ZDIFFSTORE d 2 a b", ":1"},
	{"ZUNIONSTORE d 2 a b WITHSCORES", "-ERR syntax error"},
	{"ZUNION 0 a", "-ERR at least 1 input key is needed for 'zunion' command"},
	{"ZUNION 3 a b", "-ERR syntax error"},
	{"ZUNION x a", "-ERR value is not an integer or out of range"},
	{"ZUNION 1 text", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
	{"ZUNION 2 a b WEIGHTS 1", "-ERR syntax error"},
	{"ZUNION 2 a b WEIGHTS 1 x", "-ERR weight value is not a float"},
	{"ZRANGESTORE d b 0 1", ":2"},
	{"ZRANGESTORE d b 15 +inf BYSCORE REV", ":0"},
	{"ZRANGESTORE d b +inf 15 BYSCORE REV LIMIT 0 1", ":1"},
	{"ZRANGE d 0 -1", "*1 $1 w"},
	{"ZRANGESTORE d b 0 1 WITHSCORES", "-ERR syntax error"},
	{"ZRANGESTORE d none 0 1", ":0"},
	{"ZMPOP 3 none a b MAX COUNT 2", "*2 $1 a *2 *2 $1 z $1 3 *2 $1 y $1 2"},
	{"ZMPOP 1 a MIN", "*2 $1 a *1 *2 $1 x $1 1"},
	{"ZMPOP 1 a MIN", "*-1"},
	{"ZMPOP 1 a", "-ERR wrong number of arguments for 'zmpop' command"},
	{"ZMPOP 0 a MIN", "-ERR numkeys should be greater than 0"},
	{"ZMPOP 1 b MIN COUNT 0", "-ERR count should be greater than 0"},
	{"ZMPOP 1 b MIN COUNT 0 x", "-ERR count should be greater than 0"},
	{"ZMPOP 1 b MIN COUNT 1 x", "-ERR syntax error"},
	{"ZMPOP 1 text MIN", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
	{"RPUSH l 3 1 2 10", ":4"},
	{"LMPOP 2 none l RIGHT", "*2 $1 l *1 $2 10"},
	{"LMPOP 1 l LEFT COUNT 9", "*2 $1 l *3 $1 3 $1 1 $1 2"},
	{"LMPOP 1 l LEFT", "*-1"},
	{"LMPOP 1 l UP", "-ERR syntax error"},
	{"LMPOP 2 l LEFT", "-ERR syntax error"},
	{"SADD r x 7 8", ":3"},
	{"SINTERCARD 2 s r", ":2"},
	{"SINTERCARD 2 s r LIMIT 1", ":1"},
	{"SINTERCARD 3 s r", "-ERR Number of keys can't be greater than number of args"},
	{"SINTERCARD 0 s", "-ERR numkeys should be greater than 0"},
	{"SINTERCARD 2 s r LIMIT -1", "-ERR LIMIT can't be negative"},
	{"RPUSH l 3 1 2 10", ":4"},
	{"SORT l", "*4 $1 1 $1 2 $1 3 $2 10"},
	{"SADD numbers 300 -4 5", ":3"},
	{"SORT numbers DESC GET #", "*3 $3 300 $1 5 $2 -4"},
	{"SORT l DESC LIMIT 1 2", "*2 $1 3 $1 2"},
	{"SORT l ALPHA", "*4 $1 1 $2 10 $1 2 $1 3"},
	{"SORT l LIMIT -5 -1", "*4 $1 1 $1 2 $1 3 $2 10"},
	{"SORT l LIMIT 9 1", "*0"},
	{"SORT s", "-ERR One or more scores can't be converted into double"},
	{"SORT s ALPHA", "*3 $1 7 $1 w $1 x"},
	{"SORT_RO l STORE d", "-ERR syntax error"},
	{"SORT l BY nosort DESC LIMIT 0 2", "*2 $2 10 $1 2"},
	{"SORT s BY nosort STORE d", ":3"},
	{"LRANGE d 0 -1", "*3 $1 7 $1 w $1 x"},
	{"SORT none STORE d", ":0"},
	{"EXISTS d", ":0"},
	{"SORT text", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
	{"MSET w1 9 w2 5 w3 7", "+OK"},
	{"HSET h2 f two", ":1"},
	{"SORT l BY w* GET # GET w* GET h*->f",
	 "*12 $2 10 $-1 $-1 $1 2 $1 5 $3 two $1 3 $1 7 $-1 $1 1 $1 9 $-1"},
	{"SORT l BY h*->f ALPHA DESC", "*4 $1 2 $1 3 $1 1 $2 10"},
	{"SORT l GET w* STORE d", ":4"},
	{"LRANGE d 0 -1", "*4 $1 9 $1 5 $1 7 $0 "},
	{"SORT l BY", "-ERR syntax error"},
	{"GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania", ":2"},
	{"GEOADD g CH 13.5 38.1 Palermo", ":1"},
	{"GEOADD g NX 13.361389 38.115556 Palermo", ":0"},
	{"GEOADD g XX 1 2 nobody", ":0"},
	{"GEOADD g 13.361389 38.115556 Palermo", ":0"},
	{"GEOADD g 200 38 far", "-ERR invalid longitude,latitude pair 200.000000,38.000000"},
	{"GEOADD g 1 2", "-ERR wrong number of arguments for 'geoadd' command"},
	{"GEOADD g 1 x y", "-ERR value is not a valid float"},
	{"GEOPOS g Palermo nobody", "*2 *2 $20 13.36138933897018433 $20 38.11555639549629859 *-1"},
	{"GEOHASH g Palermo nobody Catania", "*3 $11 sqc8b49rny0 $-1 $11 sqdtr74hyu0"},
	{"GEODIST g Palermo Catania", "$11 166274.1516"},
	{"GEODIST g Palermo Catania km", "$8 166.2742"},
	{"GEODIST g Palermo Catania yd",
	 "-ERR unsupported unit provided. please use M, KM, FT, MI"},
	{"GEODIST g Palermo nobody", "$-1"},
	{"GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km ASC WITHDIST WITHHASH",
	 "*2 *3 $7 Catania $7 56.4413 :3479447370796909 *3 $7 Palermo $8 190.4424 "
	 ":3479099956230698"},
	{"GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 100 km", "*0"},
	{"GEOSEARCH g FROMMEMBER Palermo BYRADIUS 100 mi COUNT 1 ANY", "*1 $7 Palermo"},
	{"GEOSEARCH g FROMMEMBER nobody BYRADIUS 100 mi",
	 "-ERR could not decode requested zset member"},
	{"GEOSEARCH g BYRADIUS 100 mi ASC WITHDIST",
	 "-ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for GEOSEARCH"},
	{"GEOSEARCH g FROMLONLAT 15 37 ASC WITHDIST",
	 "-ERR exactly one of BYRADIUS and BYBOX can be specified for GEOSEARCH"},
	{"GEOSEARCH g FROMLONLAT 15 37 BYRADIUS -1 km", "-ERR radius cannot be negative"},
	{"GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 1 km ANY",
	 "-ERR the ANY argument requires COUNT argument"},
	{"GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST", ":2"},
	{"ZRANGE d 0 -1 WITHSCORES",
	 "*4 $7 Catania $16 56.4412578701582 $7 Palermo $18 190.44242984775784"},
	{"GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km WITHDIST",
	 "-ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options"},
	{"GEORADIUS g 15 37 200 km WITHCOORD DESC",
	 "*2 *2 $7 Palermo *2 $20 13.36138933897018433 $20 38.11555639549629859 *2 $7 Catania *2 "
	 "$20 15.08726745843887329 $20 37.50266842333162032"},
	{"GEORADIUS g 15 37 100 km STORE d", ":1"},
	{"GEORADIUS_RO g 15 37 100 km STORE d", "-ERR syntax error"},
	{"GEORADIUSBYMEMBER g Palermo 200 km", "*2 $7 Palermo $7 Catania"},
	{"GEORADIUSBYMEMBER_RO g Palermo 20 km", "*1 $7 Palermo"},
	{"GEORADIUSBYMEMBER none Palermo 200 km STORE d", ":0"},
	{"EXISTS d", ":0"},
	{"PFADD p a b c", ":1"},
	{"PFADD p a b c", ":0"},
	{"PFCOUNT p", ":3"},
	{"PFADD q c d", ":1"},
	{"PFCOUNT p q none", ":4"},
	{"PFMERGE m p q", "+OK"},
	{"PFCOUNT m", ":4"},
	{"PFDEBUG DECODE m", "$57 Z:7292 v:1,1 Z:1143 v:1,1 Z:4274 v:2,1 Z:3068 v:1,1 Z:603"},
	{"PFDEBUG ENCODING m", "+sparse"},
	{"PFDEBUG TODENSE m", ":1"},
	{"PFDEBUG DECODE m", "-ERR HLL encoding is not sparse"},
	{"PFDEBUG TODENSE m", ":0"},
	{"PFADD m a e", ":1"},
	{"PFCOUNT m", ":5"},
	{"PFADD visits x", ":1"},
	{"PFDEBUG TODENSE visits", ":1"},
	{"PFCOUNT visits", ":1"},
	{"PFMERGE visits m q", "+OK"},
	{"PFCOUNT visits", ":6"},
	{"DEL visits", ":1"},
	{"PFDEBUG ENCODING none", "-ERR The specified key does not exist"},
	{"PFADD text a", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
	{"PFCOUNT l", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
	{"PFSELFTEST", "+OK"},
};

static void
check_rows(unsigned members)
{
	struct server_fixture *d = server_fixture_open(members);
	for (const struct row *row = rows; row < rows + sizeof(rows) / sizeof(rows[0]); row++) {
		char reply[4096];
		size_t len = 0;
		say(d, row->words);
		ck_assert_uint_lt(d->reply_len, sizeof(reply));
		for (const char *c = d->reply; *c != '\0'; c++) {
			if (*c == '\r')
				reply[len++] = ' ';
			else if (*c != '\n')
				reply[len++] = *c;
		}
		reply[len > 0 ? len - 1 : 0] = '\0';
		ck_assert_msg(strcmp(reply, row->reply) == 0, "%s (%u members)\n%s\n%s", row->words,
			      members, reply, row->reply);
	}
	server_fixture_close(d);
}

START_TEST(replies_are_those_of_redis_server)
{
	check_rows(1);
}
END_TEST

START_TEST(they_are_the_same_when_keys_have_several_members)
{
	check_rows(3);
}
END_TEST

/* redis-server is busy with such a reply until its memory ends. */
START_TEST(what_no_client_can_be_sent_is_refused_at_once)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(say(d, "SADD s a"), ":1\r\n");
	ck_assert_str_eq(say(d, "SRANDMEMBER s -2147483648"), "-ERR value is out of range\r\n");
	ck_assert_str_eq(say(d, "SRANDMEMBER none -2147483648"), "*0\r\n");
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("replies", replies_are_those_of_redis_server,
			 they_are_the_same_when_keys_have_several_members,
			 what_no_client_can_be_sent_is_refused_at_once);
}
