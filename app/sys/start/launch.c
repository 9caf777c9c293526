/* app/sys/start/launch.c - copies the words and builds two arrays that point to them. */
#include "app/sys/start/launch.h"

#include <stdlib.h>
#include <string.h>

#include "app/db/config/config_table.h"

#define BLANKS " \t"

/* Only --save may stand alone (config_option_length()). */
static bool
needs_value(const char *word)
{
	unsigned alias;
	const struct directive *row =
		strncmp(word, "--", 2) == 0 ? config_row_of(span_of(word + 2), &alias) : NULL;
	return row != NULL && row->kind != KIND_SAVE;
}

/* Skips the value of a directive, since a password may look like any option. */
static int
find_word(int argc, char *const *argv, const char *word)
{
	for (int i = 1; i < argc; i += needs_value(argv[i]) ? 2 : 1)
		if (strcmp(argv[i], word) == 0)
			return i;
	return 0;
}

/* EAL has neither --ip nor --interface, so it would only refuse them. */
static bool
has_directives(int argc, char *const *argv)
{
	return (argc > 1 && strncmp(argv[1], "--", 2) == 0) || find_word(argc, argv, "--ip") > 0 ||
	       find_word(argc, argv, "--interface") > 0;
}

static void
add(char **list, int *count, char *word)
{
	list[(*count)++] = word;
}

bool
launch_wants_help(int argc, char *const *argv)
{
	return find_word(argc, argv, "--help") > 0 || find_word(argc, argv, "-h") > 0;
}

bool
launch_read(struct launch *launch, int argc, char *const *argv)
{
	size_t room = (size_t)argc + 2;
	int dashes = find_word(argc, argv, "--");
	bool file = argc > 1 && (argv[1][0] != '-' || strcmp(argv[1], "-") == 0);
	/* Without "--" the words are either all directives or all for EAL. */
	int options = dashes > 0 ? dashes + 1 : file ? 2 : has_directives(argc, argv) ? 1 : argc;
	*launch = (struct launch){.eal = calloc(room, sizeof(char *)),
				  .options = calloc(room, sizeof(char *)),
				  .words = calloc(room, sizeof(char *))};
	if (launch->eal == NULL || launch->options == NULL || launch->words == NULL)
		return false;
	for (int i = 0; i < argc; i++) {
		launch->words[i] = strdup(argv[i]);
		if (launch->words[i] == NULL)
			return false;
	}
	add(launch->eal, &launch->eal_count, launch->words[0]);
	for (int i = file ? 2 : 1; i < options && i != dashes; i++)
		add(launch->eal, &launch->eal_count, launch->words[i]);
	if (file)
		add(launch->options, &launch->option_count, launch->words[1]);
	for (int i = options; i < argc; i++)
		add(launch->options, &launch->option_count, launch->words[i]);
	return true;
}

bool
launch_take_eal(struct launch *launch, const char *arguments)
{
	char *rest = NULL;
	if (launch->eal_count > 1 || arguments[0] == '\0')
		return true;
	/* One block for the array and its text. Each word takes at least a letter and a blank,
	 * which limits their number. */
	size_t len = strlen(arguments), bytes = (len / 2 + 3) * sizeof(char *);
	char **eal = malloc(bytes + len + 1);
	if (eal == NULL)
		return false;
	char *text = memcpy((char *)eal + bytes, arguments, len + 1);
	eal[0] = launch->eal[0];
	launch->eal_count = 1;
	for (char *word = strtok_r(text, BLANKS, &rest); word != NULL;
	     word = strtok_r(NULL, BLANKS, &rest))
		add(eal, &launch->eal_count, word);
	eal[launch->eal_count] = NULL;
	free(launch->eal);
	launch->eal = eal;
	return true;
}

void
launch_free(struct launch *launch)
{
	for (char **word = launch->words; word != NULL && *word != NULL; word++)
		free(*word);
	free(launch->words);
	free(launch->options);
	free(launch->eal);
	*launch = (struct launch){0};
}
