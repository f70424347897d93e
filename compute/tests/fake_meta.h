/* A metadata service in the test's own process, behind meta_client's interface: rows that the test
 * puts, a watch that tells them, commands that are answered a moment later. Several nodes may have
 * a client; the first begins anew. */
#pragma once

#include "net/proto/events.h"
#include "net/proto/quota.h"
#include "net/rpc/meta_client.h"

struct fake_meta_script {
    uint32_t share_percent;             /* of its limit that a claim gets */
    uint32_t report_count, claim_count; /* so far; in the last one */
    struct quota_second usage;          /* all that was reported, summed; the last second */
    bool is_silent;                     /* calls end TIMEOUT at their deadline */
    bool is_watch_held;    /* deltas stay back until it is false again and fake_meta_tell() */
    bool refuses_register; /* with FINAL and a sentence */
    bool refuses_groups;
    bool forgets_node;         /* renew: is_known false */
    struct uuid forgotten;     /* as well, for this one */
    const struct env *unheard; /* the service is silent for the node on this machine alone */
    struct uuid excluded;      /* renew: is_excluded for this one */
    uint64_t ahead_ms;         /* cluster time, of the clock */
    bool has_later_life;       /* registering an older one is FENCED */
    enum status group_status;  /* of META_GROUP_CREATE, beside the row that exists */
    enum status wake_status;
    enum status ensure_status; /* of the two ENSURE commands and META_TOPIC_AUTO_CREATE */
    unsigned ensure_count;
    uint64_t ensure_named;                         /* the last one's `epoch` */
    uint64_t ensure_user;                          /* of the last one */
    struct bytes (*on_meter)(struct bytes report); /* gives the answer; NULL: refused */
    struct events_record note;                     /* the last of an order, without its slices */
    char note_user[NAME_BYTES_MAX + 1];
    unsigned note_count;
    unsigned barrier_count, group_count, register_count, wake_count;
};

extern struct fake_meta_script fake_meta; /* zeroed by meta_client_create() */

/* Adds or replaces (by table and id), and tells the watch. Texts are copied. */
void fake_meta_put(const struct meta_row *row);
void fake_meta_tell(void);
uint64_t fake_meta_index(void);
