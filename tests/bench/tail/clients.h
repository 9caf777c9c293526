/* tests/bench/tail/clients.h - simulated clients on a TCP stack of their own.
 *
 * *Probes* send single requests at random times, and a latency counts from that time until the node
 * hands the reply to the card. *Neighbours* send the load beside them. Times are own_time().
 *
 * These orders are lines of text, and each is answered with a JSON object:
 *
 *     probe RATE KEYS TEMPLATE                        starts the probes, and a measurement
 *     load CONNECTIONS DEPTH RATE COUNT KEYS TEMPLATE   RATE pipelines a second; 0: a closed loop
 *     state                                           what has been measured so far
 *     stop                                            the same, and ends probes and load
 *
 * In a template, @n is a counter, @r a random number below KEYS, and @vN a value of N bytes.
 */
#pragma once
#include <stdint.h>
#include <stdio.h>

#define TAIL_NODE_IP   0x0a4d0002
#define TAIL_CLIENT_IP 0x0a4d0009

struct stack;

void clients_init(struct stack *stack);
/* Returns whether a request is to be sent at this time. */
bool clients_are_due(uint64_t now);
void clients_send_probes(uint64_t now, uint64_t now_us);
void clients_send_load(uint64_t now);
void clients_read_replies(void);
/* The node has handed a frame with payload for that port to the card. */
void clients_note_reply(uint16_t port, uint64_t now);
/* Writes the members of the answer. Returns whether a measurement has begun. */
bool clients_obey(const char *order, uint64_t now, FILE *answer);
