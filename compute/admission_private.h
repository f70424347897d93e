/* For admission.c, which decides on operations, and admission_report.c, which keeps the tables and
 * speaks with the metadata leader. */
#pragma once

#include "base/hash.h"
#include "compute/admission.h"
#include "compute/compute_node.h"
#include "compute/core/throttle.h"
#include "net/meta_client.h"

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
    struct admission_send *waiting; /* in the order in which they came */
    UT_hash_handle hh;
};

struct admission {
    struct compute_node *node;
    struct env *env;
    struct admission_tenant *tenants, *last; /* `last` was looked up last */
    struct admission_quota *quotas;
    bool is_stopped;
    admission_observer observer;
    void *observer_context;

    /* admission.c */
    uint32_t waiting_count;
    struct env_timer waiting_timer;
    struct admission_send *ended; /* their done comes from `ending` */
    struct env_req ending;
    bool is_ending;

    /* admission_report.c */
    struct quota_second *seconds; /* complete, and not confirmed by a leader */
    uint32_t second_count, second_space;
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

/* Sends that wait look again. */
void admission_release(struct admission *admission);

/* NULL: the view has no such instance. */
struct admission_tenant *admission_report_tenant(
    struct admission *admission, struct instance_id id);
void admission_report_capacity(struct admission_tenant *tenant, const struct capacity *capacity);
/* The second that is being counted. */
struct quota_second *admission_report_second(
    struct admission *admission, struct admission_tenant *tenant);
/* Made if it is not in use yet. NULL: too many are. */
struct admission_quota *admission_report_quota(struct admission *admission,
    struct admission_tenant *tenant, struct quota_key key, uint32_t limit);
/* A request does not fit its share: the leader hears of it at once. */
void admission_report_soon(struct admission *admission);
void admission_report_close(
    struct admission *admission, void (*closed)(void *context), void *context);
void admission_report_deinit(struct admission *admission);
