/* proto/base/decimal.c - a mantissa of 64 bits times a power of ten up to 10^19 fits in 128 bits.
 * So the arithmetic is exact, and each result is rounded only once. */
#include "proto/base/decimal.h"

#include <float.h>
#include <math.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/compiler.h"
#include "proto/base/number.h"

#define DIGITS_MAX        19u                /* so many fit in 64 bits */
#define LONG_DECIMALS_MAX 17u                /* a quotient by 10^17 keeps 70 of 128 bits */
#define DOUBLE_FRACTION   (DBL_MANT_DIG - 1) /* bits */
#define DOUBLE_BIAS       (DBL_MAX_EXP - 1)
#define X87_BIAS          16383

/* clang-format off */
static const uint64_t tens[DIGITS_MAX + 1] = {
	1, 10, 100, 1000, 10000, 100000, 1000000, 10000000, 100000000, 1000000000, 10000000000,
	100000000000, 1000000000000, 10000000000000, 100000000000000, 1000000000000000,
	10000000000000000, 100000000000000000, 1000000000000000000, 10000000000000000000u,
};
/* clang-format on */

/* ---- writing ---- */

struct binary { /* the magnitude mantissa / 2^point */
	uint64_t mantissa;
	int point;
};

/* The point is out of range for zero, subnormal numbers, infinity and NaN. */
static struct binary
split(double value)
{
	uint64_t bits;
	memcpy(&bits, &value, sizeof(bits));
	return (struct binary){bits << (63 - DOUBLE_FRACTION) | UINT64_C(1) << 63,
			       DOUBLE_BIAS + 63 - (int)(bits << 1 >> (DOUBLE_FRACTION + 1))};
}

/* It is also out of range if the mantissa needs more than 64 bits, as one of arm64 may. */
static struct binary
split_long(long double value)
{
#if LDBL_MANT_DIG == 64
	struct binary b;
	uint16_t exponent;
	memcpy(&b.mantissa, &value, sizeof(b.mantissa));
	memcpy(&exponent, (const char *)&value + sizeof(b.mantissa), sizeof(exponent));
	b.point = X87_BIAS + 63 - (exponent & INT16_MAX);
	return b;
#else
	return (double)value == value ? split((double)value) : (struct binary){0, 0};
#endif
}

static size_t
write_fixed(struct binary b, bool negative, unsigned decimals, char *at)
{
	if (decimals >= DIGITS_MAX || b.point <= 0 || b.point >= 128)
		return 0;
	const __uint128_t one = (__uint128_t)1 << b.point;
	__uint128_t product = (b.mantissa & (one - 1)) * tens[decimals], rest = product & (one - 1);
	uint64_t whole = b.point < 64 ? b.mantissa >> b.point : 0;
	uint64_t fraction = (uint64_t)(product >> b.point);
	fraction += rest + ((decimals > 0 ? fraction : whole) & 1) > one / 2; /* ties go to even */
	if (fraction == tens[decimals]) {
		whole++;
		fraction = 0;
	}
	size_t len = negative;
	at[0] = '-';
	len += number_format_unsigned(whole, at + len);
	if (decimals == 0)
		return len;
	number_format_unsigned(tens[decimals] + fraction, at + len); /* the 1 keeps leading zeros */
	at[len] = '.';
	return len + 1 + decimals;
}

size_t
decimal_fixed(long double value, unsigned decimals, char at[DECIMAL_TEXT_MAX])
{
	return write_fixed(split_long(value), value < 0, decimals, at);
}

size_t
decimal_general(double value, unsigned precision, char at[DECIMAL_TEXT_MAX])
{
	double size = fabs(value);
	bool has_no_exponent = precision <= DBL_DIG && size < (double)tens[precision] - 0.5;
	if (has_no_exponent && value == (double)(int64_t)value && (value != 0 || !signbit(value)))
		return number_format((int64_t)value, at);
	if (!has_no_exponent || size < 0.001)
		return 0;
	/* The doubles 0.1, 0.01 and 0.001 are rounded up, so these comparisons are exact. */
	unsigned decimals = precision + (size < 0.1) + (size < 0.01);
	for (unsigned whole = 0; (uint64_t)size >= tens[whole]; whole++)
		decimals--;
	size_t len = write_fixed(split(value), value < 0, decimals, at);
	if (decimals == 0)
		return len;
	while (at[len - 1] == '0')
		len--;
	return len - (at[len - 1] == '.');
}

