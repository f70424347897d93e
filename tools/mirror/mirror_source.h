/* The cluster that a mirror copies from: Apache RocketMQ, or another TideMQ cluster. The rest of
 * the mirror sees a source only through this interface. A source is only read, never changed.
 *
 * Reads of messages are asynchronous. The other functions run the loop until they are done, and
 * reads continue meanwhile. No function prints anything: a failure is described in a problem. */
#pragma once

#include "net/proto/delay_levels.h"
#include "net/proto/mirror.h"
#include "tools/admin/admin_meta.h"

#define MIRROR_TEXT_BYTES 384
#define MIRROR_NS_PER_MS  UINT64_C(1000000)

/* What went wrong, and what the operator can do about it. Unlike the session's one error, a problem
 * is small and has no subject, because each read, topic and group can have its own. */
struct mirror_problem {
    enum admin_code code; /* ADMIN_UNREACHABLE is the only one that a running mirror retries */
    char why[MIRROR_TEXT_BYTES];
    char hint[MIRROR_TEXT_BYTES];
    bool is_of_target; /* a call of the source's code has failed at the target */
};

/* ---- the catalog: what the source has -------------------------------------------------------- */

enum mirror_kind {
    MIRROR_TOPIC,
    MIRROR_DEAD,  /* a group's dead letters */
    MIRROR_RETRY, /* a group's retries; a group can have several such topics at the source */
};

struct mirror_queue {
    struct bytes broker; /* its broker's name; empty at a TideMQ source */
    uint32_t id;         /* at that broker */
    /* For struct mirror_lane. It is unique among all queues of a group's retries. If the source can
     * tell, the queues of a topic that was created again have new keys. */
    uint64_t key;

    /* These are set by look(). */
    bool is_seen; /* false: its broker did not answer, and the rest is from an earlier look */
    uint64_t min_offset, max_offset;
    uint64_t last_time_ms; /* the store time of its newest message; 0: not known */
    /* So many dead letters of a TideMQ source are handled, from that offset on. */
    uint64_t handled_count, handled_from;
};

struct mirror_topic {
    struct bytes name; /* at the source */
    enum mirror_kind kind;
    struct bytes group;         /* of DEAD and RETRY */
    struct meta_topic settings; /* of TOPIC: its type, permission, caps and write queues */
    /* Sorted by broker and id. Queue i of a TOPIC becomes queue i here. */
    struct mirror_queue *queues;
    uint32_t queue_count;
    /* Set by look() of a TideMQ source: how long its oldest waiting timer has been due, or 0. */
    uint64_t overdue_ms;
    uint64_t message_bytes; /* an estimate of one message's size, set by survey(); 0: not known */
};

/* A LITE topic of a TideMQ source. Only its row is copied. */
struct mirror_lite {
    struct bytes name;
    struct meta_topic settings;
    bool has_messages; /* false also if the source's format is too old to tell */
};

/* The first offset of a queue that a group has not consumed. */
struct mirror_commit {
    uint32_t topic, queue; /* indexes in the catalog */
    uint64_t offset;
    bool is_spared; /* that message has left its queue, and only this group can still get it */
};

struct mirror_group {
    struct bytes name;
    struct meta_group settings; /* for its row here */

    /* These are set by look_groups(). */
    bool is_seen; /* false: a broker did not answer, so commits or members may be missing */
    struct mirror_commit *commits;
    uint32_t commit_count;
    uint32_t member_count; /* consumers that are connected to the source */
    /* Topics that it consumes at the source but that are not in the catalog, as "a, b". */
    struct bytes other_topics;
};

/* A queue of a TideMQ source that only one group reads. It holds copies of messages: resent dead
 * letters, and retries that were moved for a gRPC consumer (net/proto/mirror_retries.h). */
struct mirror_copies {
    uint64_t key; /* a hash of the next three, which are the source's */
    struct topic_id topic;
    uint32_t queue, shard;
    uint32_t topic_index, group; /* indexes in the catalog */
    uint64_t min_offset, max_offset;
    uint64_t commit; /* MIRROR_NO_OFFSET: the group had no position */

    struct mirror_lane lane; /* set by the run; its topic id is 0 if the queue is not copied */
    uint64_t next;           /* set by copy_copies(): the lane's cursor, or MIRROR_NO_OFFSET */
};

/* Returns true if the queue is known to be copied up to `end`. */
static inline bool mirror_copies_reach(const struct mirror_copies *queue, uint64_t end)
{
    return end == 0 || (queue->next != MIRROR_NO_OFFSET && queue->next >= end);
}

/* A queue of a TideMQ source that has handled dead letters (net/proto/handled.h). */
struct mirror_letters {
    const struct mirror_queue *queue;
    struct group_id group; /* at the source */
    struct mirror_lane lane;
    bool is_ready; /* the target has all resent copies of that group that the last look has seen */
};

