/* The metadata service's vocabulary: rows (what is), commands (what changes it; also the entries of
 * meta's log), and the calls. Little endian, every length checked when decoded;
 * decoded slices are borrowed from the payload. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/capacity.h"
#include "net/proto/format.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"
#include "net/proto/pool.h"
#include "net/proto/upload.h"

enum meta_method {
    META_COMMAND = 0x0101, /* one meta_command; answer: meta_answer. Leader only, others redirect */
    META_WATCH = 0x0102,   /* from any voter: snapshot, then deltas; streamed meta_watch items */
    META_RENEW = 0x0103,   /* a node lives; every 100 ms. Leader only */
    META_BARRIER = 0x0104, /* linearizable: answer is an applied index; coalesced at the leader */
    META_STATUS = 0x0105,  /* any voter: meta_status_result */
    META_SHARES = 0x0106,  /* a compute node's use of quotas, see quota.h. Leader only */
    META_USAGE = 0x0107,   /* an instance's last seconds, see quota.h. Leader only */
    META_IDLE = 0x010a,    /* a compute node's idle shards, see sleep.h. Leader only */
    META_WAKE = 0x010b,    /* a request waits for an instance that sleeps. Leader only */
    META_SPACE = 0x010c,   /* what a storage node holds and has free, see space.h. Leader only */
    META_STORED = 0x010d,  /* what an instance stores, see space.h. Leader only */
    META_METER = 0x0110,   /* a node's report for the bill, see bill.h. Leader only */
    META_LEDGER = 0x0111,  /* rows of the ledger, see bill.h. Leader only */
    META_GREET = 0x0120,   /* the CA's certificate, see enrol.h. Any voter, also to newcomers */
    META_ENROL = 0x0121,   /* a token for certificates. Leader only, to newcomers */
    META_CERTIFY = 0x0122, /* a member's next certificates. Leader only */
    META_TOKENS = 0x0123,  /* the time u64, then each enrol_ticket. Leader only */
    META_ADOPT = 0x0124,   /* an operator hands over the CA's key. Leader only */
    META_SEAL_KEY = 0x0128,     /* from voter to voter, see meta/security/seal_keeper.h */
    META_OPERATORS = 0x0129,    /* all of them, see operators.h. Leader only */
    META_API_KEYS = 0x012a,     /* all of them, see api_key.h. Leader only */
    META_TRY = 0x012b,          /* as META_COMMAND, but nothing is stored, and no row is answered */
    META_COPIES = 0x0138,       /* how the segments' copies stand, see copies.h. Leader only */
    META_STORAGE_WISH = 0x013c, /* the storage nodes that it wants, see space.h. Leader only */
};

/* ---- rows ------------------------------------------------------------------------------------ */

enum meta_table {
    META_TABLE_CLUSTER = 1,
    META_TABLE_NODE,
    META_TABLE_INSTANCE,
    META_TABLE_SHARD,
    META_TABLE_SEGMENT,
    META_TABLE_TOPIC,
    META_TABLE_GROUP,
    META_TABLE_USER,
};
#define META_TABLE_LAST META_TABLE_USER

enum meta_role { META_ROLE_META = 1, META_ROLE_STORAGE = 2, META_ROLE_COMPUTE = 3 };
enum meta_node_state {
    META_NODE_JOINING = 1, /* registered, not serving yet */
    META_NODE_ACTIVE,
    META_NODE_DRAINING,
    META_NODE_LOST, /* 1.5 s of silence: liveness only, no safety hangs on it */
    META_NODE_REMOVED,
};
/* What an operator wants of a compute node. A drain is for one life: the next one is cordoned.
 * A storage node is drained until that is taken back; its state DRAINING says that it is full. */
enum meta_node_mark { META_MARK_NONE = 0, META_MARK_CORDON = 1, META_MARK_DRAIN = 2 };
#define META_DRAINED_EXIT 3 /* of a process that was drained: a supervisor leaves it down */
/* A compute node that the autoscaler does not need is DRAINING: it forwards for its clients and can
 * be taken back, until it says that it stops. For one life. */
