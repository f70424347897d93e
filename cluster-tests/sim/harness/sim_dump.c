/* What every replica holds at the end, read block by block through the storage nodes' own port. */
#include "base/checksum.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/tenants/sim_bill.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_operator.h"
#include "net/proto/block_payload.h"
#include "net/proto/record.h"

#define MS          1000000ull
#define READ_MS     5000u
#define READ_BYTES  (4u << 20)
#define ARENA_BYTES (32u << 20)
#define TRIES_MAX   100u

struct dump {
    struct sim_operator *op;
    struct history *history;
    struct sim_bill *bill;
    struct block_payload_decoder decoder;
    struct arena arena;
    uint32_t replica;
    uint64_t asked; /* the attempt id of the DELIVERY that comes next */
};

static void on_read(struct rpc_call *call)
{
    struct sim_operator *op = (struct sim_operator *)call->context;
    struct mem *mem = op->world->operator_env->mem;

    op->status = call->status;
    op->answer_bytes = call->answer.size_bytes;
    mem_free(mem, op->answer);
    op->answer = (uint8_t *)mem_alloc(mem, call->answer.size_bytes + 1);
    if (call->answer.size_bytes > 0)
        memcpy(op->answer, call->answer.base, call->answer.size_bytes);
    op->is_done = true;
}

static enum status read_once(
    struct sim_operator *op, struct uuid node, const struct storage_read_request *request)
{
    uint8_t payload[64];
    struct writer out = writer_make(payload, sizeof(payload));

    storage_read_encode(&out, request);
    op->is_done = false;
    op->rpc = (struct rpc_call){ .method = STORAGE_READ,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(op->world->operator_env) + READ_MS * MS,
        .done = on_read,
        .context = op };
    rpc_peers_call(op->storage, node, &op->rpc);
    while (!op->is_done)
        sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + MS);
    return op->status;
}

static const char *name_of(const struct sim_name *names, uint32_t count, uint64_t id)
{
    for (uint32_t i = 0; i < count; i++) {
        if (names[i].id == id)
            return names[i].name;
    }
    return NULL;
}

/* Dead letters have no topic of their own in the metadata. */
static const char *topic_of(const struct sim_operator *op, struct topic_id id, char out[80])
{
    for (uint32_t i = 0; i < op->group_count; i++) {
        if (topic_dead((struct group_id){ op->groups[i].id }).value != id.value)
            continue;
        (void)text_format(out, 80, "%%DLQ%%%s", op->groups[i].name);
        return out;
    }
    return name_of(op->topics, op->topic_count, id.value);
}

static struct bytes value_named(const struct record_message *message)
{
    for (uint32_t i = 0; i < message->property_count; i++) {
        if (bytes_equal_text(message->properties[i].key, SIM_VALUE))
            return message->properties[i].value;
    }
    return BYTES_NONE;
}

static void store_message(
    struct dump *dump, const struct block_header *header, const struct record_message *message)
{
    char name_out[80];
    const char *topic = topic_of(dump->op, message->topic, name_out);

    if (topic_is_timers(message->topic) && dump->bill != NULL) /* it is billed, recalled or not */
        sim_bill_message(
            dump->bill, sim_client_value_of(message->message_id, value_named(message)), message);
    if (topic == NULL)
        return;
    uint32_t name = history_name(dump->history, bytes_from_text(topic));
    struct history_event *event = history_add(dump->history, HISTORY_STORED);
    event->process = dump->replica;
    event->topic = name;
    event->value = sim_client_value_of(message->message_id, value_named(message));
    if (dump->bill != NULL)
        sim_bill_message(dump->bill, event->value, message);
    event->hash = sim_client_hash(message->message_id, message->body);
    event->shard = header->segment.shard.value;
    event->queue = message->queue;
    event->offset = message->offset;
    event->epoch = header->segment.epoch;
}

