/* See sim_classic_ledger.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_ledger.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/assert.h"
#include "base/reader.h"

#define BORN_HOST_IS_V6  0x10u /* bits of a message's sysFlag */
#define STORE_HOST_IS_V6 0x20u

void sim_classic_ledger_fail(struct sim_classic_ledger *ledger, const char *format, ...)
{
    va_list arguments;

    if (ledger->why[0] != 0)
        return;
    va_start(arguments, format);
    (void)vsnprintf(ledger->why, sizeof(ledger->why), format, arguments);
    va_end(arguments);
    sim_world_say(ledger->world, "classic: %s", ledger->why);
}

uint64_t sim_classic_ledger_add(struct sim_classic_ledger *ledger, struct sim_classic_entry entry)
{
    ASSERT(ledger->value_count + 1 < SIM_CLASSIC_VALUES_MAX);
    entry.offset = HISTORY_NO_OFFSET;
    ledger->entries[++ledger->value_count] = entry;
    return ledger->value_count;
}

void sim_classic_ledger_place(
    struct sim_classic_ledger *ledger, uint64_t value, uint32_t queue, uint64_t offset)
{
    struct sim_classic_entry *entry = &ledger->entries[value];

    if (queue != entry->queue)
        sim_classic_ledger_fail(ledger, "value %" PRIu64 " was sent to queue %u and is in queue %u",
            value, entry->queue, queue);
    if (entry->offset != HISTORY_NO_OFFSET && entry->offset != offset)
        sim_classic_ledger_fail(ledger,
            "value %" PRIu64 " was sent once, and has the offsets %" PRIu64 " and %" PRIu64, value,
            entry->offset, offset);
    entry->offset = offset;
    ledger->ends[entry->queue] = u64_max(ledger->ends[entry->queue], offset + 1);
}

/* ---- messages in answers --------------------------------------------------------------------- */

struct bytes sim_classic_ledger_property(struct bytes properties, const char *key)
{
    size_t key_bytes = strlen(key);

    for (size_t at = 0, end = 0; at < properties.size_bytes; at = end + 1) {
        for (end = at; end < properties.size_bytes && properties.base[end] != '\2';)
            end++;
        if (end - at > key_bytes && memcmp(properties.base + at, key, key_bytes) == 0 &&
            properties.base[at + key_bytes] == '\1')
            return bytes_make(properties.base + at + key_bytes + 1, end - at - key_bytes - 1);
    }
    return BYTES_NONE;
}

enum status sim_classic_ledger_decode(struct reader *in, struct sim_classic_message *out)
{
    struct bytes skipped;
    uint32_t sys_flag, body_bytes;
    uint16_t properties_bytes;
    uint8_t topic_bytes;

    TRY(reader_bytes(in, 12, &skipped)); /* size, magic number and checksum */
    TRY(reader_u32_be(in, &out->queue));
    TRY(reader_bytes(in, 4, &skipped)); /* the user's flag */
    TRY(reader_u64_be(in, &out->offset));
    TRY(reader_u64_be(in, &out->physical));
    TRY(reader_u32_be(in, &sys_flag));
    TRY(reader_bytes(in, (sys_flag & BORN_HOST_IS_V6) != 0 ? 28 : 16, &skipped)); /* with a time */
    TRY(reader_bytes(in, (sys_flag & STORE_HOST_IS_V6) != 0 ? 28 : 16, &skipped));
    TRY(reader_u32_be(in, &out->reconsume_count));
    TRY(reader_bytes(in, 8, &skipped)); /* the offset of its half message */
    TRY(reader_u32_be(in, &body_bytes));
    TRY(reader_bytes(in, body_bytes, &out->body));
    TRY(reader_u8(in, &topic_bytes));
    TRY(reader_bytes(in, topic_bytes, &skipped));
    TRY(reader_u16_be(in, &properties_bytes));
    return reader_bytes(in, properties_bytes, &out->properties);
}