enum meta_node_surplus { META_SURPLUS_NONE = 0, META_SURPLUS_FORWARDS, META_SURPLUS_STOPS };
#define META_SURPLUS_EXIT 4 /* of its process: a provisioner starts it when it is named again */
enum meta_segment_state { META_SEGMENT_OPEN = 1, META_SEGMENT_SEALED, META_SEGMENT_TRIMMED };
enum meta_topic_type { /* gRPC MessageType numbers */
    META_TOPIC_NORMAL = 1,
    META_TOPIC_FIFO = 2,
    META_TOPIC_DELAY = 3,
    META_TOPIC_TRANSACTION = 4,
    META_TOPIC_LITE = 5,
    META_TOPIC_PRIORITY = 6,
    META_TOPIC_MIXED = 7, /* not a gRPC number: it accepts messages of the first four types */
};
/* Whether `tidectl mirror` copies a topic from another cluster. */
enum meta_mirror {
    META_MIRROR_NONE,
    META_MIRROR_FOLLOWING, /* only the mirror writes to it, and its copied timers are dormant */
    META_MIRROR_SWITCHED,  /* it is open to producers; the mirror may still add late messages */
};
/* Whether a topic gets more queues without a command. net/proto/growth.h has the rules. */
enum meta_growth {
    META_GROWTH_UNSET,   /* in a stored row: it predates FORMAT_GROWTH, and is treated as FIXED */
    META_GROWTH_FIXED,   /* only with its instance's consent */
    META_GROWTH_DEFAULT, /* for gRPC sends, until an application pulls by offset */
    META_GROWTH_AUTO,    /* the user has declared that nothing depends on the number of queues */
    META_GROWTH_NEVER,
};
/* Kinds of consumers that may depend on a topic's number of queues, as bits. */
enum meta_use {
    META_USE_PULLED = 1,
    META_USE_ORDERED = 2, /* an ordered group's receives */
    META_USE_ORDERLY = 4, /* a classic consumer that locks queues */
    META_USE_BROADCAST = 8,
    META_USE_ASSIGNED = 16, /* a consumer that chooses its own queues */
};
enum meta_permission { META_PERM_READ = 1, META_PERM_WRITE = 2, META_PERM_READ_WRITE = 3 };
enum meta_route { META_ROUTE_DIRECT = 0, META_ROUTE_ACCESS_POINT = 1 };
/* Whether classic routes name a spare broker. A stored instance is UNSET only before
 * FORMAT_CLIENTS, and then has a spare while it has two compute nodes. */
enum meta_spare { META_SPARE_UNSET = 0, META_SPARE_ON = 1, META_SPARE_OFF = 2 };
/* A setting that is on or off. In a command, UNSET keeps the setting; in a stored row it is off. */
enum meta_switch { META_SWITCH_UNSET = 0, META_SWITCH_ON = 1, META_SWITCH_OFF = 2 };
enum meta_retry { META_RETRY_LADDER = 0, META_RETRY_EXPONENTIAL = 1, META_RETRY_FIXED = 2 };

/* The newest restore point in the bucket (point.h). The times are cluster times. */
struct meta_point {
    uint64_t index;    /* of its manifest; 0: there is none */
    uint64_t time_ms;  /* It has all that was confirmed before. */
    uint64_t prior_ms; /* the same of the point before it, or 0 */
    uint64_t due_ms;   /* when the leader began the first point */
    bool has_secrets;
};

struct meta_cluster {
    struct uuid uuid;
    uint64_t created_ms;
    uint32_t format; /* what may be written, see net/proto/format.h */
    /* Of deleted instances, see meta/state/fsm_instance_delete.c. */
    uint64_t deleted_shard_max; /* a shard up to this id that has no row was deleted */
    uint8_t sweep_table;        /* enum meta_table where their rows are looked for next; 0: done */
    uint64_t sweep_id;
    struct bytes region; /* empty: META_REGION_DEFAULT */
    /* The autoscaler's, see pool.h. */
    uint8_t provisioner;             /* enum pool_provisioner */
    uint32_t nodes_max;              /* 0: POOL_NODES_MAX */
    uint32_t nodes_wanted;           /* 0: one */
    struct pool_names nodes_desired; /* these should run; empty without a provisioner */
    struct bytes node_history;
    uint8_t nodes_resource; /* enum pool_resource: it decides nodes_wanted */
    uint64_t uptime_ms;     /* grows while it runs and an instance sleeps, see fsm_cluster.c */
    struct bytes revoked;   /* operators whose certificates are refused, see revoked.h */
    /* Where the search for rows without a number continues, see meta/state/fsm_number.c. */
    uint8_t numbering_table; /* enum meta_table; 0: done */
    uint64_t numbering_id;
    struct bytes bucket;   /* its encoded settings, see bucket.h; empty: there is none */
    uint64_t detach_index; /* of the command that began to detach it; 0: it stays */
    bool has_point_key;    /* An operator has supplied a passphrase for the points' secrets. */
    struct meta_point point;
};
#define META_REGION_DEFAULT "local"

