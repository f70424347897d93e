/* See mirror_user.h. */
#include "tools/mirror/core/mirror_user.h"

#include "base/assert.h"

/* A switched topic without the flag was switched in an earlier format. */
bool mirror_user_is_unrecorded(const struct mirror_user_target *target)
{
    uint8_t flags = own_users_flags(target->own_users);

    return (flags & OWN_USERS_SWITCHED) != 0 ? (flags & OWN_USERS_PARTIAL) != 0
                                             : target->has_switched_topic;
}

static bool has_same_times(const struct meta_user *a, const struct meta_user *b)
{
    return a->created_ms == b->created_ms && a->rotated_ms == b->rotated_ms;
}

static bool has_same_rights(const struct meta_user *a, const struct meta_user *b)
{
    return bytes_equal(a->networks, b->networks) && bytes_equal(a->rules, b->rules) &&
           a->enabled == b->enabled && a->is_admin == b->is_admin &&
           a->is_restricted == b->is_restricted && a->role == b->role &&
           a->old_until_ms == b->old_until_ms;
}

/* `base` is the version that was copied last, or zero if it is not known. */
static enum mirror_user_verdict judge_own(struct own_users_version base,
    const struct meta_user *there, const struct meta_user *here, bool has_same_secret)
{
    const struct own_users_version now = own_users_version_of(there);

    if (here == NULL)
        return now.secret == base.secret && now.rights == base.rights ? MIRROR_USER_FINE
                                                                      : MIRROR_USER_NOT_CREATED;
    if (now.secret != base.secret && !has_same_secret)
        return MIRROR_USER_OTHER_SECRET;
    return now.rights != base.rights && !has_same_rights(there, here) ? MIRROR_USER_OTHER_RIGHTS
                                                                      : MIRROR_USER_FINE;
}

enum mirror_user_verdict mirror_user_judge(const struct mirror_user_target *target,
    const struct meta_user *there, const struct meta_user *here, bool has_same_secret)
{
    ASSERT(there != NULL || here != NULL);
    ASSERT(target->mark != 0);
    struct own_users_version base = { 0 };
    bool is_listed =
        own_users_find(target->own_users, (there != NULL ? there : here)->access_key, &base);
    bool is_copy = here != NULL && here->mirror_source == target->mark;
    bool is_taken = here != NULL && !is_copy;
    bool has_switched = (own_users_flags(target->own_users) & OWN_USERS_SWITCHED) != 0;
    bool is_own = mirror_user_is_unrecorded(target) || (has_switched && (is_listed || is_taken));

    if (there == NULL)
        return !is_copy ? MIRROR_USER_FINE : is_own ? MIRROR_USER_NOT_DELETED : MIRROR_USER_DELETE;
    if (is_own)
        return judge_own(base, there, here,
            has_same_secret || (is_copy && !is_listed && has_same_times(there, here)));
    if (is_taken)
        return MIRROR_USER_TAKEN;
    /* A user whose stored secret is damaged appears as not enabled. */
    if (here == NULL || is_listed || !has_same_times(there, here) ||
        (there->enabled && !here->enabled))
        return MIRROR_USER_COPY_ALL;
    return has_same_rights(there, here) ? MIRROR_USER_FINE : MIRROR_USER_COPY_RIGHTS;
}
