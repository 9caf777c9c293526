/* app/db/cmd/admin/debug_restart.h - DEBUG RESTART is a shutdown with SHUTDOWN_RESTART, after which
 * main() executes the program again. The delay in ms travels in the bits above the options. */
#pragma once

#define RESTART_DELAY_SHIFT  8
#define RESTART_DELAY_MS_MAX ((1u << 24) - 1)
