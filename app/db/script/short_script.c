/* app/db/script/short_script.c - the instructions of short scripts, as in lvm.c of Lua 5.1. */
#include "app/db/script/short_script.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/script/bytecode.h"
#include "app/db/script/interpreter_internal.h"
#include "proto/base/number.h"

#define STOP_COST       64 /* a run that stops costs so much; a whole one earns 1 */
#define CREDIT_MAX      255
#define WHOLE_AS_TEXT   1e14 /* from here on Lua writes integers with an exponent */
#define NUMBER_TEXT_MAX 64u

struct run {
	const struct short_script *script;
	const struct script_host *host;
	const uint32_t *next; /* the next instruction; NULL: result is set */
	const struct item *result;
	uint32_t results_end; /* the register after the last call's results */
	uint32_t items_used;
	struct answers *answers;
	size_t bytes_used; /* of answers->bytes */
	struct item globals[GLOBALS];
	struct item registers[SHORT_REGISTERS];
	struct item items[SHORT_ITEMS]; /* of its lists */
};

/* ---- values ---- */

static bool
is_true(const struct item *item)
{
	return item->kind > ITEM_FALSE;
}

static void
set_bool(struct item *to, bool value)
{
	to->kind = value ? ITEM_TRUE : ITEM_FALSE;
}

static void
set_number(struct item *to, double number)
{
	to->kind = ITEM_NUMBER;
	to->number = number;
}

static void
set_text(struct item *to, struct span text)
{
	to->kind = ITEM_TEXT;
	to->name = NAME_OTHER;
	to->text = text;
}

/* Parses what strtod() accepts, and allows trailing spaces. */
static bool
parse_number(struct span text, double *out)
{
	char copy[NUMBER_TEXT_MAX + 1], *end;
	int64_t whole;
	if (number_parse(text.at, text.len, &whole)) {
		*out = (double)whole;
		return true;
	}
	if (text.len > NUMBER_TEXT_MAX)
		return false;
	memcpy(copy, text.at, text.len);
	copy[text.len] = '\0';
	*out = strtod(copy, &end);
	return end != copy && end[strspn(end, " \t\n\v\f\r")] == '\0';
}

static bool
to_number(const struct item *item, double *out)
{
	if (item->kind == ITEM_TEXT)
		return parse_number(item->text, out);
	*out = item->number;
	return item->kind == ITEM_NUMBER;
}

/* ---- instructions; each returns false if the script has to stop ---- */

static struct item *
target(struct run *r, uint32_t i)
{
	return &r->registers[ARG_A(i)];
}

/* Returns the register or constant that arg, the B or C of an instruction, names. */
static const struct item *
operand(const struct run *r, uint32_t arg)
{
	return arg & CONSTANT_BIT ? &r->script->constants[arg & ~CONSTANT_BIT] : &r->registers[arg];
}

static bool
do_move(struct run *r, uint32_t i)
{
	*target(r, i) = r->registers[ARG_B(i)];
	return true;
}

static bool
do_loadk(struct run *r, uint32_t i)
{
	*target(r, i) = r->script->constants[ARG_BX(i)];
	return true;
}

static bool
do_loadbool(struct run *r, uint32_t i)
{
	set_bool(target(r, i), ARG_B(i) != 0);
	r->next += ARG_C(i) != 0;
	return true;
}

static bool
do_loadnil(struct run *r, uint32_t i)
{
	for (uint32_t at = ARG_A(i); at <= ARG_B(i); at++)
		r->registers[at].kind = ITEM_NIL;
	return true;
}

static bool
do_getglobal(struct run *r, uint32_t i)
{
	*target(r, i) = r->globals[r->script->constants[ARG_BX(i)].name];
	return true;
}