static inline struct bytes meta_cluster_region(const struct meta_cluster *cluster)
{
    return cluster->region.size_bytes > 0 ? cluster->region : BYTES_LITERAL(META_REGION_DEFAULT);
}

static inline bool meta_cluster_uploads(const struct meta_cluster *cluster)
{
    return cluster->bucket.size_bytes > 0 && cluster->detach_index == 0;
}

static inline uint32_t meta_cluster_nodes_max(const struct meta_cluster *cluster)
{
    return cluster->nodes_max != 0 ? cluster->nodes_max : POOL_NODES_MAX;
}

static inline uint32_t meta_cluster_nodes_wanted(const struct meta_cluster *cluster)
{
    return u32_max(cluster->nodes_wanted, 1);
}

struct meta_node {
    uint32_t id;
    struct uuid uuid;
    uint8_t role;           /* enum meta_role */
    uint8_t state;          /* enum meta_node_state */
    uint64_t incarnation;   /* counts starts; given by meta to compute, proven by storage (+1) */
    struct uuid disk;       /* storage only */
    struct bytes name;      /* "storage-1" */
    struct bytes rpc;       /* "host:port", internal */
    struct bytes advertise; /* compute: "host:port" clients reach */
    struct bytes http;
    struct bytes version;
    uint32_t format; /* the last that it reads; 0: it did not say so, or the cluster's was 1 then */
    uint64_t journal; /* storage: a commit that its journal had. One that comes back without it is a
                       * restored copy; 0: not told */
    uint8_t mark;     /* compute, storage: enum meta_node_mark */
    uint8_t surplus;  /* compute: enum meta_node_surplus */
    struct instance_id dedicated_to; /* compute: it owns no other's shards; 0: it is shared */
    /* storage, in all its lives: bytes of blocks that it took from other replicas, by repair and
     * from an owner that recovered a shard's tail */
    uint64_t moved_bytes, recovered_bytes;
    struct bytes zone;       /* metadata, storage: what fails together with it; empty: not told */
    struct uuid replaced_by; /* storage: the node that is to get its copies; zero: any */
};

#define META_ZONE_FORMAT    9u /* that brought zones, and changes of a segment's replicas */
#define META_ZONE_BYTES_MAX 64u

/* Of a storage node: it gets nothing new, and what it holds goes to others. */
static inline bool meta_node_is_leaving(const struct meta_node *node)
{
    return node->mark == META_MARK_DRAIN || node->state == META_NODE_REMOVED;
}

struct meta_receipt_key {
    uint8_t id;
    uint8_t key[32];
}; /* id 0: none */

struct meta_instance {
    struct instance_id id;
    struct bytes name;
    uint32_t shard_count;
    uint8_t replicas; /* RF */
    uint8_t ack_quorum;
    uint8_t route; /* enum meta_route */
    uint64_t retention_ms;
    uint64_t created_ms;
    uint64_t restored_ms;                    /* when it was last restored from a backup; 0: never */
    struct meta_receipt_key receipt_keys[2]; /* newest first; see backup_recall_key() */
    struct capacity capacity;
    struct bytes history;       /* of its threshold, see capacity.h */
    uint64_t max_delay_ms;      /* of a DELAY message; 0: INSTANCE_DELAY_MS_DEFAULT */
    uint64_t max_storage_bytes; /* 0: half of the space while other instances store something */
    bool has_default_limit;     /* else 0 above is none: it was made before there were limits */
    bool is_full;               /* it stores more than that: its sends are refused */
    bool is_reserve_used;       /* so are its retries and dead letters: see meta/space.h */
    uint64_t full_bytes;        /* what it stored when it became full; 0: it is not full */
    uint64_t purged_bytes;      /* while it is full: about so much deleted data is on disk */
    bool is_asleep;             /* scaled to zero: so are all its shards */
    uint64_t asleep_at_ms;      /* the cluster's uptime when it fell asleep last; 0: never */
    struct bytes sealed;        /* receipt_keys as stored, see meta/security/seal_row.h */
    /* A topic or group up to this id that has no row was deleted, and is not just new. */
    uint64_t deleted_topic_max, deleted_group_max;
    bool has_deletion; /* one was deleted during this sleep: the shards have to wake for it */
    struct bytes broker_name;   /* as classic clients see it; empty: the instance's name */
    bool auto_create_topics;    /* a classic client's send creates a missing topic */
    uint8_t spare_broker;       /* enum meta_spare */
    struct bytes delay_levels;  /* as delay_levels_format() writes them; empty: the default */
    uint32_t max_pull_messages; /* in one classic pull; 0: PULL_MESSAGES_DEFAULT */
    uint8_t open_routes;        /* enum meta_switch: classic route queries need no credentials */
    /* One bit for each setting that a mirror has copied. The mirror defines the bits. */
    uint8_t mirrored_settings;
    struct bytes own_users;       /* what a mirror may not overwrite, see net/proto/own_users.h */
    uint32_t initial_shard_count; /* 0: it has never grown */
    uint64_t grown_ms;            /* when it last got shards */
    uint8_t auto_queues;          /* enum meta_switch: the consent of net/proto/growth.h */
};

