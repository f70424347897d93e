/* Core: the next step that brings the storage StatefulSets to their wanted size.
 *
 * A surplus pod goes in five steps: its claim is marked, its node is drained, the node is removed,
 * `replicas` is lowered, and the claim is deleted. The mark is the only memory. It tells a drain
 * that may be cancelled from an operator's own, and a claim that may be deleted from any other.
 *
 * The caller must read the cluster's members after the StatefulSets, the claims and the pods. */
#pragma once

#include <stdint.h>

#define PLAN_SETS_MAX 64u
#define PLAN_PODS_MAX 256u /* of one StatefulSet */

enum plan_mark {
    PLAN_MARK_NONE,
    PLAN_MARK_UNUSED,  /* its pod had no node in the cluster */
    PLAN_MARK_DRAINED, /* its node is being drained, or was removed and can never join again */
};

/* The state of one ordinal. After a lost volume, two members can have the pod's name. */
struct plan_pod {
    uint32_t staying_count, draining_count; /* of those members */
    bool has_claim, is_claim_deleted;       /* Kubernetes keeps a deleted claim for its pod */
    enum plan_mark mark;
    bool has_pod; /* read only if the claim is marked */
};

struct plan_set {
    uint32_t replicas;
    bool has_bounds;   /* false: the chart is an earlier one, so pods are only brought back */
    uint32_t min, max; /* this set's share of storage.replicas and of storage.maxReplicas */
    struct plan_pod pods[PLAN_PODS_MAX];
};

struct plan_view {
    struct plan_set sets[PLAN_SETS_MAX]; /* in the order in which pods are dealt out */
    uint32_t set_count;
    uint32_t wished_count; /* of storage nodes, by the leader; 0: it has no wish */
    uint32_t needed_count; /* the most replicas that an instance keeps */
    uint32_t other_count;  /* of members that stay and are no pods of these sets */
};

enum plan_action {
    PLAN_REST,
    PLAN_SCALE, /* to `replicas` */
    PLAN_MARK,  /* the claim, with `mark` */
    PLAN_DRAIN,
    PLAN_UNDRAIN,
    PLAN_REMOVE, /* the cluster refuses it until the node is empty */
    PLAN_DELETE_CLAIM,
    PLAN_DELETE_POD,
};

struct plan_step {
    enum plan_action action;
    uint32_t set, ordinal, replicas;
    enum plan_mark mark;
    bool is_refused; /* the bounds leave fewer nodes than an instance needs, so all pods stay */
};

struct plan_step pod_plan(const struct plan_view *view);