struct mirror_client {
    bool is_producer;
    struct bytes group, id, address, language, version;
};

/* Something that cannot be carried over. */
struct mirror_note {
    const char *code;     /* for scripts, such as "broadcast_offsets" */
    struct bytes subject; /* "group billing" */
    struct bytes text;    /* whole sentences: what is not copied, and what to do */
};

/* It has the selected topics, the groups that consume them, and the dead letters and retries of
 * those groups. If all topics are selected it has all groups. It has nothing that the source made
 * for itself. Everything lives in its arena, and repeated looks do not make the arena grow. */
struct mirror_catalog {
    struct arena arena;
    /* What identifies the source even when its address changes: "rocketmq DefaultCluster", or
     * "tidemq UUID/INSTANCE". It is stored in the rows of the mirrored topics. */
    struct bytes identity;
    struct bytes version; /* for people, such as "Apache RocketMQ 5.5.1" */
    /* Brokers that are registered but did not answer, as "a, b". The catalog may lack their part. */
    struct bytes silent_brokers;
    struct bytes *brokers; /* the names of all that are registered; a TideMQ source has none */
    uint32_t broker_count;
    /* The settings that become those of the instance. Empty or 0: the source's is not known, or
     * cannot be carried over. */
    char delay_levels[DELAY_LEVELS_TEXT_BYTES]; /* as delay_levels_format() writes them, with ',' */
    uint32_t max_pull_messages;
    struct mirror_topic *topics; /* by name */
    struct mirror_group *groups; /* by name */
    uint32_t topic_count, group_count;

    /* Only a TideMQ source has these. */
    struct meta_instance instance;   /* its name, and the stored settings that a standby copies */
    struct mirror_lite *lites;       /* the selected ones */
    struct meta_group *other_groups; /* those that the selection leaves out */
    uint32_t lite_count, other_group_count;
    uint32_t shard_count;

    /* These are set by look() and look_groups() of a TideMQ source. */
    bool can_read_copies;         /* its format allows that */
    struct mirror_copies *copies; /* by key */
    uint32_t copies_count, copies_capacity;
    /* The source has a shard, a topic, a queue or a group that may be newer than the catalog. */
    bool is_outdated;
    /* The metadata service has not confirmed that the last look has asked all shards. */
    bool may_lack_shards;
    uint64_t known_ids[2]; /* 1 + the highest topic id and group id seen before it */

    /* These are set by survey(). */
    struct mirror_client *clients;
    struct mirror_note *notes;
    uint32_t client_count, note_count;
};

/* Returns the queue of copies with that key, or NULL. */
struct mirror_copies *mirror_copies_find(const struct mirror_catalog *catalog, uint64_t key);

struct mirror_selection {
    bool (*has)(const void *context, struct bytes topic); /* NULL: all topics */
    const void *context;
};

/* ---- reading messages ------------------------------------------------------------------------ */

/* Reads consecutive messages of one queue from `offset` on. The source fetches as much as it can
 * within the limits, if need be with several requests at once, and ends the read as soon as it has
 * what was there. A queue has one read at a time. Thousands of reads may be waiting. */
struct mirror_read {
    /* in; the source copies what it needs, so the catalog may be replaced during the read */
    const struct mirror_topic *topic;
    uint32_t queue; /* its index there */
    uint64_t offset;
    uint32_t bytes_max;   /* about; at least one message is read */
    uint32_t message_max; /* at least 1 */
    /* If nothing is there, wait so long for a message. A read that has waited may end with few
     * messages or none, and only a higher max_offset, so that waiting reads take little memory. */
    uint32_t wait_ms;
    void (*done)(struct mirror_read *read); /* never called from inside read() */
    void *context;

    /* out. OK: any number of messages. NOT_FOUND: `offset` is outside [min_offset, max_offset].
     * TOO_LARGE or CORRUPT: the message at `offset` cannot be stored here. Else see `problem`. */
    enum status status;
    const struct mirror_problem
        *problem;                    /* of all but OK and NOT_FOUND; valid until done returns */
    uint64_t min_offset, max_offset; /* of the queue; valid with OK and NOT_FOUND */
    /* Valid until done returns. Each has its source offset and store time, and is ready to be
     * stored as it is: a delayed or transactional message has become visible, and stays so. A retry
     * or dead letter names its first topic in origin_topic. */
    const struct record_message *messages;
    uint32_t message_count;

    void *work; /* private to the source */
};

/* ---- the source ------------------------------------------------------------------------------ */

/* A mirrored topic, or the retries of a group, for the parts that only a TideMQ source has. */
struct mirror_pair {
    const struct mirror_topic *source;
    const struct meta_topic *target; /* of a topic, else NULL */
    const struct meta_group *group;  /* of retries, else NULL */
};