static inline uint32_t meta_instance_initial_shards(const struct meta_instance *instance)
{
    return instance->initial_shard_count != 0 ? instance->initial_shard_count
                                              : instance->shard_count;
}

#define META_OWN_USERS_BYTES_MAX 2561u

/* In `position` of INSTANCE_UPDATE: the command sets auto_create_topics, also if that is false. */
#define META_SETS_AUTO_CREATE 1u
#define META_SETS_MIRRORED    2u /* the same for mirrored_settings */
#define META_SETS_ROUTE       4u
#define META_SETS_SHARDS      8u /* the leader puts its setting max-shards into `epoch` */

static inline struct bytes meta_instance_broker_name(const struct meta_instance *instance)
{
    return instance->broker_name.size_bytes > 0 ? instance->broker_name : instance->name;
}

static inline uint32_t meta_instance_pull_messages(const struct meta_instance *instance)
{
    return instance->max_pull_messages != 0 ? instance->max_pull_messages : PULL_MESSAGES_DEFAULT;
}

/* What the last owner of a sleeping shard said of its log, see sleep.h. */
struct meta_shard_sleep {
    bool is_sealed;       /* it has said it; false while the shard is awake */
    uint64_t kept_ms;     /* the time that retention has come to; a wake adds the sleep to it */
    uint64_t oldest_ms;   /* a retention after it there is something to trim; 0: never */
    uint64_t metered;     /* log position behind its last usage */
    uint64_t due_ms;      /* its timers need an owner then; 0: never */
    uint64_t brief_epoch; /* it was woken for no client: idle in this epoch until one comes */
};

/* The part of a shard's log that belongs to deleted topics and groups, see space.h. */
struct meta_shard_deleted {
    uint64_t raw_bytes;    /* as its owner counts */
    uint64_t stored_bytes; /* the leader's estimate of their size on disk */
    uint32_t last_seq;     /* of the last segment that holds some of them */
};

#define META_GAUGES_BYTES_MAX 2816u

struct meta_shard {
    struct shard_id id;
    struct instance_id instance;
    uint32_t number;       /* k: the broker is "<instance>-s<k>" */
    uint64_t epoch;        /* 0: never owned */
    struct owner_id owner; /* of that epoch; zero uuid after Release */
    struct uuid desired;   /* the node that should own it: it acquires when it sees this */
    struct uuid standby;   /* follows the log, and is desired when it has caught up; zero: none */
    uint64_t trim;         /* log position below which nothing is needed any more */
    uint32_t next_seq;
    uint64_t loss_epoch; /* the last one in which a person accepted a loss; 0: none */
    bool is_asleep;      /* it is to have no owner: `desired` and `standby` are zero */
    struct meta_shard_sleep sleep;
    struct meta_shard_deleted deleted;
    struct bytes gauges;   /* from when it falls asleep until its next segment opens, see sleep.h */
    uint64_t cold_floor;   /* The segments below this log position are released. */
    uint64_t wanted_floor; /* A storage node is short of space, and asks for at least this floor. */
};

struct meta_segment {
    struct segment_id id;
    uint64_t base; /* log position of its index 0 */
    uint8_t state;
    uint64_t length;     /* SEALED: count of entries */
    uint64_t seal_index; /* meta's log index of the seal: newer wins */
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
    /* Blocks [lost_first, lost_end) that a person gave up, as far as no replica has them. Of an
     * open segment lost_end may be META_LOST_ALL, all behind what is there: its seal ends that. */
    uint64_t lost_first;
    uint64_t lost_end;    /* 0: none */
    uint8_t lost_without; /* replicas, as bits, that are down and were given up with them */
    /* A sealed segment's replicas change one at a time: `incoming` copies it, and then takes the
     * place of `outgoing`. Both are zero while nothing changes. */
    struct uuid incoming, outgoing;
    uint64_t set_index; /* meta's log index of the last change of these or of replicas; 0: none */
    struct upload upload;
    bool is_released;                    /* No send, failover or timer needs its blocks. */
    uint32_t damaged_first, damaged_end; /* The upload lacks some of these blocks; 0: none. */
    uint8_t restored_replicas; /* as bits: those that have all blocks on their disks again */
    uint64_t restored_for;     /* the cluster's detach_index for which those bits count */
    uint64_t read_ms;          /* when the last intact full read of the upload began, or 0 */
    uint32_t damaged_object;   /* the first one that is damaged; see upload_object_text() */
};
#define META_LOST_ALL UINT64_MAX

