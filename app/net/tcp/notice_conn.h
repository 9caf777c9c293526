/* app/net/tcp/notice_conn.h - the notice of a crash as the only bytes of a connection to the bus
 * port: a mark, and the notice. No frame of the bus and no TLS handshake begins with that mark. The
 * notice is signed and has no secret, so it needs no TLS.
 */
#pragma once
#include "app/net/tcp/stack.h"

#define NOTICE_MARK     "PollisCN"
#define NOTICE_MARK_LEN (sizeof(NOTICE_MARK) - 1)
#define NOTICE_CONN_LEN (NOTICE_MARK_LEN + STACK_NOTICE_LEN)

/* If the unread bytes are such a notice, this consumes them, keeps the notice for
 * stack_take_notice(), and returns true. The caller then ends the connection. */
bool stack_read_notice(struct stack *stack, struct conn *conn);
