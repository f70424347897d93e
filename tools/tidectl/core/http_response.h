/* Core: reads the response to an HTTP/1.1 request that said `Connection: close`. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define HTTP_RESPONSE_STATUS_BYTES (sizeof("HTTP/1.1 200") - 1)

/* It needs only the first HTTP_RESPONSE_STATUS_BYTES. INVALID: this is no response of HTTP/1.1. */
MUST_USE enum status http_response_status(struct bytes response, uint64_t *out);
/* `response` is all that came before the connection closed. Chunks are joined in place, and the
 * result borrows from it. INVALID: the head or a chunk is malformed or cut off. */
MUST_USE enum status http_response_body(uint8_t *response, size_t size_bytes, struct bytes *out);
