"""Random commands from a seed, by a grammar of one line per form.

Lower case is a word of the command (sent in any case), UPPER CASE a kind of argument (KINDS). [a|b] is one or none, [a|b]* none to four,
(A B)+ one to five. Some calls are spoilt on purpose: an argument too few, too many, or of the wrong kind.
Commands that one of the two servers does not have are left out, so a row may be here before its command is.
A row that begins with @name has options of newer servers, and is used only if all servers have the command of that name.
"""
from __future__ import annotations

import collections
import dataclasses
import hashlib
import re
from collections.abc import Callable
from random import Random
from typing import Union

from compare import is_exact
from lua import Scripts

Form = list[Union[str, tuple[str, list[list[str]]]]]  # words, kinds, and ('one' | 'some' | 'many', choices)

GRAMMAR = """
acl cat [keyspace|WORD]
acl deluser WORD
acl deluser default
acl getuser [default|WORD]
acl list
acl load
acl log [NUMBER|0|WORD]
acl log reset
acl save
acl users
acl whoami
acl WORD
append KEY VALUE
auth WORD
auth default WORD
auth WORD WORD
bitcount KEY INDEX INDEX [byte|bit|WORD]
bitcount KEY
bitfield KEY get TYPE BIT
bitfield KEY set TYPE BIT NUMBER get TYPE BIT
bitfield KEY overflow sat incrby TYPE BIT NUMBER set TYPE BIT NUMBER
bitfield KEY overflow fail incrby TYPE BIT NUMBER incrby TYPE BIT NUMBER
bitfield KEY overflow wrap incrby TYPE BIT NUMBER overflow WORD get TYPE BIT
bitfield_ro KEY get TYPE BIT
bitfield_ro KEY get TYPE BIT set TYPE BIT NUMBER
bitop and KEY (KEY)+
bitop or KEY (KEY)+
bitop xor KEY (KEY)+
bitop not KEY KEY
bitop WORD KEY (KEY)+
bitop not KEY (KEY)+
bitpos KEY NUMBER
bitpos KEY 0
bitpos KEY 1
bitpos KEY 0 INDEX
bitpos KEY 1 INDEX INDEX [byte|bit|WORD]
bitpos KEY 0 INDEX INDEX [byte|bit]
blmove LIST LIST [left|right] [left|right|WORD] BRIEF
blmpop BRIEF 1 LIST [left|right|WORD] [count NUMBER]
blmpop BRIEF 2 LIST LIST left [count 2|WORD]*
blpop (LIST)+ BRIEF
brpop (LIST)+ BRIEF
brpoplpush LIST LIST BRIEF
bzmpop BRIEF 1 ZSET [min|max|WORD] [count NUMBER]
bzmpop BRIEF 2 ZSET ZSET max [count 2|WORD]*
bzpopmax (ZSET)+ BRIEF
bzpopmin (ZSET)+ BRIEF
client caching [yes|no|WORD]
client getname
client list id NUMBER
client list type [normal|replica|WORD]
client list [not-id 5|name WORD|not-flags WORD|db FEW|idle NUMBER|capa WORD|user WORD|skipme WORD]
client getredir
client trackinginfo
client unblock NUMBER [timeout|error|WORD]
client unpause
client id
client info
client kill WORD
client kill id NUMBER
client list
client no-evict [on|off|WORD]
client setname WORD
client WORD
command
command count
command docs COMMAND
command getkeys KEYED (WORD)+
command getkeysandflags KEYED (WORD)+
command info (COMMAND)+
command list filterby [pattern PATTERN|aclcat bitmap|aclcat WORD|module WORD|WORD]
command list
command WORD
config get (DIRECTIVE)+
config get PATTERN
config resetstat
config set DIRECTIVE NUMBER
config set DIRECTIVE WORD
config set (WORD WORD)+
config set hll-sparse-max-bytes [100|1000|3000]
config set stream-node-max-entries [0|3|100]
config set stream-node-max-bytes [0|4000|4096]
config WORD
copy KEY KEY [replace|db DATABASE|db WORD|WORD]*
copy KEY KEY
dbsize
debug digest
debug digest-value (KEY)+
debug WORD
decr KEY
decrby KEY NUMBER
del (KEY)+
discard
dump KEY
dump STREAM
echo VALUE
eval SCRIPT 1 KEY [VALUE]*
eval SCRIPT 1 KEY VALUE
eval SCRIPT 2 KEY KEY [FIELD|WORD]*
eval SCRIPT NUMBER KEY VALUE
eval_ro SCRIPT 1 KEY [VALUE|WORD]*
evalsha SHA 1 KEY VALUE
evalsha [SHA|WORD] 0
evalsha_ro SHA 2 KEY KEY
exec
exists (KEY)+
expire KEY SECONDS [nx|xx|gt|lt|WORD]*
expire KEY SECONDS
expireat KEY TIME [nx|xx|gt|lt]*
expireat KEY TIME
expiretime KEY
fcall FUNCTION 1 KEY [VALUE|WORD]*
fcall FUNCTION NUMBER KEY
fcall_ro FUNCTION 2 KEY KEY VALUE
flushall [sync|async|WORD]
flushdb [sync|async]
function delete WORD
function dump
function flush [async|sync|WORD]
function kill
function list [withcode|libraryname WORD|WORD]*
function load [replace|WORD] LIBRARY
function load replace LIBRARY
function load LIBRARY
function restore PAYLOAD [append|replace|flush|WORD]
geoadd GEO [nx|xx|ch|WORD]* (LONGITUDE LATITUDE FIELD)+
geoadd GEO (LONGITUDE LATITUDE FIELD)+
geodist GEO FIELD FIELD [UNIT]
geohash GEO (FIELD)+
geopos GEO (FIELD)+
georadius GEO LONGITUDE LATITUDE RADIUS UNIT [withdist|withcoord|withhash|count NUMBER|any|asc|desc|store GEO|WORD]*
georadius GEO LONGITUDE LATITUDE RADIUS UNIT storedist GEO
georadius_ro GEO LONGITUDE LATITUDE RADIUS UNIT [withdist|withcoord|withhash|asc|desc|store GEO]*
georadiusbymember GEO FIELD RADIUS UNIT [withdist|withcoord|withhash|count 3|asc|desc|store GEO|WORD]*
georadiusbymember_ro GEO FIELD RADIUS UNIT [withdist|count 3|asc|desc|WORD]*
geosearch GEO fromlonlat LONGITUDE LATITUDE byradius RADIUS UNIT [withdist|withcoord|withhash|count NUMBER|any|asc|desc|WORD]*
geosearch GEO fromlonlat LONGITUDE LATITUDE bybox RADIUS RADIUS UNIT [withdist|withcoord|withhash|count 3|any|asc|desc]*
geosearch GEO frommember FIELD byradius RADIUS UNIT [withdist|frommember FIELD|bybox RADIUS RADIUS UNIT|asc|desc]*
geosearchstore GEO GEO frommember FIELD bybox RADIUS RADIUS UNIT [storedist|withdist|count 3|asc|desc]*
get HLL
get KEY
get KEY
getbit KEY BIT
getdel KEY
getex KEY [ex SECONDS|px MS|exat TIME|pxat TIME_MS|persist]*
getex KEY
getrange KEY INDEX INDEX
getset KEY VALUE
hdel HASH (FIELD)+
hello
hello [2|3|NUMBER] [setname WORD|auth default WORD|auth WORD WORD|WORD]*
hexists HASH FIELD
hexpire HASH SECONDS [nx|xx|gt|lt|WORD]* fields 1 FIELD
hexpire HASH SECONDS fields 3 FIELD FIELD FIELD
hexpireat HASH TIME [nx|xx|gt|lt]* fields 2 FIELD FIELD
hexpiretime HASH fields 2 FIELD FIELD
hget HASH FIELD
hgetall HASH
hgetdel HASH fields 2 FIELD FIELD
hgetex HASH [ex SECONDS|px MS|exat TIME|pxat TIME_MS|persist|WORD] fields 2 FIELD FIELD
hgetex HASH [ex SECONDS|px MS|exat TIME|pxat TIME_MS|persist]* fields 1 FIELD
hincrby HASH FIELD NUMBER
hincrbyfloat HASH FIELD FLOAT
hkeys HASH
hlen HASH
hmget HASH (FIELD)+
hmset HASH (FIELD VALUE)+
hpersist HASH fields 2 FIELD FIELD
hpexpire HASH MS [nx|xx|gt|lt] fields 2 FIELD FIELD
hpexpireat HASH TIME_MS [nx|xx|gt|lt] fields 2 FIELD FIELD
hpexpiretime HASH fields 3 FIELD FIELD FIELD
hpttl HASH fields 2 FIELD FIELD
hrandfield HASH
hrandfield HASH COUNT [withvalues|WORD]
hscan HASH NUMBER [match PATTERN|count NUMBER|novalues|WORD]*
hset HASH (FIELD VALUE)+
hset HASH FIELD NUMBER
hset HASH FIELD FLOAT
hsetex HASH [nx|xx|fnx|fxx|ex SECONDS|px MS|exat TIME|pxat TIME_MS|keepttl|WORD]* fields 2 FIELD VALUE FIELD VALUE
hsetex HASH [ex SECONDS|px MS|exat TIME|pxat TIME_MS|keepttl] fields 1 FIELD VALUE
hsetnx HASH FIELD VALUE
hstrlen HASH FIELD
httl HASH fields 2 FIELD FIELD
hvals HASH
lindex LIST INDEX
linsert LIST [before|after|WORD] ELEMENT ELEMENT
llen LIST
lmpop 1 LIST [left|right|WORD] [count NUMBER]
lmpop 2 LIST LIST left [count 2|WORD]*
lmpop NUMBER (LIST)+ right
lmove LIST LIST [left|right|WORD] [left|right]
lpop LIST
lpop LIST NUMBER
lpos LIST ELEMENT [rank NUMBER|count NUMBER|maxlen NUMBER|WORD]*
lpush LIST (ELEMENT)+
lpushx LIST (ELEMENT)+
lrange LIST INDEX INDEX
lrem LIST INDEX ELEMENT
lset LIST INDEX ELEMENT
ltrim LIST INDEX INDEX
rpop LIST
rpop LIST NUMBER
rpoplpush LIST LIST
rpush LIST (ELEMENT)+
rpush LIST (ELEMENT)+
rpushx LIST (ELEMENT)+
sadd SET (FIELD)+
sadd SET (NUMBER)+
sadd NUMBERED (INDEX)+
scard SET
script exists (SHA)+
script exists WORD
script flush [sync|async|WORD]
script kill
script load SCRIPT
@delifeq script show SHA
script WORD
sdiff (SET)+
sdiffstore SET (SET)+
sinter (SET)+
sintercard 1 SET [limit NUMBER|WORD]
sintercard 2 SET SET [limit 2]
sintercard NUMBER (SET)+
sinterstore SET (SET)+
sismember SET FIELD
smembers SET
smismember SET (FIELD)+
sort LIST [by SORT_BY|get SORT_GET|limit INDEX INDEX|asc|desc|WORD]*
sort NUMBERED [get SORT_GET|limit INDEX INDEX|asc|desc]*
sort ZSET [by SORT_BY|get SORT_GET|limit INDEX INDEX|desc]*
sort SET alpha [get SORT_GET|limit INDEX INDEX|desc|store LIST]*
sort_ro NUMBERED [get SORT_GET|limit INDEX INDEX|desc|store LIST]*
smove SET SET FIELD
srandmember SET
srandmember SET COUNT
srem SET (FIELD)+
sscan SET NUMBER [match PATTERN|count NUMBER|WORD]*
sunion (SET)+
sunionstore SET (SET)+
incr KEY
incrby KEY NUMBER
incrbyfloat KEY FLOAT
increx KEY [byint NUMBER|lbound NUMBER|ubound NUMBER|saturate|ex SECONDS|pxat TIME_MS|persist|enx|WORD]*
increx KEY byfloat FLOAT [lbound FLOAT|ubound FLOAT|saturate|px MS|exat TIME|persist|enx]*
info
info (WORD)+
keys KEY_PATTERN
keys *
lcs KEY KEY [len|idx|withmatchlen|minmatchlen NUMBER|WORD]*
latency graph WORD
latency history WORD
latency latest
latency reset [WORD|command]
lolwut
lcs KEY KEY
memory usage KEY [samples 0|samples NUMBER|WORD]
memory WORD
module list
move KEY DATABASE
move KEY NUMBER
mget (KEY)+
mset (KEY VALUE)+
msetnx (KEY VALUE)+
object encoding KEY
object freq KEY
object refcount KEY
object WORD
persist KEY
pfadd HLL (UNIQUE UNIQUE UNIQUE UNIQUE)+
pfadd HLL (FIELD)+
pfadd HLL
pfcount (HLL)+
pfcount HLL
pfdebug [decode|encoding|getreg|todense|WORD] HLL
pfmerge HLL (HLL)+
pfselftest
pexpire KEY MS [nx|xx|gt|lt]*
pexpireat KEY TIME_MS [nx|xx|gt|lt]*
pexpiretime KEY
ping [VALUE]
psetex KEY MS VALUE
publish WORD VALUE
pubsub [channels|numpat|numsub|shardchannels|shardnumsub] [WORD]
pubsub WORD
pttl KEY
randomkey
rename KEY KEY
renamenx KEY KEY
reset
restore KEY 0 PAYLOAD [replace|absttl|idletime NUMBER|freq NUMBER|WORD]*
restore KEY 0 PAYLOAD replace
restore KEY MS PAYLOAD replace
restore KEY TIME_MS PAYLOAD absttl replace
restore-asking KEY 0 PAYLOAD
scan NUMBER [match KEY_PATTERN|count NUMBER|type string|type WORD]*
select NUMBER
select DATABASE
set KEY VALUE
set KEY NUMBER
set KEY FLOAT
set KEY VALUE [nx|xx|get|keepttl|ex SECONDS|px MS|exat TIME|pxat TIME_MS|WORD]*
setbit KEY BIT 0
setbit KEY BIT 1
setbit KEY BIT NUMBER
setex KEY SECONDS VALUE
setnx KEY VALUE
setrange KEY OFFSET VALUE
shutdown WORD
shutdown abort
slowlog get [NUMBER|0]
slowlog len
slowlog reset
swapdb DATABASE DATABASE
swapdb DATABASE NUMBER
spublish WORD VALUE
strlen KEY
substr KEY INDEX INDEX
time
touch (KEY)+
ttl KEY
type KEY
unlink (KEY)+
unwatch
watch (KEY)+
xack STREAM GROUP (SOME_ID)+
xadd STREAM NEW_ID (FIELD VALUE)+
xadd STREAM NEW_ID f1 ELEMENT
xadd STREAM NEW_ID (FIELD VALUE)+
xadd STREAM NEW_ID f1 NUMBER f2 FLOAT
xadd STREAM NEW_ID f1 NUMBER f2 ELEMENT
xadd STREAM [nomkstream|maxlen INDEX|maxlen = FEW|maxlen ~ FEW|minid SOME_ID|minid ~ SOME_ID|limit FEW|WORD]* NEW_ID (FIELD VALUE)+
xautoclaim STREAM GROUP CONSUMER LONG_AGO SOME_ID [count FEW|justid|WORD]*
xautoclaim STREAM GROUP CONSUMER LONG_AGO 0 count FEW
xclaim STREAM GROUP CONSUMER 0 (SOME_ID)+
xclaim STREAM GROUP CONSUMER 0 (SOME_ID)+ force
xclaim STREAM GROUP CONSUMER 0 SOME_ID SOME_ID SOME_ID [retrycount FEW|force|justid|lastid SOME_ID]*
xclaim STREAM GROUP CONSUMER LONG_AGO SOME_ID SOME_ID [idle LONG_AGO|time TIME_MS|retrycount NUMBER|force|justid|lastid SOME_ID|WORD]*
xdel STREAM (SOME_ID)+
xgroup create STREAM GROUP EDGE_ID [mkstream|entriesread FEW|entriesread NUMBER|WORD]*
xgroup create STREAM GROUP 0 mkstream
xgroup createconsumer STREAM GROUP CONSUMER
xgroup delconsumer STREAM GROUP CONSUMER
xgroup destroy STREAM GROUP
xgroup setid STREAM GROUP EDGE_ID [entriesread FEW|entriesread NUMBER|WORD]
xgroup WORD
xinfo consumers STREAM GROUP
xinfo groups STREAM
xinfo stream STREAM
xinfo stream STREAM full [count FEW|count NUMBER|WORD]
xinfo WORD
xlen STREAM
xpending STREAM GROUP
xpending STREAM GROUP EDGE_ID EDGE_ID FEW [CONSUMER]
xpending STREAM GROUP idle LONG_AGO EDGE_ID EDGE_ID FEW [CONSUMER]
xrange STREAM EDGE_ID EDGE_ID [count FEW|count NUMBER|WORD]
xread [count FEW|block BRIEF_MS|noack|WORD]* streams STREAM SOME_ID
xread [count FEW] streams STREAM STREAM SOME_ID EDGE_ID
xreadgroup group GROUP CONSUMER [count FEW|block BRIEF_MS|noack|WORD]* streams STREAM >
xreadgroup group GROUP CONSUMER count FEW streams STREAM >
xreadgroup group GROUP CONSUMER streams STREAM >
xreadgroup group GROUP CONSUMER streams STREAM 0
xreadgroup group GROUP CONSUMER [count FEW|noack] streams STREAM STREAM [>|SOME_ID|EDGE_ID] SOME_ID
xrevrange STREAM EDGE_ID EDGE_ID [count FEW|count NUMBER|WORD]
xsetid STREAM LATER_ID
xsetid STREAM LATER_ID [entriesadded NUMBER|entriesadded 10000|maxdeletedid SOME_ID|WORD]*
xtrim STREAM maxlen [=|~] FEW [limit FEW]
xtrim STREAM minid [=|~] SOME_ID [limit FEW|WORD]
zadd ZSET (SCORE FIELD)+
zadd ZSET (SCORE FIELD)+
zadd ZSET [nx|xx|gt|lt|ch|incr]* (SCORE FIELD)+
zadd ZSET [nx|xx|gt|lt|ch] incr SCORE FIELD
zadd LEX (0 FIELD)+
zcard ZSET
zcount ZSET EDGE EDGE
zdiff 2 ZSET ZSET [withscores|WORD]
zdiff NUMBER (ZSET)+
zdiffstore ZSET 2 ZSET ZSET [WORD]
zinter 2 ZSET ZSET [weights FLOAT SCORE|aggregate sum|aggregate min|aggregate max|aggregate WORD|withscores|WORD]*
zinter 3 ZSET SET ZSET [weights 1 2 3|aggregate min|withscores]*
zintercard 2 ZSET ZSET [limit NUMBER|WORD]
zinterstore ZSET 2 ZSET ZSET [weights 2 3|aggregate max|withscores]*
zincrby ZSET SCORE FIELD
zlexcount LEX NAME_EDGE NAME_EDGE
zmscore ZSET (FIELD)+
zmpop 1 ZSET [min|max|WORD] [count NUMBER]
zmpop 2 ZSET ZSET max [count 2|WORD]*
zpopmax ZSET [NUMBER]
zpopmin ZSET [NUMBER]
zrandmember ZSET
zrandmember ZSET COUNT [withscores|WORD]
zrange ZSET INDEX INDEX [rev|withscores|WORD]*
zrange ZSET EDGE EDGE byscore [rev|withscores|limit INDEX INDEX|WORD]*
zrange LEX NAME_EDGE NAME_EDGE bylex [rev|limit INDEX INDEX|withscores]*
zrangebylex LEX NAME_EDGE NAME_EDGE [limit INDEX INDEX|WORD]*
zrangebyscore ZSET EDGE EDGE [withscores|limit INDEX INDEX|WORD]*
zrangestore ZSET ZSET INDEX INDEX [rev|WORD]*
zrangestore ZSET ZSET EDGE EDGE byscore [rev|limit INDEX INDEX|withscores]*
zrank ZSET FIELD [withscore]
zrem ZSET (FIELD)+
zremrangebylex LEX NAME_EDGE NAME_EDGE
zremrangebyrank ZSET INDEX INDEX
zremrangebyscore ZSET EDGE EDGE
zrevrange ZSET INDEX INDEX [withscores|WORD]
zrevrangebylex LEX NAME_EDGE NAME_EDGE [limit INDEX INDEX]
zrevrangebyscore ZSET EDGE EDGE [withscores|limit INDEX INDEX]*
zrevrank ZSET FIELD [withscore]
zscan ZSET NUMBER [match PATTERN|count NUMBER|novalues|noscores|WORD]*
zscore ZSET FIELD
zunion 2 ZSET ZSET [weights FLOAT SCORE|aggregate sum|aggregate min|aggregate max|withscores|WORD]*
zunion 3 ZSET SET ZSET [weights 1 2 3|aggregate min|withscores]*
zunion NUMBER (ZSET)+
zunionstore ZSET 2 ZSET ZSET [weights 2 3|aggregate max|WORD]*

msetex 1 KEY VALUE [keepttl|ex SECONDS|px MS|exat TIME|pxat TIME_MS|WORD] [nx|xx|WORD]
msetex 2 KEY VALUE KEY VALUE [nx|xx] [keepttl|ex SECONDS|pxat TIME_MS]
msetex NUMBER (KEY VALUE)+
waitaof [0|1|WORD] [0|-1|x] BRIEF_MS
@msetex set KEY VALUE ifeq [VALUE|NUMBER] [get|keepttl|ex SECONDS|pxat TIME_MS]
@msetex wait 0 BRIEF_MS
@msetex xread [count FEW] streams STREAM STREAM + SOME_ID

commandlog [get NUMBER|get 0|len|reset] [slow|large-request|large-reply|WORD]
delifeq KEY [VALUE|NUMBER]
@delifeq bgsave cancel
@delifeq bitcount KEY INDEX
@delifeq client import-source [on|off|WORD]

delex KEY [ifeq NUMBER|ifne NUMBER|ifdeq WORD|ifdne WORD|WORD]
digest KEY
xackdel STREAM GROUP [keepref|delref|acked|WORD] ids 2 SOME_ID SOME_ID
xdelex STREAM [keepref|delref|acked|WORD] ids 2 SOME_ID SOME_ID
xnack STREAM GROUP [silent|fail|fatal|WORD] ids 2 SOME_ID SOME_ID [retrycount FEW|force]*
@delex bitop [diff|diff1|andor|one] KEY (KEY)+
@delex set KEY VALUE ifne NUMBER [get|keepttl]
@delex xreadgroup group GROUP CONSUMER [count FEW] claim [1000000|-1|WORD] streams STREAM [>|0]
@delex xtrim STREAM maxlen FEW [keepref|delref|acked]
"""

