/* The ledger is a ring with an entry for each message. An entry has a bit for each group that reads
 * the message's topic. */
#include "tools/tidebench/workload/workload_ledger.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "tools/tidebench/bench_load.h"

/* A body begins with `{"event":"`, a stamp in hexadecimal, and `","orders":`. */
#define BODY_PREFIX "{\"event\":\""
#define BODY_INFIX  "\",\"orders\":"
#define STAMP_AT    (sizeof(BODY_PREFIX) - 1)
#define INFIX_AT    (STAMP_AT + 2 * sizeof(struct stamp))
#define ORDERS_AT   (INFIX_AT + sizeof(BODY_INFIX) - 1)

struct stamp {
    uint32_t seed, checksum;
    uint64_t number;
};

static_assert(ORDERS_AT < WORKLOAD_BODY_BYTES_MIN, "the smallest body holds its stamp");

struct workload_entry {
    uint16_t topic_index;
    uint8_t wanted, awaited, failed; /* reader bits */
};

/* Most messages are small, and a few large ones have a third of the bytes. The median is about 730
 * bytes, and the mean about 1,400. */
static const struct {
    uint32_t percent, min_bytes, max_bytes;
} mixed_sizes[] = { { 25, 200, 399 }, { 30, 400, 799 }, { 25, 800, 1599 }, { 12, 1600, 3199 },
    { 6, 3200, 6399 }, { 2, 6400, WORKLOAD_BODY_BYTES_MAX } };

void workload_ledger_init(struct workload_ledger *ledger, struct mem *mem)
{
    ASSERT(ledger->plan->topic_count > 0);
    ledger->entries =
        (struct workload_entry *)mem_alloc(mem, ledger->window_count * sizeof(*ledger->entries));
}

void workload_ledger_deinit(struct workload_ledger *ledger, struct mem *mem)
{
    mem_free(mem, ledger->entries);
}

/* ---- messages -------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct workload_ledger *ledger, uint64_t number, uint64_t purpose)
{
    const uint64_t input[] = { ledger->seed, number, purpose };

    return checksum_xxh3(bytes_make(input, sizeof(input)));
}

static uint32_t draw_topic(const struct workload_plan *plan, struct prng *prng)
{
    uint32_t low = 0, high = plan->topic_count - 1;
    uint64_t drawn = prng_below(prng, plan->topics[high].weight_sum);

    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (drawn < plan->topics[middle].weight_sum)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

static uint32_t draw_tag(struct prng *prng)
{
    uint32_t index = 0;

    for (uint64_t left = prng_below(prng, 100); left >= workload_tags[index].percent; index++)
        left -= workload_tags[index].percent;
    return index;
}

static size_t draw_size(struct prng *prng)
{
    uint32_t index = 0;

    for (uint64_t left = prng_below(prng, 100); left >= mixed_sizes[index].percent; index++)
        left -= mixed_sizes[index].percent;
    return prng_between(prng, mixed_sizes[index].min_bytes, mixed_sizes[index].max_bytes);
}

struct workload_message workload_ledger_next(struct workload_ledger *ledger)
{
    struct workload_message message = { .number = ledger->next_number++ };
    struct prng prng;

    prng_init(&prng, hash_of(ledger, message.number, 0));
    struct workload_entry entry = { .topic_index = (uint16_t)draw_topic(ledger->plan, &prng) };
    uint32_t tag_index = draw_tag(&prng);
    message.topic = &ledger->plan->topics[entry.topic_index];
    message.queue = ledger->next_queues[entry.topic_index]++ % message.topic->queue_count;
    message.tag = workload_tags[tag_index].name;
    message.random = prng_next(&prng);
    message.body_bytes = ledger->body_bytes != 0 ? ledger->body_bytes : draw_size(&prng);
    for (uint32_t i = 0; i < message.topic->reader_count; i++) {
        const struct workload_subscription *reader = message.topic->readers[i];

        if ((reader->tags >> tag_index & 1) == 0 ||
            (reader->queue != WORKLOAD_ALL_QUEUES && reader->queue != message.queue))
            continue;
        entry.wanted |= reader->reader_bit;
        ledger->awaited_count++;
    }
    entry.awaited = entry.wanted;
    ledger->entries[message.number % ledger->window_count] = entry;
    return message;
}

static uint32_t checksum_of(uint64_t number, struct bytes body)
{
    return crc32c((uint32_t)number, body.base + INFIX_AT, body.size_bytes - INFIX_AT);
}

void workload_ledger_body(
    const struct workload_ledger *ledger, const struct workload_message *message, char *out)
{
    struct stamp stamp = { .seed = ledger->seed, .number = message->number };
    char hex[2 * sizeof(stamp) + 1];
    struct prng prng;

    ASSERT(message->body_bytes >= WORKLOAD_BODY_BYTES_MIN);
    prng_init(&prng, message->random);
    memcpy(out, BODY_PREFIX, STAMP_AT);
    memcpy(out + INFIX_AT, BODY_INFIX, ORDERS_AT - INFIX_AT);
    if (ledger->is_noise)
        prng_fill(&prng, out + ORDERS_AT, message->body_bytes - ORDERS_AT);
    else
        bench_corpus_body(&prng, out + ORDERS_AT, message->body_bytes - ORDERS_AT);
    stamp.checksum = checksum_of(stamp.number, bytes_make(out, message->body_bytes));
    text_hex(&stamp, sizeof(stamp), false, hex);
    memcpy(out + STAMP_AT, hex, sizeof(hex) - 1);
}

/* ---- deliveries ------------------------------------------------------------------------------ */

