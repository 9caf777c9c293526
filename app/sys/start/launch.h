/* app/sys/start/launch.h - splits the command line into EAL's arguments and ours. The words are
 * copied, because the title in ps overwrites the original ones.
 *
 *     pollis FILE [EAL-ARGS --] [--name value ...]
 *     pollis EAL-ARGS -- [--name value ...]
 *     pollis [--name value ...]
 */
#pragma once

struct launch {
	char **eal; /* for rte_eal_init(): the program's name, EAL's arguments, NULL */
	int eal_count;
	char **options; /* FILE, if there is one, and directives: for config_load() */
	int option_count;
	char **words; /* the copies that both arrays point to */
};

/* Returns whether --help or -h is an option, and not the value of one. */
bool launch_wants_help(int argc, char *const *argv);
/* Fills *launch from main()'s arguments. Returns false if there is no memory. Call launch_free()
 * in either case. */
bool launch_read(struct launch *launch, int argc, char *const *argv);
/* Uses the words of directive eal-args for EAL, unless the command line has arguments for EAL.
 * False: no memory. */
bool launch_take_eal(struct launch *launch, const char *arguments);
void launch_free(struct launch *launch);
