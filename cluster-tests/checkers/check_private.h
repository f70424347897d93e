/* What the clauses share: the history's events, sorted in the ways they are looked up. */
#pragma once

#include "cluster-tests/checkers/check.h"

typedef const struct history_event *check_ref;

struct check_list {
    check_ref *at;
    size_t count;
};

struct check {
    const struct history *history;
    struct check_report *report;
    struct check_list sends;      /* by value, then invocation */
    struct check_list places;     /* GOT and STORED by topic, queue, offset */
    struct check_list values;     /* GOT and STORED by value, topic, queue, offset */
    struct check_list deliveries; /* GOT by group, topic, queue, offset, completion */
    struct check_list answers;    /* ACK and HIDE by group, topic, queue, offset, invocation */
    struct check_list dead;       /* DEAD, as the answers */
    struct check_list groups;     /* GROUP */
    struct check_list uncertain;  /* RECEIVE as info, by group, invocation */
    struct check_list given;      /* GIVEN by group, topic, queue, offset, attempt */
    struct check_list recalls;    /* RECALL by value */
    struct check_list writes;     /* RESET and COMMIT by group, topic, queue, offset */
    struct check_list reads;      /* POSITION and LAG, the same */
    struct check_list polls;      /* POLL by group, invocation */
    bool has_stored;
    bool has_resends;
};

PRINTF_LIKE(3, 4)
void check_breach(struct check *check, uint32_t clause, const char *format, ...);
/* "topic/queue@offset" of an event, in one of `out`'s 64 bytes. */
const char *check_place(const struct check *check, check_ref event, char out[96]);
int check_compare_place(check_ref a, check_ref b);    /* topic, queue, offset */
int check_compare_delivery(check_ref a, check_ref b); /* group, then place */
/* The events of a sorted list that compare equal to `key`: [*first, *end). */
void check_range(const struct check_list *list, int (*compare)(check_ref, check_ref), check_ref key,
    size_t *first, size_t *end);
int check_compare_value(check_ref a, check_ref b); /* value only */
bool check_is_dead_topic(const struct check *check, uint32_t topic, uint32_t *group);
/* A recall of its value has happened, or may have. */
bool check_may_be_recalled(const struct check *check, check_ref send);
/* Answered ok and not recalled, or uncertain and seen by somebody until then. */
bool check_is_promised(const struct check *check, check_ref send, uint64_t until_us);
/* Until when what is seen has to be done in a group that was drained. */
uint64_t check_drained_us(check_ref group);
/* A receive of this group that ended uncertain and was invoked before `us`. */
bool check_has_uncertain(const struct check *check, uint32_t group, uint64_t us);
/* A write of its group's position may have brought this message again: C13 judges its
 * deliveries. */
bool check_is_rewound(const struct check *check, check_ref delivery);
/* It is about a resent copy of a dead letter. C13 alone judges such copies. */
bool check_is_resent(const struct check *check, check_ref event);
/* The group's position may have been written somewhere: a message may be its dead letter twice. */
bool check_is_reset(const struct check *check, uint32_t group);

void check_offsets_run(struct check *check);     /* C13 */
void check_transaction_run(struct check *check); /* C10 */
/* That consumer or group does not want the value. */
bool check_filter_skips(check_ref chooser, uint64_t value);
/* A filter that wants the value was live from its send until the group was drained. */
bool check_filter_owes(const struct check *check, check_ref group, check_ref send);
/* From then on the group may skip a message that it has received, because no live filter wants it.
 * UINT64_MAX: the history has no polls of the group. */
uint64_t check_filter_expiry_us(const struct check *check, check_ref group, check_ref got);
void check_filter_run(struct check *check);  /* C3 C10 */
void check_durable_run(struct check *check); /* C1 C2 C3 C8 C19 */
void check_search_run(struct check *check);  /* C1 C2 */
void check_order_run(struct check *check);   /* C7 C15 */
void check_fifo_run(struct check *check);    /* C5 C7 of message groups */
uint64_t check_hidden_until_us(check_ref got, const check_ref *answers, size_t count);
void check_delivery_run(struct check *check); /* C4 C5 C6 */
void check_priority_run(struct check *check); /* C14 */
void check_records_run(struct check *check);  /* C9 C12 */
void check_delay_run(struct check *check);    /* C11 */