NAMES = [b"a", b"b", b"counter", b"float", b"list:1", b"", b"bin\x00\r\n\xff", b"{tag}1", b"{tag}2", b"k" * 600,
         *(b"key:%d" % i for i in range(20)), *(b"%s:%d" % (kind, i) for kind in (b"h", b"l", b"s", b"t", b"z") for i in range(1, 5))]
# As redis-server 7.0.15 gives them: empty, plain, integers, compressed; one whose checksum is wrong, and none at all.
PAYLOADS = [b'\x00\x00\n\x00]\x9b\\@\x0f\x7f\xa2\xda', b'\x00\x01v\n\x00\x91\x08\xce\xb2\x198\x8a\xce',
            b'\x00\xc0\x0c\n\x00<*\xf8Q\\\x04\xbc\xd5', b'\x00\xc1\xd2\x04\n\x00\x00\x87\x08\xa1D\x82\\\xed',
            b'\x00\xc2\xc0\x1d\xfe\xff\n\x00\xe1\xb6b\x9e\xab\xbdT\xf2', b'\x00\x0b99999999999\n\x00#\xb0H\xfb\x0e\xdb\xef\x7f',
            b'\x00\xc3\t@d\x01xx\xe0W\x00\x01xx\n\x00]\xb7\xf6c\xbb\x08b_',
            b'\x00\xc3\x15\x1f\rhello world, h\xe0\x06\x0c\x01lo\n\x00\xdc~\x8b\x96\x1f\x1e\xfd\xaa',
            b'\x00\x01w\n\x00\x91\x08\xce\xb2\x198\x8a\xce', b'', b'\x00\x01v']
