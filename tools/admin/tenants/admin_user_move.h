/* `user move`: gives all users of an instance to another one, into which a mirror has copied the
 * topics. It has two steps, so that a front end can ask for a confirmation between them. */
#pragma once

#include "tools/admin/admin_kind.h"

struct admin_user_move {
    const char *source, *target; /* in, borrowed: the names of the instances */
    bool is_forced;              /* in: the target need not be a switched copy of the source */
    uint32_t user_count;         /* out */

    /* private */
    struct meta_command command;
};

/* Checks the move against meta->view, and changes nothing. */
int admin_user_move_prepare(struct admin_meta *meta, struct admin_user_move *move);
/* Completes a prepared move. A dry run sends nothing. */
int admin_user_move_run(
    struct admin_meta *meta, const struct admin_user_move *move, struct json_value **out);