/* Where the node stands among the replicas; -1: it is none of them. */
static inline int meta_segment_place(const struct meta_segment *segment, struct uuid node)
{
    for (int i = 0; i < segment->replica_count && i < REPLICAS_MAX; i++) {
        if (uuid_equal(segment->replicas[i], node))
            return i;
    }
    return -1;
}

/* Topics and groups have a short number beside their id, because the classic protocol has only 14
 * bits for them in a message's physical offset. See meta/state/fsm_number.c. */
#define META_NUMBER_MAX 16383u

#define META_LITE_TTL_NONE UINT64_MAX /* in an update, where 0 leaves it as it is */

#define META_RETENTION_NONE    UINT64_MAX /* the same for a topic's own retention */
#define META_RETENTION_MS_MIN  60000u
#define META_PLACED_QUEUES_MAX 512u

#define META_MIRROR_SOURCE_BYTES_MAX 255u
#define META_MIRROR_QUEUES_BYTES_MAX 4096u
/* In `position` of TOPIC_MIRROR, from format 17 on. See meta/state/fsm_mirror.c. */
#define META_MIRROR_UPDATES  1u
#define META_MIRROR_REPLACES 2u

struct meta_topic {
    struct topic_id id;
    struct instance_id instance;
    struct bytes name;
    uint8_t type; /* enum meta_topic_type */
    uint8_t permission;
    uint32_t queue_count;
    uint32_t shard_base; /* the shard of queue 0; see layout.h */
    uint64_t created_ms;
    uint32_t max_send_tps; /* 0: no cap */
    /* Of a FIFO or LITE topic that has grown: its message groups stay in the first so many queues.
     * 0: they are in all. */
    uint32_t ordered_queue_count;
    uint64_t lite_ttl_ms;       /* a lite topic without a message for so long expires; 0: never */
    uint32_t number;            /* unique among the instance's topics; 0: none yet */
    uint8_t mirror;             /* enum meta_mirror */
    struct bytes mirror_source; /* the identity of the cluster that it is copied from */
    struct bytes mirror_queues; /* the queues there, in their order here: "broker-a:4,broker-b:4" */
    /* When it was created with the name of an earlier topic, or restored; 0: never. Consumers may
     * have offsets from before that. */
    uint64_t reused_ms;
    /* Producers are offered only the first so many queues, so that the others drain. A stored row
     * has 0 if they get all queues. In an update, 0 keeps the count. */
    uint32_t write_queue_count;
    uint32_t shard_span; /* 0: the instance's initial shards. See layout.h, also for the next two */
    uint32_t placed_first;
    struct bytes placed_shards;
    uint8_t growth;    /* enum meta_growth */
    uint8_t uses;      /* bits of enum meta_use */
    uint64_t grown_ms; /* when it last got queues; 0: not since FORMAT_GROWTH */
    /* Each of these four is below `queue_count`, or is 0 and means `queue_count`. */
    uint32_t initial_queue_count; /* before it first got queues */
    uint32_t asked_queue_count;   /* a user's last wish; the topic has grown by itself since */
    uint32_t open_queue_count;    /* the others are closed for sends */
    uint32_t classic_queue_count; /* the others lack the consent for classic producers */
    uint64_t retention_ms;        /* 0: the instance's, which also applies if it is shorter */
    /* 0: the cap is the operator's. Otherwise it is the tenant's own, and this is the operator's
     * higher cap, or CAPACITY_TPS_NONE. See access_tenant.h. */
    uint32_t cap_ceiling;
#ifdef TIDE_NEXT_FORMAT
    uint64_t mark; /* of the made-up next version */
#endif
};

static inline uint32_t meta_topic_write_queues(const struct meta_topic *topic)
{
    return topic->write_queue_count != 0 ? topic->write_queue_count : topic->queue_count;
}

static inline uint32_t meta_topic_asked_queues(const struct meta_topic *topic)
{
    return topic->asked_queue_count != 0 ? topic->asked_queue_count : topic->queue_count;
}

