/* Follows the users that have an old secret beside their current one. It tells the metadata service
 * when this node has last accepted such a secret, and ends its open calls when its time is over. */
#pragma once

#include "compute/broker/access.h"
#include "net/rpc/meta_client.h"

/* All is borrowed. */
struct old_secrets_options {
    struct env *env;
    struct cluster_view *view;
    struct access *access;
    struct meta_client *meta;
    void (*on_ended)(struct user_id user, void *context);
    void *context;
};

struct old_secrets *old_secrets_create(const struct old_secrets_options *options);
/* Must be called whenever a user is new or changed. */
void old_secrets_on_user(struct old_secrets *self, struct user_id user);
/* Sends the last uses. `meta` may be closed afterwards. */
void old_secrets_stop(struct old_secrets *self);
void old_secrets_destroy(struct old_secrets *self);
