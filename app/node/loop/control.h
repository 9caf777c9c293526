/* app/node/loop/control.h - the control lcore: signals, wall clock, shutdown. The main lcore calls
 * all these functions. It leaves fsync to helper threads and writes the log itself; it waits for a
 * data lcore only when it can keep no more mail (control_calls.h). */
#pragma once

struct local_node;

/* Ignores the signals that redis-server survives. Call it before the process writes anything. */
void control_signals_ignore(void);
/* From here on SIGTERM and SIGINT ask for an orderly end, and SIGALRM is logged. Call it once,
 * before EAL starts its threads. Returns 0 or negative errno. */
int control_signals_install(void);
/* The parts of control_run(), for a caller with a loop of its own (tests/sim/node): control_begin()
 * before the first turn, control_end() after the last. control_turn() sleeps if it had nothing to
 * do. */
void control_begin(struct local_node *node);
void control_turn(struct local_node *node);
void control_end(struct local_node *node);
/* Opens the signalfd. Returns false, and logs why, if that fails. Then no data lcore may be
 * launched, since no signal could end it. */
bool control_open(struct local_node *node);
/* Tells the log and the service manager that the node accepts connections. */
void control_ready(const struct local_node *node);
/* Runs until all data lcores have stopped. Returns the exit status. */
int control_run(struct local_node *node);
