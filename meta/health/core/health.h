/* Core: judges a cluster. Facts go in; findings come out. health.def lists them. All that the facts
 * point to is borrowed.
 *
 * `tidectl cluster health` calls health_judge(), which says what is wrong and names the command
 * that mends it. The console has fewer facts and its own texts, and calls the shared rules. */
#pragma once

#include "meta/capacity/core/forecast.h"
#include "meta/capacity/core/growth_alarm.h"
#include "meta/capacity/core/shortage.h"
#include "net/proto/loss.h"
#include "net/proto/bucket.h"
#include "net/proto/ceiling.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/mirror_state.h"
#include "net/proto/probe.h"
#include "net/proto/shard_report.h"
#include "net/proto/voters.h"
#include "net/proto/witness.h"

#define HEALTH_FINDINGS_MAX 200u
#define HEALTH_CUTS_MAX     32u /* of one node */
#define HEALTH_TEXT_BYTES   640u
#define HEALTH_NAMES_BYTES  (HEALTH_TEXT_BYTES / 2)

#define HEALTH_MIRROR_LAG_MS 60000u /* tools/lint/monitoring compares it with the alert */

#define HEALTH_DISK_LEFT_SECONDS 3600u /* the same */
#define HEALTH_WHEN_BYTES        32u

enum health_severity {
    HEALTH_INFO,     /* worth knowing; nobody is needed */
    HEALTH_WARNING,  /* a person is needed, in daylight */
    HEALTH_CRITICAL, /* clients are affected, or will be with one more fault */
    HEALTH_SEVERITY_COUNT
};

enum health_kind {
#define FINDING(NAME, ...) HEALTH_##NAME,
#include "meta/health/core/health.def"
#undef FINDING
    HEALTH_KIND_COUNT
};

/* The first two have no name. */
enum health_subject {
    HEALTH_ABOUT_CLUSTER,
    HEALTH_ABOUT_METADATA,
    HEALTH_ABOUT_ZONE,
    HEALTH_ABOUT_NODE,
    HEALTH_ABOUT_INSTANCE,
    HEALTH_ABOUT_SHARD,
    HEALTH_ABOUT_TOPIC,
    HEALTH_ABOUT_GROUP,
    HEALTH_ABOUT_COUNT
};

struct health_rule {
    const char *id;
    enum health_severity severity;
    bool passes;
    enum health_subject about;
    const char *title;
    const char *runbook; /* page#heading, from the root of the repository */
};
extern const struct health_rule health_rules[HEALTH_KIND_COUNT];
extern const char *const health_severities[HEALTH_SEVERITY_COUNT];

/* ---- facts ----------------------------------------------------------------------------------- */

enum health_certificate { HEALTH_OF_NODE, HEALTH_OF_PUBLIC, HEALTH_OF_CA, HEALTH_CERTIFICATES };

struct health_one_way {
    uint64_t overflow_count, invalid_count, expired_count; /* of recently dropped sends */
    uint64_t late_count;                                   /* of queues */
};

/* A storage node's gauges about the bucket (storage/metrics.def). */
struct health_bucket {
    uint64_t failing_seconds, left_seconds;
    uint64_t expiry_seconds, archive_seconds;
    uint64_t waiting_bytes, absent_bytes, droppable_bytes;
    uint64_t segment_count, segment_limit;
    /* Only tidectl asks for the rest. */
    const struct bucket_outcome *failure; /* NULL: there is none, or it is not known */
    bool has_free_bytes;
    uint64_t free_bytes; /* including the droppable bytes */
};

/* A node that was not removed, and what it says of itself. */
struct health_node {
    struct meta_node row;
    bool is_skipped;         /* the console could not ask it */
    bool is_silent;          /* it was asked, and did not answer */
    bool is_refusing;        /* ... because by its clock the tool's valid certificate has expired */
    bool is_blocked;         /* ... although its process exists: its port accepts connections */
    bool has_clock;          /* the node or the leader has told these two: */
    int64_t clock_ahead_ms;  /* of the tool's clock */
    uint64_t clock_error_ms; /* of that figure */
    bool is_stalled;         /* the leader says that one of its shards takes no writes */
    uint8_t replacement;     /* the leader's enum replacement_state */
    bool has_answered;       /* else all below is zero */
    struct uuid cuts[HEALTH_CUTS_MAX]; /* nodes that do not answer it */
    uint32_t cut_count;
    bool is_hung;            /* a write has waited for its disk for seconds */
    uint64_t limbo_segments; /* open ones for which it does not count */
    bool has_certificate[HEALTH_CERTIFICATES];
    uint64_t seconds_left[HEALTH_CERTIFICATES];
    bool is_full, is_failed, lacks_key, is_unverified;
    bool has_stable_address; /* remoting-advertise is set */
    uint64_t bad_segments, unreadable_pages;
    uint64_t lost_blocks; /* of the last scrub: no replica had them */
    uint64_t scrub_overdue_seconds;
    uint64_t mirror_lag_ms;       /* the largest in its shards */
    uint64_t unfinished_segments; /* that it has to fetch, or the end of which */
    struct health_one_way one_way;
    struct health_bucket bucket;
    struct ceiling_mark marks[CEILING_MARKS_MAX];
    uint32_t mark_count;
    uint32_t voter_count;
    bool has_blocked_moves; /* the leader finds no place for some replica */
    uint32_t storage_max_count, storage_wanted_count; /* of a leader that scales storage */
    /* What the node has detected itself. The console has only this summary, while tidectl asks the
     * voters and the shards for details. */
    bool detects[HEALTH_KIND_COUNT];
};

