/* Core: what is said to those who speak something else on the public port, in their own words. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define PORT_REFUSE_BYTES_MAX 1024
#define PORT_REFUSE_FRAME_BYTES_MAX (64u << 10) /* of a classic request's header */

/* Plain HTTP/1.1. */
struct bytes port_refuse_http(void);
/* The answer to a classic remoting request, by its first frame: AGAIN until its header is whole;
 * INVALID if it is no frame, or wants no answer (one-way). `out` has PORT_REFUSE_BYTES_MAX. */
MUST_USE enum status port_refuse_remoting(struct bytes first, char *out, size_t *out_bytes);
