/* The newcomers that wait for the name of a silent node (net/proto/replacement.h). The list is in
 * the leader's memory only: they keep asking, so the next leader learns of them again. */
#pragma once

#include "meta/replicas/core/replacement_rule.h"
#include "meta/state/store/store.h"
#include "net/proto/enrol.h"

struct successor {
    struct uuid node; /* the old one */
    uint8_t role;
    uint64_t asked_ms;
};

/* All zero at first. */
struct successors {
    struct successor all[REPLACEMENT_RULE_MAX]; /* in the order of their first requests */
    uint32_t count;
    const char *bug; /* in: see base/bug.h */
};

/* A newcomer with a valid token asks to join. AGAIN: a silent node of its role has its name. */
MUST_USE enum status successors_note(struct successors *successors, struct store *store,
    const struct enrol_member *member, uint64_t now_ms);
/* NOT_FOUND: no newcomer waits for that name. */
MUST_USE enum status successors_find(struct successors *successors, struct store *store,
    struct bytes name, uint64_t now_ms, struct replacement_answer *out);
/* Appends the gauge REPLACEMENT_GAUGE for each of them. */
void successors_put(
    struct successors *successors, struct store *store, uint64_t now_ms, struct writer *out);
