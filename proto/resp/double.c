/* proto/resp/double.c - the digits of a double, by Grisu2 (Florian Loitsch, "Printing
 * Floating-Point Numbers Quickly and Accurately with Integers", 2010).
 *
 * The value and the ends of the interval that rounds to it are multiplied by a power of ten, so
 * that they have a whole part of at most 32 bits. Digits of the upper end are then produced until
 * the rest is smaller than the interval.
 *
 * The text always reads back as the same double, but about 1 in 1000 is a digit longer than it
 * could be. Ryu has no such cases. It was rejected, because Redis and Valkey use Grisu2 and replies
 * must equal theirs.
 */
#include "proto/resp/double.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/number.h"

#define MANTISSA_BITS       52
#define HIDDEN_BIT          (UINT64_C(1) << MANTISSA_BITS)
#define EXPONENT_BIAS       1075   /* of the mantissa taken as a whole number */
#define WHOLE_MAX           0x1p62 /* larger whole numbers are not written as integers */
#define SCALED_EXPONENT_MIN (-60)  /* a product's fraction times 10 must fit in 64 bits */
#define POWER_FIRST         (-348)
#define POWER_STEP          8

struct binary { /* mantissa * 2^exponent */
	uint64_t mantissa;
	int exponent;
};

struct decimal {                      /* digits * 10^exponent */
	char digits[NUMBER_SIZE_MAX]; /* at most 18 are used */
	int count, exponent;
};

/* Entry i is 10^(POWER_FIRST + i * POWER_STEP), rounded to 64 bits. */
/* clang-format off */
static const struct binary powers[] = {
	{0xfa8fd5a0081c0288, -1220}, {0xbaaee17fa23ebf76, -1193}, {0x8b16fb203055ac76, -1166},
	{0xcf42894a5dce35ea, -1140}, {0x9a6bb0aa55653b2d, -1113}, {0xe61acf033d1a45df, -1087},
	{0xab70fe17c79ac6ca, -1060}, {0xff77b1fcbebcdc4f, -1034}, {0xbe5691ef416bd60c, -1007},
	{0x8dd01fad907ffc3c, -980}, {0xd3515c2831559a83, -954}, {0x9d71ac8fada6c9b5, -927},
	{0xea9c227723ee8bcb, -901}, {0xaecc49914078536d, -874}, {0x823c12795db6ce57, -847},
	{0xc21094364dfb5637, -821}, {0x9096ea6f3848984f, -794}, {0xd77485cb25823ac7, -768},
	{0xa086cfcd97bf97f4, -741}, {0xef340a98172aace5, -715}, {0xb23867fb2a35b28e, -688},
	{0x84c8d4dfd2c63f3b, -661}, {0xc5dd44271ad3cdba, -635}, {0x936b9fcebb25c996, -608},
	{0xdbac6c247d62a584, -582}, {0xa3ab66580d5fdaf6, -555}, {0xf3e2f893dec3f126, -529},
	{0xb5b5ada8aaff80b8, -502}, {0x87625f056c7c4a8b, -475}, {0xc9bcff6034c13053, -449},
	{0x964e858c91ba2655, -422}, {0xdff9772470297ebd, -396}, {0xa6dfbd9fb8e5b88f, -369},
	{0xf8a95fcf88747d94, -343}, {0xb94470938fa89bcf, -316}, {0x8a08f0f8bf0f156b, -289},
	{0xcdb02555653131b6, -263}, {0x993fe2c6d07b7fac, -236}, {0xe45c10c42a2b3b06, -210},
	{0xaa242499697392d3, -183}, {0xfd87b5f28300ca0e, -157}, {0xbce5086492111aeb, -130},
	{0x8cbccc096f5088cc, -103}, {0xd1b71758e219652c, -77}, {0x9c40000000000000, -50},
	{0xe8d4a51000000000, -24}, {0xad78ebc5ac620000, 3}, {0x813f3978f8940984, 30},
	{0xc097ce7bc90715b3, 56}, {0x8f7e32ce7bea5c70, 83}, {0xd5d238a4abe98068, 109},
	{0x9f4f2726179a2245, 136}, {0xed63a231d4c4fb27, 162}, {0xb0de65388cc8ada8, 189},
	{0x83c7088e1aab65db, 216}, {0xc45d1df942711d9a, 242}, {0x924d692ca61be758, 269},
	{0xda01ee641a708dea, 295}, {0xa26da3999aef774a, 322}, {0xf209787bb47d6b85, 348},
	{0xb454e4a179dd1877, 375}, {0x865b86925b9bc5c2, 402}, {0xc83553c5c8965d3d, 428},
	{0x952ab45cfa97a0b3, 455}, {0xde469fbd99a05fe3, 481}, {0xa59bc234db398c25, 508},
	{0xf6c69a72a3989f5c, 534}, {0xb7dcbf5354e9bece, 561}, {0x88fcf317f22241e2, 588},
	{0xcc20ce9bd35c78a5, 614}, {0x98165af37b2153df, 641}, {0xe2a0b5dc971f303a, 667},
	{0xa8d9d1535ce3b396, 694}, {0xfb9b7cd9a4a7443c, 720}, {0xbb764c4ca7a44410, 747},
	{0x8bab8eefb6409c1a, 774}, {0xd01fef10a657842c, 800}, {0x9b10a4e5e9913129, 827},
	{0xe7109bfba19c0c9d, 853}, {0xac2820d9623bf429, 880}, {0x80444b5e7aa7cf85, 907},
	{0xbf21e44003acdd2d, 933}, {0x8e679c2f5e44ff8f, 960}, {0xd433179d9c8cb841, 986},
	{0x9e19db92b4e31ba9, 1013}, {0xeb96bf6ebadf77d9, 1039}, {0xaf87023b9bf0ee6b, 1066},
};
/* clang-format on */

