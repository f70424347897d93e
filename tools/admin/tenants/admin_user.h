/* The operations on users. A result has the secret key only once, when the key is drawn. */
#pragma once

#include "net/proto/access_rule.h"
#include "tools/admin/admin_kind.h"

extern const struct admin_kind admin_user_kind;
/* These ignore --secret-file and --save, which name files. tidectl adds them with the two functions
 * below. */
extern const struct admin_command admin_user_create, admin_user_list, admin_user_show,
    admin_user_update, admin_user_rotate, admin_user_delete;

struct admin_user_change {
    struct meta_command command;
    struct networks networks; /* the command borrows them */
    char what[NAME_BYTES_MAX + 16];
    bool ends_old_secret; /* which an earlier rotation has kept */
};

#define ADMIN_USER_SECRET_BYTES_MIN 8u

/* Returns true if a user may have this secret key. */
bool admin_user_is_secret(struct bytes text);
/* Checks the arguments of the running command, and changes nothing yet. */
int admin_user_prepare(
    struct admin *admin, const struct admin_args *args, struct admin_user_change *out);
/* Completes a create or a rotate with this secret key, or with a new one if `secret` is NULL. */
int admin_user_set_secret(struct admin *admin, const struct admin_user_change *change,
    const char *secret, struct json_value **out);