static void store_delivery(
    struct dump *dump, const struct block_header *header, const struct record_consume *consume)
{
    const struct sim_operator *op = dump->op;
    char name_out[80];
    const char *topic = topic_of(op, consume->topic, name_out);
    const char *group = name_of(op->groups, op->group_count, consume->group.value);

    if (dump->bill != NULL)
        sim_bill_delivery(dump->bill, consume);
    for (uint32_t i = 0; topic != NULL && group != NULL && i < consume->count; i++) {
        uint32_t topic_name = history_name(dump->history, bytes_from_text(topic));
        uint32_t group_name = history_name(dump->history, bytes_from_text(group));
        struct history_event *event = history_add(dump->history, HISTORY_GIVEN);

        event->process = dump->replica;
        event->topic = topic_name;
        event->group = group_name;
        event->shard = header->segment.shard.value;
        event->queue = consume->queue;
        event->offset = consume->entries[i].offset;
        event->asked = dump->asked;
        event->attempt = consume->entries[i].attempt;
        event->epoch = header->segment.epoch;
    }
}

/* Each shard has a queue of resent copies with the same number, and the bill counts by place. */
static void queue_make_unique(const struct block_header *header, uint32_t *queue)
{
    if (queue_is_resent(*queue))
        *queue += (uint32_t)header->segment.shard.value << 16;
}

static void dump_records(struct dump *dump, const struct block_header *header, struct bytes raw)
{
    struct reader in = { raw };
    struct record_frame frame;
    struct record_message message;
    uint32_t follow_count = 0; /* of the last message's batch; its producer put it in the flag */

    if (dump->bill != NULL)
        sim_bill_block(dump->bill, header, raw);
    while (record_next(&in, &frame) == STATUS_OK) {
        struct record record;

        if (frame.type == RECORD_DELIVERY && record_decode(&frame, &record) == STATUS_OK) {
            queue_make_unique(header, &record.consume.queue);
            store_delivery(dump, header, &record.consume);
        }
        if (frame.type == RECORD_DELIVERY)
            dump->asked = 0;
        if ((frame.type == RECORD_BATCH || frame.type == RECORD_AGAIN) &&
            record_decode(&frame, &record) == STATUS_OK && record.batch.count > 0)
            dump->asked = record.batch.attempt_id;
        struct bytes body;
        if (record_message_body(&frame, &body) != STATUS_OK)
            continue;
        arena_reset(&dump->arena);
        if (record_message_decode(body, &dump->arena, &message) != STATUS_OK)
            continue;
        queue_make_unique(header, &message.queue);
        store_message(dump, header, &message);
        if (frame.type == RECORD_MESSAGE && message.classic.serial != 0 &&
            message.classic.reconsume_count == 0 && !message.has_origin_topic)
            follow_count = message.classic.flag;
    }
    dump->op->batches_split += follow_count > 0;
}

/* One whole block; its bytes in the answer. */
static size_t dump_block(struct dump *dump, struct bytes rest)
{
    struct mem *mem = dump->op->world->operator_env->mem;
    struct block_header header;
    size_t block_bytes;

    if (block_verify(rest, &header, &block_bytes) != STATUS_OK)
        return 0;
    dump->op->blocks_read++;
    uint8_t *raw = (uint8_t *)mem_alloc(mem, header.raw_bytes + 1);
    enum status status = block_payload_decode(&dump->decoder, &header, rest, raw);
    if (status == STATUS_OK)
        dump_records(dump, &header, bytes_make(raw, header.raw_bytes));
    if (header.codec == BLOCK_CODEC_DICTIONARY) {
        if (status != STATUS_OK)
            dump->op->dictionary_fault = "the log lacks the dictionary of a block";
        if (header.older_carrier == header.newer_carrier ||
            header.lac <= header.index - header.newer_carrier)
            dump->op->dictionary_fault = "a block uses a dictionary without two durable carriers";
    }
    mem_free(mem, raw);
    return block_bytes;
}