/* ---- digits ---- */

static struct binary
normalize(uint64_t mantissa, int exponent)
{
	int shift = __builtin_clzll(mantissa);
	return (struct binary){mantissa << shift, exponent - shift};
}

/* Returns the upper half of the product, rounded. */
static uint64_t
multiply(uint64_t a, uint64_t b)
{
	return (uint64_t)(((unsigned __int128)a * b + (UINT64_C(1) << 63)) >> 64);
}

/* Returns the index of the lowest power that scales the exponent to SCALED_EXPONENT_MIN or more. */
static int
power_for(int exponent)
{
	int wanted = SCALED_EXPONENT_MIN - 64 - exponent;
	int i = (wanted - powers[0].exponent) / 27; /* neighbours are 26 or 27 bits apart */
	while (powers[i].exponent < wanted)
		i++;
	return i;
}

struct interval { /* distances below its upper end, in the unit of the scaled mantissas */
	uint64_t width, to_value;
};

/* Lowers the last digit, which is worth unit, while that brings the text closer to the value. rest
 * is the text's distance below the upper end. */
static void
approach(struct decimal *d, struct interval in, uint64_t rest, uint64_t unit)
{
	while (rest < in.to_value && in.width - rest >= unit &&
	       (rest + unit < in.to_value || in.to_value - rest > rest + unit - in.to_value)) {
		d->digits[d->count - 1]--;
		rest += unit;
	}
}

static void
add_digit(struct decimal *d, uint64_t digit)
{
	if (digit > 0 || d->count > 0)
		d->digits[d->count++] = (char)('0' + digit);
}

/* upper has point bits after its binary point. */
static void
generate(struct decimal *d, uint64_t upper, int point, struct interval in)
{
	const uint64_t one = UINT64_C(1) << point;
	uint64_t whole = upper >> point, fraction = upper & (one - 1), unit = 1000000000;
	for (int places = 9; places >= 0 && fraction <= in.width; places--, unit /= 10) {
		add_digit(d, whole / unit);
		whole %= unit;
		uint64_t rest = (whole << point) + fraction;
		if (rest <= in.width) {
			d->exponent += places;
			approach(d, in, rest, unit << point);
			return;
		}
	}
	/* No digit of the whole part is the last one, so they are written at once. Neither is one
	 * of the next four, if the rest behind those is still too large. */
	d->count = (int)number_format_unsigned(whole, d->digits);
	while (in.width < one / 10000) {
		unsigned __int128 product = (unsigned __int128)fraction * 10000;
		if (((uint64_t)product & (one - 1)) < in.width * 10000)
			break;
		number_format_four((unsigned)(product >> point), d->digits + d->count);
		d->count += 4;
		d->exponent -= 4;
		fraction = (uint64_t)product & (one - 1);
		in.width *= 10000;
		in.to_value *= 10000;
	}
	do {
		fraction *= 10;
		in.width *= 10;
		in.to_value *= 10;
		d->exponent--;
		add_digit(d, fraction >> point);
		fraction &= one - 1;
	} while (fraction >= in.width);
	approach(d, in, fraction, one);
}

