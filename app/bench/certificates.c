/* app/bench/certificates.c - a generator uses the default TLS settings of a node. */
#include "app/bench/certificates.h"

#include <stdio.h>

bool
bench_certificates_load(struct tls_context *context, const struct bench_options *options,
			char error[BENCH_ERROR_MAX])
{
	struct tls_values values = {.auth_clients = TLS_AUTH_YES};
	char why[TLS_ERROR_MAX];
	tls_context_init(context);
	if (!options->tls)
		return true;
	snprintf(values.server.cert_file, TLS_TEXT_MAX, "%s", options->cert);
	snprintf(values.server.key_file, TLS_TEXT_MAX, "%s", options->key);
	snprintf(values.ca_cert_file, TLS_TEXT_MAX, "%s", options->cacert);
	if (tls_context_load(context, &(struct tls_source){.tls = &values, .dir = "."}, why))
		return true;
	snprintf(error, BENCH_ERROR_MAX, "%.*s", BENCH_ERROR_MAX - 1, why);
	return false;
}
