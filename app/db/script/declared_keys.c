/* app/db/script/declared_keys.c - a forward data-flow analysis over Lua 5.1's registers.
 *
 * For each instruction it finds what every register holds on all paths that lead there. The values
 * redis, redis.call and KEYS may be copied between registers and used in the few ways that are
 * followed here. Any other use lets them escape, and ends the proof. So all other values are
 * harmless: through them no command can be called, and KEYS cannot be changed.
 */
#include "app/db/script/declared_keys.h"

#include <stdcountof.h>

#include "app/db/script/bytecode.h"

enum value {
	VALUE_REDIS,
	VALUE_CALL, /* redis.call or redis.pcall */
	VALUE_KEYS,
	VALUE_MIXED, /* one of the above on some paths only */
	/* The following ones are harmless. */
	VALUE_OTHER,
	VALUE_KEY,          /* an element of KEYS, or nil */
	VALUE_PAIRS,        /* ipairs or pairs */
	VALUE_KEY_ITERATOR, /* the function that they return for KEYS */
	VALUE_UNPACK,
	VALUE_CONSTANT, /* plus the constant's number */
};

struct state { /* before an instruction */
	bool reached;
	uint16_t registers[DECLARED_KEYS_REGISTERS_MAX];
	/* After a call that keeps all of its results: their first register, and what each is. */
	uint16_t results_from, results;
};

struct proof {
	const struct script_host *host;
	const uint8_t *code;
	uint32_t count;
	bool refuted;
	bool again;         /* a backward jump has changed a state that this pass has used */
	struct span *texts; /* of the constants; empty for those that are no strings */
	struct state *states;
};

static bool
is_harmless(uint16_t value)
{
	return value >= VALUE_OTHER;
}

/* ---- paths ---- */

static uint16_t
join(uint16_t a, uint16_t b)
{
	if (a == b)
		return a;
	return is_harmless(a) && is_harmless(b) ? VALUE_OTHER : VALUE_MIXED;
}

/* Adds a path from instruction pc to the one that lies so far behind the next. */
static void
follow(struct proof *p, uint32_t pc, int skip, const struct state *s)
{
	struct state *to = &p->states[(int)pc + 1 + skip];
	if (!to->reached) {
		*to = *s;
		p->again |= skip < 0;
		return;
	}
	for (unsigned i = 0; i < DECLARED_KEYS_REGISTERS_MAX; i++) {
		uint16_t joined = join(to->registers[i], s->registers[i]);
		p->again |= skip < 0 && joined != to->registers[i];
		to->registers[i] = joined;
	}
	to->results = s->results; /* only the instruction right behind the call reads it */
}

/* ---- registers ---- */

/* An instruction uses registers [from, end) in a way that is not followed. */
static void
use(struct proof *p, const struct state *s, uint32_t from, uint32_t end)
{
	for (uint32_t i = from; i < end; i++)
		p->refuted |= !is_harmless(s->registers[i]);
}

/* The same for an instruction's B or C, which may name a constant instead. */
static void
use_operand(struct proof *p, const struct state *s, uint32_t operand)
{
	if ((operand & CONSTANT_BIT) == 0)
		use(p, s, operand, operand + 1);
}

static void
set(struct state *s, uint32_t from, uint32_t end, uint16_t value)
{
	for (uint32_t i = from; i < end; i++)
		s->registers[i] = value;
}

/* Returns the end of an instruction's registers from a on. count is its B: 0 means that they go up
 * to the results of the last call. */
static uint32_t
end_of(const struct state *s, uint32_t a, uint32_t count)
{
	return count != 0 ? a + count : s->results_from;
}

/* ---- instructions ---- */

/* Globals that are not listed may lead to redis by another name: _G, loadstring, getmetatable. */
static uint16_t
global_value(struct proof *p, struct span name)
{
	static const struct {
		const char *name;
		enum value value;
	} known[] = {
		{"redis", VALUE_REDIS}, {"KEYS", VALUE_KEYS},     {"ipairs", VALUE_PAIRS},
		{"pairs", VALUE_PAIRS}, {"unpack", VALUE_UNPACK},
	};
	static const char *const harmless[] = {
		"ARGV",  "assert", "bit",    "cjson",  "cmsgpack", "error",    "math",     "next",
		"pcall", "select", "string", "struct", "table",    "tonumber", "tostring", "type"};
	for (size_t i = 0; i < countof(known); i++)
		if (span_equal(name, span_of(known[i].name)))
			return (uint16_t)known[i].value;
	for (size_t i = 0; i < countof(harmless); i++)
		if (span_equal(name, span_of(harmless[i])))
			return VALUE_OTHER;
	p->refuted = true;
	return VALUE_OTHER;
}

