/* tests/stress/commands_forms.c - the commands of stress_commands, and what their replies must be.
 *
 * A form is a sequence of commands of one client, separated by " & ". Its words:
 *
 *     @s  @S    the form's first and second key of kind s; they are often in different slots
 *     @n        one of many strings, so that tables grow and shrink
 *     $V  $M    a value of up to 40 KB; a short member, one of 300
 *     $N  $T    a number below 300; a TTL in ms
 *     $E        a list element that is pushed only once
 *     $X  $Y    the two balances that were read, less 1 and plus 1
 *     $name     a script of the table below
 *
 * A command may begin with a mark: "=" its reply adds up to 0, "<" it reads two balances, "^" it
 * pops an element.
 */
#include <ctype.h>
#include <string.h>

#include "tests/stress/commands.h"
#include "tests/stress/threads.h"

#define KEYS_OF_KIND 2   /* in each slot */
#define RARE_ONE     100 /* one form in so many needs the barrier */
#define FLUSH_ONE    3000

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const struct {
	const char *name, *text;
} scripts[] = {
	{"$declared", "redis.call('decrby', KEYS[1], ARGV[1]) "
		      "return redis.call('incrby', KEYS[2], ARGV[1])"},
	{"$undeclared", "redis.call('decrby', ARGV[1], ARGV[3]) "
			"return redis.call('incrby', ARGV[2], ARGV[3])"},
	{"$sum", "local sum = 0 for i = 0, 7 do "
		 "sum = sum + (redis.call('get', '{' .. i .. '}a0') or 0) end return sum"},
	{"$push", "return redis.call('rpush', ARGV[1], ARGV[2])"},
	{"$copy", "redis.call('copy', KEYS[1], ARGV[1], 'replace') "
		  "return redis.call('get', ARGV[1])"},
	{"$keys", "redis.call('decr', ARGV[1]) redis.call('keys', '*s0') "
		  "return redis.call('incr', ARGV[2])"},
	{"$flush", "redis.call('incr', ARGV[1]) return redis.call('flushall')"},
};

static const char *const usual[] = {
	/* strings */
	"SET @s $V & GET @s & APPEND @s $M & GET @S",
	"SET @s $V PX $T & GETEX @S PX $T & PERSIST @s",
	"MSET @s $V @S $V & MGET @S @s @n",
	"COPY @s @S REPLACE & SETRANGE @S $N $M & GET @s & SETBIT @s $N 1",
	"RENAME @s @S & GETRANGE @S 0 -1 & GETDEL @S",
	"BITOP XOR @s @s @S & BITCOUNT @s & MSETNX @s $V @n $M",
	"SET @n $M & SET @n $M PX $T & SET @n $V PX 60000 & MSET @n $M @n $M @n $M",
	"GET @n & DEL @n @n & EXISTS @n @n @s & UNLINK @n @s & TOUCH @n @n",
	"PFADD @p $M $M & PFCOUNT @p & PFMERGE @p @P & PFCOUNT @p @P",
	/* collections */
	"RPUSH @l $V $M $M $M & LPUSH @l $V & LRANGE @l 0 9 & LTRIM @l 0 60",
	"LMOVE @l @L LEFT RIGHT & LSET @L 0 $V & LMPOP 2 @l @L RIGHT COUNT 2",
	"COPY @l @L REPLACE & LPOP @l & LINSERT @L BEFORE $M $V & SORT @l ALPHA STORE @L",
	"SADD @t $M $M $M $M $M $M $V & SPOP @t & SMOVE @t @T $M & SRANDMEMBER @T 3",
	"SUNIONSTORE @t @t @T & SINTER @t @T & SREM @t $M $M & SSCAN @t 0",
	"COPY @t @T REPLACE & SPOP @T 5 & SADD @t $M & SDIFFSTORE @T @t @T",
	"HSET @h $M $V $M $M $M $M $M $M $M $M & HGET @h $M & HDEL @h $M & HRANDFIELD @H 3",
	"HSET @h f $M g $V & HPEXPIRE @h $T FIELDS 3 f g $M & HGETALL @H & HPERSIST @H FIELDS 1 f",
	"COPY @h @H REPLACE & HINCRBY @H count 1 & HDEL @h f & RENAME @h @H",
	"ZADD @z $N $M $N $M $N $M $N $M $N $V & ZRANGE @z 0 9 & ZINCRBY @Z 1 $M & ZPOPMAX @z",
	"ZUNIONSTORE @z 2 @z @Z AGGREGATE MAX & ZRANGESTORE @Z @z 0 150 & ZINTERCARD 2 @z @Z",
	"COPY @z @Z REPLACE & ZREMRANGEBYRANK @Z 0 5 & ZADD @z $N $M & RENAME @z @Z",
	"XADD @x MAXLEN 150 * f $V & XADD @x * f $M & XRANGE @X - + COUNT 3",
	"XGROUP CREATE @x g 0 MKSTREAM & XREADGROUP GROUP g c COUNT 2 STREAMS @x >",
	"COPY @x @X REPLACE & XAUTOCLAIM @X g d 0 0 COUNT 2 & XTRIM @x MAXLEN 20",
	"PEXPIRE @l $T & PEXPIRE @T $T & PEXPIRE @h 60000 & PEXPIRE @Z $T & PEXPIRE @x $T",
	"DUMP @h & DUMP @z & MEMORY USAGE @l & OBJECT ENCODING @t & UNLINK @l @T",
	"SCAN 0 COUNT 40 & SCAN $N COUNT 1000 & DBSIZE",
	/* transfers */
	"MULTI & DECRBY @a 7 & GET @s & INCRBY @A 7 & EXEC",
	"WATCH @a @A & <MGET @a @A & MULTI & SET @a $X & SET @A $Y & EXEC",
	"WATCH @s @n @H & MULTI & SET @S $V & RPUSH @q $E & EXEC",
	"WATCH @s @q & UNWATCH & WATCH @l & MULTI & DECR @a & DISCARD",
	"EVAL $declared 2 @a @A $N",
	"EVAL $undeclared 0 @a @A $N",
	"MULTI & DECR @a & EVAL $undeclared 0 @A @a $N & INCR @A & EXEC",
	"EVAL $copy 1 @s @S & EVAL $push 0 @q $E",
	"=MGET {0}a0 {1}a0 {2}a0 {3}a0 {4}a0 {5}a0 {6}a0 {7}a0",
	"=EVAL $sum 0",
	/* blocking commands */
	"RPUSH @q $E & LPUSH @Q $E $E",
	"^BLPOP @q @Q 0.005 & ^BRPOP @q 0",
	"^BLMPOP 0.02 2 @q @Q LEFT & ^LPOP @q",
	"BLMOVE @q @Q LEFT RIGHT 0.01",
	"ZADD @y $N $M & BZPOPMIN @Y @y 0.01 & BZMPOP 0.01 1 @y MAX",
	"XREAD BLOCK 5 STREAMS @x @X $ $ & XREADGROUP GROUP g c BLOCK 5 STREAMS @x >",
	"PUBLISH channel $M & SPUBLISH @s $M",
};