/* Handles only elements of KEYS and ARGV, redis.call and redis.pcall. */
static bool
do_gettable(struct run *r, uint32_t i)
{
	const struct item *table = &r->registers[ARG_B(i)], *key = operand(r, ARG_C(i));
	struct item *to = target(r, i);
	if (table->kind == ITEM_WORDS && key->kind == ITEM_NUMBER) {
		uint32_t at =
			key->number >= 1 && key->number <= table->count ? (uint32_t)key->number : 0;
		if (at != 0 && at == key->number)
			set_text(to, table->words[at - 1]);
		else
			to->kind = ITEM_NIL;
		return true;
	}
	bool known = table->kind == ITEM_REDIS && key->kind == ITEM_TEXT && key->name == NAME_CALL;
	to->kind = ITEM_CALL;
	return known;
}

static bool
do_newtable(struct run *r, uint32_t i)
{
	target(r, i)->kind = ITEM_LIST;
	target(r, i)->count = 0;
	return true;
}

static bool
do_setlist(struct run *r, uint32_t i)
{
	struct item *to = target(r, i), *list = &r->items[r->items_used];
	uint32_t count = ARG_B(i);
	if (count > SHORT_ITEMS - r->items_used)
		return false;
	memcpy(list, to + 1, count * sizeof(*list));
	r->items_used += count;
	to->list = list;
	to->count = count;
	return true;
}

/* Lua computes a - floor(a / b) * b, and on arm64 its compiler fuses the last two operations. The
 * results are the same only if the product is exact. */
static bool
modulo_is_exact(double a, double b)
{
	return a == floor(a) && b == floor(b) && fabs(a) <= 0x1p52 && fabs(b) <= 0x1p52 && b != 0;
}

static bool
do_arithmetic(struct run *r, uint32_t i)
{
	double a, b;
	if (!to_number(operand(r, ARG_B(i)), &a) || !to_number(operand(r, ARG_C(i)), &b))
		return false;
	uint32_t opcode = OPCODE(i);
	if (opcode == OP_MOD && !modulo_is_exact(a, b))
		return false;
	set_number(target(r, i), opcode == OP_ADD   ? a + b
				 : opcode == OP_SUB ? a - b
				 : opcode == OP_MUL ? a * b
				 : opcode == OP_DIV ? a / b
						    : a - floor(a / b) * b);
	return true;
}

static bool
do_unm(struct run *r, uint32_t i)
{
	double number;
	if (!to_number(&r->registers[ARG_B(i)], &number))
		return false;
	set_number(target(r, i), -number);
	return true;
}

static bool
do_not(struct run *r, uint32_t i)
{
	set_bool(target(r, i), !is_true(&r->registers[ARG_B(i)]));
	return true;
}

static bool
do_len(struct run *r, uint32_t i)
{
	const struct item *of = &r->registers[ARG_B(i)];
	if (of->kind != ITEM_TEXT && of->kind != ITEM_WORDS)
		return false;
	set_number(target(r, i), of->kind == ITEM_TEXT ? (double)of->text.len : of->count);
	return true;
}

/* Returns len bytes of answers->bytes, or NULL if there is no room. */
static uint8_t *
take_room(struct run *r, size_t len)
{
	uint8_t *at = &r->answers->bytes[r->bytes_used];
	if (len > SHORT_BYTES - r->bytes_used)
		return NULL;
	r->bytes_used += len;
	return at;
}

/* Appends a text or an integer to the text that is being built. */
static bool
append(struct run *r, const struct item *item)
{
	char digits[NUMBER_SIZE_MAX];
	struct span text = item->text;
	if (item->kind == ITEM_NUMBER) {
		double number = item->number;
		if (!(fabs(number) < WHOLE_AS_TEXT) || number != floor(number) ||
		    (number == 0 && signbit(number)))
			return false;
		text = (struct span){(const uint8_t *)digits,
				     number_format((int64_t)number, digits)};
	} else if (item->kind != ITEM_TEXT) {
		return false;
	}
	uint8_t *at = take_room(r, text.len);
	if (at != NULL)
		memcpy(at, text.at, text.len);
	return at != NULL;
}

static bool
do_concat(struct run *r, uint32_t i)
{
	size_t start = r->bytes_used;
	for (uint32_t at = ARG_B(i); at <= ARG_C(i); at++)
		if (!append(r, &r->registers[at]))
			return false;
	set_text(target(r, i), (struct span){&r->answers->bytes[start], r->bytes_used - start});
	return true;
}

