/* tests/sim/node/chaos/files.h - what can happen to the files of a node while it does not run. */
#pragma once
#include "tests/sim/node/chaos/run.h"

/* Flips a bit of a file that the node will load: mostly of an incr file, if it has one. */
void files_flip_bit(unsigned node);
/* Makes its dump.rdb like one of release 0.3.0, which lists no slots. The node may run. */
void files_hide_slot_list(unsigned node);
/* Takes a copy of the node's data files, and perhaps of its nodes.conf. The node may run. */
void files_copy(unsigned node, bool with_nodes_file);
/* Puts the last copy back, without the claim. */
void files_restore(unsigned node);
/* Removes all files, nodes.conf too. */
void files_remove(unsigned node);
/* Returns whether the node's process has refused its files, and has not replaced them yet. */
bool files_are_refused(unsigned node);
