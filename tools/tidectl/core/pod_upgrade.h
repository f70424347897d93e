/* Core: which pod of a Kubernetes installation is restarted next, or why the upgrade waits.
 *
 * A pod is outdated when its StatefulSet has another revision. It is settled when it has been ready
 * for the pause of its StatefulSet, in which cluster DNS and clients forget its earlier address.
 * The first rule that applies decides:
 *
 * 1. An outdated pod whose node does not run is replaced at once. It is part of no quorum, and the
 *    upgrade may be what repairs it.
 * 2. An outdated pod that runs but is not ready may still serve, as a full storage node does. It is
 *    replaced only while the other pods of its role run, one at a time.
 * 3. A ready pod is restarted only while every other pod is settled: first storage, then compute,
 *    then metadata.
 *
 * Time is measured on the caller's clock from the first look at a pod, so the clocks of other
 * machines do not matter, and a caller that was restarted only waits longer. */
#pragma once

#include "base/base.h"

#define POD_NAME_BYTES 256
#define POD_ID_BYTES   64
#define POD_MARK_BYTES 160

enum pod_role { POD_STORAGE, POD_COMPUTE, POD_META }; /* in the order of their restarts */

enum pod_state {
    POD_STOPPED, /* it is pending, or its node's container has crashed */
    POD_UNREADY,
    POD_READY,
    POD_TERMINATING,
};

struct pod_set {
    const char *name; /* borrowed */
    enum pod_role role;
    uint32_t replica_count;
    uint64_t pause_ms;
    bool lacks_change;             /* Helm has not applied the awaited change to it yet */
    char revision[POD_NAME_BYTES]; /* empty: the controller has not seen the latest change yet */
};

struct pod {
    char name[POD_NAME_BYTES];
    char uid[POD_ID_BYTES], resource_version[POD_ID_BYTES];
    const struct pod_set *set; /* borrowed */
    enum pod_state state;
    bool is_outdated;
    char mark[POD_MARK_BYTES]; /* differs after each restart and each change of readiness */
    uint64_t since_ms;         /* the first look that found this state and this mark */
};

/* One look at the installation. */
struct pod_view {
    struct pod_set *sets;
    unsigned set_count;
    struct pod *pods;
    unsigned pod_count;
    uint64_t now_ms;
    const char *bug; /* see base/bug.h */
};

enum pod_action {
    POD_DONE,   /* every pod is up to date and ready */
    POD_WAIT,   /* for `name` */
    POD_EVICT,  /* `pod` is ready, so the disruption budget has to allow it */
    POD_DELETE, /* `pod` is not ready, and is deleted only if it has not changed since the look */
};

struct pod_step {
    enum pod_action action;
    const struct pod *pod; /* NULL unless it is to be restarted */
    const char *name;      /* of a pod or a StatefulSet */
    const char *reason;    /* continues a sentence that begins with the name */
};

/* Sets since_ms of each pod. `before` is the previous look, and may have no pods. */
void pod_upgrade_track(const struct pod_view *before, struct pod_view *view);
/* The result borrows from `view`. */
struct pod_step pod_upgrade_plan(const struct pod_view *view);