static bool
do_jmp(struct run *r, uint32_t i)
{
	r->next += JUMP(i);
	return true;
}

/* It stops at tables and functions, since only Lua knows whether two are the same. */
static bool
do_eq(struct run *r, uint32_t i)
{
	const struct item *left = operand(r, ARG_B(i)), *right = operand(r, ARG_C(i));
	bool equal = left->kind == right->kind;
	if (equal && left->kind > ITEM_TEXT)
		return false;
	if (equal && left->kind == ITEM_NUMBER)
		equal = left->number == right->number;
	else if (equal && left->kind == ITEM_TEXT)
		equal = span_equal(left->text, right->text);
	r->next += equal != (ARG_A(i) != 0);
	return true;
}

/* Runs OP_LT and OP_LE for numbers. It stops at texts, whose order depends on the locale. */
static bool
do_order(struct run *r, uint32_t i)
{
	const struct item *left = operand(r, ARG_B(i)), *right = operand(r, ARG_C(i));
	if (left->kind != ITEM_NUMBER || right->kind != ITEM_NUMBER)
		return false;
	bool in_order =
		OPCODE(i) == OP_LT ? left->number < right->number : left->number <= right->number;
	r->next += in_order != (ARG_A(i) != 0);
	return true;
}

static bool
do_test(struct run *r, uint32_t i)
{
	r->next += is_true(target(r, i)) != (ARG_C(i) != 0);
	return true;
}

static bool
do_testset(struct run *r, uint32_t i)
{
	const struct item *item = &r->registers[ARG_B(i)];
	if (is_true(item) == (ARG_C(i) != 0))
		*target(r, i) = *item;
	else
		r->next++;
	return true;
}

static bool
do_return(struct run *r, uint32_t i)
{
	static const struct item nil = {.kind = ITEM_NIL};
	r->result = ARG_B(i) != 1 ? target(r, i) : &nil;
	r->next = NULL;
	return true;
}

/* ---- calls ---- */

/* Converts a reply to an item. It records the reply first, because Lua may need it again (rule
 * "Falling back to Lua"). */
static bool
take_reply(struct run *r, struct span reply, struct item *to)
{
	struct span *kept = &r->answers->replies[r->answers->count++];
	*kept = reply;
	uint8_t *at = reply.at != NULL ? take_room(r, reply.len) : NULL;
	if (at == NULL)
		return false;
	kept->at = memcpy(at, reply.at, reply.len);
	uint8_t type = *at++;
	if (type == '+') {
		to->kind = ITEM_STATUS;
		to->text = *kept;
	}
	if (type != ':' && type != '$')
		return type == '+';
	bool negative = *at == '-';
	uint64_t value = 0;
	for (at += negative; *at != '\r'; at++)
		value = 10 * value + (*at - '0');
	if (type == ':')
		set_number(to, (double)(int64_t)(negative ? -value : value));
	else if (negative)
		to->kind = ITEM_FALSE;
	else
		set_text(to, (struct span){at + 2, value});
	return true;
}

static bool
call_command(struct run *r, const struct item *args, uint32_t count, struct item *to)
{
	struct span words[SHORT_REGISTERS];
	char numbers[SHORT_REGISTERS][DOUBLE_TEXT_MAX];
	if (count == 0 || r->answers->count == SHORT_CALLS)
		return false;
	for (uint32_t i = 0; i < count; i++) {
		if (args[i].kind == ITEM_TEXT)
			words[i] = args[i].text;
		else if (args[i].kind == ITEM_NUMBER)
			words[i] = (struct span){(const uint8_t *)numbers[i],
						 number_for_command(args[i].number, numbers[i])};
		else
			return false;
	}
	return take_reply(r, r->host->call(r->host->owner, words, count, 2), to);
}