/* ---- reading ---- */

struct parts {
	uint64_t whole, fraction;
	unsigned decimals, digits; /* behind the point; in all, without a leading "0." */
	int exponent;
};

static ALWAYS_INLINE size_t
take_digits(const char *at, size_t from, size_t len, uint64_t *value)
{
	for (unsigned digit; from < len && (digit = (uint8_t)at[from] - (unsigned)'0') < 10; from++)
		*value = *value * 10 + digit;
	return from;
}

/* Reads an exponent of one or two digits, and returns its end, or 0. */
static size_t
take_exponent(const char *at, size_t from, size_t len, int *exponent)
{
	bool negative = from < len && at[from] == '-';
	uint64_t size = 0;
	from += negative || (from < len && at[from] == '+');
	size_t end = take_digits(at, from, len, &size);
	if (end == from || end - from > 2)
		return 0;
	*exponent = negative ? -(int)size : (int)size;
	return end;
}

/* Returns the length, or 0. A hexadecimal number would go on with 'x'. */
static ALWAYS_INLINE size_t
take_parts(const char *at, size_t len, struct parts *p)
{
	size_t sign = len > 0 && at[0] == '-', point = take_digits(at, sign, len, &p->whole);
	size_t end = point;
	if (point < len && at[point] == '.')
		end = take_digits(at, point + 1, len, &p->fraction);
	size_t decimals = end - point - (end > point);
	if (point == sign || point - sign > DIGITS_MAX || decimals > DIGITS_MAX ||
	    (end < len && (at[end] | 0x20) == 'x'))
		return 0;
	p->decimals = (unsigned)decimals;
	p->digits = (unsigned)((p->whole > 0 ? point - sign : 0) + decimals);
	if (end < len && (at[end] | 0x20) == 'e')
		return take_exponent(at, end + 1, len, &p->exponent);
	return end;
}

/* The integer quotient has at least 63 bits, and its last one also stands for the remainder. So it
 * is rounded only once, by the conversion. */
static double
divide(uint64_t digits, uint64_t scale)
{
	int up = __builtin_clzll(digits), down = __builtin_clzll(scale);
	__uint128_t dividend = (__uint128_t)(digits << up) << 63;
	uint64_t divisor = scale << down, quotient = (uint64_t)(dividend / divisor);
	uint64_t bits = (uint64_t)(DOUBLE_BIAS + down - up - 63) << DOUBLE_FRACTION;
	double power;
	memcpy(&power, &bits, sizeof(power));
	quotient |= (__uint128_t)quotient * divisor != dividend;
	return (double)quotient * power;
}

size_t
decimal_read(const char *at, size_t len, double *value)
{
	struct parts p = {0};
	size_t end = take_parts(at, len, &p);
	unsigned places = p.decimals - (unsigned)p.exponent; /* a negative number is too large */
	if (end == 0 || p.digits > DIGITS_MAX || places > DIGITS_MAX)
		return 0;
	uint64_t scale = tens[places], digits = p.whole * tens[p.decimals] + p.fraction;
	double size = (double)digits;
	if (scale > 1 && digits <= UINT64_C(1) << DBL_MANT_DIG)
		size /= (double)scale; /* both are exact, so only the quotient is rounded */
	else if (scale > 1)
		size = divide(digits, scale);
	*value = at[0] == '-' ? -size : size;
	return end;
}

size_t
decimal_read_long(const char *at, size_t len, long double *value)
{
	struct parts p = {0};
	size_t end = take_parts(at, len, &p);
	if (end == 0 || p.exponent != 0 || p.decimals > LONG_DECIMALS_MAX || LDBL_MANT_DIG < 64)
		return 0;
	uint64_t scale = tens[p.decimals];
	__uint128_t digits = (__uint128_t)p.whole * scale + p.fraction;
	long double size;
	if (digits >> 64 == 0) {
		size = (long double)(uint64_t)digits / (long double)scale;
	} else if (LDBL_MANT_DIG > 64) {
		return 0;
	} else { /* as in divide() */
		int up = __builtin_clzll((uint64_t)(digits >> 64));
		__uint128_t quotient = (digits << up) / scale;
		quotient |= quotient * scale != digits << up;
		size = (long double)quotient / (long double)(UINT64_C(1) << up);
	}
	*value = at[0] == '-' ? -size : size;
	return end;
}
