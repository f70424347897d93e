/* The passphrase that encrypts the secrets of a backup or a restore point. The functions return an
 * enum admin_code. */
#pragma once

#include "tools/admin/admin.h"

#define ADMIN_PASSPHRASE_BYTES_MIN 12
#define ADMIN_PASSPHRASE_BYTES_MAX 1024

struct admin_passphrase {
    char text[ADMIN_PASSPHRASE_BYTES_MAX + 2];
    /* Versions before 0.22 kept a file's byte order mark, and their backups need this text. */
    char raw[ADMIN_PASSPHRASE_BYTES_MAX + 2];
};

/* Takes the first line of the file, which may be a pipe, in UTF-8 or UTF-16. */
int admin_passphrase_read(struct admin *admin, const char *path, struct admin_passphrase *out);
/* Refuses a new passphrase that is too short or too long. */
int admin_passphrase_check(struct admin *admin, const struct admin_passphrase *passphrase);