static bool
call_tonumber(const struct item *args, uint32_t count, struct item *to)
{
	double number;
	if (count != 1 || (args->kind == ITEM_TEXT && args->text.len > NUMBER_TEXT_MAX))
		return false;
	if (to_number(args, &number))
		set_number(to, number);
	else
		to->kind = ITEM_NIL;
	return true;
}

/* Runs OP_CALL and OP_TAILCALL. Both known functions return one value. Further results that the
 * script asks for are nil, and take the registers of the arguments. */
static bool
do_call(struct run *r, uint32_t i)
{
	struct item *function = target(r, i);
	uint32_t first = ARG_A(i) + 1, end = ARG_B(i) != 0 ? ARG_A(i) + ARG_B(i) : r->results_end;
	bool done = false;
	if (function->kind == ITEM_CALL)
		done = call_command(r, function + 1, end - first, function);
	else if (function->kind == ITEM_TO_NUMBER)
		done = call_tonumber(function + 1, end - first, function);
	r->results_end = first;
	for (uint32_t at = first; at + 1 < ARG_A(i) + ARG_C(i); at++)
		r->registers[at].kind = ITEM_NIL;
	return done;
}

static bool (*const instructions[OPCODES])(struct run *r, uint32_t i) = {
	[OP_MOVE] = do_move,
	[OP_LOADK] = do_loadk,
	[OP_LOADBOOL] = do_loadbool,
	[OP_LOADNIL] = do_loadnil,
	[OP_GETGLOBAL] = do_getglobal,
	[OP_GETTABLE] = do_gettable,
	[OP_NEWTABLE] = do_newtable,
	[OP_ADD] = do_arithmetic,
	[OP_SUB] = do_arithmetic,
	[OP_MUL] = do_arithmetic,
	[OP_DIV] = do_arithmetic,
	[OP_MOD] = do_arithmetic,
	[OP_UNM] = do_unm,
	[OP_NOT] = do_not,
	[OP_LEN] = do_len,
	[OP_CONCAT] = do_concat,
	[OP_JMP] = do_jmp,
	[OP_EQ] = do_eq,
	[OP_LT] = do_order,
	[OP_LE] = do_order,
	[OP_TEST] = do_test,
	[OP_TESTSET] = do_testset,
	[OP_CALL] = do_call,
	[OP_TAILCALL] = do_call,
	[OP_RETURN] = do_return,
	[OP_SETLIST] = do_setlist,
};

/* ---- reading the code ---- */

static bool
is_known(const struct short_script *s, uint32_t i)
{
	uint32_t opcode = OPCODE(i);
	if (opcode == OP_JMP) /* without backward jumps, a script needs no time limit */
		return JUMP(i) >= 0;
	if (opcode == OP_GETGLOBAL)
		return s->constants[ARG_BX(i)].name < GLOBALS;
	if (opcode == OP_SETLIST) /* only a fixed number of items, in one batch */
		return ARG_B(i) != 0 && ARG_C(i) == 1;
	return instructions[opcode] != NULL;
}

static enum item_name
name_of(struct span text)
{
	static const char *const names[] = {[NAME_KEYS] = "KEYS",
					    [NAME_ARGV] = "ARGV",
					    [NAME_REDIS] = "redis",
					    [NAME_TO_NUMBER] = "tonumber"};
	for (unsigned i = 0; i < GLOBALS; i++)
		if (span_equal(text, span_of(names[i])))
			return (enum item_name)i;
	bool calls = span_equal(text, SPAN("call")) || span_equal(text, SPAN("pcall"));
	return calls ? NAME_CALL : NAME_OTHER;
}

/* Reads one constant. *used counts the bytes taken of s->texts. Returns false if it is full. */
static bool
read_constant(const uint8_t **at, struct short_script *s, size_t *used, struct item *out)
{
	uint8_t type = *(*at)++;
	out->kind = ITEM_NIL;
	if (type == LUA_TNUMBER) {
		out->kind = ITEM_NUMBER;
		memcpy(&out->number, *at, sizeof(out->number));
		*at += sizeof(out->number);
	} else if (type == LUA_TBOOLEAN) {
		set_bool(out, *(*at)++ != 0);
	} else if (type == LUA_TSTRING) {
		struct span text = bytecode_text(at);
		if (text.len > SHORT_TEXTS - *used)
			return false;
		memcpy(&s->texts[*used], text.at, text.len);
		set_text(out, (struct span){&s->texts[*used], text.len});
		out->name = name_of(text);
		*used += text.len;
	}
	return true;
}

