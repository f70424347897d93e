/* The list `own_users` of an instance's row: the users that an operator has changed or deleted in
 * an instance that a mirror copies users into. After the first switch, the mirror may not write
 * these users. meta/state/fsm_user_mirror.c keeps the list, and the mirror reads it.
 *
 *   flags u8, then for each user: hash of its access key u64, secret u32, rights u32
 *
 * The two numbers are the version that the copy had before the operator's first change. If the
 * source's user has another version now, both sides have changed it. An empty list without flags
 * has no bytes. */
#pragma once

#include "net/proto/meta_rpc.h"

#define OWN_USERS_ENTRY_BYTES 16u
#define OWN_USERS_MAX         ((META_OWN_USERS_BYTES_MAX - 1) / OWN_USERS_ENTRY_BYTES)

enum own_users_flag {
    OWN_USERS_SWITCHED = 1, /* a topic that was copied from a TideMQ source has been switched */
    OWN_USERS_PARTIAL = 2,  /* a change may be missing from the list, so any user may be changed */
};

/* Hashes of all that a mirror copies. Zero: the user was no copy. */
struct own_users_version {
    uint32_t secret; /* of the times of its creation and its last rotation */
    uint32_t rights;
};

struct own_users_version own_users_version_of(const struct meta_user *user);
uint8_t own_users_flags(struct bytes list);
/* Returns true if the list has the user. */
bool own_users_find(struct bytes list, struct bytes access_key, struct own_users_version *out);

/* These three return the changed list, which lies in `memory`. */
struct bytes own_users_set_flags(
    struct bytes list, uint8_t flags, uint8_t memory[META_OWN_USERS_BYTES_MAX]);
/* A listed user keeps its version. A full list gets the flag OWN_USERS_PARTIAL instead. */
struct bytes own_users_add(struct bytes list, struct bytes access_key,
    struct own_users_version version, uint8_t memory[META_OWN_USERS_BYTES_MAX]);
struct bytes own_users_remove(
    struct bytes list, struct bytes access_key, uint8_t memory[META_OWN_USERS_BYTES_MAX]);