TYPES = [b"u1", b"i1", b"u8", b"i8", b"u3", b"i5", b"u63", b"i64", b"i63", b"u32", b"u64", b"i65", b"i0", b"x8", b"u", b"8", b"u08", b""]
# Nothing between a megabyte and the limit of 512 MB: it would be allocated.
NUMBERS = [b"0", b"1", b"-1", b"2", b"3", b"10", b"100", b"255", b"-0", b"+1", b"01", b" 1", b"1 ", b"", b"1.5", b"1e3", b"0x10", b"abc",
           b"9223372036854775807", b"-9223372036854775808", b"9223372036854775808", b"-9223372036854775809", b"9223372036854775806",
           b"18446744073709551615", b"18446744073709551616", b"99999999999999999999999", b"4294967296", b"2147483648", b"-2147483648"]
BITS = [b"-1", b"", b"abc", b"01", b"+1", b"4294967296", b"9223372036854775807", b"99999999999999999999", b"1.5"]
FLOATS = [b"0", b"1", b"-1", b"1.5", b"-1.5", b".5", b"5.", b"1e3", b"3.0e-3", b"1e17", b"1e18", b"1e-17", b"1e-20", b"0.1", b"0.2",
          b"12345678901234567890", b"3.14159265358979323846", b"inf", b"-inf", b"+inf", b"infinity", b"nan", b"0x1p3", b" 1", b"1 ", b"",
          b"1e400", b"1e5000", b"-1e5000", b"1e-5000", b"abc", b"1.2.3", b"--1", b"1\x002", b"+5", b"-0", b"-0.0", b"0.30000000000000004"]