struct health_shard {
    struct meta_shard row;
    const struct meta_instance *instance;
    uint8_t state;       /* enum shard_report_state; 0: its owner was not asked */
    struct uuid awaited; /* WAITS: a replica that is away */
    bool is_stalled;
    bool has_lost_blocks; /* storage nodes miss them, and no replica gives them */
};

/* An instance whose mirrors have states, or whose lanes lag by more than HEALTH_MIRROR_LAG_MS. */
struct health_mirror {
    const struct meta_instance *instance;
    uint32_t topic_count; /* with such lanes, apart from those that a state names as gaps */
    struct bytes topic;   /* the one with the largest lag */
    uint64_t lag_ms;
    bool is_stopped; /* no mirror reports on that topic */
    bool is_unknown; /* its shard's owner has had no report, so the true lag may be larger */
    bool is_unread;  /* a topic follows a source, but the states could not be read */
    struct mirror_states states;
};

/* A group that has lost messages of a topic, or is about to. */
struct health_loss {
    struct bytes instance, group;
    char topic[NAME_BYTES_MAX + 1];
    bool has_own_retention; /* the topic's is shorter than the instance's */
    struct loss_alarm alarm;
};

/* An instance at a ceiling, summed over the nodes. */
struct health_ceiling {
    struct ceiling_hit hit; /* its text is terminated */
    struct bytes instance;  /* empty: the clients had not authenticated */
    struct bytes group;     /* of a starved group, like the topic */
    char topic[NAME_BYTES_MAX + 1];
    char nodes[HEALTH_NAMES_BYTES / 2];
};

/* A topic that needs to grow and may not. */
struct health_held {
    const struct meta_instance *instance;
    const struct meta_topic *topic;
    enum growth_hold hold;
    uint32_t shard_number; /* or GROWTH_SHARD_UNKNOWN */
};

struct health_facts {
    bool has_leader;                     /* that answers the tool. Without one, rows may be stale */
    bool is_dev;                         /* `tidectl dev` starts its nodes */
    const char *refusal;                 /* why TLS to the voters fails; empty: it does not */
    const struct voters_member *members; /* without a leader, is_alive: it answers the tool */
    uint32_t member_count;
    const struct witness_answer *standings;     /* one for each member; NULL: they were not asked */
    struct bytes old_voters[VOTERS_LISTED_MAX]; /* that were shut out and have returned */
    uint32_t old_voter_count;
    struct meta_cluster cluster;
    const struct health_node *nodes;
    uint32_t node_count;
    uint32_t removed_storage_count;
    const struct meta_instance *instances;
    uint32_t instance_count;
    const struct meta_group *paused_groups;
    uint32_t paused_count;
    const struct health_loss *losses;
    uint32_t loss_count;
    const struct health_ceiling *ceilings;
    uint32_t ceiling_count;
    const struct health_shard *shards; /* by id */
    uint32_t shard_count;
    const struct meta_segment *segments;
    uint32_t segment_count;
    const struct health_mirror *mirrors;
    uint32_t mirror_count;
    struct forecast_alarm alarms[FORECAST_ALARMS_MAX];
    uint32_t alarm_count;
    struct health_held held[GROWTH_ALARMS_MAX];
    uint32_t held_count;
    struct shortages shortages;
    uint64_t time_ms;      /* cluster time; 0: it is not known */
    int64_t time_apart_ms; /* how much later than cluster time it is by the clocks */
    bool is_provisioner_late;
    bool is_restoring;
    uint64_t certificate_life_ms; /* of those that the cluster issues; 0: it issues none */
    bool has_mixed_versions;
    uint32_t newest_format; /* that any node supports */
};

