/* What the console reads from a child and from a request's headers: no input breaks an HTTP header,
 * and only the console's own origin passes. */
#include <strings.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/console/console_access.h"
#include "meta/console/console_reply.h"
#include "net/program/http_gzip.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct bytes in = bytes_make(data, size_bytes);
    struct console_reply reply;
    char origin[256];

    if (console_reply_parse(in, &reply) == STATUS_OK) {
        ASSERT(text_is_printable_ascii(bytes_from_text(reply.disposition)));
        ASSERT(reply.body.base + reply.body.size_bytes == data + size_bytes);
    }
    (void)text_copy(origin, sizeof(origin), in);
    if (console_access_is_own_origin(origin, NULL, "localhost:9702", false))
        ASSERT(strcasecmp(origin, "http://localhost:9702") == 0);
    if (http_gzip_is_accepted(in))
        ASSERT(size_bytes >= strlen("gzip"));
    return 0;
}
