/* See quota.h. Layouts, little endian; a list is a count u32 and its items. A later version may add
 * to the end of a whole message.
 *
 *   report   node 16 + u64, serial u64, claims, second_serial u64, seconds; from 0.8.0 on: loads
 *   answer   is_pressed u8, grants; from format 8: may_exceed u8 for each grant
 *   usage    first_second u64, end_second u64, seconds
 *   claim    kind u8, id u64, limit, share, used, wanted, usable, recent, largest, weight u32
 *   grant    kind u8, id u64, share u32, rate u32, is_over u8
 *   second   instance u64, second u64, sent, received, throttled (2), over (2) u32
 *   load     shard u64, tps u32
 *   refusal  kind u8, limit, rate, retry_ms u32 */
#include "net/proto/quota.h"

#define CLAIM_BYTES  41u
#define GRANT_BYTES  18u
#define SECOND_BYTES 40u
#define LOAD_BYTES   12u
#define HEAD_BYTES   48u /* of any message, at most */

static void key_encode(struct writer *out, const struct quota_key *key)
{
    writer_u8(out, (uint8_t)key->kind);
    writer_u64_le(out, key->id);
}

static MUST_USE enum status kind_decode(struct reader *in, uint8_t *out)
{
    TRY(reader_u8(in, out));
    return *out >= QUOTA_INSTANCE_SEND && *out <= QUOTA_GROUP_RECEIVE ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status key_decode(struct reader *in, struct quota_key *out)
{
    uint8_t kind;

    TRY(kind_decode(in, &kind));
    out->kind = kind;
    return reader_u64_le(in, &out->id);
}

static MUST_USE enum status flag_decode(struct reader *in, bool *out)
{
    uint8_t value;

    TRY(reader_u8(in, &value));
    *out = value != 0;
    return STATUS_OK;
}

/* The count of a list whose items are all there, and memory for them. */
static MUST_USE enum status list_begin(struct reader *in, struct arena *arena, uint32_t count_max,
    size_t wire_bytes, size_t item_bytes, uint32_t *count, void **items)
{
    TRY(reader_u32_le(in, count));
    if (*count > count_max || *count * wire_bytes > reader_left(in))
        return STATUS_INVALID;
    *items = *count == 0 ? NULL : arena_alloc(arena, *count * item_bytes);
    return *count == 0 || *items != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

static void seconds_encode(struct writer *out, const struct quota_second *seconds, uint32_t count)
{
    writer_u32_le(out, count);
    for (uint32_t i = 0; i < count; i++) {
        writer_u64_le(out, seconds[i].instance.value);
        writer_u64_le(out, seconds[i].second);
        writer_u32_le(out, seconds[i].sent);
        writer_u32_le(out, seconds[i].received);
        writer_u32_le(out, seconds[i].throttled_sent);
        writer_u32_le(out, seconds[i].throttled_received);
        writer_u32_le(out, seconds[i].over_sent);
        writer_u32_le(out, seconds[i].over_received);
    }
}

static MUST_USE enum status seconds_decode(
    struct reader *in, struct arena *arena, struct quota_second **out, uint32_t *count)
{
    void *items;

    TRY(list_begin(in, arena, QUOTA_SECONDS_MAX, SECOND_BYTES, sizeof(**out), count, &items));
    *out = (struct quota_second *)items;
    for (uint32_t i = 0; i < *count; i++) {
        struct quota_second *second = &(*out)[i];

        TRY(reader_u64_le(in, &second->instance.value));
        TRY(reader_u64_le(in, &second->second));
        TRY(reader_u32_le(in, &second->sent));
        TRY(reader_u32_le(in, &second->received));
        TRY(reader_u32_le(in, &second->throttled_sent));
        TRY(reader_u32_le(in, &second->throttled_received));
        TRY(reader_u32_le(in, &second->over_sent));
        TRY(reader_u32_le(in, &second->over_received));
    }
    return STATUS_OK;
}

/* ---- report and answer ----------------------------------------------------------------------- */

size_t quota_report_bytes(const struct quota_report *report)
{
    return HEAD_BYTES + (size_t)report->claim_count * CLAIM_BYTES +
           (size_t)report->second_count * SECOND_BYTES + sizeof(uint32_t) +
           (size_t)report->load_count * LOAD_BYTES;
}

void quota_report_encode(struct writer *out, const struct quota_report *report)
{
    writer_copy(out, report->node.node.bytes, sizeof(report->node.node.bytes));
    writer_u64_le(out, report->node.incarnation);
    writer_u64_le(out, report->serial);
    writer_u32_le(out, report->claim_count);
    for (uint32_t i = 0; i < report->claim_count; i++) {
        const struct quota_claim *claim = &report->claims[i];

        key_encode(out, &claim->key);
        writer_u32_le(out, claim->limit);
        writer_u32_le(out, claim->share);
        writer_u32_le(out, claim->used);
        writer_u32_le(out, claim->wanted);
        writer_u32_le(out, claim->usable);
        writer_u32_le(out, claim->recent);
        writer_u32_le(out, claim->largest);
        writer_u32_le(out, claim->weight);
    }
    writer_u64_le(out, report->second_serial);
    seconds_encode(out, report->seconds, report->second_count);
    if (report->load_count > 0)
        writer_u32_le(out, report->load_count);
    for (uint32_t i = 0; i < report->load_count; i++) {
        writer_u64_le(out, report->loads[i].shard.value);
        writer_u32_le(out, report->loads[i].tps);
    }
}

static MUST_USE enum status loads_decode(
    struct reader *in, struct arena *arena, struct quota_report *out)
{
    void *items;

    TRY(list_begin(
        in, arena, QUOTA_LOADS_MAX, LOAD_BYTES, sizeof(*out->loads), &out->load_count, &items));
    out->loads = (struct quota_load *)items;
    for (uint32_t i = 0; i < out->load_count; i++) {
        TRY(reader_u64_le(in, &out->loads[i].shard.value));
        TRY(reader_u32_le(in, &out->loads[i].tps));
    }
    return STATUS_OK;
}

static MUST_USE enum status claim_decode(struct reader *in, struct quota_claim *out)
{
    TRY(key_decode(in, &out->key));
    TRY(reader_u32_le(in, &out->limit));
    TRY(reader_u32_le(in, &out->share));
    TRY(reader_u32_le(in, &out->used));
    TRY(reader_u32_le(in, &out->wanted));
    TRY(reader_u32_le(in, &out->usable));
    TRY(reader_u32_le(in, &out->recent));
    TRY(reader_u32_le(in, &out->largest));
    TRY(reader_u32_le(in, &out->weight));
    return out->weight <= 1000 ? STATUS_OK : STATUS_INVALID;
}

enum status quota_report_decode(struct bytes in, struct arena *arena, struct quota_report *out)
{
    struct reader rest = { in };
    struct quota_report report = { 0 };
    void *items;

    TRY(reader_copy(&rest, report.node.node.bytes, sizeof(report.node.node.bytes)));
    TRY(reader_u64_le(&rest, &report.node.incarnation));
    TRY(reader_u64_le(&rest, &report.serial));
    TRY(list_begin(&rest, arena, QUOTA_CLAIMS_MAX, CLAIM_BYTES, sizeof(*report.claims),
        &report.claim_count, &items));
    report.claims = (struct quota_claim *)items;
    for (uint32_t i = 0; i < report.claim_count; i++)
        TRY(claim_decode(&rest, &report.claims[i]));
    TRY(reader_u64_le(&rest, &report.second_serial));
    TRY(seconds_decode(&rest, arena, &report.seconds, &report.second_count));
    if (reader_left(&rest) > 0)
        TRY(loads_decode(&rest, arena, &report));
    *out = report;
    return STATUS_OK;
}

size_t quota_answer_bytes(const struct quota_answer *answer)
{
    return HEAD_BYTES + (size_t)answer->grant_count * (GRANT_BYTES + 1);
}

void quota_answer_encode(struct writer *out, const struct quota_answer *answer)
{
    writer_u8(out, answer->is_pressed);
    writer_u32_le(out, answer->grant_count);
    for (uint32_t i = 0; i < answer->grant_count; i++) {
        key_encode(out, &answer->grants[i].key);
        writer_u32_le(out, answer->grants[i].share);
        writer_u32_le(out, answer->grants[i].rate);
        writer_u8(out, answer->grants[i].is_over);
    }
    for (uint32_t i = 0; answer->has_excess && i < answer->grant_count; i++)
        writer_u8(out, answer->grants[i].may_exceed);
}

enum status quota_answer_decode(struct bytes in, struct arena *arena, struct quota_answer *out)
{
    struct reader rest = { in };
    struct quota_answer answer;
    void *items;

    TRY(flag_decode(&rest, &answer.is_pressed));
    TRY(list_begin(&rest, arena, QUOTA_CLAIMS_MAX, GRANT_BYTES, sizeof(*answer.grants),
        &answer.grant_count, &items));
    answer.grants = (struct quota_grant *)items;
    for (uint32_t i = 0; i < answer.grant_count; i++) {
        TRY(key_decode(&rest, &answer.grants[i].key));
        TRY(reader_u32_le(&rest, &answer.grants[i].share));
        TRY(reader_u32_le(&rest, &answer.grants[i].rate));
        TRY(flag_decode(&rest, &answer.grants[i].is_over));
        answer.grants[i].may_exceed = false;
    }
    answer.has_excess = reader_left(&rest) > 0;
    for (uint32_t i = 0; answer.has_excess && i < answer.grant_count; i++)
        TRY(flag_decode(&rest, &answer.grants[i].may_exceed));
    *out = answer;
    return STATUS_OK;
}

/* ---- usage and refusals ---------------------------------------------------------------------- */

size_t quota_usage_bytes(const struct quota_usage *usage)
{
    return HEAD_BYTES + (size_t)usage->second_count * SECOND_BYTES;
}

void quota_usage_encode(struct writer *out, const struct quota_usage *usage)
{
    writer_u64_le(out, usage->first_second);
    writer_u64_le(out, usage->end_second);
    seconds_encode(out, usage->seconds, usage->second_count);
}

enum status quota_usage_decode(struct bytes in, struct arena *arena, struct quota_usage *out)
{
    struct reader rest = { in };
    struct quota_usage usage;

    TRY(reader_u64_le(&rest, &usage.first_second));
    TRY(reader_u64_le(&rest, &usage.end_second));
    TRY(seconds_decode(&rest, arena, &usage.seconds, &usage.second_count));
    *out = usage;
    return STATUS_OK;
}

void quota_refusal_encode(struct writer *out, const struct quota_refusal *refusal)
{
    writer_u8(out, refusal->kind);
    writer_u32_le(out, refusal->limit);
    writer_u32_le(out, refusal->rate);
    writer_u32_le(out, refusal->retry_ms);
}

enum status quota_refusal_decode(struct bytes in, struct quota_refusal *out)
{
    struct reader rest = { in };
    struct quota_refusal refusal;

    TRY(kind_decode(&rest, &refusal.kind));
    TRY(reader_u32_le(&rest, &refusal.limit));
    TRY(reader_u32_le(&rest, &refusal.rate));
    TRY(reader_u32_le(&rest, &refusal.retry_ms));
    *out = refusal;
    return STATUS_OK;
}
