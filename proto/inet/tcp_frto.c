/* proto/inet/tcp_frto.c - F-RTO (RFC 5682): the next ACKs tell whether a timeout was needed.
 *
 *     timeout: the first segment is sent again
 *         ACK of just that              --> two new segments are sent
 *             ACK of what was not sent again --> the timeout was too early: undone
 *             anything else                  --> lost: everything is sent again
 *         anything else                 --> lost: everything is sent again
 *
 * Only for peers that have neither timestamps (RFC 3522 tells sooner) nor SACK (RFC 2883, 8985).
 */
#include "proto/inet/tcp_internal.h"

#define FRTO_SEGMENTS 2u /* new ones that ask */
#define LOST_SEGMENTS 3u /* RFC 5682 2.1 step 3a */

static void
end_doubt(struct tcp *t)
{
	t->marks &= (uint16_t)~TCP_MARK_FRTO;
}

static void
was_needed(struct tcp *t, uint32_t segments)
{
	end_doubt(t);
	t->send_at = t->snd_una;
	t->cc.cwnd = segments * t->snd_mss;
}

void
tcp_frto_give_up(struct tcp *t)
{
	was_needed(t, FRTO_SEGMENTS);
}

void
tcp_frto_on_ack(struct tcp *t, bool advanced, bool duplicate)
{
	if (t->frto_new) { /* step 3 */
		if (advanced) {
			end_doubt(t);
			tcp_backoff_lower(t, 0);
			cc_undo(&t->cc);
		} else if (duplicate) {
			was_needed(t, LOST_SEGMENTS);
		}
		return;
	}
	bool just_that = t->send_at == t->snd_una && seq_lt(t->snd_una, t->cc.recover);
	if (!advanced && !duplicate)
		return;
	if (!advanced || !just_that) {
		end_doubt(t); /* step 2a */
		return;
	}
	t->frto_new = true; /* step 2b */
	t->send_at = t->snd_nxt;
	t->cc.cwnd = t->snd_nxt - t->snd_una + FRTO_SEGMENTS * t->snd_mss;
}
