/* app/db/cmd/admin/memory_doctor.h - the text of MEMORY DOCTOR: a line for each part of the memory
 * that is unusually large, with its remedy. */
#pragma once

#define MEMORY_DOCTOR_TEXT_MAX 4096 /* all findings fit */

struct server;
struct text;

/* Call it inside a barrier. */
void memory_doctor_write(struct server *server, struct text *t);
