/* The operations on users. A result has the secret key only once, when the key is drawn. */
#pragma once

#include "tools/admin/admin_kind.h"

extern const struct admin_kind admin_user_kind;
/* These ignore --secret-file and --save, which name files. tidectl adds them with the two functions
 * below. */
extern const struct admin_command admin_user_create, admin_user_list, admin_user_update,
    admin_user_rotate, admin_user_delete;

/* Checks the arguments of the running create or rotate, and changes nothing. */
int admin_user_check(struct admin *admin, const struct admin_args *args);
/* Runs that operation with this secret key, or with a new one if `secret` is NULL. */
int admin_user_set_secret(struct admin *admin, const struct admin_args *args, const char *secret,
    struct json_value **out);
