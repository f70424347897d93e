/* A consumer group as a gateway tells it to its clients: lag, members, and a reset
 * (net/proto/group.h). Any node can be asked. Each `done` comes once, never inside submit, and is
 * the last touch; what is `out` is valid until it returns. Who submits keeps the node from being
 * destroyed until then. */
#pragma once

#include "compute/router/ask_all.h"
#include "net/proto/group.h"
#include "net/rpc/rpc_server.h"

/* All pointers are borrowed. */
struct group_admin {
    struct env *env;
    const struct compute_self *self;
    struct cluster_view *view;
    struct forwarder *forwarder;
    struct asker *asker;
    struct session_table *sessions;
};

struct group_admin_lag {
    struct instance_id instance;              /* in */
    struct group_id group;                    /* in */
    uint64_t until_ns;                        /* in */
    void (*done)(struct group_admin_lag *op); /* in */
    void *context;                            /* in */
    enum status status;                       /* out: as ask_all_status() */
    struct group_lag lag;                     /* out, with OK */

    struct ask_all ask; /* for ask_all_cancel() */
    struct group_admin *admin;
};
void group_admin_lag_submit(struct group_admin *admin, struct group_admin_lag *op);

/* It goes into the audit as the order of `user`. */
struct group_admin_reset {
    const struct view_group *group;             /* in: read in submit only */
    const struct view_topic *topic;             /* in: the same; of the group's instance */
    const char *user;                           /* in: the same; the access key of who wants it */
    enum group_to to;                           /* in */
    uint64_t time_ms;                           /* in, with GROUP_TO_TIME */
    bool is_plan;                               /* in: the shards only say what they would do */
    uint64_t until_ns;                          /* in */
    void (*done)(struct group_admin_reset *op); /* in */
    void *context;                              /* in */
    enum status status; /* out: as ask_all_status(); unless OK, some shards may have done it */

    struct ask_all ask; /* for ask_all_cancel() and group_moves_collect() */
    uint8_t request[GROUP_RESET_HEAD_BYTES + GROUP_TOPIC_BYTES_MAX];
    char access_key[NAME_BYTES_MAX + 1], subject[NAME_BYTES_MAX + 1], detail[ASK_DETAIL_BYTES_MAX];
};
void group_admin_reset_submit(struct group_admin *admin, struct group_admin_reset *op);

/* Of all compute nodes that clients can reach. It takes two seconds at most. */
struct group_admin_members {
    struct instance_id instance;                  /* in */
    struct group_id group;                        /* in */
    void (*done)(struct group_admin_members *op); /* in */
    void *context;                                /* in */
    struct arena *keep_in; /* in, or NULL: gets the memory of `members`, which then outlive done */
    struct group_members members; /* out */
    uint32_t silent_count;        /* out: nodes that did not answer */

    /* private */
    struct group_admin *admin;
    struct arena arena;
    struct env_req req;
    uint32_t open_count;
};
void group_admin_members_submit(struct group_admin *admin, struct group_admin_members *op);

/* GROUP_MEMBERS, for operators and for other compute nodes. */
void group_admin_serve(struct group_admin *admin, struct rpc_server *server);