/* mantissa is not 0. */
static struct decimal
decimal_from(uint64_t mantissa, int exponent)
{
	struct binary upper = normalize(2 * mantissa + 1, exponent - 1);
	int shift = exponent - upper.exponent;
	uint64_t value = mantissa << shift;
	/* The double below a power of two is half as far away as the one above it. */
	uint64_t lower = value - (UINT64_C(1) << (shift - (mantissa == HIDDEN_BIT ? 2 : 1)));
	int i = power_for(upper.exponent);
	/* Each product may be off by one, so the interval is narrowed by that much. */
	uint64_t high = multiply(upper.mantissa, powers[i].mantissa) - 1;
	uint64_t low = multiply(lower, powers[i].mantissa) + 1;
	struct interval in = {high - low, high - multiply(value, powers[i].mantissa)};
	struct decimal d = {.exponent = -(POWER_FIRST + i * POWER_STEP)};
	generate(&d, high, -(upper.exponent + powers[i].exponent + 64), in);
	return d;
}

/* ---- text ---- */

/* Writes the digits so that whole of them precede the point, with zeros where digits are missing.
 * Returns the end. */
static char *
write_digits(const struct decimal *d, int whole, char *to)
{
	if (whole > 0 && whole < d->count) {
		to = mempcpy(to, d->digits, (size_t)whole);
		*to++ = '.';
		return mempcpy(to, d->digits + whole, (size_t)(d->count - whole));
	}
	if (whole == 0) {
		*to++ = '0';
		*to++ = '.';
		return mempcpy(to, d->digits, (size_t)d->count);
	}
	for (int i = whole > 0 ? 0 : whole - 1; i < whole || i < d->count; i++) {
		if (i == whole)
			*to++ = '.';
		*to++ = (char)(i >= 0 && i < d->count ? d->digits[i] : '0');
	}
	return to;
}

/* The limits for a text without an exponent are those of Redis. */
static char *
decimal_write(const struct decimal *d, char *to)
{
	char text[NUMBER_SIZE_MAX];
	int whole = d->count + d->exponent, exponent = whole - 1;
	if (d->exponent >= 0 ? d->exponent < 8 : d->exponent > -7 || abs(exponent) < 4)
		return write_digits(d, whole, to);
	to = write_digits(d, 1, to);
	*to++ = 'e';
	*to++ = exponent < 0 ? '-' : '+';
	return mempcpy(to, text, number_format(abs(exponent), text));
}

/* Copies the word without its terminating zero, and returns the end. */
static char *
write_word(char *to, const char *word)
{
	while (*word != '\0')
		*to++ = *word++;
	return to;
}

size_t
double_format(double value, char at[DOUBLE_TEXT_MAX])
{
	uint64_t bits;
	char *to = at;
	memcpy(&bits, &value, sizeof(bits));
	uint64_t mantissa = bits & (HIDDEN_BIT - 1);
	int biased = (int)(bits >> MANTISSA_BITS & 0x7ff);
	if (biased == 0x7ff && mantissa != 0) {
		return (size_t)(write_word(at, "nan") - at);
	}
	if (bits >> 63 != 0)
		*to++ = '-';
	if (biased == 0x7ff) {
		return (size_t)(write_word(to, "inf") - at);
	}
	double size = value < 0 ? -value : value;
	if (size <= WHOLE_MAX && size == (double)(int64_t)size) /* zero, too: the sign is written */
		return (size_t)(to - at) + number_format((int64_t)size, to);
	struct decimal d = biased == 0
				   ? decimal_from(mantissa, 1 - EXPONENT_BIAS)
				   : decimal_from(mantissa | HIDDEN_BIT, biased - EXPONENT_BIAS);
	return (size_t)(decimal_write(&d, to) - at);
}