static uint16_t
item_value(struct proof *p, const struct state *s, uint32_t table, uint32_t index)
{
	use_operand(p, s, index);
	if (s->registers[table] == VALUE_KEYS)
		return VALUE_KEY;
	if (s->registers[table] == VALUE_REDIS && (index & CONSTANT_BIT) != 0) {
		struct span name = p->texts[index & ~CONSTANT_BIT];
		bool calls = span_equal(name, SPAN("call")) || span_equal(name, SPAN("pcall"));
		return calls ? VALUE_CALL : VALUE_OTHER;
	}
	use(p, s, table, table + 1);
	return VALUE_OTHER;
}

/* Asks the host about the command in registers [from, end), behind which results may follow. */
static void
check_command(struct proof *p, const struct state *s, uint32_t from, uint32_t end, bool more)
{
	if (from == end || s->registers[from] < VALUE_CONSTANT) {
		p->refuted = true;
		return;
	}
	struct command_shape shape = {
		.name = p->texts[s->registers[from] - VALUE_CONSTANT],
		.count = end - from,
		.more = more,
		.more_are_keys = more && s->results == VALUE_KEY,
	};
	for (uint32_t i = from; i < end; i++)
		shape.keys |= (uint32_t)(s->registers[i] == VALUE_KEY) << (i - from);
	p->refuted |= !p->host->uses_declared_keys(p->host->owner, &shape);
}

/* The called function overwrites all registers from its own on. */
static void
call(struct proof *p, struct state *s, uint32_t a, uint32_t b, uint32_t c)
{
	uint16_t function = s->registers[a];
	uint32_t end = end_of(s, a, b);
	bool reads_keys = (function == VALUE_PAIRS || function == VALUE_UNPACK) && end > a + 1 &&
			  s->registers[a + 1] == VALUE_KEYS;
	if (function == VALUE_CALL)
		check_command(p, s, a + 1, end, b == 0);
	else
		use(p, s, a, a + 1);
	use(p, s, a + 1 + reads_keys, end);
	s->results_from = (uint16_t)a;
	s->results = reads_keys && function == VALUE_UNPACK ? VALUE_KEY : VALUE_OTHER;
	set(s, a, DECLARED_KEYS_REGISTERS_MAX, VALUE_MIXED);
	set(s, a, c > 0 ? a + c - 1 : a, s->results);
	if (!reads_keys || function != VALUE_PAIRS)
		return;
	if (c != 4) { /* a for loop takes three results, of which the second is KEYS again */
		p->refuted = true;
		return;
	}
	s->registers[a] = VALUE_KEY_ITERATOR;
	s->registers[a + 1] = VALUE_KEYS;
}

/* One round of a generic for loop, which has so many variables. */
static void
iterate(struct proof *p, struct state *s, uint32_t a, uint32_t variables)
{
	bool over_keys = s->registers[a] == VALUE_KEY_ITERATOR && s->registers[a + 1] == VALUE_KEYS;
	use(p, s, over_keys ? a + 2 : a, a + 3);
	set(s, a + 2, DECLARED_KEYS_REGISTERS_MAX, VALUE_MIXED);
	set(s, a + 2, a + 3 + variables, VALUE_OTHER);
	if (over_keys && variables >= 2)
		s->registers[a + 4] = VALUE_KEY;
}

/* Handles an instruction that is followed by the next one. Returns false for any other. */
static bool
compute(struct proof *p, struct state *s, uint32_t i)
{
	uint32_t op = OPCODE(i), a = ARG_A(i), b = ARG_B(i), c = ARG_C(i);
	if (op == OP_MOVE) {
		s->registers[a] = s->registers[b];
	} else if (op == OP_LOADK) {
		s->registers[a] = (uint16_t)(VALUE_CONSTANT + ARG_BX(i));
	} else if (op == OP_LOADNIL) {
		set(s, a, b + 1, VALUE_OTHER);
	} else if (op == OP_GETGLOBAL) {
		s->registers[a] = global_value(p, p->texts[ARG_BX(i)]);
	} else if (op == OP_GETTABLE) {
		s->registers[a] = item_value(p, s, b, c);
	} else if (op == OP_SETTABLE) {
		use(p, s, a, a + 1);
		use_operand(p, s, b);
		use_operand(p, s, c);
	} else if (op == OP_SETLIST && c != 0) { /* else the next instruction is data */
		use(p, s, a, end_of(s, a + 1, b));
	} else if (op == OP_NEWTABLE || (op == OP_LEN && s->registers[b] == VALUE_KEYS)) {
		s->registers[a] = VALUE_OTHER;
	} else if (op == OP_SELF || (op >= OP_ADD && op <= OP_POW)) {
		use_operand(p, s, b);
		use_operand(p, s, c);
		set(s, a, op == OP_SELF ? a + 2 : a + 1, VALUE_OTHER);
	} else if (op == OP_UNM || op == OP_NOT || op == OP_LEN) {
		use(p, s, b, b + 1);
		s->registers[a] = VALUE_OTHER;
	} else if (op == OP_CONCAT) { /* it leaves parts of its result in its operands */
		use(p, s, b, c + 1);
		set(s, b, c + 1, VALUE_OTHER);
		s->registers[a] = VALUE_OTHER;
	} else if (op == OP_CALL || op == OP_TAILCALL) { /* OP_RETURN follows the latter */
		call(p, s, a, b, c);
	} else {
		return false;
	}
	return true;
}

