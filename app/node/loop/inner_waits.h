/* app/node/loop/inner_waits.h - commands that wait in the middle of a transaction or script. The
 * data lcore keeps its locks and serves no client meanwhile, but its connections go on. */
#pragma once

struct call;
struct resp_writer;
struct transfer;

/* These are lcore_hooks.migrate_inside and ask_control. */
unsigned inner_migrate(void *data_lcore, struct transfer *transfer);
void inner_ask_control(void *data_lcore, const struct call *call, struct resp_writer *w);
