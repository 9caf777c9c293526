/* app/node/requests/route.h - starts a command that does not run in a group. */
#pragma once
#include "app/node/requests/serve.h"

/* Handles the only call that has been taken from the client's source. If it becomes a waiter, no
 * more input is parsed until the reply is delivered, and the arguments stay where they are (serve.h
 * "Arguments stay in place"). */
void serve_run_alone(struct serve *serve, struct client *client, struct call *call);
/* Runs another lcore's WATCH, whose slot is held by a long script here. */
void serve_run_lent(struct serve *serve, struct waiter *waiter);
/* Sends the calls that wait for the barrier back to be judged again, while a script is busy. */
void serve_refuse_acting(struct serve *serve);
