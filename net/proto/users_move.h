/* The rule of USERS_MOVE that the metadata service and tidectl share. */
#pragma once

#include "net/proto/meta_rpc.h"

/* Returns true if the user stays in its instance. The rules of `anonymous` restrict the clients of
 * an insecure node. Those clients always use the instance `default`, so a move would change their
 * rights. */
static inline bool users_move_leaves(const struct meta_user *user)
{
    return bytes_equal_text(user->access_key, "anonymous");
}
