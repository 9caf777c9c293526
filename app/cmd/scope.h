/* app/cmd/scope.h - the scope_of() functions of the command table: they choose from a command's
 * arguments which lcores take part.
 */
#pragma once
#include "app/server/command_row.h"

enum command_scope acl_scope(const struct server *server, const struct call *call);
enum command_scope client_scope(const struct server *server, const struct call *call);
enum command_scope config_scope(const struct server *server, const struct call *call);
enum command_scope dbsize_scope(const struct server *server, const struct call *call);
enum command_scope debug_scope(const struct server *server, const struct call *call);
enum command_scope log_scope(const struct server *server, const struct call *call);
enum command_scope memory_scope(const struct server *server, const struct call *call);
enum command_scope function_scope(const struct server *server, const struct call *call);
enum command_scope script_scope(const struct server *server, const struct call *call);
enum command_scope sort_scope(const struct server *server, const struct call *call);
enum command_scope wait_scope(const struct server *server, const struct call *call);
/* Returns whether a DEBUG command acts on the cluster bus. */
bool debug_is_about_bus(const struct call *call);
enum command_scope waitaof_scope(const struct server *server, const struct call *call);