/* Returns the number of queues that are neither closed nor draining. */
static inline uint32_t meta_topic_open_queues(const struct meta_topic *topic)
{
    uint32_t count = meta_topic_write_queues(topic);

    return topic->open_queue_count != 0 ? (uint32_t)u64_min(topic->open_queue_count, count) : count;
}

/* Returns the number of queues that classic producers are offered. */
static inline uint32_t meta_topic_classic_queues(const struct meta_topic *topic)
{
    uint32_t count = meta_topic_open_queues(topic);

    return topic->classic_queue_count != 0 ? (uint32_t)u64_min(topic->classic_queue_count, count)
                                           : count;
}

struct meta_group {
    struct group_id id;
    struct instance_id instance;
    struct bytes name;
    bool fifo;
    uint32_t max_attempts; /* total deliveries, the first included: group_defaults.h */
    uint8_t retry;         /* enum meta_retry */
    uint64_t retry_fixed_ms;
    uint64_t max_renew_ms;
    uint64_t created_ms;
    uint32_t max_receive_tps; /* 0: no cap */
    bool is_lite_exclusive;   /* a lite topic has one subscriber, the newest */
    uint32_t number;          /* unique among the instance's groups; 0: none yet */
    uint64_t reused_ms;       /* as in meta_topic */
    bool is_paused;           /* its consumers get no messages */
    uint64_t mirror_id;       /* the id of the group at a TideMQ source that it copies; 0: none */
    uint32_t cap_ceiling;     /* as in meta_topic */
};

#define META_USER_NETWORKS_BYTES_MAX 512u
#define META_USER_RULES_BYTES_MAX    4096u

struct meta_user {
    struct user_id id;
    struct instance_id instance;
    struct bytes access_key;
    struct bytes secret_key; /* only to compute nodes and to the command that made it */
    bool enabled;
    uint64_t created_ms;
    struct bytes sealed;    /* secret_key as stored, see meta/security/seal_row.h */
    bool is_admin;          /* it may make and change topics and groups of its instance */
    struct bytes networks;  /* requests without credentials from these networks act as this user */
    struct bytes rules;     /* its access rules */
    bool is_restricted;     /* it may do only what its rules allow */
    uint64_t rotated_ms;    /* when it got its secret; 0: at its creation, or before format 15 */
    uint64_t mirror_source; /* a hash of the source that it was copied from; 0: it was made here */
    uint8_t role;           /* enum access_role */
    /* The secret from before the last rotation is accepted until that cluster time; 0: it is not.
     * It is sealed together with secret_key, and goes where that goes. */
    struct bytes old_secret_key;
    uint64_t old_until_ms;
    uint64_t old_used_ms; /* when a node last accepted it; 0: never */
};

/* In `position` of USER_UPDATE. With any of them, the command leaves is_admin as it is. */
#define META_USER_SETS_ROLE 1u
#define META_USER_DROPS_OLD 2u

#define META_OLD_SECRET_MS_MAX  (UINT64_C(90) * 86400000u)
#define META_OLD_SECRET_NOTE_MS 10000u /* old_used_ms is written once in so long */

struct meta_row {
    enum meta_table table;
    bool deleted; /* only the key fields matter then */
    union {
        struct meta_cluster cluster;
        struct meta_node node;
        struct meta_instance instance;
        struct meta_shard shard;
        struct meta_segment segment;
        struct meta_topic topic;
        struct meta_group group;
        struct meta_user user;
    };
};

void meta_row_encode(struct writer *out, const struct meta_row *row);
/* VERSION: it is of a later format, or has a table or a choice that is not known here. */
MUST_USE enum status meta_row_decode(struct reader *in, struct meta_row *out);
/* The first format that has all that is in it: below it, it may not be written. */
uint32_t meta_row_format(const struct meta_row *row);
/* Takes out what a format does not have yet. */
void meta_row_limit(struct meta_row *row, uint32_t format);
#define META_ROW_BYTES_MAX     5888 /* a user's is the longest */
#define META_SEALED_BYTES_MAX  320
#define META_REVOKED_BYTES_MAX 1280
/* Empties secret_key and receipt_keys, open or sealed: what only compute nodes may see. */
void meta_row_hide_secrets(struct meta_row *row);
bool meta_row_has_secrets(const struct meta_row *row);    /* open ones */
struct bytes meta_row_sealed(const struct meta_row *row); /* empty for other kinds of rows */
void meta_row_set_sealed(struct meta_row *row, struct bytes sealed); /* in place of open ones */
/* The instance that a shard, topic, group or user is of; 0 for the other kinds. */
struct instance_id meta_row_instance(const struct meta_row *row);
/* Returns the name by which users know the row, or an empty slice if its table has no names. */
struct bytes meta_row_name(const struct meta_row *row);
const char *meta_row_table_name(enum meta_table table);
/* "topic id=7 name=orders ..." for people, without secrets; cut off at out_bytes. */
void meta_row_text(const struct meta_row *row, char *out, size_t out_bytes);

