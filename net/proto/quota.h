/* What compute nodes and the metadata leader say about quotas (META_SHARES), and the usage that an
 * operator asks for (META_USAGE). A quota is a limit in units a second on an instance's sends, its
 * receives, a topic's sends or a group's receives. Each owner of a shard enforces its *share* of
 * it; the leader keeps the sum of the shares within the limit (ADR 0019). None of
 * this is stored. Decoded lists are in the arena. */
#pragma once

#include "base/arena.h"
#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define QUOTA_CLAIMS_MAX  16384u /* quotas in use at one node */
#define QUOTA_SECONDS_MAX 4096u  /* seconds of usage in one report or answer */

#define QUOTA_LOADS_MAX 16384u

#define QUOTA_EXCESS_SINCE 8u /* a format */

#define QUOTA_WINDOW_MS 1000u
/* A refusal needs proof that more than QUOTA_OVER_PERCENT of the limit were offered in the last
 * second. What was offered in the last QUOTA_RECENT_MS is still within it when the report is
 * QUOTA_FRESH_MS old at the leader, and the answer as old at the node. */
#define QUOTA_OVER_PERCENT 80u
#define QUOTA_RECENT_MS    840u
#define QUOTA_FRESH_MS     60u

enum quota_kind {
    QUOTA_INSTANCE_SEND = 1,
    QUOTA_INSTANCE_RECEIVE,
    QUOTA_TOPIC_SEND,
    QUOTA_GROUP_RECEIVE,
    QUOTA_KIND_LAST = QUOTA_GROUP_RECEIVE,
};

static inline const char *quota_kind_name(enum quota_kind kind)
{
    switch (kind) {
    case QUOTA_INSTANCE_SEND:
        return "instance's sends";
    case QUOTA_INSTANCE_RECEIVE:
        return "instance's receives";
    case QUOTA_TOPIC_SEND:
        return "topic's sends";
    case QUOTA_GROUP_RECEIVE:
    default:
        return "group's receives";
    }
}

struct quota_key {
    uint64_t kind; /* enum quota_kind; so wide that a key has no padding */
    uint64_t id;   /* of the instance, topic or group */
};

static inline bool quota_is_of_receives(struct quota_key key)
{
    return key.kind == QUOTA_INSTANCE_RECEIVE || key.kind == QUOTA_GROUP_RECEIVE;
}

/* While a loan is repaid, the leader keeps this part of the limit out of all shares. */
static inline uint32_t quota_repaying_part(uint32_t limit, uint32_t loan_units)
{
    return (uint32_t)u64_min(((uint64_t)limit * (100 - QUOTA_OVER_PERCENT) + 99) / 100, loan_units);
}

/* A node's loan, and its requests that wait for one (compute/quota/core/loan.h). */
struct quota_loan_claim {
    uint32_t units;     /* of its loan; 0: it has none, or has repaid it */
    uint32_t wait_ms;   /* until its loan allows another; 0: it does now */
    uint32_t waited_ms; /* by the oldest request for which the next loan is kept */
    uint32_t queued;    /* units of all such requests; 0: there are none */
    bool is_asking, has_permit;
};

struct quota_loan_grant {
    uint32_t unused;                     /* of the limit: a loan is repaid at this rate */
    uint32_t wait_ms, waited_ms, queued; /* as claimed, by the other nodes together */
    bool may_borrow;                     /* the permit for one loan, for as long as it asks */
};

/* One node's word on one quota, in units. */
struct quota_claim {
    struct quota_key key;
    uint32_t limit;   /* as the node knows it */
    uint32_t share;   /* that it has */
    uint32_t used;    /* admitted in the last second */
    uint32_t wanted;  /* the share that would let it admit all */
    uint32_t usable;  /* the share that it would use before its next few reports */
    uint32_t recent;  /* offered in the last QUOTA_RECENT_MS */
    uint32_t largest; /* of the first request that waits, or else the largest lately */
    uint32_t weight;  /* thousandths of the instance's shards that it owns */
    /* From format 13 on. */
    uint32_t owed; /* of the first request that waits, if it was refused before and has its turn */
    struct quota_loan_claim loan;
};

/* The leader's answer to a claim. */
struct quota_grant {
    struct quota_key key;
    uint32_t share;
    uint32_t rate;   /* wanted by all nodes together */
    bool is_over;    /* more is offered than the limit, and no larger share is on its way */
    bool may_exceed; /* until the next claim, one request that does not fit the share is admitted */
    struct quota_loan_grant loan;
};

/* One instance's traffic in one second of cluster time, in units. */
struct quota_second {
    struct instance_id instance;
    uint64_t second; /* since 1970 */
    uint32_t sent, received;
    uint32_t throttled_sent, throttled_received; /* by any quota */
    uint32_t over_sent, over_received;           /* of these, by the instance's own */
};

/* What one shard carried in the last whole second, in units. */
struct quota_load {
    struct shard_id shard;
    uint32_t tps;
};

struct quota_report {
    struct owner_id node;
    uint64_t serial; /* rises with each report: a late one is not believed */
    uint32_t claim_count;
    struct quota_claim *claims; /* all that it has: what is missing is given back */
    uint64_t second_serial;     /* of the first one below: each is counted once */
    uint32_t second_count;
    struct quota_second *seconds; /* those that no leader has confirmed yet */
    uint32_t load_count;
    struct quota_load *loads; /* with seconds: of its shards that had traffic */
    bool has_loans;           /* the claims have `owed` and `loan`: from format 13 on */
};

struct quota_answer {
    bool is_pressed;      /* some node wants more than it has: report again soon */
    uint32_t grant_count; /* 0 from a new leader, until it knows what all nodes hold */
    struct quota_grant *grants;
    bool has_excess; /* the grants have may_exceed: from QUOTA_EXCESS_SINCE on */
    bool has_loans;  /* and `loan`, if the report had loans */
};

size_t quota_report_bytes(const struct quota_report *report);
void quota_report_encode(struct writer *out, const struct quota_report *report);
MUST_USE enum status quota_report_decode(
    struct bytes in, struct arena *arena, struct quota_report *out);
size_t quota_answer_bytes(const struct quota_answer *answer);
void quota_answer_encode(struct writer *out, const struct quota_answer *answer);
MUST_USE enum status quota_answer_decode(
    struct bytes in, struct arena *arena, struct quota_answer *out);

/* META_USAGE. Request: instance u64, first second u64. */
struct quota_usage {
    uint64_t first_second; /* the leader knows of none before: it did not lead, or they are old */
    uint64_t end_second;   /* those before it are complete */
    uint32_t second_count;
    struct quota_second *seconds; /* in order; those without traffic are left out */
};

size_t quota_usage_bytes(const struct quota_usage *usage);
void quota_usage_encode(struct writer *out, const struct quota_usage *usage);
MUST_USE enum status quota_usage_decode(
    struct bytes in, struct arena *arena, struct quota_usage *out);

/* Why a request was throttled: from the owner to the node that answers the client. */
struct quota_refusal {
    uint8_t kind;         /* enum quota_kind */
    bool needs_loan;      /* no share can hold it */
    uint32_t limit, rate; /* both 0: no quota refused it, but the limit on its memory */
    uint32_t retry_ms;    /* it may fit then; 0: a larger share or a loan is on its way */
};

void quota_refusal_encode(struct writer *out, const struct quota_refusal *refusal);
MUST_USE enum status quota_refusal_decode(struct bytes in, struct quota_refusal *out);