static bool is_removed(const struct sim_world *world, struct uuid uuid)
{
    for (uint32_t i = 0; i < world->count; i++) {
        if (uuid_equal(world->nodes[i].uuid, uuid))
            return world->nodes[i].has_other_disk;
    }
    return false;
}

/* Blocks of a segment that its shard's trim has let go. */
static uint64_t trimmed_of(const struct sim_operator *op, const struct meta_segment *segment)
{
    for (uint32_t i = 0; i < op->shard_count; i++) {
        if (op->shards[i].id.value == segment->id.shard.value && op->shards[i].trim > segment->base)
            return op->shards[i].trim - segment->base;
    }
    return 0;
}

/* How far this replica has the segment. */
static uint64_t dump_replica(
    struct dump *dump, const struct meta_segment *segment, uint32_t replica)
{
    struct sim_operator *op = dump->op;
    struct storage_read_request request = {
        .segment = segment->id, .index = trimmed_of(op, segment), .bytes_max = READ_BYTES
    };
    uint64_t length = segment->state == META_SEGMENT_OPEN ? UINT64_MAX : segment->length;
    uint32_t tries = 0;

    dump->replica = replica;
    if (is_removed(op->world, segment->replicas[replica]))
        return 0;
    while (request.index < length && tries < TRIES_MAX) {
        enum status status = read_once(op, segment->replicas[replica], &request);
        struct reader in = { bytes_make(op->answer, op->answer_bytes) };
        struct storage_read_result result;

        if (status == STATUS_AGAIN || status == STATUS_NOT_FOUND || status == STATUS_CORRUPT)
            break;
        if (status != STATUS_OK || storage_read_result_decode(&in, &result) != STATUS_OK) {
            tries++;
            sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + 100 * MS);
            continue;
        }
        tries = 0;
        for (uint32_t i = 0; i < result.count && request.index < length; i++) {
            size_t used = dump_block(dump, result.blocks);

            if (used == 0)
                return request.index;
            result.blocks = bytes_make(result.blocks.base + used, result.blocks.size_bytes - used);
            request.index++;
        }
    }
    return request.index;
}

/* Whole copies that do not depend on a disk that lied: one may have been its own. */
static void dump_segment(struct dump *dump, const struct meta_segment *segment)
{
    struct sim_operator *op = dump->op;
    uint64_t have[REPLICAS_MAX] = { 0 };
    uint32_t whole = 0,
             wanted = op->wants_all ? segment->replica_count : (uint32_t)op->world->options.quorum;

    for (uint32_t i = 0; i < segment->replica_count; i++) {
        bool has_lied = !op->wants_all && uuid_equal(segment->replicas[i], op->liar);

        have[i] = dump_replica(dump, segment, i);
        whole += !has_lied && have[i] >= segment->length;
        wanted -= has_lied;
    }
    if (segment->state != META_SEGMENT_SEALED || whole >= wanted)
        return;
    if (op->segments_short++ == 0)
        (void)text_format(op->shortage, sizeof(op->shortage),
            "shard %llu epoch %llu seq %u is sealed at %llu, its replicas have %llu %llu %llu",
            (unsigned long long)segment->id.shard.value, (unsigned long long)segment->id.epoch,
            segment->id.seq, (unsigned long long)segment->length, (unsigned long long)have[0],
            (unsigned long long)have[1], (unsigned long long)have[2]);
}

void sim_operator_dump(struct sim_operator *op, struct history *history, struct sim_bill *bill)
{
    struct mem *mem = op->world->operator_env->mem;
    struct dump dump = { .op = op,
        .history = history,
        .bill = bill,
        .decoder = { .mem = mem, .compress = compress_create(mem) } };

    arena_init(&dump.arena, mem, ARENA_BYTES);
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (op->segments[i].state != META_SEGMENT_TRIMMED)
            dump_segment(&dump, &op->segments[i]);
    }
    arena_deinit(&dump.arena);
    compress_dictionary_unref(dump.decoder.dictionary);
    compress_destroy(dump.decoder.compress);
}
