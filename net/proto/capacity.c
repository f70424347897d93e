/* See capacity.h. Layouts, little endian:
 *
 *   rules    its nine fields, u32 each, in their order
 *   change   at_ms u64, from u32, to u32, need u32, reason u8 */
#include "net/proto/capacity.h"

#include "base/assert.h"
#include "base/text.h"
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
    switch (mode) {
    case CAPACITY_UNLIMITED:
        return "unlimited";
    case CAPACITY_CUMULATIVE:
        return "cumulative";
    case CAPACITY_RESERVED:
        return "reserved";
    case CAPACITY_DEDICATED:
        return "dedicated";
    }
    return "unknown";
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

void capacity_change_encode(struct writer *out, const struct capacity_change *change)
{
    writer_u64_le(out, change->at_ms);
    writer_u32_le(out, change->from);
    writer_u32_le(out, change->to);
    writer_u32_le(out, change->need);
    writer_u8(out, change->reason);
}

enum status capacity_change_decode(struct reader *in, struct capacity_change *out)
{
    struct capacity_change change;

    TRY(reader_u64_le(in, &change.at_ms));
    TRY(reader_u32_le(in, &change.from));
    TRY(reader_u32_le(in, &change.to));
    TRY(reader_u32_le(in, &change.need));
    TRY(reader_u8(in, &change.reason));
    *out = change;
    return STATUS_OK;
}

struct bytes capacity_history_add(
    struct bytes history, const struct capacity_change *change, uint8_t *space)
{
    struct writer out = writer_make(space, CAPACITY_HISTORY_BYTES);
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
    (void)text_format(out, out_bytes, "for a reason that a later version knows");
    switch ((enum capacity_reason)change->reason) {
    case CAPACITY_CREATED:
        (void)text_format(out, out_bytes, "created at its lossless threshold");
        return;
    case CAPACITY_UPDATED:
        (void)text_format(out, out_bytes, "an operator changed the specification");
        return;
    case CAPACITY_OUT_BEGUN:
        (void)text_format(out, out_bytes, "scale-out begun: %u TPS were needed", change->need);
        return;
    case CAPACITY_OUT_COMPLETED:
        (void)text_format(out, out_bytes, "scale-out completed");
        return;
    case CAPACITY_OUT_AT_ONCE:
        (void)text_format(out, out_bytes, "scaled out: %u TPS were needed", change->need);
        return;
    case CAPACITY_IN:
        (void)text_format(
            out, out_bytes, "scaled in: %u TPS sufficed for a whole window", change->to);
        return;
    case CAPACITY_STOP_PROVISIONER:
        (void)text_format(
            out, out_bytes, "scale-out waits: the provisioner has not brought the nodes for it");
        return;
    case CAPACITY_STOP_MAX_COMPUTE:
        (void)text_format(
            out, out_bytes, "scale-out stopped: it needs more nodes than max-compute allows");
        return;
    case CAPACITY_STOP_SHARDS:
        (void)text_format(out, out_bytes,
            "scale-out stopped: it needs more nodes than the instance has shards (maxNodes)");
        return;
    }
}
