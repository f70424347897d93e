/* Core: judges a cluster. Facts go in; findings come out, each with what is wrong and the command
 * that mends it. health.def lists them. All that the facts point to is borrowed. */
#pragma once

#include "net/proto/shard_report.h"
#include "net/proto/voters.h"
#include "net/proto/witness.h"
#include "tools/tidectl/core/rollout.h"

#define HEALTH_FINDINGS_MAX 200u
#define HEALTH_CUTS_MAX     32u /* of one node */
#define HEALTH_TEXT_BYTES   640u

#define HEALTH_MIRROR_LAG_MS 60000u /* the same as in the alert */

/* ---- facts ----------------------------------------------------------------------------------- */

enum health_certificate { HEALTH_OF_NODE, HEALTH_OF_PUBLIC, HEALTH_OF_CA, HEALTH_CERTIFICATES };

struct health_one_way {
    uint64_t overflow_count, invalid_count, expired_count; /* of recently dropped sends */
    uint64_t late_count;                                   /* of queues */
};

/* A node that was not removed, and what it says of itself. */
struct health_node {
    struct meta_node row;
    bool is_silent;          /* it was asked, and did not answer */
    bool is_refusing;        /* ... because by its clock the tool's valid certificate has expired */
    bool is_blocked;         /* ... although its process exists: its port accepts connections */
    bool has_clock;          /* the node or the leader has told these two: */
    int64_t clock_ahead_ms;  /* of the tool's clock */
    uint64_t clock_error_ms; /* of that figure */
    bool is_stalled;         /* the leader says that one of its shards takes no writes */
    bool has_answered;       /* else all below is zero */
    struct uuid cuts[HEALTH_CUTS_MAX]; /* nodes that do not answer it */
    uint32_t cut_count;
    bool is_hung;            /* a write has waited for its disk for seconds */
    uint64_t limbo_segments; /* open ones for which it does not count */
    bool has_certificate[HEALTH_CERTIFICATES];
    uint64_t seconds_left[HEALTH_CERTIFICATES];
    bool is_full, is_failed, lacks_key;
    bool has_stable_address; /* remoting-advertise is set */
    uint64_t bad_segments, unreadable_pages;
    uint64_t lost_blocks; /* of the last scrub: no replica had them */
    uint64_t scrub_overdue_seconds;
    uint64_t mirror_lag_ms;       /* the largest in its shards */
    uint64_t unfinished_segments; /* that it has to fetch, or the end of which */
    struct health_one_way one_way;
};

struct health_shard {
    struct meta_shard row;
    const struct meta_instance *instance;
    uint8_t state;       /* enum shard_report_state; 0: its owner was not asked */
    struct uuid awaited; /* WAITS: a replica that is away */
    bool is_stalled;
    bool has_lost_blocks; /* storage nodes miss them, and no replica gives them */
};

/* An instance with mirrored topics whose lag is above HEALTH_MIRROR_LAG_MS. */
struct health_mirror {
    const struct meta_instance *instance;
    uint32_t topic_count;
    struct bytes topic; /* the one with the largest lag */
    uint64_t lag_ms;
    bool is_stopped; /* no mirror reports on that topic */
};

struct health_facts {
    bool has_leader;                     /* that answers the tool. Without one, rows may be stale */
    bool is_dev;                         /* `tidectl dev` starts its nodes */
    const char *refusal;                 /* why TLS to the voters fails; empty: it does not */
    const struct voters_member *members; /* without a leader, is_alive: it answers the tool */
    uint32_t member_count;
    const struct witness_answer *standings; /* one for each member; NULL: they were not asked */
    struct meta_cluster cluster;
    const struct health_node *nodes;
    uint32_t node_count;
    const struct meta_instance *instances;
    uint32_t instance_count;
    const struct meta_group *paused_groups;
    uint32_t paused_count;
    const struct health_shard *shards; /* by id */
    uint32_t shard_count;
    const struct meta_segment *segments;
    uint32_t segment_count;
    const struct health_mirror *mirrors;
    uint32_t mirror_count;
    int64_t time_apart_ms; /* how much later than cluster time it is by the clocks */
    bool is_provisioner_late;
    bool is_restoring;
    uint64_t certificate_life_ms; /* of those that the cluster issues; 0: it issues none */
    struct rollout rollout;
};

/* ---- findings -------------------------------------------------------------------------------- */

enum health_severity {
    HEALTH_INFO,     /* worth knowing; nobody is needed */
    HEALTH_WARNING,  /* a person is needed, in daylight */
    HEALTH_CRITICAL, /* clients are affected, or will be with one more fault */
};

enum health_kind {
#define FINDING(NAME, ...) HEALTH_##NAME,
#include "tools/tidectl/core/health.def"
#undef FINDING
    HEALTH_KIND_COUNT
};

struct health_rule {
    const char *id;
    enum health_severity severity;
    bool passes;
    const char *runbook; /* page#heading, from the root of the repository */
};
extern const struct health_rule health_rules[HEALTH_KIND_COUNT];

struct health_finding {
    enum health_kind kind;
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

void health_judge(const struct health_facts *facts, struct health_report *out);
/* Has it a finding that may pass by itself? */
bool health_may_pass(const struct health_report *report);
/* Takes those out of `second` that may pass and were not in `first`. */
void health_confirm(const struct health_report *first, struct health_report *second);
/* INFO also if there is none. */
enum health_severity health_worst(const struct health_report *report);
