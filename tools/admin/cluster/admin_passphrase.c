/* See admin_passphrase.h. */
#include "tools/admin/cluster/admin_passphrase.h"

#include <stdio.h>

int admin_passphrase_read(struct admin *admin, const char *path, struct admin_passphrase *out)
{
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return admin_fail(admin, ADMIN_USAGE, "--passphrase-file", NULL, "%s cannot be read", path);
    if (fgets(out->text, sizeof(out->text), file) == NULL)
        out->text[0] = 0;
    (void)fclose(file);
    out->text[strcspn(out->text, "\r\n")] = 0;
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
