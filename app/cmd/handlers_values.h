/* app/cmd/handlers_values.h - declares the handlers of strings and collections, grouped by file;
 * see handlers.h. */
#pragma once
#include <stdint.h>

#include "app/server/handler.h"

struct call;
struct entry;
struct key;
struct resp_writer;
struct server;
struct span;

/* cmd_string.c */
HANDLER(get);
HANDLER(set);
HANDLER(setnx);
HANDLER(setex);
HANDLER(psetex);
HANDLER(getset);
HANDLER(getdel);
HANDLER(delex);
HANDLER(delifeq);
HANDLER(digest);
HANDLER(getex);
HANDLER(mget);
HANDLER(mset);
HANDLER(msetnx);
HANDLER(msetex);
HANDLER(append);
HANDLER(strlen);
HANDLER(getrange);
HANDLER(setrange);
HANDLER(incr);
HANDLER(decr);
HANDLER(incrby);
HANDLER(decrby);
HANDLER(incrbyfloat);
HANDLER(increx);
/* cmd_bitmap.c */
HANDLER(getbit);
HANDLER(setbit);
HANDLER(bitcount);
HANDLER(bitpos);
HANDLER(bitop);
HANDLER(bitfield);
/* cmd_lcs.c */
HANDLER(lcs);
/* cmd_hash.c */
HANDLER(hset);
HANDLER(hsetnx);
HANDLER(hget);
HANDLER(hmset);
HANDLER(hmget);
HANDLER(hdel);
HANDLER(hlen);
HANDLER(hstrlen);
HANDLER(hincrby);
HANDLER(hincrbyfloat);
HANDLER(hkeys);
HANDLER(hvals);
HANDLER(hgetall);
HANDLER(hexists);
HANDLER(hscan);
HANDLER(hrandfield);
/* cmd_hash_times.c */
HANDLER(hexpire);
HANDLER(hexpireat);
HANDLER(hexpiretime);
HANDLER(hgetdel);
HANDLER(hgetex);
HANDLER(hpersist);
HANDLER(hpexpire);
HANDLER(hpexpireat);
HANDLER(hpexpiretime);
HANDLER(hpttl);
HANDLER(hsetex);
HANDLER(httl);
/* cmd_set.c */
HANDLER(sadd);
HANDLER(srem);
HANDLER(smove);
HANDLER(sismember);
HANDLER(smismember);
HANDLER(scard);
HANDLER(spop);
HANDLER(srandmember);
HANDLER(smembers);
HANDLER(sscan);
HANDLER(sunion);
HANDLER(sinter);
HANDLER(sdiff);
HANDLER(sunionstore);
HANDLER(sinterstore);
HANDLER(sdiffstore);
HANDLER(sintercard);
/* cmd_list.c */
HANDLER(lpush);
HANDLER(rpush);
HANDLER(lpushx);
HANDLER(rpushx);
HANDLER(lpop);
HANDLER(lmpop);
HANDLER(blmpop);
HANDLER(rpop);
HANDLER(llen);
HANDLER(lindex);
HANDLER(lset);
HANDLER(linsert);
HANDLER(lrange);
HANDLER(ltrim);
HANDLER(lrem);
HANDLER(lpos);
HANDLER(rpoplpush);
HANDLER(lmove);
HANDLER(blpop);
HANDLER(brpop);
HANDLER(brpoplpush);
HANDLER(blmove);
/* cmd_geo.c */
HANDLER(geoadd);
HANDLER(geopos);
HANDLER(geodist);
HANDLER(geohash);
HANDLER(geosearch);
HANDLER(geosearchstore);
HANDLER(georadius);
HANDLER(georadius_ro);
HANDLER(georadiusbymember);
HANDLER(georadiusbymember_ro);
/* cmd_hll.c */
HANDLER(pfadd);
HANDLER(pfcount);
HANDLER(pfmerge);
HANDLER(pfdebug);
HANDLER(pfselftest);
/* cmd_sort.c */
HANDLER(sort);
HANDLER(sort_ro);
/* cmd_stream*.c */
HANDLER(xack);
HANDLER(xadd);
HANDLER(xautoclaim);
HANDLER(xclaim);
HANDLER(xdel);
HANDLER(xdelex);
HANDLER(xackdel);
HANDLER(xnack);
HANDLER(xcfgset);
HANDLER(xidmprecord);
HANDLER(xgroup);
HANDLER(xinfo);
HANDLER(xlen);
HANDLER(xpending);
HANDLER(xrange);
HANDLER(xread);
HANDLER(xreadgroup);
HANDLER(xrevrange);
HANDLER(xsetid);
HANDLER(xtrim);
/* cmd_zset.c */
HANDLER(zadd);
HANDLER(zincrby);
HANDLER(zrem);
HANDLER(zcard);
HANDLER(zscore);
HANDLER(zmscore);
HANDLER(zrank);
HANDLER(zrevrank);
HANDLER(zscan);
HANDLER(zrange);
HANDLER(zrevrange);
HANDLER(zrangebyscore);
HANDLER(zrevrangebyscore);
HANDLER(zrangebylex);
HANDLER(zrevrangebylex);
HANDLER(zcount);
HANDLER(zlexcount);
HANDLER(zremrangebyrank);
HANDLER(zremrangebyscore);
HANDLER(zremrangebylex);
HANDLER(zpopmin);
HANDLER(zpopmax);
HANDLER(bzpopmin);
HANDLER(bzpopmax);
HANDLER(zrandmember);
HANDLER(zrangestore);
HANDLER(zmpop);
HANDLER(bzmpop);
/* cmd_zset_combine.c */
HANDLER(zunion);
HANDLER(zinter);
HANDLER(zdiff);
HANDLER(zintercard);
HANDLER(zunionstore);
HANDLER(zinterstore);
HANDLER(zdiffstore);

/* This is keyspace_watch.fields_due; it is in values/hash_fields.c. */
uint64_t hash_fields_due(void *server, const struct key *key, struct entry *entry, uint64_t now_ms);

/* The .key_flags of DELEX, which reads the value only if it has a condition. */
unsigned delex_key_flags(const struct span *argv, uint32_t argc);
