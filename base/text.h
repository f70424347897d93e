/* Numbers and small texts, bounded. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

/* Decimal, the whole slice, no sign, no spaces. */
MUST_USE enum status text_parse_u64(struct bytes text, uint64_t *out);
/* Lower- or upper-case hex of `size_bytes` bytes; `out` has 2 * size_bytes + 1. */
void text_hex(const void *base, size_t size_bytes, bool upper, char *out);
MUST_USE enum status text_parse_hex(struct bytes text, void *out, size_t out_bytes); /* exact */
/* Like snprintf, and says whether it fitted: the result is always terminated. */
bool text_format(char *out, size_t out_bytes, const char *format, ...) PRINTF_LIKE(3, 4);
bool text_copy(char *out, size_t out_bytes, struct bytes text); /* false: cut off */
bool text_is_utf8(struct bytes text);
/* Ignores the case of ASCII letters. */
bool text_equal_any_case(struct bytes text, const char *other);
/* All from a space to a tilde. Nearly all text is, so slower checks ask this first. */
bool text_is_printable_ascii(struct bytes text);
/* Bytes of the character that `text` begins with; 0 if it is empty or begins with none. */
size_t text_utf8_size(struct bytes text);
/* A file as editors save it, as UTF-8 with '\n' between its lines: a byte-order mark, UTF-16 and
 * UTF-32 with and without one, CRLF and CR, the Ctrl-Z of DOS. Bytes of a code page stay as they
 * are: whoever reads the value can name the line. INVALID: there is a NUL in it, or half a
 * character. `out` has TEXT_DECODED_BYTES(in.size_bytes) and is terminated. */
#define TEXT_DECODED_BYTES(size_bytes) ((size_bytes) / 2 * 3 + 2)
MUST_USE enum status text_decode(struct bytes in, char *out, size_t *out_bytes);
/* Without blanks at both ends, those of web pages and word processors included. */
struct bytes text_trim(struct bytes text);
/* RFC 3339 in UTC with milliseconds; `out` has TEXT_TIME_BYTES. */
#define TEXT_TIME_BYTES 32
void text_time(uint64_t wall_ms, char *out);
/* "host:port", "[v6]:port"; host without brackets. INVALID otherwise. */
MUST_USE enum status text_parse_address(
    struct bytes text, char *host, size_t host_bytes, uint16_t *port);
/* Base64 in its URL form without padding. The text is NUL-terminated; TOO_LARGE if it does not fit.
 * *out_bytes: capacity in, used out. INVALID also for a form that encoding would not give. */
MUST_USE enum status text_base64_url(struct bytes in, char *out, size_t out_bytes);
MUST_USE enum status text_parse_base64_url(struct bytes in, uint8_t *out, size_t *out_bytes);
/* 16 bytes as 32 hex digits. */
#define TEXT_UUID_BYTES 33