/* Handles an instruction that may jump, or returns. Any other refutes. */
static void
branch(struct proof *p, struct state *s, uint32_t pc, uint32_t i)
{
	uint32_t op = OPCODE(i), a = ARG_A(i), b = ARG_B(i), c = ARG_C(i);
	if (op == OP_RETURN) {
		use(p, s, a, b != 0 ? a + b - 1 : s->results_from);
	} else if (op == OP_JMP) {
		follow(p, pc, JUMP(i), s);
	} else if (op == OP_LOADBOOL) {
		s->registers[a] = VALUE_OTHER;
		follow(p, pc, c != 0, s);
	} else if (op == OP_FORPREP || op == OP_FORLOOP) {
		use(p, s, a, a + 3);
		set(s, a, a + 4, VALUE_OTHER);
		follow(p, pc, JUMP(i), s);
		if (op == OP_FORLOOP)
			follow(p, pc, 0, s);
	} else if (op == OP_TESTSET) { /* it copies only if the jump behind it is taken */
		follow(p, pc, 1, s);
		s->registers[a] = s->registers[b];
		follow(p, pc, 0, s);
	} else if (op == OP_EQ || op == OP_LT || op == OP_LE) {
		use_operand(p, s, b);
		use_operand(p, s, c);
		follow(p, pc, 0, s);
		follow(p, pc, 1, s);
	} else if (op == OP_TEST || op == OP_TFORLOOP) {
		if (op == OP_TFORLOOP)
			iterate(p, s, a, c);
		follow(p, pc, 0, s);
		follow(p, pc, 1, s);
	} else {
		p->refuted = true;
	}
}

static void
pass(struct proof *p)
{
	const uint8_t *at = p->code;
	p->again = false;
	for (uint32_t pc = 0; pc < p->count && !p->refuted; pc++) {
		uint32_t instruction = (uint32_t)bytecode_int(&at);
		struct state s = p->states[pc];
		if (!s.reached)
			continue;
		if (compute(p, &s, instruction))
			follow(p, pc, 0, &s);
		else
			branch(p, &s, pc, instruction);
	}
}

/* ---- the function ---- */

/* Reads the code and the constants, and pushes the memory for them. Returns false if the function
 * is beyond the limits. */
static bool
open_proof(lua_State *L, struct span bytecode, struct proof *p)
{
	const uint8_t *at = bytecode.at + BYTECODE_HEADER_SIZE;
	bytecode_text(&at);
	at += BYTECODE_LINES_SIZE + BYTECODE_SIZES_SIZE;
	uint8_t parameters = at[-3], registers = at[-1];
	p->count = (uint32_t)bytecode_int(&at);
	p->code = at;
	at += p->count * sizeof(uint32_t);
	uint32_t constants = (uint32_t)bytecode_int(&at);
	if (p->count > DECLARED_KEYS_CODE_MAX || constants > DECLARED_KEYS_CODE_MAX ||
	    registers > DECLARED_KEYS_REGISTERS_MAX)
		return false;
	size_t size = constants * sizeof(*p->texts) + p->count * sizeof(*p->states);
	p->texts = memset(lua_newuserdata(L, size), 0, size);
	p->states = (struct state *)(p->texts + constants);
	for (uint32_t i = 0; i < constants; i++)
		p->texts[i] = bytecode_constant(&at);
	p->states[0].reached = true;
	set(&p->states[0], 0, DECLARED_KEYS_REGISTERS_MAX, VALUE_OTHER);
	if (parameters > 0)
		p->states[0].registers[0] = VALUE_KEYS;
	return true;
}

bool
declared_keys_prove(lua_State *L, const struct script_host *host)
{
	struct proof p = {.host = host, .again = true};
	int top = lua_gettop(L);
	if (host->uses_declared_keys == NULL || lua_iscfunction(L, -1))
		return false;
	p.refuted = !open_proof(L, bytecode_push(L), &p);
	for (unsigned i = 0; i < DECLARED_KEYS_PASSES_MAX && p.again && !p.refuted; i++)
		pass(&p);
	lua_settop(L, top);
	return !p.refuted && !p.again;
}