bool
short_script_read(struct span bytecode, struct short_script *s)
{
	size_t texts = 0;
	const uint8_t *at = bytecode.at + BYTECODE_HEADER_SIZE;
	bytecode_text(&at);
	at += BYTECODE_LINES_SIZE + BYTECODE_SIZES_SIZE;
	s->registers = at[-1];
	s->credit = STOP_COST;
	uint32_t count = (uint32_t)bytecode_int(&at);
	if (count > SHORT_CODE || s->registers > SHORT_REGISTERS)
		return false;
	memcpy(s->code, at, count * sizeof(s->code[0]));
	at += count * sizeof(s->code[0]);
	uint32_t constants = (uint32_t)bytecode_int(&at);
	if (constants > SHORT_CONSTANTS)
		return false;
	for (uint32_t i = 0; i < constants; i++)
		if (!read_constant(&at, s, &texts, &s->constants[i]))
			return false;
	for (uint32_t i = 0; i < count; i++)
		if (!is_known(s, s->code[i]))
			return false;
	return bytecode_int(&at) == 0; /* it must have no nested functions */
}

/* ---- running ---- */

/* Writes an item as a reply, in the same way as write_value(). */
static void
write_item(const struct item *item, struct resp_writer *w)
{
	uint32_t count = 0;
	switch (item->kind) {
	case ITEM_TRUE:
		resp_integer(w, 1);
		break;
	case ITEM_NUMBER:
		resp_integer(w, number_for_reply(item->number));
		break;
	case ITEM_TEXT:
		resp_bulk(w, item->text);
		break;
	case ITEM_STATUS:
		resp_raw(w, item->text);
		break;
	case ITEM_LIST: /* up to its first nil */
		while (count < item->count && item->list[count].kind != ITEM_NIL)
			count++;
		resp_array(w, count);
		for (uint32_t i = 0; i < count && !w->failed; i++)
			write_item(&item->list[i], w);
		break;
	case ITEM_WORDS:
		resp_array(w, item->count);
		resp_bulks(w, item->words, item->count);
		break;
	case ITEM_REDIS: /* a table without numbered items */
		resp_array(w, 0);
		break;
	case ITEM_NIL:
	case ITEM_FALSE:
	case ITEM_CALL:
	case ITEM_TO_NUMBER:
		resp_null(w);
	}
}

bool
short_script_run(struct short_script *s, const struct script_host *host,
		 const struct script_call *call, struct answers *answers, struct resp_writer *w)
{
	struct run r;
	r.script = s;
	r.host = host;
	r.next = s->code;
	r.answers = answers;
	r.bytes_used = r.items_used = 0;
	r.globals[NAME_KEYS] =
		(struct item){.kind = ITEM_WORDS, .words = call->keys, .count = call->key_count};
	r.globals[NAME_ARGV] =
		(struct item){.kind = ITEM_WORDS, .words = call->args, .count = call->arg_count};
	r.globals[NAME_REDIS].kind = ITEM_REDIS;
	r.globals[NAME_TO_NUMBER].kind = ITEM_TO_NUMBER;
	for (uint32_t i = 0; i < s->registers; i++)
		r.registers[i].kind = ITEM_NIL;
	answers->count = answers->taken = 0;
	while (r.next != NULL) {
		uint32_t i = *r.next++;
		if (!instructions[OPCODE(i)](&r, i)) {
			s->credit = s->credit > STOP_COST ? s->credit - STOP_COST : 0;
			return false;
		}
	}
	if (s->credit < CREDIT_MAX)
		s->credit++;
	write_item(r.result, w);
	return true;
}
