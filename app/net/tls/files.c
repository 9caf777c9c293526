/* app/net/tls/files.c - compares contents and not times, because tools that renew certificates may
 * keep a file's time, or only change a link. */
#include "app/net/tls/files.h"

#include <dirent.h>
#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/pem.h>

#define HASH_DIGITS 8
#define BLOCK_SIZE  4096

const char *
tls_path(const struct tls_source *source, const char *name, char path[PATH_MAX])
{
	if (name[0] == '\0')
		return NULL;
	if (name[0] == '/')
		return name;
	snprintf(path, PATH_MAX, "%s/%s", source->dir, name);
	return path;
}

/* Returns NULL for anything but a regular file: a pipe could block, and can be read only once. */
static FILE *
open_regular(const char *path)
{
	struct stat status;
	bool regular = path != NULL && stat(path, &status) == 0 && S_ISREG(status.st_mode);
	return regular ? fopen(path, "re") : NULL;
}

/* Calls visit() for each file of tls-ca-cert-dir that is not hidden, in no particular order. */
static void
visit_authorities(const struct tls_source *source, void (*visit)(void *owner, const char *path),
		  void *owner)
{
	char dir_path[PATH_MAX], path[PATH_MAX];
	const char *name = tls_path(source, source->tls->ca_cert_dir, dir_path);
	DIR *dir = name != NULL ? opendir(name) : NULL;
	const struct dirent *entry;
	if (dir == NULL)
		return;
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream */
	while ((entry = readdir(dir)) != NULL)
		if (entry->d_name[0] != '.' &&
		    snprintf(path, sizeof(path), "%s/%s", name, entry->d_name) < PATH_MAX)
			visit(owner, path);
	closedir(dir);
}

/* OpenSSL opens only names such as 5ed36f99.0. Systems leave links to removed certificates. */
static void
note_unreadable(void *found, const char *path)
{
	const char *name = strrchr(path, '/') + 1;
	if (strspn(name, "0123456789abcdef") == HASH_DIGITS && name[HASH_DIGITS] == '.' &&
	    access(path, R_OK) < 0 && errno == EACCES)
		snprintf(found, PATH_MAX, "%s", path);
}

const char *
tls_authorities_obstacle(const struct tls_source *source, char path[PATH_MAX])
{
	char joined[PATH_MAX];
	struct stat status;
	const char *dir = tls_path(source, source->tls->ca_cert_dir, joined);
	if (dir == nullptr)
		return nullptr;
	snprintf(path, PATH_MAX, "%s", source->tls->ca_cert_dir);
	if (stat(dir, &status) == 0 && !S_ISDIR(status.st_mode))
		return strerrordesc_np(ENOTDIR);
	if (access(dir, X_OK) < 0)
		return strerrordesc_np(errno);
	path[0] = '\0';
	visit_authorities(source, note_unreadable, path);
	return path[0] != '\0' ? strerrordesc_np(EACCES) : nullptr;
}

/* ---- changes ---- */

/* Each block is hashed together with the hash of the path and of the earlier blocks. The files are
 * combined by addition, so that their order does not matter. */
static void
add_to_digest(void *tls_digest, const char *path)
{
	struct tls_digest *digest = tls_digest;
	uint8_t hash[SHA256_SIZE], block[SHA256_SIZE + BLOCK_SIZE];
	size_t len;
	FILE *file = open_regular(path);
	if (file == NULL)
		return;
	sha256(span_of(path), hash);
	do {
		len = fread(block + SHA256_SIZE, 1, BLOCK_SIZE, file);
		memcpy(block, hash, SHA256_SIZE);
		sha256((struct span){block, SHA256_SIZE + len}, hash);
	} while (len == BLOCK_SIZE);
	fclose(file);
	explicit_bzero(block, sizeof(block)); /* it may have held a private key */
	for (size_t i = 0; i < SHA256_SIZE; i++)
		digest->bytes[i] += hash[i];
}

struct tls_digest
tls_digest_of(const struct tls_source *source)
{
	const struct tls_values *tls = source->tls;
	const char *const names[] = {tls->server.cert_file, tls->server.key_file,
				     tls->client.cert_file, tls->client.key_file,
				     tls->ca_cert_file,     tls->dh_params_file};
	struct tls_digest digest = {0};
	char path[PATH_MAX];
	for (size_t i = 0; i < countof(names); i++)
		add_to_digest(&digest, tls_path(source, names[i], path));
	visit_authorities(source, add_to_digest, &digest);
	return digest;
}

bool
tls_digest_equal(const struct tls_digest *a, const struct tls_digest *b)
{
	return memcmp(a->bytes, b->bytes, sizeof(a->bytes)) == 0;
}

/* ---- expiry ---- */

void
tls_expiry_add(struct tls_expiry *expiry, const X509 *certificate)
{
	struct tm end;
	if (certificate == NULL || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) != 1)
		return;
	int64_t unix_s = timegm(&end);
	if (expiry->serial[0] != '\0' && expiry->unix_s <= unix_s)
		return;
	BIGNUM *number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), NULL);
	char *digits = number != NULL ? BN_bn2hex(number) : NULL;
	snprintf(expiry->serial, sizeof(expiry->serial), "%s", digits != NULL ? digits : "unknown");
	expiry->unix_s = unix_s;
	OPENSSL_free(digits);
	BN_free(number);
}

static void
add_certificates(void *expiry, const char *path)
{
	FILE *file = open_regular(path);
	X509 *certificate;
	if (file == NULL)
		return;
	/* The empty passphrase keeps OpenSSL from asking for one on the terminal. */
	while ((certificate = PEM_read_X509(file, NULL, NULL, (char[]){""})) != NULL) {
		tls_expiry_add(expiry, certificate);
		X509_free(certificate);
	}
	ERR_clear_error();
	fclose(file);
}

void
tls_expiry_add_authorities(struct tls_expiry *expiry, const struct tls_source *source,
			   X509_STORE *store)
{
	STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
		tls_expiry_add(expiry, X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i)));
	visit_authorities(source, add_certificates, expiry);
}
