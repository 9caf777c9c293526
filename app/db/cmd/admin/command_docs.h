/* app/db/cmd/admin/command_docs.h - COMMAND DOCS. app/db/exec/table/command_list.h describes the
 * syntax. */
#pragma once

struct call;
struct resp_writer;
struct server;

void command_docs(struct server *server, struct call *call, struct resp_writer *w);
