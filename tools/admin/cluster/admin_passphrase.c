/* See admin_passphrase.h. */
#include "tools/admin/cluster/admin_passphrase.h"

#include <stdio.h>

#include "base/text.h"

#define FILE_BYTES (4 * ADMIN_PASSPHRASE_BYTES_MAX)

static void take_line(char *out, size_t out_bytes, const char *text)
{
    (void)text_copy(out, out_bytes, bytes_make(text, strcspn(text, "\r\n")));
}

int admin_passphrase_read(struct admin *admin, const char *path, struct admin_passphrase *out)
{
    char bytes[FILE_BYTES + 1] = "", decoded[TEXT_DECODED_BYTES(FILE_BYTES)];
    size_t size_bytes = 0, decoded_bytes = sizeof(decoded);
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return admin_fail(admin, ADMIN_USAGE, "--passphrase-file", NULL, "%s cannot be read", path);
    /* The writer of a pipe may keep it open after the line. */
    for (int c = 0; c != '\n' && size_bytes < FILE_BYTES && (c = fgetc(file)) != EOF;)
        bytes[size_bytes++] = (char)c;
    (void)fclose(file);
    size_bytes += memcmp(bytes, "\xFF\xFE", 2) == 0 && size_bytes % 2 == 1; /* of its line end */
    bool is_text = text_decode(bytes_make(bytes, size_bytes), decoded, &decoded_bytes) == STATUS_OK;
    take_line(out->raw, sizeof(out->raw), bytes);
    take_line(out->text, sizeof(out->text), is_text ? decoded : bytes);
    explicit_bzero(bytes, sizeof(bytes));
    explicit_bzero(decoded, sizeof(decoded));
    return ADMIN_DONE;
}

int admin_passphrase_check(struct admin *admin, const struct admin_passphrase *passphrase)
{
    size_t size_bytes = strlen(passphrase->text);

    if (size_bytes >= ADMIN_PASSPHRASE_BYTES_MIN && size_bytes <= ADMIN_PASSPHRASE_BYTES_MAX)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_USAGE, "passphrase", NULL,
        "the passphrase must have %d to %d characters", ADMIN_PASSPHRASE_BYTES_MIN,
        ADMIN_PASSPHRASE_BYTES_MAX);
}