/* One comparison of the users of a TideMQ source with those of the target. */
struct mirror_users_step {
    /* in */
    bool is_read_only; /* nothing is copied, and each user that would be is told as a gap */
    bool is_plan;      /* with is_read_only: reads no secret, and tells only of taken keys */
    /* Called in each step for each user that is a gap. It must not run the loop. */
    void (*tell)(void *context, struct bytes access_key, const struct mirror_problem *problem);
    void *context;

    /* out */
    bool is_complete;       /* false: a view was missing, so not all users were compared */
    bool has_more;          /* some users wait for the next step, and have not been told */
    bool has_target_failed; /* the problem of a failed step is the target's */
};

struct mirror_source;

/* Functions that return bool fill in `problem` when they return false. */
struct mirror_source_ops {
    /* The caller deinitializes out->arena, also after a failure. */
    bool (*catalog)(struct mirror_source *source, const struct mirror_selection *selection,
        struct mirror_catalog *out, struct mirror_problem *problem);
    /* Refreshes the bounds of all queues. It fails only if no broker answers, or one refuses. */
    bool (*look)(struct mirror_source *source, struct mirror_catalog *catalog,
        struct mirror_problem *problem);
    /* Refreshes the commits and members of all groups. A running mirror calls it every second. */
    bool (*look_groups)(struct mirror_source *source, struct mirror_catalog *catalog,
        struct mirror_problem *problem);
    /* For `plan` and `switch`, after look(): clients, sizes, and what cannot be carried over. */
    bool (*survey)(struct mirror_source *source, struct mirror_catalog *catalog,
        struct mirror_problem *problem);
    void (*read)(struct mirror_source *source, struct mirror_read *read);
    /* Drops the read; its done() is not called. */
    void (*cancel)(struct mirror_source *source, struct mirror_read *read);
    /* Copies a bounded step of the waiting delayed messages. A running mirror calls it in each
     * round, and again at once while *has_more is set. NULL at an Apache source. */
    bool (*copy_extras)(struct mirror_source *source, struct admin_meta *target,
        const struct mirror_pair *pairs, uint32_t pair_count, bool *has_more,
        struct mirror_problem *problem);
    /* Returns a time, as mirror_copy_now_ms() does, or 0. Each timer that the topic had then has
     * been copied, or has ended at the source by now. NULL at an Apache source. */
    uint64_t (*timers_copied_ms)(struct mirror_source *source, const struct mirror_topic *topic);
    /* Copies a bounded step of the catalog's queues of copies. NULL at an Apache source. */
    bool (*copy_copies)(struct mirror_source *source, struct admin_meta *target,
        struct mirror_catalog *catalog, bool *has_more, struct mirror_problem *problem);
    /* Copies a bounded step of the marks of handled dead letters. `lanes` lists all that have any.
     * It sets *has_more if the next round should come at once. NULL at an Apache source. */
    bool (*copy_handled)(struct mirror_source *source, struct admin_meta *target,
        const struct mirror_letters *lanes, uint32_t count, bool *has_more,
        struct mirror_problem *problem);
    /* Counts the copied dead letters of a lane that are handled only at the source. */
    bool (*compare_handled)(struct mirror_source *source, struct admin_meta *target,
        const struct mirror_letters *letters, uint64_t *out_count, struct mirror_problem *problem);
    /* Copies a bounded step of the users and their access rules. NULL at an Apache source.
     * Precondition: catalog() has succeeded. */
    bool (*copy_users)(struct mirror_source *source, struct admin_meta *target,
        struct mirror_users_step *step, struct mirror_problem *problem);
    /* Precondition: no read is open. */
    void (*close)(struct mirror_source *source);
};

struct mirror_source {
    const struct mirror_source_ops *ops;
    bool is_tidemq;
    /* Set by a run. It returns true if retries of that topic must not be copied yet. */
    bool (*awaits_origin)(const void *context, struct bytes name, struct topic_id id);
    const void *origin_context;
};

/* How to reach Apache RocketMQ. All but `name_servers` may be NULL. */
struct mirror_apache_options {
    const char *name_servers; /* "host:port", several of them separated by ',' or ';' */
    const char *access_key, *secret_key;
    bool is_tls;
    const char *tls_ca;    /* a file; NULL: `system_ca` */
    const char *system_ca; /* the file with the system's authorities */
    const char *tls_name;  /* the name that certificates must have; NULL: the dialled host */
    const char *tls_cert, *tls_key; /* files, if the source wants a client certificate */
    bool is_tls_unverified;         /* for the self-signed certificates of RocketMQ's test mode */
};

/* These return NULL and fill in `problem` if the options are wrong. Nothing is sent yet. */
struct mirror_source *mirror_apache_open(struct admin *admin,
    const struct mirror_apache_options *options, struct mirror_problem *problem);
/* `cluster` is open and is borrowed. `status --verify` reads its own target with this, too. */
struct mirror_source *mirror_tidemq_open(
    struct admin_meta *cluster, const char *instance, struct mirror_problem *problem);