static const char *const rare[] = {
	"KEYS *s1 & RANDOMKEY",
	"INFO & CLIENT LIST",
	"CLIENT UNBLOCK $N & CLIENT UNBLOCK 7 ERROR",
	"SORT @t BY nosort GET {1}s0",
	"MULTI & DECR @a & SCAN 0 & RPUSH @q $E & INCR @A & EXEC",
	"EVAL $keys 0 @a @A",
	"MULTI & DECR @a & EVAL $keys 0 @a @A & INCR @A & EXEC",
	"PSUBSCRIBE * & PING & PING & PING & PING & PING & PING & PUNSUBSCRIBE",
	"SCRIPT FLUSH",
};

static const char *const flushes[] = {"FLUSHALL SYNC", "FLUSHALL ASYNC", "EVAL $flush 0 @a"};

/* Any other error means that a form is wrong, or the server. */
static const char *const errors[] = {
	"-OOM",
	"-EXECABORT Transaction discarded because of previous errors",
	"-EXECABORT Transaction discarded because of: OOM",
	"-ERR no such key",
	"-ERR source and destination objects are the same",
	"-NOGROUP",
	"-BUSYGROUP",
	"-UNBLOCKED",
};

void
forms_init(struct run *run)
{
	struct prng prng;
	prng_seed(&prng, 1);
	for (size_t i = 0; i < sizeof(run->letters); i++)
		run->letters[i] = (uint8_t)('a' + prng_below(&prng, 26));
}

static unsigned
below(struct lcore *lcore, size_t limit)
{
	return (unsigned)prng_below(&lcore->prng, limit);
}

static void
begin_form(struct lcore *lcore, struct client *client)
{
	if (below(lcore, FLUSH_ONE) == 0)
		client->rest = flushes[below(lcore, COUNT(flushes))];
	else if (below(lcore, RARE_ONE) == 0)
		client->rest = rare[below(lcore, COUNT(rare))];
	else
		client->rest = usual[below(lcore, COUNT(usual))];
	client->tags[0] = below(lcore, SLOTS);
	client->tags[1] = below(lcore, SLOTS);
	client->numbers[0] = below(lcore, KEYS_OF_KIND);
	client->numbers[1] = below(lcore, KEYS_OF_KIND);
}