static bool is_remembered(const struct workload_ledger *ledger, uint64_t number)
{
    return ledger->next_number - number <= ledger->window_count;
}

void workload_ledger_cancel(struct workload_ledger *ledger, uint64_t number)
{
    struct workload_entry *entry = &ledger->entries[number % ledger->window_count];

    if (!is_remembered(ledger, number))
        return;
    ledger->awaited_count -= (unsigned)__builtin_popcount(entry->awaited);
    ledger->retrying_count -= (unsigned)__builtin_popcount(entry->awaited & entry->failed);
    entry->awaited = 0;
}

static bool read_stamp(struct bytes body, struct stamp *out)
{
    return body.size_bytes >= WORKLOAD_BODY_BYTES_MIN &&
           memcmp(body.base, BODY_PREFIX, STAMP_AT) == 0 &&
           text_parse_hex(bytes_make(body.base + STAMP_AT, INFIX_AT - STAMP_AT), out,
               sizeof(*out)) == STATUS_OK &&
           out->checksum == checksum_of(out->number, body);
}

static enum workload_verdict judge(
    struct workload_ledger *ledger, const struct workload_group *group, const struct stamp *stamp)
{
    struct workload_entry *entry = &ledger->entries[stamp->number % ledger->window_count];

    if (stamp->seed != ledger->seed)
        return WORKLOAD_STALE;
    if (stamp->number >= ledger->next_number)
        return WORKLOAD_UNEXPECTED;
    if (!is_remembered(ledger, stamp->number))
        return WORKLOAD_STALE;
    const struct workload_subscription *reader =
        workload_plan_subscription(group, entry->topic_index);
    if (reader == NULL || (entry->wanted & reader->reader_bit) == 0)
        return WORKLOAD_UNEXPECTED;
    if ((entry->awaited & reader->reader_bit) == 0)
        return WORKLOAD_DUPLICATE;
    bool has_failed = (entry->failed & reader->reader_bit) != 0;
    if (!has_failed &&
        hash_of(ledger, stamp->number, reader->reader_bit) % 100 < ledger->retry_percent) {
        entry->failed |= reader->reader_bit;
        ledger->retrying_count++;
        return WORKLOAD_TO_RETRY;
    }
    entry->awaited &= (uint8_t)~reader->reader_bit;
    ledger->awaited_count--;
    ledger->retrying_count -= has_failed;
    return has_failed ? WORKLOAD_RETRIED : WORKLOAD_FIRST;
}

enum workload_verdict workload_ledger_deliver(struct workload_ledger *ledger,
    const struct workload_group *group, struct bytes body, uint64_t *out_number,
    const struct workload_topic **out_topic)
{
    struct stamp stamp = { 0 };
    enum workload_verdict verdict =
        read_stamp(body, &stamp) ? judge(ledger, group, &stamp) : WORKLOAD_UNEXPECTED;

    ledger->counts[verdict]++;
    if (verdict <= WORKLOAD_RETRIED) {
        *out_number = stamp.number;
        *out_topic =
            &ledger->plan->topics[ledger->entries[stamp.number % ledger->window_count].topic_index];
    }
    return verdict;
}