/* ---- shared rules ---------------------------------------------------------------------------- */

/* Stores the gauges that a node has answered with. */
void health_node_read(const struct probe *probe, struct health_node *node);
/* NULL: it was removed. */
const struct health_node *health_node_of(const struct health_facts *facts, struct uuid uuid);
bool health_is_there(const struct health_node *node); /* NULL is not */
/* The leader has given it up, but it answers the tool. */
bool health_is_unheard(const struct health_node *node);
bool health_takes_blocks(const struct health_node *node);
/* Returns true if the node's row and gauges show that finding. */
bool health_node_has(
    const struct health_facts *facts, const struct health_node *node, enum health_kind kind);
/* Returns a text such as "about 5 hours". The count is always above 1, and is rounded down. */
const char *health_when(uint64_t seconds, char out[HEALTH_WHEN_BYTES]);
bool health_time_waits(uint64_t apart_ms);
/* Returns false if the segment is trimmed or empty, or if an operator has accepted its loss. */
bool health_needs_replica(const struct meta_segment *segment);
bool health_is_unreadable(const struct health_facts *facts, const struct meta_segment *segment);

/* Counts storage nodes, except in `compute_count`. */
struct health_census {
    uint32_t known_count; /* with removed nodes, which still fill up a replica set */
    uint32_t member_count, there_count, taking_count, compute_count;
    const struct health_node *unheard; /* one that is not counted as taking blocks; or NULL */
};
struct health_census health_census_of(const struct health_facts *facts);

static inline bool health_lacks_quorum(
    const struct health_census *census, const struct meta_instance *instance)
{
    return census->taking_count < instance->ack_quorum || census->known_count < instance->replicas;
}

static inline bool health_lacks_tolerance(uint32_t alive_count, uint32_t voter_count)
{
    return alive_count < voter_count && alive_count <= voter_count / 2 + 1;
}

/* Returns true if an unverified voter stops the service. A sole voter leads while it waits. */
static inline bool health_wait_blocks(const struct health_facts *facts, uint32_t voter_count)
{
    return !facts->has_leader || voter_count == 1;
}

static inline bool health_is_expired(const struct health_node *node, unsigned certificate)
{
    return node->has_certificate[certificate] && node->seconds_left[certificate] == 0;
}

/* ---- findings -------------------------------------------------------------------------------- */

/* The kind of a finding's subject, and further things that the finding is about. */
struct health_about {
    enum health_subject kind;
    enum health_subject named_kind; /* topics and groups are in the subject, an instance */
    char named[HEALTH_NAMES_BYTES]; /* a list from health_list_add() */
};

struct health_named {
    const char *kind;            /* such as "node" */
    struct bytes name, instance; /* empty where there is none */
};

/* Visits the subject and then the further things. It always visits at least one. */
void health_about_each(const struct health_about *about, struct bytes subject,
    void (*visit)(const struct health_named *named, void *context), void *context);
/* Appends to a list with commas; what does not fit becomes "...". */
void health_list_add(char *list, size_t list_bytes, struct bytes name);

struct health_finding {
    enum health_kind kind;
    struct health_about about;
    char subject[NAME_BYTES_MAX + 16]; /* a node, shard, instance or zone; may be empty */
    char problem[HEALTH_TEXT_BYTES];
    char advice[HEALTH_TEXT_BYTES];
    char command[HEALTH_TEXT_BYTES]; /* for a shell */
    char host[NAME_BYTES_MAX + 1];   /* where to run it; empty: where tidectl runs */
};

struct health_report {
    struct health_finding findings[HEALTH_FINDINGS_MAX]; /* the most severe first */
    uint32_t count;
    uint32_t omitted_count; /* the least severe, beyond the limit */
};

typedef void (*health_visit)(const struct health_finding *finding, void *context);
/* A shared rule: visits the findings about the stored states of one instance's mirrors. */
void health_mirror_states_judge(
    struct bytes instance, const struct mirror_states *states, health_visit visit, void *context);

void health_judge(const struct health_facts *facts, struct health_report *out);
/* Has it a finding that may pass by itself? */
bool health_may_pass(const struct health_report *report);
/* Returns true if health_confirm would remove a warning or a critical finding. That fault may have
 * just begun, so only a further look can tell whether it lasts. */
bool health_has_new_fault(const struct health_report *first, const struct health_report *second);
/* Takes those out of `second` that may pass and were not in `first`. */
void health_confirm(const struct health_report *first, struct health_report *second);
/* INFO also if there is none. */
enum health_severity health_worst(const struct health_report *report);