/* Each slot has one account, and a form's two accounts differ. */
static struct span
key_of(struct lcore *lcore, const struct client *client, char letter, char out[32])
{
	bool second = isupper(letter) != 0;
	unsigned tag = client->tags[second], number = client->numbers[second];
	if (letter == 'n') {
		tag = below(lcore, SLOTS);
		number = below(lcore, MANY);
	}
	if (letter == 'A' && tag == client->tags[0])
		tag = (tag + 1) % SLOTS;
	snprintf(out, 32, "{%u}%c%u", tag, tolower(letter), tolower(letter) == 'a' ? 0 : number);
	return span_of(out);
}

static int64_t
number_of(struct lcore *lcore, const struct client *client, char letter)
{
	switch (letter) {
	case 'N':
		return below(lcore, MANY);
	case 'T':
		return 1 + below(lcore, 200);
	case 'E':
		return (int64_t)count_up(&lcore->run->elements, 1);
	case 'X':
		return client->balances[0] - 1;
	default:
		THREADS_CHECK(letter == 'Y');
		return client->balances[1] + 1;
	}
}

static struct span
expand(struct lcore *lcore, const struct client *client, struct span word, char out[32])
{
	static const size_t sizes[] = {1, 8, 20, 20, 20, 20, 70, 70, 300, 300, 1500, 5000, 17000};
	if (word.at[0] == '@')
		return key_of(lcore, client, (char)word.at[1], out);
	if (word.at[0] != '$' || word.len == 1)
		return word;
	for (size_t i = 0; i < COUNT(scripts); i++)
		if (span_equal(word, span_of(scripts[i].name)))
			return span_of(scripts[i].text);
	if (word.at[1] == 'M')
		return (struct span){lcore->run->letters + below(lcore, MANY), 12};
	if (word.at[1] == 'V') {
		size_t len =
			below(lcore, MANY) == 0 ? VALUE_MAX : sizes[below(lcore, COUNT(sizes))];
		return (struct span){lcore->run->letters + below(lcore, MANY), len};
	}
	snprintf(out, 32, "%lld", (long long)number_of(lcore, client, (char)word.at[1]));
	return span_of(out);
}

bool
forms_next(struct lcore *lcore, struct client *client)
{
	uint32_t argc = 0;
	if (client->rest == NULL && lcore->forms_left == 0)
		return false;
	if (client->rest == NULL) {
		lcore->forms_left--;
		begin_form(lcore, client);
	}
	const char *at = client->command = client->rest;
	client->expects = isalpha(*at) ? '\0' : *at++;
	for (; *at != '\0' && *at != '&'; argc++) {
		struct span word = {(const uint8_t *)at, strcspn(at, " ")};
		THREADS_CHECK(argc < WORDS_MAX);
		client->argv[argc] = expand(lcore, client, word, client->words[argc]);
		at += word.len + (at[word.len] == ' ');
	}
	client->rest = *at == '&' ? at + 2 : NULL;
	client->call =
		(struct call){.session = &client->session, .argv = client->argv, .argc = argc};
	return true;
}

/* Finds the integers, and the strings that are numbers, in a reply. A null counts as 0. */
static unsigned
numbers_in(const char *reply, int64_t out[SLOTS])
{
	unsigned count = 0;
	for (const char *at = reply; *at != '\0' && count < SLOTS; at = strchr(at, '\n') + 1) {
		if (*at == '$' && at[1] == '-')
			out[count++] = 0;
		else if (*at == ':' || *at == '-' || isdigit(*at))
			out[count++] = strtoll(at + (*at == ':'), NULL, 10);
	}
	return count;
}

static bool
is_expected_error(const char *reply)
{
	for (size_t i = 0; i < COUNT(errors); i++)
		if (strncmp(reply, errors[i], strlen(errors[i])) == 0)
			return true;
	return false;
}

static bool
is_right(struct lcore *lcore, struct client *client, const char *reply)
{
	int64_t numbers[SLOTS] = {0}, sum = 0;
	if (reply[0] == '-')
		return is_expected_error(reply);
	if (client->expects == '\0')
		return reply[0] != '\0' || client->blocked.gone;
	unsigned count = numbers_in(reply, numbers);
	if (client->expects == '<') {
		memcpy(client->balances, numbers, sizeof(client->balances));
		return count == 2;
	}
	if (client->expects == '^')
		return count == 0 || numbers[0] == 0 ||
		       (numbers[0] < ELEMENTS_MAX &&
			!atomic_exchange_explicit(&lcore->run->popped[numbers[0]], true,
						  memory_order_relaxed));
	for (unsigned i = 0; i < count; i++)
		sum += numbers[i];
	lcore->totals.sums++;
	return count > 0 && (sum == 0 || lcore->run->loses_accounts);
}

void
forms_check_reply(struct lcore *lcore, struct client *client)
{
	*buffer_room(&client->reply, 1) = '\0';
	const char *reply = (const char *)client->reply.at;
	bool right = is_right(lcore, client, reply);
	if (!right)
		fprintf(stderr, "%s\n%.500s\n", client->command, reply);
	THREADS_CHECK(right);
}
