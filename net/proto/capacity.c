/* See capacity.h. Layouts, little endian:
 *
 *   rules    its nine fields, u32 each, in their order
 *   change   at_ms u64, from u32, to u32, need u32, reason u8 */
#include "net/proto/capacity.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/fields.h"
#include "net/proto/meta_rpc.h"

#define RULE_COUNT (sizeof(struct capacity_rules) / sizeof(uint32_t))

static_assert(META_TOPIC_FIFO == CAPACITY_ADVANCED_FIRST, "the types that weigh more");
static_assert(META_TOPIC_TRANSACTION == CAPACITY_ADVANCED_LAST, "the types that weigh more");

void capacity_rules_encode(struct writer *out, const struct capacity_rules *rules)
{
    uint32_t fields[RULE_COUNT];

    memcpy(fields, rules, sizeof(fields));
    for (size_t i = 0; i < RULE_COUNT; i++)
        writer_u32_le(out, fields[i]);
}

enum status capacity_rules_decode(struct reader *in, struct capacity_rules *out)
{
    uint32_t fields[RULE_COUNT];

    for (size_t i = 0; i < RULE_COUNT; i++) {
        TRY(reader_u32_le(in, &fields[i]));
        if (fields[i] == 0 || fields[i] > CAPACITY_TPS_MAX)
            return STATUS_INVALID;
    }
    memcpy(out, fields, sizeof(fields));
    return STATUS_OK;
}
static_assert(RULE_COUNT == 9, "another rule is another format");

enum capacity_mode capacity_mode(const struct capacity *capacity)
{
    return capacity->mode == 0 ? CAPACITY_UNLIMITED : (enum capacity_mode)capacity->mode;
}

enum capacity_policy capacity_policy(const struct capacity *capacity)
{
    return capacity->policy == 0 ? CAPACITY_INSTANT : (enum capacity_policy)capacity->policy;
}

const char *capacity_mode_name(enum capacity_mode mode)
{
    static const char *const names[] = { "unknown", "unlimited", "cumulative", "reserved",
        "dedicated" };

    return names[(unsigned)mode < ARRAY_COUNT(names) ? mode : 0];
}

const char *capacity_policy_name(enum capacity_policy policy)
{
    return policy == CAPACITY_STANDARD ? "standard" : "instant";
}

uint32_t capacity_ratio(const struct capacity *capacity)
{
    bool is_set = capacity->ratio >= CAPACITY_RATIO_MIN && capacity->ratio <= CAPACITY_RATIO_MAX;

    return is_set ? capacity->ratio : CAPACITY_RATIO;
}

/* A part is 1 at least: 0 would mean no quota. */
static uint32_t part_tps(uint32_t threshold, uint32_t thousandths)
{
    return threshold == 0 ? 0 : u32_max((uint32_t)((uint64_t)threshold * thousandths / 1000), 1);
}

uint32_t capacity_send_tps(const struct capacity *capacity)
{
    return part_tps(capacity->threshold, capacity_ratio(capacity));
}

uint32_t capacity_receive_tps(const struct capacity *capacity)
{
    return part_tps(capacity->threshold, 1000 - capacity_ratio(capacity));
}

/* ---- history --------------------------------------------------------------------------------- */

static const struct fields_entry change_fields[] = {
    FIXED_FIELD(capacity_change, at_ms, 8),
    FIXED_FIELD(capacity_change, from, 4),
    FIXED_FIELD(capacity_change, to, 4),
    FIXED_FIELD(capacity_change, need, 4),
    FIXED_FIELD(capacity_change, reason, 1),
};

void capacity_change_encode(struct writer *out, const struct capacity_change *change)
{
    fields_encode(out, FIELDS(change_fields), change);
}

enum status capacity_change_decode(struct reader *in, struct capacity_change *out)
{
    struct capacity_change change;

    TRY(fields_decode(in, FIELDS(change_fields), &change));
    *out = change;
    return STATUS_OK;
}

struct bytes capacity_history_add(
    struct bytes history, const struct capacity_change *change, uint8_t *buffer)
{
    struct writer out = writer_make(buffer, CAPACITY_HISTORY_BYTES);
    size_t count = history.size_bytes / CAPACITY_CHANGE_BYTES;
    size_t kept = u64_min(count, CAPACITY_HISTORY_COUNT - 1);

    if (kept > 0)
        writer_copy(&out, history.base + (count - kept) * CAPACITY_CHANGE_BYTES,
            kept * CAPACITY_CHANGE_BYTES);
    capacity_change_encode(&out, change);
    ASSERT(!out.failed);
    return writer_slice(&out);
}

void capacity_change_text(const struct capacity_change *change, char *out, size_t out_bytes)
{
    static const char *const plain[UINT8_MAX + 1] = {
        [CAPACITY_CREATED] = "created at its lossless threshold",
        [CAPACITY_UPDATED] = "an operator changed the specification",
        [CAPACITY_OUT_COMPLETED] = "scale-out completed",
        [CAPACITY_STOP_PROVISIONER] =
            "scale-out waits: the provisioner has not brought the nodes for it",
        [CAPACITY_STOP_MAX_COMPUTE] =
            "scale-out stopped: it needs more nodes than max-compute allows",
        [CAPACITY_STOP_SHARDS] =
            "scale-out stopped: it needs more nodes than the instance has shards (maxNodes)",
    };

    if (change->reason == CAPACITY_OUT_BEGUN)
        (void)text_format(out, out_bytes, "scale-out begun: %u TPS were needed", change->need);
    else if (change->reason == CAPACITY_OUT_AT_ONCE)
        (void)text_format(out, out_bytes, "scaled out: %u TPS were needed", change->need);
    else if (change->reason == CAPACITY_IN)
        (void)text_format(
            out, out_bytes, "scaled in: %u TPS sufficed for a whole window", change->to);
    else if (plain[change->reason] != NULL)
        (void)text_format(out, out_bytes, "%s", plain[change->reason]);
    else
        (void)text_format(out, out_bytes, "for a reason that a later version knows");
}