WORDS = [b"", b"x", b"help", b"HELP", b"nx", b"default", b"string", b"hash", b"list", b"all", b"everything", b"server", b"dpdk", b"on",
         b"no", b"yes", b"0", b"-1", b"ex", b"count", b"match", b"two words", b"\r\n", b"bin\x00\xff", b"w" * 200, b"123", b"127.0.0.1:1"]
# What they answer may not hang on the order in which Lua walks a table.
SCRIPTS = [b"return redis.call('get', KEYS[1])", b"return redis.call('set', KEYS[1], ARGV[1])", b"return redis.pcall('incr', KEYS[1])",
           b"return {KEYS[1], ARGV[1], #KEYS, #ARGV}", b"return redis.call('lrange', KEYS[1], 0, -1)", b"return redis.call('type', KEYS[1])",
           b"redis.call('set', 'a', 1) redis.call('incr', 'counter') return {redis.call('get', 'a'), redis.call('del', KEYS[1])}",
           b"return redis.call('rename', KEYS[1], KEYS[2])", b"return redis.call('mget', 'a', 'b', 'key:1', 'key:2', unpack(KEYS))",
           b"return redis.call('expire', KEYS[1], 100000)", b"return redis.status_reply(ARGV[1])", b"return redis.error_reply(ARGV[1])",
           b"return tonumber(ARGV[1])", b"return {1, {2, 'x'}, false, true, nil, 3}", b"return redis.call(ARGV[1], KEYS[1])",
           b"local ok, e = pcall(redis.call, 'lpush', KEYS[1], 'x') return {ok, e}", b"error(ARGV[1])", b"return redis.sha1hex(KEYS[1])",
           b"return cjson.encode({KEYS[1], ARGV[1]})", b"return cjson.decode(ARGV[1])", b"return cmsgpack.pack(ARGV)", b"return nosuch", b"nosuch = 1",
           b"return redis.call('nosuch')", b"return redis.call('get')", b"return redis.call('blpop', 'a', 0)", b"return redis.call('eval', 'return 1', 0)",
           b"return redis.call('hset', KEYS[1], 'f1', ARGV[1] or 'x')", b"return string.rep(KEYS[1], 3)", b"this is no script", b"",
           b"redis.setresp(3) return redis.call('hget', KEYS[1], 'f1')", b"redis.setresp(3) return redis.call('incrbyfloat', KEYS[1], 1.5)",
           b"#!lua\nreturn redis.call('get', KEYS[1])", b"#!lua flags=no-writes\nreturn redis.call('set', KEYS[1], 'x')", b"#!lua flags=no\nreturn 1",
           b"#!luo\nreturn 1", b"#!lua", b"for i = 1, 20 do redis.call('append', KEYS[1], i) end return redis.call('strlen', KEYS[1])"]