/* ---- commands -------------------------------------------------------------------------------- */

enum meta_command_type {
#define META_COMMAND(number, NAME, ...) META_##NAME = number,
#include "net/proto/meta_command.def"
#undef META_COMMAND
};

struct meta_roll {
    struct segment_id segment; /* to seal; seq 0 and epoch 0: none, only open the first */
    uint64_t epoch;            /* the caller's */
    uint64_t length;
    bool open_next;        /* false: only seal (hand-over, idle) */
    uint8_t replica_count; /* of the next set; 0: meta places it (the usual case) */
    struct uuid replicas[REPLICAS_MAX];
};

struct meta_command {
    enum meta_command_type type;
    uint64_t time_ms;      /* cluster time, stamped by the leader; callers leave 0 */
    uint8_t request[16];   /* random: a command repeated with it gets the first answer */
    struct owner_id owner; /* ACQUIRE, RELEASE, ROLL, TRIM: who asks (must match the certificate) */
    struct shard_id shard; /* ASSIGN, ACQUIRE, RELEASE, TRIM */
    union {
        uint64_t epoch;      /* RELEASE, TRIM: the caller's */
        uint64_t generation; /* SEGMENT_UPLOADED, UPLOADS_JUDGE: of the bucket's settings */
    };
    uint64_t position;   /* TRIM */
    struct uuid desired; /* ASSIGN, MOVE, STANDBY */
    /* Borrowed. MOVE, STANDBY: ids, u64 each, META_BATCH_SHARDS_MAX at most. With a topic's row:
     * the loads of struct layout_choice, padded with zeros to a multiple of 8 bytes. */
    struct bytes shards;
    struct meta_roll roll;       /* ROLL */
    struct capacity_rules rules; /* INSTANCE_CREATE, _UPDATE: the leader's; callers leave 0 */
    struct bytes payload;        /* what a kind carries in a layout of its own, as bill.h */
    struct uuid caller;          /* the operator, for the audit; the leader fills it in */
    struct bytes actor;          /* the console's user, for the audit; only a voter names one */
    struct meta_row row;         /* what is wanted, where the kind has a row; table 0: none */
};

/* Returns true for an actor that is a tenant's access key. The names of operators ("@operator",
 * "@local") begin with an @, which no access key has. */
static inline bool meta_actor_is_tenant(struct bytes actor)
{
    return actor.size_bytes > 0 && actor.base[0] != '@';
}

/* A person of single sign-on has no row. The names of those with a role in the cluster have an @
 * before this prefix. */
#define META_ACTOR_PERSON "sso:"

/* Returns true for a person who owns the instance. No access key has a colon. */
static inline bool meta_actor_is_person(struct bytes actor)
{
    const size_t size_bytes = sizeof(META_ACTOR_PERSON) - 1;

    return actor.size_bytes > size_bytes &&
           bytes_equal_text(bytes_make(actor.base, size_bytes), META_ACTOR_PERSON);
}

void meta_command_encode(struct writer *out, const struct meta_command *command);
/* VERSION: it is of a later format, or of a kind that is not known here. */
MUST_USE enum status meta_command_decode(struct reader *in, struct meta_command *out);
/* The first format that has all that is in it: below it, it may not be written. */
uint32_t meta_command_format(const struct meta_command *command);
#define META_COMMAND_BYTES_MAX 8192
#define META_PAYLOAD_BYTES_MAX 3584u
#define META_BATCH_SHARDS_MAX  480u                         /* they fit a command */
const char *meta_command_name(enum meta_command_type type); /* "topic_create"; "unknown" */

/* ---- answers --------------------------------------------------------------------------------- */

#define META_TEXT_BYTES_MAX  512  /* a sentence for a person */
#define META_ANSWER_ROWS_MAX 4097 /* a shard and 4,096 segments: an ACQUIRE names all live ones */
/* A shard with this many segments refuses sends. The rest is kept for changes of its owner. */
#define META_SHARD_SEGMENTS_MAX (META_ANSWER_ROWS_MAX - 513u)

/* The rpc status is the outcome; NOT_LEADER's payload is the leader's "host:port" or empty. FINAL
 * failures carry one sentence for a person. Rows follow in encoded form. */
