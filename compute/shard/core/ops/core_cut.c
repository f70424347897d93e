/* Rates are counted in messages, not in time, so the policy needs no clock. The highest share of
 * the traffic that counts as quiet falls as the debt grows. The debt therefore settles where the
 * topics below that share send one message in 100. */
#include "compute/shard/core/ops/core_cut.h"

#include "base/assert.h"
#include "compute/shard/core/ops/shard_core.h"

#define CUT_COST        50u               /* messages that pay for one cut */
#define DEBT_MAX        (512u * CUT_COST) /* allows a burst of 256 quiet messages */
#define QUIET_ONE_IN    50u               /* without debt, a topic below this share is quiet */
#define RECENT_MESSAGES 16384u            /* at this count all counters are halved */
#define NEIGHBOUR_BYTES 1024u /* fewer bytes of other records cost a reader less than a cut */

static_assert(RECENT_MESSAGES + SEND_BATCH_MESSAGES_MAX <= UINT16_MAX, "a counter never overflows");

static void counters_halve(struct core_cut *cut)
{
    cut->message_count /= 2;
    for (uint32_t row = 0; row < ARRAY_COUNT(cut->counters); row++) {
        for (uint32_t i = 0; i < ARRAY_COUNT(cut->counters[0]); i++)
            cut->counters[row][i] /= 2;
    }
}

/* Counts the send. Returns true if its topic is quiet enough for what the shard can afford. */
static bool count_send(struct core_cut *cut, struct topic_id topic, uint32_t message_count)
{
    uint64_t hash = topic.value * UINT64_C(0x9E3779B97F4A7C15);
    uint16_t *first = &cut->counters[0][hash >> (64 - CORE_CUT_COUNTERS_BITS)];
    uint16_t *second = &cut->counters[1][(uint32_t)(hash >> 16) >> (32 - CORE_CUT_COUNTERS_BITS)];

    while (cut->message_count >= RECENT_MESSAGES)
        counters_halve(cut);
    cut->message_count += message_count;
    cut->debt -= (uint32_t)u64_min(cut->debt, message_count);
    *first = (uint16_t)(*first + message_count);
    *second = (uint16_t)(*second + message_count);
    uint64_t credit = DEBT_MAX - cut->debt;
    return u64_min(*first, *second) * QUIET_ONE_IN * DEBT_MAX <= cut->message_count * credit &&
           credit >= 2 * CUT_COST;
}

static bool is_continued(const struct shard_core *core)
{
    return core->cut.continued == core->open->position + 1;
}

uint32_t core_cut_record_count(const struct shard_core *core)
{
    return core->open->record_count + (is_continued(core) ? core->cut.group_records : 0);
}

static uint32_t group_bytes(const struct shard_core *core)
{
    return core->open->raw_bytes + (is_continued(core) ? core->cut.group_bytes : 0);
}

static void cut_open_block(struct shard_core *core)
{
    struct core_cut *cut = &core->cut;

    cut->group_bytes = group_bytes(core);
    cut->group_records = core_cut_record_count(core);
    core->open->is_cut = true;
    shard_core_close(core);
    cut->continued = core->next_position + 1;
}

/* Returns true if the open block and the send should be apart, because one of them is quiet. */
static bool wants_isolation(
    const struct shard_core *core, struct topic_id topic, bool is_quiet, uint64_t size_bytes)
{
    const struct core_cut *cut = &core->cut;
    bool has_quiet = cut->quiet == core->open->position + 1;

    if (is_quiet && has_quiet && topic.value == cut->quiet_topic.value)
        return false;
    return (is_quiet && core->open->raw_bytes > NEIGHBOUR_BYTES) ||
           (has_quiet && core->open->raw_bytes + size_bytes > cut->quiet_bytes_max);
}

void core_cut_before_send(
    struct shard_core *core, struct topic_id topic, uint32_t message_count, uint64_t size_bytes)
{
    struct core_cut *cut = &core->cut;
    /* An index of an earlier format does not name a single message's block. */
    bool is_quiet =
        count_send(cut, topic, message_count) && shard_core_format(core) >= FORMAT_READS;

    if (core->open == NULL) {
        /* The send begins a group. */
    } else if (group_bytes(core) + size_bytes > BLOCK_RAW_BYTES_TARGET) {
        shard_core_close(core);
    } else if (core->open->raw_bytes + size_bytes > core->limits.block_cut_bytes &&
               core->open->raw_bytes > NEIGHBOUR_BYTES) {
        cut_open_block(core);
    } else if (wants_isolation(core, topic, is_quiet, size_bytes)) {
        cut_open_block(core);
        cut->debt += CUT_COST;
        ASSERT(cut->debt <= DEBT_MAX);
    }
    if (!is_quiet)
        return;
    cut->quiet = core->next_position + 1;
    cut->quiet_topic = topic;
    cut->quiet_bytes_max =
        (core->open == NULL ? 0 : core->open->raw_bytes) + size_bytes + NEIGHBOUR_BYTES;
}