LIBRARIES = [b"#!lua name=one\nredis.register_function('first', function(keys, args) return {keys, args} end)",
             b"#!lua name=two\nredis.register_function('second', function(keys, args) return redis.call('set', keys[1], args[1]) end)",
             b"#!lua name=two\nredis.register_function{function_name='second', callback=function(keys) return redis.call('get', keys[1]) end, "
             b"flags={'no-writes'}, description='reads'}", b"#!lua name=three\nredis.register_function('first', function() return 1 end)",
             b"#!lua name=four\nreturn 1", b"#!lua name=five\nredis.register_function('x')", b"#!lua\n", b"no library"]
FUNCTIONS = [b"first", b"FIRST", b"second", b"second", b"third", b""]
PATTERNS = [b"*", b"", b"key:*", b"k?y:1*", b"[ab]", b"[^a]*", b"[a-c]*", b"\\*", b"[", b"a[", b"*[0-9]", b"{tag}*", b"*\xff", b"k*k",
            b"[z-a]", b"**", b"[\\]]", b"key:[1-3]", b"maxmem*", b"hz"]
DIRECTIVES = [b"hz", b"slowlog-max-len", b"slowlog-log-slower-than", b"tcp-keepalive", b"lazyfree-lazy-user-flush", b"maxmemory", b"nosuch",
              b"timeout", b"HZ", b"proto-max-bulk-len", b"loglevel", b"cluster-enabled", b"client-query-buffer-limit"]
SETTABLE = [b"hz", b"slowlog-max-len", b"slowlog-log-slower-than", b"tcp-keepalive", b"lazyfree-lazy-user-flush", b"nosuch", b"HZ",
            b"databases", b"loglevel", b"cluster-enabled", b"enable-debug-command", b"port"]
EDGE_IDS = [b"0", b"0-0", b"0-1", b"18446744073709551615-18446744073709551615", b"18446744073709551615", b"1-", b"-1", b"$", b">"]
IDS_MAX = 30  # the last stream IDs: used again
BRIEF_MS = [b"1", b"2", b"-1", b"x", b"1.5"]
LONG_AGO = [b"0", b"0", b"0", b"-1", b"1000000", b"2000000", b"x"]  # ms: no time in between can decide
BRIEF = [b"0.001", b"0.002", b"-1", b"x", b"nan", b"1e18", b"0.001 "]  # how long to wait for a key: no other word may stand there
UNITS = [b"m", b"km", b"ft", b"mi", b"KM", b"x"]
# In cluster mode: the hash tags of keys, the first most often. "{}" is no tag, and of "{b}{a}" only the first counts.
TAGS = [*[b"{a}"] * 12, b"{b}", b"{b}", b"{b}{a}", b"x{a}", b"{}", b""]
PATTERN_TAGS = [b"", b"{a", b"?{a}", b"{[a]}", b"\\{a}", b"{*}", b"{}{a}"]  # these leave the slot open
STRAY = 0.03  # the share of keys whose tag is drawn anew
SORT_BY = [b"key:*", b"h:1->*", b"h:*->f1", b"*", b"nosort", b"z", b"key:*->"]
SORT_GET = [b"#", b"key:*", b"h:*->f1", b"*", b"nosuch:*", b"key:1", b""]
SECONDS = [b"0", b"-1", b"9223372036854775807", b"-9223372036854775808", b"9223372036854775", b"9223372036854776", b"-9223372036854775",
           b"-9223372036854776", b"abc", b"1.5", b""]
PAST_AND_FUTURE = [b"1", b"1000", b"4000000000", b"4000000001", b"5000000000000", b"5000000000001"]
WALKS: list[list[bytes]] = [[], [b"match", b"key:*"], [b"count", b"3"], [b"type", b"string"], [b"type", b"stream"], [b"match", b"*[0-5]", b"count", b"1"],
                            [b"match", b"{a}*"], [b"match", b"{b}?:*", b"count", b"2"], [b"match", b"{[ab]}key:*"]]
UNKNOWN = [[b"nosuch"], [b"nosuch", b"a", b"b"], [b"nosuch"] + [b"argument"] * 40, [b"n" * 300, b"x" * 300], [b""], [b"get "],
           [b"no\r\nsuch", b"a\r\nb"], [b"bin\x00\xff", b"\x00"], [b"nosuch\x00", b"a"]]  # not "get\0": stock finds GET for it, or not, by its hash seed
CONTAINERS = ("acl", "client", "cluster", "command", "config", "function", "latency", "object", "pubsub", "script", "slowlog", "memory", "module", "xgroup",
              "xinfo", "bitfield", "bitfield_ro")
SOON = 100000  # what duration() makes is at least this, in seconds and in ms
# Where a relative time may stand: behind the key, or behind these words.
EXPIRING = {b"set": (b"ex", b"px"), b"getex": (b"ex", b"px"), b"setex": (), b"psetex": (), b"expire": (), b"pexpire": (), b"restore": (),
            b"msetex": (b"ex", b"px"), b"increx": (b"ex", b"px"), b"hexpire": (), b"hpexpire": (), b"hsetex": (b"ex", b"px"), b"hgetex": (b"ex", b"px")}
RUNNING = {"eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro", "function", "script"}
BLOCKING = (b"blmove", b"blmpop", b"bzmpop", b"blpop", b"brpop", b"brpoplpush", b"bzpopmax", b"bzpopmin")
READING = (b"xread", b"xreadgroup")  # these wait only with BLOCK
# Of so many that are drawn one is sent: shutdown, never without a bad word; what waits, because a redis-server with nothing else to do looks at
# timeouts ten times a second; PFSELFTEST, which holds it for half a second; what forgets scripts, which are to run often; and
# PFDEBUG GETREG, whose reply is long.
SELDOM = {b"pfselftest": 1000, **dict.fromkeys((b"script flush", b"function flush", b"pfdebug getreg"), 30),
          **dict.fromkeys((b"shutdown", b"debug", b"flushall", b"flushdb", *BLOCKING), 10)}
