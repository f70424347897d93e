/* See console_reply.h. */
#include "meta/console/console_reply.h"

#include "base/text.h"
#include "net/json.h"

#define CODE_MIN 200u
#define CODE_MAX 599u

static const char *type_of(const char *wanted)
{
    static const char types[][32] = {
        "application/json",
        "text/csv; charset=utf-8",
        "text/plain; charset=utf-8",
    };
    struct bytes name = bytes_make(wanted, strcspn(wanted, ";"));

    for (size_t i = 0; i < ARRAY_COUNT(types); i++) {
        if (bytes_equal(name, bytes_make(types[i], strcspn(types[i], ";"))))
            return types[i];
    }
    return "application/octet-stream";
}

static void disposition_of(const char *filename, struct console_reply *out)
{
    static const char safe[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    char name[CONSOLE_REPLY_FILENAME_BYTES_MAX + 1];

    (void)text_copy(name, sizeof(name), bytes_from_text(filename));
    for (char *at = name + strspn(name, safe); *at != 0; at += strspn(at, safe))
        *at = '_';
    (void)text_format(
        out->disposition, sizeof(out->disposition), "attachment; filename=\"%s\"", name);
}

enum status console_reply_parse(struct bytes output, struct console_reply *out)
{
    size_t head_bytes = 0, limit_bytes = u64_min(output.size_bytes, CONSOLE_REPLY_HEAD_BYTES_MAX);
    char error[JSON_ERROR_BYTES];
    struct json_value *head;

    while (head_bytes < limit_bytes && output.base[head_bytes] != '\n')
        head_bytes++;
    if (head_bytes == limit_bytes)
        return STATUS_INVALID;
    TRY(json_parse(bytes_make(output.base, head_bytes), &head, error));
    uint64_t code = json_get_u64(head, "status", 0);
    const char *filename = json_get_text(head, "filename", NULL);
    bool is_valid = code >= CODE_MIN && code <= CODE_MAX;
    if (is_valid)
        *out = (struct console_reply){ .code = (unsigned)code,
            .type = type_of(json_get_text(head, "type", "")),
            .body = bytes_make(output.base + head_bytes + 1, output.size_bytes - head_bytes - 1) };
    if (is_valid && filename != NULL)
        disposition_of(filename, out);
    json_release(head);
    return is_valid ? STATUS_OK : STATUS_INVALID;
}
