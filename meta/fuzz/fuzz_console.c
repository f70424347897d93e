/* What the console reads from a child and from a request's headers: no input breaks an HTTP header,
 * only the console's own origin passes, and a token has one spelling and cannot be forged. */
#include <strings.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/console/console_access.h"
#include "meta/console/console_reply.h"
#include "meta/console/console_token.h"
#include "net/program/http_gzip.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void token_check(struct bytes text)
{
    const struct console_credential credential = { .secret = BYTES_LITERAL("secret") };
    const struct seal_key key = { { 1 } };
    char again[CONSOLE_TOKEN_TEXT_BYTES];
    struct console_token token;

    if (console_token_parse(text, &token) != STATUS_OK)
        return;
    console_token_format(&token, again);
    ASSERT(bytes_equal_text(text, again));
    ASSERT(!console_token_is_signed(&token, &key, &credential));
}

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
    token_check(in);
    if (size_bytes <= CONSOLE_TOKEN_TEXT_BYTES) { /* few mutations of a text are still hex */
        char hex[2 * CONSOLE_TOKEN_TEXT_BYTES + 1];

        text_hex(data, size_bytes, false, hex);
        token_check(bytes_from_text(hex));
    }
    return 0;
}
