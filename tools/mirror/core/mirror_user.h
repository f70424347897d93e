/* Decides what a mirror does about one access key. The run and `status --verify` share it.
 *
 * Before the first switch, the source decides. After it, a user that an operator has changed,
 * deleted or created at the target stays as it is. If the source has changed that user too, the
 * difference is a gap until an operator makes both sides equal. A deletion at the source is no
 * exception, because applications may depend on the changed user. */
#pragma once

#include "net/proto/own_users.h"

enum mirror_user_verdict {
    MIRROR_USER_FINE, /* equal, or only the target has changed it */
    /* The mirror acts. */
    MIRROR_USER_DELETE,
    MIRROR_USER_COPY_ALL,
    MIRROR_USER_COPY_RIGHTS,
    /* These are gaps. */
    MIRROR_USER_TAKEN,       /* by a user that is no copy, before the first switch */
    MIRROR_USER_NOT_DELETED, /* this and the rest: both sides have changed it */
    MIRROR_USER_NOT_CREATED,
    MIRROR_USER_OTHER_SECRET,
    MIRROR_USER_OTHER_RIGHTS,
};

struct mirror_user_target {
    uint64_t mark;          /* the mirror_source of the copies */
    struct bytes own_users; /* of its instance */
    bool has_switched_topic;
};

/* Returns true if the target does not know which users were changed after the first switch. */
bool mirror_user_is_unrecorded(const struct mirror_user_target *target);
/* `there` is the source's user and `here` the target's. `has_same_secret` is true if both secrets
 * were read and are equal, which matters only after the verdict MIRROR_USER_OTHER_SECRET.
 * Precondition: at most one of the users is NULL. */
enum mirror_user_verdict mirror_user_judge(const struct mirror_user_target *target,
    const struct meta_user *there, const struct meta_user *here, bool has_same_secret);
