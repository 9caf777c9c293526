"""The tables of scripts/bench itself: a node and its load generator on a link in shared memory."""
