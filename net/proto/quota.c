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

#include "net/proto/fields.h"

#define CLAIM_BYTES  41u
#define GRANT_BYTES  18u
#define SECOND_BYTES 40u
#define LOAD_BYTES   12u
#define HEAD_BYTES   48u /* of any message, at most */

static const struct fields_entry report_fields[] = {
    FIXED_FIELD(quota_report, node.node, 16),
    FIXED_FIELD(quota_report, node.incarnation, 8),
    FIXED_FIELD(quota_report, serial, 8),
};

static const struct fields_entry claim_fields[] = {
    FIXED_FIELD(quota_claim, key.kind, 1),
    FIXED_FIELD(quota_claim, key.id, 8),
    FIXED_FIELD(quota_claim, limit, 4),
    FIXED_FIELD(quota_claim, share, 4),
    FIXED_FIELD(quota_claim, used, 4),
    FIXED_FIELD(quota_claim, wanted, 4),
    FIXED_FIELD(quota_claim, usable, 4),
    FIXED_FIELD(quota_claim, recent, 4),
    FIXED_FIELD(quota_claim, largest, 4),
    FIXED_FIELD(quota_claim, weight, 4),
};

static const struct fields_entry grant_fields[] = {
    FIXED_FIELD(quota_grant, key.kind, 1),
    FIXED_FIELD(quota_grant, key.id, 8),
    FIXED_FIELD(quota_grant, share, 4),
    FIXED_FIELD(quota_grant, rate, 4),
    NONZERO_FIELD(quota_grant, is_over),
};

static const struct fields_entry second_fields[] = {
    FIXED_FIELD(quota_second, instance, 8),
    FIXED_FIELD(quota_second, second, 8),
    FIXED_FIELD(quota_second, sent, 4),
    FIXED_FIELD(quota_second, received, 4),
    FIXED_FIELD(quota_second, throttled_sent, 4),
    FIXED_FIELD(quota_second, throttled_received, 4),
    FIXED_FIELD(quota_second, over_sent, 4),
    FIXED_FIELD(quota_second, over_received, 4),
};

static const struct fields_entry refusal_fields[] = {
    FIXED_FIELD(quota_refusal, kind, 1),
    FIXED_FIELD(quota_refusal, limit, 4),
    FIXED_FIELD(quota_refusal, rate, 4),
    FIXED_FIELD(quota_refusal, retry_ms, 4),
};

static MUST_USE enum status kind_check(uint64_t kind)
{
    return kind >= QUOTA_INSTANCE_SEND && kind <= QUOTA_GROUP_RECEIVE ? STATUS_OK : STATUS_INVALID;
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
    for (uint32_t i = 0; i < count; i++)
        fields_encode(out, FIELDS(second_fields), &seconds[i]);
}

static MUST_USE enum status seconds_decode(
    struct reader *in, struct arena *arena, struct quota_second **out, uint32_t *count)
{
    void *items;

    TRY(list_begin(in, arena, QUOTA_SECONDS_MAX, SECOND_BYTES, sizeof(**out), count, &items));
    *out = (struct quota_second *)items;
    for (uint32_t i = 0; i < *count; i++)
        TRY(fields_decode(in, FIELDS(second_fields), &(*out)[i]));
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
    fields_encode(out, FIELDS(report_fields), report);
    writer_u32_le(out, report->claim_count);
    for (uint32_t i = 0; i < report->claim_count; i++)
        fields_encode(out, FIELDS(claim_fields), &report->claims[i]);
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
    TRY(fields_decode(in, FIELDS(claim_fields), out));
    TRY(kind_check(out->key.kind));
    return out->weight <= 1000 ? STATUS_OK : STATUS_INVALID;
}

enum status quota_report_decode(struct bytes in, struct arena *arena, struct quota_report *out)
{
    struct reader rest = { in };
    struct quota_report report = { 0 };
    void *items;

    TRY(fields_decode(&rest, FIELDS(report_fields), &report));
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
    for (uint32_t i = 0; i < answer->grant_count; i++)
        fields_encode(out, FIELDS(grant_fields), &answer->grants[i]);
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
        TRY(fields_decode(&rest, FIELDS(grant_fields), &answer.grants[i]));
        TRY(kind_check(answer.grants[i].key.kind));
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
    fields_encode(out, FIELDS(refusal_fields), refusal);
}

enum status quota_refusal_decode(struct bytes in, struct quota_refusal *out)
{
    struct reader rest = { in };
    struct quota_refusal refusal;

    TRY(fields_decode(&rest, FIELDS(refusal_fields), &refusal));
    TRY(kind_check(refusal.kind));
    *out = refusal;
    return STATUS_OK;
}
