/* app/db/config/proc_title.c - a template of text and {variables}, read as redis-server reads
 * it. */
#include "app/db/config/proc_title.h"

#include <stdio.h>
#include <string.h>

#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "proto/base/address.h"

#define VARIABLE_MAX 600 /* the longest is the path of the configuration file */

static bool
variable(const struct config *config, const char *program, const char *name, char *value)
{
	char address[ADDRESS_TEXT_MAX];
	value[0] = '\0';
	if (strcmp(name, "title") == 0)
		snprintf(value, VARIABLE_MAX, "%s", program);
	else if (strcmp(name, "listen-addr") == 0 && config_main_port(config) == 0)
		snprintf(value, VARIABLE_MAX, "unixsocket:%s", config->unixsocket);
	else if (strcmp(name, "listen-addr") == 0 && config_is_portless(config))
		snprintf(value, VARIABLE_MAX, "%.*s:%u", (int)strcspn(config->bind, " "),
			 config->bind, config_main_port(config));
	else if (strcmp(name, "listen-addr") == 0)
		snprintf(value, VARIABLE_MAX, "%s:%u",
			 address_text(networks_main(&config->networks), address),
			 config_main_port(config));
	else if (strcmp(name, "server-mode") == 0)
		snprintf(value, VARIABLE_MAX, "%s", config_is_sharded(config) ? "[cluster]" : "");
	else if (strcmp(name, "config-file") == 0)
		snprintf(value, VARIABLE_MAX, "%s", config->file[0] != '\0' ? config->file : "-");
	else if (strcmp(name, "port") == 0)
		snprintf(value, VARIABLE_MAX, "%u", config->port);
	else if (strcmp(name, "tls-port") == 0)
		snprintf(value, VARIABLE_MAX, "%u", config->tls_port);
	else if (strcmp(name, "unixsocket") == 0)
		snprintf(value, VARIABLE_MAX, "%s", config->unixsocket);
	else
		return false;
	return true;
}

static void
trim(char *text)
{
	size_t from = strspn(text, " "), len = strlen(text + from);
	while (len > 0 && text[from + len - 1] == ' ')
		len--;
	memmove(text, text + from, len);
	text[len] = '\0';
}

static bool
expand(const char *at, const struct config *config, const char *program, char *out, size_t size)
{
	size_t len = 0;
	while (*at != '\0' && len < size) {
		char name[32], value[VARIABLE_MAX];
		size_t text = strcspn(at, "{");
		bool brace = at[text] == '{' && at[text + 1] == '{'; /* "{{" is a literal brace */
		len += (size_t)snprintf(out + len, size - len, "%.*s", (int)text + brace, at);
		at += text + (brace ? 2 : 0);
		if (brace || *at == '\0' || len >= size)
			continue;
		const char *end = strchr(at, '}');
		if (end == NULL || (size_t)(end - at) > sizeof(name))
			return false;
		snprintf(name, sizeof(name), "%.*s", (int)(end - at - 1), at + 1);
		if (!variable(config, program, name, value))
			return false;
		len += (size_t)snprintf(out + len, size - len, "%s", value);
		at = end + 1;
	}
	if (len >= size)
		return false;
	out[len] = '\0';
	trim(out);
	return out[0] != '\0';
}

bool
proc_title(const struct config *config, const char *program, char *out, size_t size)
{
	return expand(config->proc_title_template, config, program, out, size);
}

bool
proc_title_is_valid(const char *template)
{
	static const struct config config;
	char out[CONFIG_TEXT_MAX + VARIABLE_MAX];
	return expand(template, &config, "pollis", out, sizeof(out));
}