WHOLE_TABLES = (b"command", b"command docs", b"command info")  # seldom too: parsing one reply takes 0.1 s


@dataclasses.dataclass
class Call:
    args: list[bytes]
    replies: int = 1
    sleep_ms: int = 0  # after it


def is_soon(number: bytes) -> bool:
    """A time, in any unit, that could pass during a run."""
    return number.isdigit() and 0 < int(number) < SOON


def parse_form(text: str) -> Form:
    """A form as a list of words, kinds, and ('one' | 'some' | 'many', choices)."""
    out: Form = []
    for option, star, group, single in re.findall(r"\[([^]]*)\](\*?)|\(([^)]*)\)\+|(\S+)", text):
        if single:
            out.append(single)
        elif group:
            out.append(("many", [group.split()]))
        else:
            out.append(("some" if star else "one", [choice.split() for choice in option.split("|")]))
    return out


class Generator:
    """Calls without end; all chance comes from random (a random.Random)."""

    def __init__(self, random: Random, known: set[str], inside: set[str],
                 is_left_out: Callable[[list[bytes]], bool] = lambda args: False, has_tags: bool = False) -> None:
        """known: commands that are sent; inside: commands that scripts call; is_left_out: selects calls that are never made;
        has_tags: keys and patterns get hash tags."""
        self.random, self.is_left_out, self.has_tags = random, is_left_out, has_tags
        self.tag = TAGS[0]
        self.scripts = Scripts(random, self.inside_script)
        self.makers = self.argument_makers()
        self.newest = 1  # ms of the last stream ID made here
        self.ids: collections.deque[bytes] = collections.deque(maxlen=IDS_MAX)
        forms = [line.split(maxsplit=1)[1] if line[0] == "@" else line
                 for line in GRAMMAR.splitlines() if line and (line[0] != "@" or line.split()[0][1:] in inside)]
        self.known = sorted(known)
        self.forms = [parse_form(line) for line in forms if line.split()[0] in known]
        self.forms_inside = [parse_form(line) for line in forms if line.split()[0] in inside - RUNNING]
        self.missing = sorted(known - {"quit", "multi"} - {line.split()[0] for line in forms})  # broken_requests() has QUIT, scripts/lab diff MULTI

    def change_tag(self) -> None:
        """Until the next change most keys share a slot, as those of a command or transaction must."""
        if self.has_tags:
            self.tag = self.random.choice(TAGS)

    def tagged(self, name: bytes) -> bytes:
        if not self.has_tags:
            return name
        return (self.random.choice(TAGS) if self.random.random() < STRAY else self.tag) + name

    def pattern(self, patterns: list[bytes]) -> bytes:
        """A pattern that names keys."""
        pattern = self.random.choice(patterns)
        if self.has_tags and self.random.random() < 0.3:
            return self.random.choice(PATTERN_TAGS) + pattern
        return pattern if pattern == b"#" else self.tagged(pattern)

    def key(self) -> bytes:
        return self.tagged(self.random.choice(NAMES))

    def typed(self, kind: bytes) -> bytes:
        """A key that mostly holds that type."""
        return self.tagged(b"%s:%d" % (kind, self.random.randrange(1, 5))) if self.random.random() < 0.9 else self.key()

    def field(self) -> bytes:
        """A field or a member: of a few most of the time, so that they meet again."""
        r = self.random
        shape = r.random()
        if shape < 0.7:
            return b"f%d" % r.randrange(0, 30)
        if shape < 0.85:
            return b"%d" % r.randrange(-20, 20)
        return r.choice([b"", b"long" * 20, b"bin\x00\r\n", b"x" * 300, b"f%d" % r.randrange(0, 3000)])

    def score(self) -> bytes:
        """Equal ones are common: members are then ordered by name."""
        r = self.random
        return b"%d" % r.randrange(-5, 6) if r.random() < 0.6 else b"%g" % r.uniform(-9, 9) if r.random() < 0.7 else r.choice(FLOATS)

    def degrees(self, most: float) -> bytes:
        """Never the same twice: members that are equally far away have no order."""
        r = self.random
        return b"%.9f" % r.uniform(-most, most) if r.random() < 0.97 else r.choice([b"181", b"-90", b"abc", b""])

    def radius(self) -> bytes:
        r = self.random
        return b"%g" % 10 ** r.uniform(0, 7) if r.random() < 0.97 else r.choice([b"0", b"-1", b"abc"])

    def new_id(self) -> bytes:
        """For XADD: mostly above all others."""
        r = self.random
        shape = r.random()
        if shape < 0.1:
            return self.some_id()
        self.newest += r.random() < 0.5
        if shape < 0.5:
            return b"%d-*" % self.newest
        self.newest += 1
        new = b"%d" % self.newest if shape < 0.7 else b"%d-%d" % (self.newest, r.randrange(0, 300))
        self.ids.append(new)
        return new

    def some_id(self) -> bytes:
        """Mostly one that is or was there."""
        r = self.random
        shape = r.random()
        if shape < 0.05:
            return r.choice(EDGE_IDS + NUMBERS)
        if shape < 0.8 and self.ids:
            return r.choice(self.ids)
        ms = max(self.newest - int(r.expovariate(0.05)), 0)
        return b"%d" % ms if r.random() < 0.5 else b"%d-%d" % (ms, r.randrange(0, 4))

    def later_id(self) -> bytes:
        """For XSETID."""
        self.newest += self.random.randrange(1, 4)
        return b"%d" % self.newest if self.random.random() < 0.9 else self.random.choice(NUMBERS)

    def edge_id(self) -> bytes:
        r = self.random
        return r.choice([b"-", b"+", b"$", b"0"]) if r.random() < 0.5 else r.choice([b"", b"", b"("]) + self.some_id()

    def number(self) -> bytes:
        return self.random.choice(NUMBERS) if self.random.random() < 0.5 else b"%d" % self.random.randrange(-1000, 1000)

    def value(self) -> bytes:
        r = self.random
        shape = r.random()
        if shape < 0.35:
            return self.number()
        if shape < 0.5:
            return r.choice(FLOATS)
        if shape < 0.97:
            return r.randbytes(r.randrange(0, 60))
        return r.randbytes(r.randrange(60, 70000))

    def duration(self, unit: int) -> bytes:
        if self.random.random() < 0.6:
            return b"%d" % (self.random.randrange(100000, 200000) * unit)
        return self.random.choice(SECONDS)

    def moment(self, unit: int) -> bytes:
        if self.random.random() < 0.7:
            return b"%d" % (int(self.random.choice(PAST_AND_FUTURE)) * unit)
        return self.random.choice(SECONDS)

    def argument_makers(self) -> dict[str, Callable[[], bytes]]:
        r = self.random
        return {
            "SCRIPT": lambda: r.choice(SCRIPTS) if r.random() < 0.3 else self.scripts.script(),
            "SHA": lambda: hashlib.sha1(r.choice(SCRIPTS if r.random() < 0.3 else self.scripts.kept)).hexdigest().encode(),
            "LIBRARY": lambda: r.choice(LIBRARIES) if r.random() < 0.3 else self.scripts.library(),
            "FUNCTION": lambda: r.choice(FUNCTIONS) if r.random() < 0.2 else self.scripts.name(),
            "HASH": lambda: self.typed(b"h"), "LIST": lambda: self.typed(b"l"), "SET": lambda: self.typed(b"s"),
            "ZSET": lambda: self.typed(b"z"), "GEO": lambda: self.typed(b"g"), "HLL": lambda: self.typed(b"p"), "NUMBERED": lambda: self.typed(b"n"),
            "STREAM": lambda: self.tagged(b"t:1") if r.random() < 0.6 else self.typed(b"t"),
            "NEW_ID": self.new_id, "SOME_ID": self.some_id, "LATER_ID": self.later_id, "EDGE_ID": self.edge_id,
            "GROUP": lambda: b"g1" if r.random() < 0.6 else b"g%d" % r.randrange(1, 4),
            "CONSUMER": lambda: b"c%d" % r.randrange(1, 4), "LONG_AGO": lambda: r.choice(LONG_AGO), "BRIEF_MS": lambda: r.choice(BRIEF_MS),
            "FEW": lambda: b"%d" % r.randrange(0, 12) if r.random() < 0.8 else b"%d" % r.randrange(-2, 300),
            "UNIQUE": lambda: b"e%d" % r.randrange(0, 10**9), "UNIT": lambda: r.choice(UNITS), "RADIUS": self.radius,
            "LONGITUDE": lambda: self.degrees(180), "LATITUDE": lambda: self.degrees(85),
            "SORT_BY": lambda: self.pattern(SORT_BY), "SORT_GET": lambda: self.pattern(SORT_GET), "KEY_PATTERN": lambda: self.pattern(PATTERNS),
            # Members of one score, of keys that nothing else gives others: by name, Redis promises nothing where scores differ.
            "LEX": lambda: self.tagged(b"x:%d" % r.randrange(1, 3)),
            "SCORE": self.score, "EDGE": lambda: r.choice([b"", b"", b"("]) + self.score(),
            "NAME_EDGE": lambda: r.choice([b"-", b"+", b""]) if r.random() < 0.4 else r.choice([b"[", b"("]) + self.field(),
            "ELEMENT": self.field, "FIELD": self.field,
            "COUNT": lambda: b"%d" % r.randrange(-40, 40),  # a negative one is a reply of so many
            "KEY": self.key, "NUMBER": self.number, "VALUE": self.value, "FLOAT": lambda: r.choice(FLOATS),
            "BRIEF": lambda: r.choice(BRIEF), "WORD": lambda: r.choice(WORDS), "PATTERN": lambda: r.choice(PATTERNS), "DIRECTIVE": lambda: r.choice(DIRECTIVES),
            "SECONDS": lambda: self.duration(1), "MS": lambda: self.duration(1000), "TIME": lambda: self.moment(1),
            "TIME_MS": lambda: self.moment(1000), "COMMAND": lambda: r.choice(self.known).encode(),
            # What GETKEYS says of a container depends on its subcommands, which COMMAND does not show yet.
            "KEYED": lambda: r.choice([n for n in self.known if n not in CONTAINERS]).encode(),
            "OFFSET": lambda: b"%d" % r.randrange(0, 5000) if r.random() < 0.8 else r.choice(NUMBERS),
            "BIT": lambda: (b"#" if r.random() < 0.2 else b"") + (b"%d" % r.randrange(0, 3000) if r.random() < 0.9 else r.choice(BITS)),
            "TYPE": lambda: r.choice(TYPES), "PAYLOAD": lambda: r.choice(PAYLOADS),
            "DATABASE": lambda: r.choice([b"0", b"0", b"1", b"2"]),
            "INDEX": lambda: b"%d" % r.randrange(-30, 30) if r.random() < 0.8 else r.choice(NUMBERS),
        }

    def argument(self, kind: str) -> bytes:
        if kind in self.makers:
            return self.makers[kind]()
        shape = self.random.random()
        return (kind if shape < 0.6 else kind.upper() if shape < 0.9 else kind.title()).encode()

    def fill(self, form: Form) -> list[bytes]:
        out = []
        for part in form:
            if isinstance(part, str):
                out.append(self.argument(part))
                continue
            how, choices = part
            most = {"one": 1, "some": 4, "many": 5}[how]
            for _ in range(self.random.randint(how == "many", most)):
                out += [self.argument(word) for word in self.random.choice(choices)]
        return out

    def spoil(self, args: list[bytes]) -> list[bytes]:
        r = self.random
        how = r.randrange(5)
        at = r.randrange(1, len(args)) if len(args) > 1 else 0
        if how == 0 and at:
            del args[at]
        elif how == 1 and at:
            args[at] = r.choice(WORDS + NUMBERS)
        elif how == 2 and at:
            args.insert(at, args[at])
        elif how == 3:
            args.append(r.choice(WORDS))
        else:
            args[:] = args[:1]
        return args

    def inside_script(self) -> list[bytes]:
        while True:
            args = self.plain(self.forms_inside).args
            if is_exact(args):
                return args

    def plain(self, forms: list[Form] | None = None) -> Call:
        while True:
            args = self.fill(self.random.choice(forms or self.forms))
            is_lex = args[0].lower() == b"zadd" and args[1][-3:-1] == b"x:"  # all scores there stay equal: else Redis promises nothing
            if self.random.random() < 0.1 and args[0].lower() != b"shutdown" and not is_lex:
                self.spoil(args)
            if self.random.randrange(max(SELDOM.get(b" ".join(args[:n]).lower(), 1) for n in (1, 2))) > 0:
                continue
            if b" ".join(args).lower() in WHOLE_TABLES and self.random.randrange(30) > 0:
                continue
            if self.may_wait(args) and self.random.random() < 0.9:
                continue
            if self.is_safe(args) and not self.is_left_out(args):
                return Call(args)

    @staticmethod
    def may_wait(args: list[bytes]) -> bool:
        return args[0].lower() in READING and b"block" in (a.lower() for a in args)

    @staticmethod
    def is_safe(args: list[bytes]) -> bool:
        """Not what would end a server, close its connections or change how it answers everybody; nor a key that dies at a moment which the
        two servers do not share (expiring() does that with care)."""
        words = [a.lower() for a in args[:3]]
        timeout = args[1:2] if words[0].endswith(b"mpop") else args[-1:]
        if words[0] in BLOCKING and timeout and timeout[0] not in BRIEF:
            return False
        if words[0] in (b"wait", b"waitaof") and args[-1] not in BRIEF_MS:
            return False
        if words[0] == b"bgsave" and words[1:] != [b"cancel"]:
            return False  # a save ends at a moment that the servers do not share
        if words[0] in READING and any(a.lower() == b"block" and b not in BRIEF_MS for a, b in zip(args, args[1:])):
            return False
        if (words[0] in (b"xclaim", b"xautoclaim") or b"idle" in (a.lower() for a in args[3:4])) and any(map(is_soon, args[4:5])):
            return False
        if words[0] in EXPIRING and any(is_soon(b) for a, b in zip(args, args[1:]) if a.lower() in EXPIRING[words[0]] or a is args[1]):
            return False
        if words[0] in (b"setbit", b"bitfield") and b"2147483648" in args:
            return False  # two strings of 256 MB: more than the node has here
        if words[0] in (b"srandmember", b"hrandfield", b"zrandmember") and args[2:3] == [b"-2147483648"]:
            return False  # redis-server makes a reply of so many
        if words[:2] == [b"function", b"list"] and any(b"\n" in a for a in args):
            return False  # Valkey 9.1 and Redis 8.8 copy the line break into their error, which breaks the protocol
        if words[0] == b"hello" and [a.lower() for a in args].count(b"auth") > 1:
            return False  # Redis 7.0 tries each login, and only its reply to HELLO can equal ours
        if words[:2] == [b"client", b"list"] and (len(args) > 4 or (words[2:] == [b"db"] and len(args[-1]) > 9)):
            return False  # Redis has no second filter, and Valkey has other errors
        if words[:2] == [b"script", b"debug"]:
            return len(args) != 3  # the next script would wait for a debugger
        if words[0] == b"shutdown":
            return len(args) > 1 and words[1] not in (b"now", b"force", b"nosave", b"save")
        if words[:1] == [b"client"] and len(args) > 1 and words[1] in (b"reply", b"kill", b"pause", b"tracking", b"setinfo", b"no-touch"):
            return words[1] == b"kill" and args[2:3] not in ([b"id"], [b"ID"], [b"Id"]) or len(args) == 2
        if words == [b"config", b"set", b"hll-sparse-max-bytes"]:
            return args[3:] in ([b"100"], [b"1000"], [b"3000"])
        if words[:2] == [b"config", b"set"] and words[2:] in ([b"stream-node-max-entries"], [b"stream-node-max-bytes"]):
            # Below 3584 bytes redis-server 7.0.15 dies of an entry that is longer, "ASSERTION FAILED t_stream.c:281".
            return args[3:] in ([b"0"], [b"4000"], [b"4096"]) or (args[3:] in ([b"3"], [b"100"]) and words[2][-7:] == b"entries")
        if words[:2] == [b"config", b"set"]:
            return all(name in SETTABLE + WORDS for name in args[2::2])
        return True

    def silence(self) -> list[Call]:
        """CLIENT REPLY: what is not answered, and what is again."""
        inside = [self.plain().args for _ in range(self.random.randrange(0, 3))]
        inside = [a for a in inside if a[0].lower() not in (b"client", b"reset", b"hello", b"auth", b"shutdown")]
        if self.random.random() < 0.5:
            return [Call([b"client", b"reply", b"skip"], 0), Call([b"ping"], 0), Call([b"ping"])]
        return [Call([b"client", b"reply", b"off"], 0), *(Call(a, 0) for a in inside), Call([b"client", b"reply", b"on"])]

    def expiring(self) -> list[Call]:
        """A key that dies while we look away."""
        key = self.key()
        form = self.random.choice([[b"set", key, b"v", b"px", b"1"], [b"psetex", key, b"1", b"v"], [b"pexpire", key, b"1"]])
        after = [[b"get", key], [b"exists", key], [b"set", key, b"w", b"nx"], [b"ttl", key], [b"incr", key], [b"append", key, b"x"]]
        return [Call(form, sleep_ms=5), Call(self.random.choice(after)), Call([b"exists", key])]

    def calls(self) -> list[Call]:
        """One call, or some that belong together."""
        shape = self.random.random()
        if shape < 0.01:
            return self.silence()
        if shape < 0.02:
            return self.expiring()
        if shape < 0.03:
            return [Call(list(self.random.choice(UNKNOWN)))]
        return [self.plain()]