struct meta_answer {
    uint64_t index;    /* applied index at which it was true */
    struct bytes text; /* sentence; empty on OK */
    uint32_t row_count;
    struct reader rows; /* row_count times meta_row_decode() */
};

void meta_answer_encode_begin(
    struct writer *out, uint64_t index, struct bytes text, uint32_t row_count);
MUST_USE enum status meta_answer_decode(struct bytes in, struct meta_answer *out);

/* ---- watch ----------------------------------------------------------------------------------- */

struct meta_watch_request {
    uint64_t from_index; /* 0: snapshot; else deltas after it if still known, else snapshot again */
    bool with_secrets;   /* compute only */
    uint64_t history;    /* of the items that led to from_index: in another one it means nothing */
};

enum meta_watch_kind {
    META_WATCH_SNAPSHOT_BEGIN = 1, /* forget everything; rows follow in ROWS items */
    META_WATCH_ROWS,
    META_WATCH_SNAPSHOT_END, /* state as of index */
    META_WATCH_TIME,         /* nothing changed: index and cluster time only, each 500 ms */
};

struct meta_watch {
    enum meta_watch_kind kind;
    uint64_t index;   /* applied index after this item (deltas of one index are one item) */
    uint64_t time_ms; /* cluster time */
    uint64_t history; /* drawn at each start of a voter: a restored one is at an old index again */
    uint32_t row_count;
    struct reader rows;
};

void meta_watch_request_encode(struct writer *out, const struct meta_watch_request *request);
MUST_USE enum status meta_watch_request_decode(struct reader *in, struct meta_watch_request *out);
void meta_watch_encode_begin(struct writer *out, const struct meta_watch *item);
MUST_USE enum status meta_watch_decode(struct bytes in, struct meta_watch *out);

/* ---- renew, barrier, status ------------------------------------------------------------------ */

#define META_LINKS_PEERS_MAX 8u

/* What a compute node's probes have found (compute/reach.h). The leader compares the nodes by it
 * (meta/fitness.h). */
struct meta_links {
    bool is_known;   /* false: another role, or an earlier version */
    bool is_stalled; /* a shard that it should serve takes no writes */
    uint16_t storage_count;
    uint16_t storage_cut_count;                  /* of them, those that it does not reach */
    uint16_t peer_cut_count;                     /* compute nodes that it does not reach */
    uint32_t cut_peer_ids[META_LINKS_PEERS_MAX]; /* the lowest of their ids; 0 fills it up */
};

struct meta_renew {
    struct owner_id node;
    uint64_t watch_index; /* applied by the node: `create` waits for it */
    uint8_t state;        /* enum meta_node_state as the node sees itself */
    uint64_t rss_bytes;
    uint64_t tps; /* operations in the last second */
    uint32_t cpu_in_thousand;
    uint64_t wall_ms; /* its clock; 0: unknown. The leader stamps with the median */
    uint32_t format;  /* the last that it reads; 0 (it does not say): the first */
    uint64_t time_ms; /* cluster time, since a leader has told it; 0: none has */
    uint64_t journal; /* storage: the last durable commit of its journal */
    struct meta_links links;
    bool is_copy;  /* for a voter that is not taken for the leader; the answer is not read */
    bool has_uses; /* only compute nodes send them, from FORMAT_TENANTS on */
    struct pool_uses uses;
};

struct meta_renew_result {
    uint64_t time_ms; /* cluster time; 0: a new leader does not know it yet */
    uint64_t index;   /* leader's applied */
    bool is_known;    /* false: register again */
    bool is_excluded; /* compute: it is cut from an owner, and has to send its clients away */
};

struct meta_status_result {
    struct uuid cluster;
    uint32_t node_id;
    uint32_t leader_id; /* 0: none known */
    uint64_t term;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t state_hash;
    struct bytes leader_rpc;
    uint64_t time_ms; /* cluster time; 0: not known there, as who does not lead */
    int64_t apart_ms; /* how much later it is by the nodes' clocks */
};

void meta_renew_encode(struct writer *out, const struct meta_renew *renew);
MUST_USE enum status meta_renew_decode(struct reader *in, struct meta_renew *out);
void meta_renew_result_encode(struct writer *out, const struct meta_renew_result *result);
MUST_USE enum status meta_renew_result_decode(struct reader *in, struct meta_renew_result *out);
void meta_status_encode(struct writer *out, const struct meta_status_result *result);
MUST_USE enum status meta_status_decode(struct reader *in, struct meta_status_result *out);
/* BARRIER: empty request; the answer is a u64 applied index. */