bool sim_classic_ledger_read(
    struct sim_classic_ledger *ledger, struct reader *in, struct sim_classic_message *out)
{
    if (reader_left(in) == 0)
        return false;
    if (sim_classic_ledger_decode(in, out) != STATUS_OK) {
        sim_classic_ledger_fail(ledger, "an answer has a malformed message");
        return false;
    }
    struct bytes id = sim_classic_ledger_property(out->properties, "UNIQ_KEY");
    out->value = sim_client_value_of(id, sim_classic_ledger_property(out->properties, SIM_VALUE));
    if (out->value == 0 || out->value > ledger->value_count ||
        ledger->entries[out->value].hash != sim_client_hash(id, out->body)) {
        sim_classic_ledger_fail(ledger,
            "the message at offset %" PRIu64 " of queue %u was never sent", out->offset,
            out->queue);
        return false;
    }
    out->entry = &ledger->entries[out->value];
    return true;
}

void sim_classic_ledger_see(
    struct sim_classic_ledger *ledger, const struct sim_classic_message *message)
{
    if (message->entry->is_half && message->entry->state != SIM_CLASSIC_STORED)
        sim_classic_ledger_fail(
            ledger, "value %" PRIu64 " was delivered without a commit", message->value);
    message->entry->is_seen = true;
    sim_classic_ledger_place(ledger, message->value, message->queue, message->offset);
}

/* ---- retries --------------------------------------------------------------------------------- */

uint64_t sim_classic_ledger_epochs(const struct sim_classic_ledger *ledger)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < ledger->op->shard_count; i++)
        sum += ledger->op->shards[i].epoch;
    return sum;
}

void sim_classic_ledger_send_back(
    struct sim_classic_ledger *ledger, struct sim_classic_entry *entry, bool may_duplicate)
{
    if (entry->back_count++ == 0)
        entry->first_epochs = sim_classic_ledger_epochs(ledger);
    entry->extra_count += may_duplicate || ledger->last_epochs != 0;
}

/* However many consumers fail a message, each owner of its shard stores at most one copy. */
static bool has_multiplied(
    const struct sim_classic_ledger *ledger, const struct sim_classic_entry *entry)
{
    uint64_t owner_count =
        1 + ledger->last_epochs - u64_min(entry->first_epochs, ledger->last_epochs);

    for (uint32_t i = 0; i < ARRAY_COUNT(entry->round_counts); i++) {
        uint64_t failed_count = i == 0 ? 1 : entry->round_counts[i - 1];

        if (entry->round_counts[i] > failed_count * owner_count + entry->extra_count)
            return true;
    }
    return false;
}

/* ---- the end --------------------------------------------------------------------------------- */

static bool exists(const struct sim_classic_entry *entry)
{
    return entry->state == SIM_CLASSIC_STORED || entry->is_seen;
}

uint64_t sim_classic_ledger_owed(const struct sim_classic_ledger *ledger)
{
    for (uint64_t value = 1; value <= ledger->value_count; value++) {
        const struct sim_classic_entry *entry = &ledger->entries[value];
        bool is_done =
            entry->is_done[SIM_CLASSIC_CONCURRENT] && entry->is_done[SIM_CLASSIC_ORDERLY];

        if (entry->state == SIM_CLASSIC_SENDING || (exists(entry) && !is_done))
            return value;
    }
    return 0;
}

static const char *fault_of(
    const struct sim_classic_ledger *ledger, const struct sim_classic_entry *entry)
{
    if (entry->state == SIM_CLASSIC_REFUSED && entry->is_seen)
        return "was refused, and was delivered";
    if (exists(entry) && !entry->is_audited)
        return "was acknowledged or delivered, and is not in its queue at the end";
    if (entry->is_dead && !entry->is_audited_dead)
        return "was sent back for the last time, and is no dead letter";
    if (entry->copy_count > entry->back_count)
        return "has more retries and dead letters than it was sent back";
    if (has_multiplied(ledger, entry))
        return "has multiplied: one failure has led to several retries or dead letters";
    return NULL;
}

void sim_classic_ledger_judge(struct sim_classic_ledger *ledger)
{
    for (uint64_t value = 1; value <= ledger->value_count; value++) {
        const char *fault = fault_of(ledger, &ledger->entries[value]);

        if (fault != NULL)
            sim_classic_ledger_fail(ledger, "value %" PRIu64 " %s", value, fault);
    }
}
