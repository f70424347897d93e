/* gzip for HTTP responses. A large page is compressed in steps, so as not to hold the loop. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"

#define HTTP_GZIP_STEP_BYTES (64u << 10) /* of the text */

struct http_gzip;

/* Returns true if the value of an Accept-Encoding header names gzip with a weight above 0. */
bool http_gzip_is_accepted(struct bytes header);

/* `text` is borrowed until the end. Returns NULL if the library has no memory. */
struct http_gzip *http_gzip_begin(struct mem *mem, struct bytes text);
/* Returns true when all is compressed. */
bool http_gzip_step(struct http_gzip *gzip);
/* Frees `gzip`, complete or not. The caller frees *out. */
void http_gzip_end(struct http_gzip *gzip, char **out, size_t *out_bytes);
