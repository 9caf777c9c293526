/* app/bench/certificates.h - the files of --tls, for both load generators. */
#pragma once
#include "app/bench/options.h"
#include "app/net/tls/context.h"

/* Initializes the context, and with --tls reads the files. On failure it returns false, with one
 * line in error. Call tls_context_free() in either case. */
bool bench_certificates_load(struct tls_context *context, const struct bench_options *options,
			     char error[BENCH_ERROR_MAX]);
