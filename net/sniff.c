/* What the first bytes of a connection want, by a table of beginnings. Never more than 16 bytes are
 * needed. Beginnings that share a prefix ("P" of PRI, PROXY, PUT) are told apart by what follows. */
#include "net/sniff.h"

#define REMOTING_FRAME_BYTES_MIN 25u /* header length, then the smallest binary header (21) */

struct sniff_beginning {
    const char *text;
    size_t size_bytes;
    enum sniff_result result;
};

#define BEGINNING(text) text, sizeof(text) - 1

static const struct sniff_beginning beginnings[] = {
    { BEGINNING("\x16\x03"), SNIFF_TLS },
    { BEGINNING("PRI * HTTP/2.0"), SNIFF_HTTP2 },
    { BEGINNING("PROXY "), SNIFF_PROXY },
    { BEGINNING("\r\n\r\n\0\r\nQUIT\n"), SNIFF_PROXY },
    { BEGINNING("GET "), SNIFF_HTTP1 },
    { BEGINNING("HEAD "), SNIFF_HTTP1 },
    { BEGINNING("POST "), SNIFF_HTTP1 },
    { BEGINNING("PUT "), SNIFF_HTTP1 },
    { BEGINNING("DELETE "), SNIFF_HTTP1 },
    { BEGINNING("OPTIONS "), SNIFF_HTTP1 },
    { BEGINNING("CONNECT "), SNIFF_HTTP1 },
    { BEGINNING("TRACE "), SNIFF_HTTP1 },
    { BEGINNING("PATCH "), SNIFF_HTTP1 },
};

/* A big-endian length below 16 MiB. */
static enum sniff_result sniff_remoting(struct bytes first)
{
    if (first.size_bytes < 4)
        return SNIFF_MORE;
    uint32_t frame_bytes =
        (uint32_t)first.base[1] << 16 | (uint32_t)first.base[2] << 8 | (uint32_t)first.base[3];
    return frame_bytes >= REMOTING_FRAME_BYTES_MIN ? SNIFF_REMOTING : SNIFF_UNKNOWN;
}

enum sniff_result sniff_bytes(struct bytes first)
{
    enum sniff_result result = SNIFF_UNKNOWN;

    if (first.size_bytes == 0)
        return SNIFF_MORE;
    if (first.base[0] == 0)
        return sniff_remoting(first);
    for (size_t i = 0; i < ARRAY_COUNT(beginnings); i++) {
        const struct sniff_beginning *beginning = &beginnings[i];
        size_t common = (size_t)u64_min(first.size_bytes, beginning->size_bytes);

        if (memcmp(first.base, beginning->text, common) != 0)
            continue;
        if (common == beginning->size_bytes)
            return beginning->result;
        result = SNIFF_MORE;
    }
    return result;
}