def broken_requests(random: Random, count: int) -> list[bytes]:
    """Byte strings that are no clean request: for connections of their own. Not a browser's GET: we answer it before we close.
    No zero bytes: Redis does not see an inline line's end behind one, and waits."""
    clean = [b"*1\r\n$4\r\nPING\r\n", b"*2\r\n$4\r\nECHO\r\n$3\r\nabc\r\n", b"PING\r\n", b"ECHO 'a b'\r\n", b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"]
    known = [b"*-1\r\n", b"*0\r\n", b"*abc\r\n", b"*1048577\r\n", b"*2147483648\r\n", b"*1\r\n:1\r\n", b"*1\r\n$-1\r\n", b"*1\r\n$abc\r\n",
             b"*1\r\n$536870913\r\n", b"*1\r\n$99999999999\r\n", b"*1\r\n$4\r\nPINGxxPING\r\n", b"ECHO \"a\r\n", b"ECHO 'a\r\n", b"ECHO \"a\"b\r\n",
             b"\r\n\r\nPING\r\n", b"   \r\nPING\r\n", b"PING\n", b"ECHO \"\\x41\\n\\\"\"\r\n", b"ECHO '\\''\r\n", b"x" * 70000, b"*1\r\n" + b"$" * 70000,
             b"*" + b"1" * 70000, b"QUIT\r\nPING\r\n", b"*1\r\n$4\r\nQUIT\r\n*1\r\n$4\r\nPING\r\n", b"GET\r\n", b"QUIT now\r\n",
             b"POST / HTTP/1.1\r\nHost: x\r\n\r\n", b"host: x\r\n", b"*1\r\n$4\r\nping", b"*+1\r\n$4\r\nPING\r\n",
             b"*1\r\n$+4\r\nPING\r\n", b"*01\r\n$4\r\nPING\r\n", b"*1\r\n$04\r\nPING\r\n", b"* 1\r\n", b"*\r\n$4\r\nPING\r\n", b"*1\r\n$\r\n\r\n",
             b"$4\r\nPING\r\n"]
    out = []
    for _ in range(count):
        if random.random() < 0.4:
            out.append(random.choice(known))
            continue
        bytes_ = bytearray(random.choice(clean) + random.choice(clean))
        for _ in range(random.randint(1, 3)):
            at = random.randrange(len(bytes_))
            how = random.randrange(3)
            if how == 0:
                bytes_[at] = random.choice(b"\r\n$*:0123456789abc\"' \xff")
            elif how == 1:
                del bytes_[at]
            else:
                bytes_.insert(at, random.choice(b"\r\n$*0129\"'"))
        out.append(bytes(bytes_))
    return out
