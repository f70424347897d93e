/* An instance's capacity: what its operator asked for, the limits that follow from it, and the
 * threshold at which it is throttled now. Traffic is counted in units; TPS are units a second.
 * docs/operating/quotas.md has the rules, meta/elastic/core/elastic.h applies them. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"

#define CAPACITY_UNIT_BYTES      4096u
#define CAPACITY_ADVANCED_WEIGHT 5u
#define CAPACITY_ADVANCED_FIRST  2u /* types of messages: FIFO, DELAY, TRANSACTION */
#define CAPACITY_ADVANCED_LAST   4u
#define CAPACITY_RATIO           500u /* thousandths of the threshold that are for sends */
#define CAPACITY_RATIO_MIN       50u
#define CAPACITY_RATIO_MAX       950u
#define CAPACITY_TPS_MAX         100000000u
#define CAPACITY_TPS_NONE        UINT32_MAX /* in an update, where 0 means "as it is": no cap */

enum capacity_mode {
    CAPACITY_UNLIMITED = 1, /* counted, never throttled by a quota of the instance */
    CAPACITY_CUMULATIVE,
    CAPACITY_RESERVED,
    CAPACITY_DEDICATED,
};
enum capacity_policy { CAPACITY_INSTANT = 1, CAPACITY_STANDARD };

/* Part of the instance's row. A field that is 0 has its default; all of them: unlimited. */
struct capacity {
    /* asked for */
    uint8_t mode;   /* enum capacity_mode */
    uint8_t policy; /* enum capacity_policy */
    uint32_t reserved;
    uint32_t ratio;
    uint32_t max_tps; /* the operator's bound */

    /* by the rules that held when it was last asked for */
    uint32_t unit_bytes;
    uint32_t advanced_weight;
    uint32_t lossless, maximum, step;
    uint32_t step_in; /* of a scale-in: after a downgrade, that of the larger reservation */

    /* now */
    uint32_t threshold; /* 0: no quota */
    uint32_t target;    /* the threshold from `ready_ms` on; 0: none is under way */
    uint64_t ready_ms;
    uint32_t revision;  /* counts changes */
    uint8_t stopped_by; /* a scale-out that is due: CAPACITY_STOP_* of enum capacity_reason, or 0 */
};

/* The constants of the modes. They are settings of the metadata leader, and travel in its commands:
 * voters with other settings apply the same. */
struct capacity_rules {
    uint32_t unit_bytes; /* 0: there are no rules here */
    uint32_t advanced_weight;
    uint32_t cumulative_lossless, cumulative_step;
    uint32_t shared_maximum;
    /* of the reservation */
    uint32_t lossless_percent, maximum_percent, dedicated_percent, step_percent;
};
#define CAPACITY_RULES_PUBLISHED                                                                   \
    { CAPACITY_UNIT_BYTES, CAPACITY_ADVANCED_WEIGHT, 50000, 25000, 300000, 300, 1000, 150, 100 }

void capacity_rules_encode(struct writer *out, const struct capacity_rules *rules);
MUST_USE enum status capacity_rules_decode(struct reader *in, struct capacity_rules *out);

enum capacity_mode capacity_mode(const struct capacity *capacity);
enum capacity_policy capacity_policy(const struct capacity *capacity);
const char *capacity_mode_name(enum capacity_mode mode);
const char *capacity_policy_name(enum capacity_policy policy);
uint32_t capacity_ratio(const struct capacity *capacity);
static inline uint32_t capacity_unit_bytes(const struct capacity *capacity)
{
    return capacity->unit_bytes == 0 ? CAPACITY_UNIT_BYTES : capacity->unit_bytes;
}
/* The threshold's two parts, neither of which is lent to the other; 0: no quota. */
uint32_t capacity_send_tps(const struct capacity *capacity);
uint32_t capacity_receive_tps(const struct capacity *capacity);

/* Units of a message by its size alone, as message requests are billed. */
static inline uint32_t capacity_units(uint32_t unit_bytes, size_t body_bytes)
{
    return body_bytes <= unit_bytes ? 1 : (uint32_t)((body_bytes - 1) / unit_bytes + 1);
}
/* What its units are multiplied with in TPS; `type`: enum meta_topic_type. */
static inline uint32_t capacity_weight(const struct capacity *capacity, uint8_t type)
{
    if (type < CAPACITY_ADVANCED_FIRST || type > CAPACITY_ADVANCED_LAST)
        return 1;
    return capacity->advanced_weight == 0 ? CAPACITY_ADVANCED_WEIGHT : capacity->advanced_weight;
}

/* ---- history: the last changes of the threshold, oldest first, as bytes in the row ----------- */

enum capacity_reason {
    CAPACITY_CREATED = 1,
    CAPACITY_UPDATED,       /* by an operator */
    CAPACITY_OUT_BEGUN,     /* `to` is the target; the threshold is still `from` */
    CAPACITY_OUT_COMPLETED, /* policy standard */
    CAPACITY_OUT_AT_ONCE,   /* policy instant */
    CAPACITY_IN,
    /* No nodes come for a scale-out that is due; `to` is its target. */
    CAPACITY_STOP_PROVISIONER,
    CAPACITY_STOP_MAX_COMPUTE,
    CAPACITY_STOP_SHARDS,
};

struct capacity_change {
    uint64_t at_ms;
    uint32_t from, to;
    uint32_t need;  /* of the second that decided it */
    uint8_t reason; /* enum capacity_reason; 0: nothing worth keeping */
};

#define CAPACITY_CHANGE_BYTES  21u
#define CAPACITY_HISTORY_COUNT 64u
#define CAPACITY_HISTORY_BYTES (CAPACITY_HISTORY_COUNT * CAPACITY_CHANGE_BYTES)

void capacity_change_encode(struct writer *out, const struct capacity_change *change);
/* The next one of a history. */
MUST_USE enum status capacity_change_decode(struct reader *in, struct capacity_change *out);
/* `history` and then `change`, in `buffer` of CAPACITY_HISTORY_BYTES: the oldest one may go. */
struct bytes capacity_history_add(
    struct bytes history, const struct capacity_change *change, uint8_t *buffer);
/* Why it changed, as a sentence. */
void capacity_change_text(const struct capacity_change *change, char *out, size_t out_bytes);
