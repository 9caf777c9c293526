/* app/db/cmd/admin/info_stats.h - the sections of INFO that count what happened: Stats,
 * Commandstats, Errorstats, Latencystats.
 */
#pragma once

struct info_sums;
struct server;
struct text;

/* Each appends the lines of its section to t, without the title. sums has all servers' shares. */
void info_stats(struct server *server, const struct info_sums *sums, struct text *t);
void info_commandstats(struct server *server, const struct info_sums *sums, struct text *t);
void info_errorstats(struct server *server, const struct info_sums *sums, struct text *t);
void info_latencystats(struct server *server, const struct info_sums *sums, struct text *t);
