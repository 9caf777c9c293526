/* app/node/loop/capture_request.h - the telemetry command of pollis-capture.
 *
 *     /pollis/capture,SOCKET SECONDS SNAP-LENGTH FILTER
 *
 * The tool listens at SOCKET in EAL's runtime folder, because the service may write almost nowhere
 * else. The node connects, streams the frames (app/net/port/capture.h), and answers at the end.
 */
#pragma once

struct port;
struct rte_tel_data;

/* Returns when the capture has ended. The answer has "missed", or "error". params may be NULL. */
void capture_request_run(struct port *port, const char *params, struct rte_tel_data *out);
