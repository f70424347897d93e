/* The state that the files of admission share: the tenants and quotas that are in use at this node.
 * admission.c keeps these tables, admission_send.c and admission_receive.c decide on requests, and
 * admission_report.c reports to the metadata leader. */
#pragma once

#define uthash_malloc(size)    mem_alloc(admission->env->mem, size)
#define uthash_free(ptr, size) mem_free(admission->env->mem, ptr)

#include "base/assert.h"
#include "base/hash.h"
#include "compute/quota/admission.h"
#include "compute/quota/core/throttle.h"
#include "net/rpc/meta_client.h"

struct admission_send;

/* An instance that had traffic here lately. */
struct admission_tenant {
    struct instance_id id;
    struct capacity capacity;
    uint32_t send_tps, receive_tps;         /* by it; 0: no quota */
    struct admission_quota *send, *receive; /* the instance's own, where they are in use */
    uint32_t quota_count;
    struct quota_second second; /* that is being counted; 0: none */
    uint32_t weight;            /* see struct throttle */
    uint64_t weighed_ms;
    UT_hash_handle hh;
};

/* A quota that is in use here. */
struct admission_quota {
    struct throttle throttle;
    struct admission_tenant *tenant;
    struct admission_send *waiting;   /* for space, in the order in which they came */
    struct admission_send *borrowers; /* wait for a loan */
    UT_hash_handle hh;
};

struct admission {
    struct admission_options options;
    struct env *env;
    struct admission_tenant *tenants, *last; /* `last` was looked up last */
    struct admission_quota *quotas;
    uint64_t turn_ns, turn_second; /* the second of cluster time, as of that turn */
    bool is_stopped;
    admission_observer observer;
    void *observer_context;

    /* Sends that wait. */
    uint32_t waiting_count;
    struct env_timer waiting_timer;
    struct admission_send *ended; /* their done comes from `ending` */
    struct env_req ending;
    bool is_ending;

    /* Reports. */
    struct quota_second *seconds; /* complete, and not confirmed by a leader */
    uint32_t second_count, second_capacity;
    uint64_t second_serial; /* of seconds[0] */
    struct env_timer timer;
    uint64_t due_ms; /* of the timer; 0: it does not run */
    struct meta_client_call call;
    uint8_t *payload; /* of the call; NULL: none is in flight */
    uint64_t serial, reported_ms;
    uint64_t reported_end; /* serial behind its seconds */
    bool has_claims;       /* the leader may think so */
    bool is_pressed, is_urgent;
    void (*closed)(void *context); /* NULL: admission_close() was not called */
    void *closed_context;
    bool is_last; /* the last report has left, or none was needed */
};

static inline uint64_t admission_now_ms(const struct admission *admission)
{
    return env_turn_ns(admission->env) / 1000000u;
}

static inline void observe(const struct admission *admission, enum admission_event event,
    const struct admission_quota *quota, uint32_t units)
{
    if (admission->observer != NULL)
        admission->observer(
            admission->observer_context, event, quota->throttle.key, quota->throttle.limit, units);
}

static inline uint32_t units_of(const struct capacity *capacity, uint8_t type, size_t body_bytes)
{
    return capacity_units(capacity_unit_bytes(capacity), body_bytes) *
           capacity_weight(capacity, type);
}

static inline void count(uint32_t *sum, uint32_t units)
{
    *sum = (uint32_t)u64_min((uint64_t)*sum + units, UINT32_MAX);
}

static inline bool is_admitted(enum throttle_verdict verdict)
{
    return verdict == THROTTLE_ADMIT || verdict == THROTTLE_BORROW;
}

/* admission.c */

/* NULL: the view has no such instance. */
struct admission_tenant *admission_tenant_find(struct admission *admission, struct instance_id id);
void admission_seconds_forget(struct admission *admission, uint32_t count);
void admission_second_close(struct admission *admission, struct admission_tenant *tenant);
/* The second that is being counted. Cluster time stands still within a turn. */
struct quota_second *admission_tenant_second(
    struct admission *admission, struct admission_tenant *tenant);
void admission_tenant_drop(struct admission *admission, struct admission_tenant *tenant);
uint32_t admission_tenant_weight(struct admission *admission, struct admission_tenant *tenant);
bool admission_has_loans(const struct admission *admission);
void admission_quota_drop(struct admission *admission, struct admission_quota *quota);
struct instance_id admission_instance_of(struct admission *admission, struct shard_id id);
/* The cap and the instance's quota, where there is one. False: too many quotas are in use. */
bool admission_find_quotas(struct admission *admission, struct admission_tenant *tenant,
    struct quota_key cap_key, uint32_t cap, struct admission_quota *out[2]);
void admission_charge(struct admission *admission, struct admission_quota *quotas[2],
    const enum throttle_verdict verdicts[2], const struct throttle_request *request);

/* admission_send.c */

/* Judges the waiting sends again. */
void admission_release(struct admission *admission);

/* admission_report.c */

void admission_report_at(struct admission *admission, uint64_t at_ms);
uint64_t admission_second_end_ms(const struct admission *admission);
/* A request does not fit its share: the leader hears of it at once. */
void admission_report_soon(struct admission *admission);
