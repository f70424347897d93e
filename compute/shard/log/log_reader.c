/* States: log_reader.h. */
#include "compute/shard/log/log_reader.h"

#include "base/assert.h"
#include "compute/shard/log/log_sets.h"
#include "net/proto/format.h"

#define DEADLINE_MS       5000u
#define SHORT_DEADLINE_MS 1000u /* for a hint, and for the later blocks of a list */
#define RETRY_MS          50u
#define ABSENT_ROUNDS     10u
#define BUSY_ROUNDS       20u /* a second in which a busy replica is preferred to a silent one */
#define CONFIRM_LOOKS     32u /* over a second; then a reader with `attempt_max` gives up */
#define MISSING_MS 1000u /* Then it looks again for carriers, which a repair may have restored. */

enum reader_state { IDLE, CALLING, WAITING, UNPACKING, SETTLING };

static const struct sm_state reader_states[] = {
    [IDLE] = { "idle", SM_TO(CALLING) | SM_TO(WAITING) | SM_TO(SETTLING) },
    [CALLING] = { "calling", SM_TO(WAITING) | SM_TO(UNPACKING) | SM_TO(SETTLING) },
    [WAITING] = { "waiting", SM_TO(CALLING) | SM_TO(SETTLING) },
    [UNPACKING] = { "unpacking", SM_TO(IDLE) | SM_TO(WAITING) | SM_TO(CALLING) },
    [SETTLING] = { "settling", SM_TO(IDLE) },
};

static void read_call(struct log_reader *reader);
static bool choose_segment(struct log_reader *reader);

static void reader_init(struct log_reader *reader, uint32_t block_count)
{
    sm_init(&reader->sm, reader_states, ARRAY_COUNT(reader_states), IDLE);
    memset(&reader->timer, 0, sizeof(reader->timer));
    reader->blocks = (struct block_unpacked *)mem_alloc(
        reader->env->mem, block_count * sizeof(reader->blocks[0]));
    reader->bytes = NULL;
    reader->count = 0;
    reader->is_cancelled = reader->reads_carriers = false;
    reader->carrier = NULL;
    reader->dictionary = NULL;
    reader->missing.until_ms = reader->checked_end = 0;
}

void log_reader_init(struct log_reader *reader)
{
    reader_init(reader, BLOCK_UNPACK_MAX);
}

/* What the caller of the last read did not take. */
static void blocks_drop(struct log_reader *reader)
{
    for (uint32_t i = 0; i < reader->count; i++) {
        mem_free(reader->env->mem, reader->blocks[i].raw);
        if (reader->blocks[i].block != NULL)
            raw_block_unref(reader->blocks[i].block);
    }
    reader->count = 0;
}

static void reader_deinit(struct log_reader *reader)
{
    ASSERT(reader->sm.now == IDLE);
    env_timer_stop(reader->env, &reader->timer);
    blocks_drop(reader);
    mem_free(reader->env->mem, reader->blocks);
}

void log_reader_deinit(struct log_reader *reader)
{
    if (reader->carrier != NULL)
        reader_deinit(reader->carrier);
    mem_free(reader->env->mem, reader->carrier);
    reader_deinit(reader);
}

bool log_reader_is_idle(const struct log_reader *reader)
{
    return reader->sm.now == IDLE;
}

uint64_t log_reader_position(const struct log_reader *reader, uint32_t index)
{
    if (reader->list_count == 0)
        return reader->position + index;
    ASSERT(index < reader->list_count);
    return reader->list[index];
}

static uint64_t next_position(const struct log_reader *reader)
{
    return log_reader_position(reader, reader->count);
}

static void finish(struct log_reader *reader, enum status status)
{
    reader->status = reader->is_cancelled ? STATUS_CANCELLED : status;
    compress_dictionary_unref(reader->dictionary);
    reader->dictionary = NULL;
    sm_move(&reader->sm, IDLE);
    reader->done(reader);
}

static void on_settle(struct env_req *req)
{
    struct log_reader *reader = CONTAINER_OF(req, struct log_reader, work);

    finish(reader, reader->status);
}

static void settle(struct log_reader *reader, enum status status)
{
    reader->status = status;
    sm_move(&reader->sm, SETTLING);
    env_defer(reader->env, &reader->work, on_settle);
}

static void on_timer(struct env_timer *timer)
{
    read_call(CONTAINER_OF(timer, struct log_reader, timer));
}

/* A person gave this block up, if no replica has it. */
static bool is_given_up(const struct log_reader *reader)
{
    uint64_t index = reader->position - reader->segment.base;

    return index >= reader->segment.lost_first && index < reader->segment.lost_end;
}

/* No copy is left to hope for: one that is away may be good, one that was removed is not there. */
static bool is_corrupt(const struct log_reader *reader)
{
    uint32_t gone = reader->corrupt;

    for (uint8_t i = 0; i < reader->segment.replica_count; i++) {
        struct uuid node = reader->segment.replicas[i];

        if (rpc_peers_is_removed(reader->link->peers, node) ||
            (is_given_up(reader) && (reader->segment.lost_without >> i & 1) != 0 &&
                reader->is_patient && !rpc_peers_is_up(reader->link->peers, node)))
            gone |= 1u << i;
    }
    return gone == (1u << reader->segment.replica_count) - 1;
}

/* A replica of a sealed segment that never got this block says so. It may be on its way from the
 * last owner, so that counts after a while; for what follows in the segment it does at once. */
static bool is_absent(const struct log_reader *reader, enum status status)
{
    return reader->is_patient && reader->segment.state == META_SEGMENT_SEALED &&
           (status == STATUS_AGAIN || status == STATUS_NOT_FOUND);
}

/* An empty block stands in for one that was given up. */
static enum status lost(struct log_reader *reader)
{
    if (!is_given_up(reader) && !reader->is_carrier_given_up)
        return STATUS_CORRUPT;
    reader->blocks[0] =
        (struct block_unpacked){ .header = { .segment = reader->segment.id,
                                     .index = reader->position - reader->segment.base,
                                     .base = reader->segment.base } };
    if (reader->is_indexed)
        reader->blocks[0].block = raw_block_create(reader->env->mem, reader->position, 0);
    reader->count = 1;
    reader->is_lost = true;
    return STATUS_OK;
}

/* True: the segment has another set, and what was heard of the old one counts no more. */
static bool follow(struct log_reader *reader)
{
    if (!log_sets_follow(reader->link->sets, &reader->segment))
        return false;
    reader->corrupt = 0;
    reader->attempt_count = 0;
    return true;
}

/* No replica has the block. It is lost if they are still the segment's replicas. */
static void confirm_step(struct env_timer *timer)
{
    struct log_reader *reader = CONTAINER_OF(timer, struct log_reader, timer);

    if (follow(reader))
        read_call(reader);
    else if (reader->skips_confirmation || log_sets_confirm(reader->link->sets, &reader->ticket))
        settle(reader, lost(reader));
    else if (++reader->look_count > CONFIRM_LOOKS && reader->attempt_max > 0)
        settle(reader, STATUS_UNAVAILABLE);
    else
        env_timer_after_ms(reader->env, timer,
            u64_min((uint64_t)reader->look_count * reader->look_count, RETRY_MS), confirm_step);
}

static void confirm(struct log_reader *reader)
{
    if (reader->sm.now == IDLE)
        sm_move(&reader->sm, WAITING);
    reader->ticket = reader->look_count = 0;
    confirm_step(&reader->timer);
}

/* Another replica, at once; when none had it all of them again, a little later; or this is the
 * answer. */
static void failed(struct log_reader *reader, enum status status)
{
    uint32_t round = ++reader->attempt_count / reader->segment.replica_count;
    bool is_round_over = reader->attempt_count % reader->segment.replica_count == 0;

    if (status == STATUS_TIMEOUT)
        storage_link_note_silent(reader->link, reader->segment.replicas[reader->replica]);
    if (reader->count > 0) { /* A later block of a list only ends the prefix. */
        sm_move(&reader->sm, WAITING);
        settle(reader, STATUS_OK);
        return;
    }
    reader->has_met_overload |= status == STATUS_OVERLOAD;
    reader->is_patient |= round >= ABSENT_ROUNDS;
    if (status == STATUS_CORRUPT || is_absent(reader, status))
        reader->corrupt |= 1u << reader->replica;
    if (is_round_over && (round & (round - 1)) == 0 && /* 1, 2, 4, 8... */
        !reader->is_quiet && !reader->is_hint &&
        !(reader->skips_confirmation && is_corrupt(reader))) /* The caller logs whole ranges. */
        LOG_EVENT(reader->env, LOG_WARN, "log_read.failed",
            "shard=%llu position=%llu replica=%u status=%s attempt=%u",
            (unsigned long long)reader->segment.id.shard.value,
            (unsigned long long)reader->position, reader->replica, status_name(status),
            reader->attempt_count);
    sm_move(&reader->sm, WAITING);
    bool is_late = reader->give_up_ms != 0 && env_now_ms(reader->env) >= reader->give_up_ms;
    bool is_over = reader->is_cancelled || ((reader->is_hint || is_late) && is_round_over) ||
                   (reader->attempt_max > 0 && reader->attempt_count >= reader->attempt_max);
    if (status == STATUS_VERSION) { /* its checksum is right: no other copy says anything else */
        settle(reader, status);
        return;
    }
    if (is_corrupt(reader) && !reader->is_cancelled && !reader->is_hint) {
        confirm(reader);
        return;
    }
    if (is_over) {
        settle(reader, STATUS_UNAVAILABLE);
        return;
    }
    reader->replica = (uint8_t)((reader->replica + 1) % reader->segment.replica_count);
    env_timer_after_ms(reader->env, &reader->timer, is_round_over ? RETRY_MS : 0, on_timer);
}

static void read_carrier(struct log_reader *reader);

static void on_carrier(struct log_reader *carrier)
{
    struct log_reader *reader = (struct log_reader *)carrier->context;
    bool is_read = carrier->status == STATUS_OK && !carrier->is_lost;
    bool is_carrier = is_read && carrier->blocks[0].header.codec == BLOCK_CODEC_CARRIER &&
                      carrier->blocks[0].header.dictionary == reader->first.dictionary;

    blocks_drop(carrier);
    if (reader->is_cancelled) {
        settle(reader, STATUS_CANCELLED);
        return;
    }
    if (is_carrier) { /* Its reader has just put the dictionary into the cache. */
        reader->checked_end = reader->position - reader->first.newer_carrier + 1;
        compress_dictionary_unref(reader->dictionary);
        reader->dictionary = dictionary_cache_get(
            &reader->link->dictionaries, reader->segment.id, reader->first.dictionary);
        reader->is_carrier_given_up = false;
        read_call(reader);
        return;
    }
    if (carrier->status == STATUS_OK || carrier->status == STATUS_CORRUPT)
        reader->carriers_missing |= (uint8_t)(1u << reader->carrier_turn % 2);
    reader->is_carrier_given_up |= carrier->is_lost;
    reader->carrier_turn++;
    read_carrier(reader);
}

/* No carrier has answered. */
static void lack_dictionary(struct log_reader *reader)
{
    bool is_late = reader->give_up_ms != 0 && env_now_ms(reader->env) >= reader->give_up_ms;

    (void)follow(reader);
    if (reader->carriers_missing == 3 && !reader->is_hint) {
        reader->missing.newer_position = reader->position - reader->first.newer_carrier;
        reader->missing.until_ms = env_now_ms(reader->env) + MISSING_MS;
        reader->missing.is_given_up = reader->is_carrier_given_up;
        settle(reader, lost(reader));
        return;
    }
    reader->is_carrier_given_up = false;
    if (reader->is_hint || reader->attempt_max > 0 || is_late)
        settle(reader, STATUS_UNAVAILABLE);
    else
        env_timer_after_ms(reader->env, &reader->timer, RETRY_MS, on_timer);
}

/* Each carrier first gets one attempt at each replica, and then as many as it takes to be sure. */
static void read_carrier(struct log_reader *reader)
{
    uint32_t quick_count = reader->segment.replica_count;
    uint32_t sure_count = reader->attempt_max > 0 ? reader->attempt_max : BUSY_ROUNDS * quick_count;
    uint8_t turn_count = reader->is_hint || sure_count <= quick_count ? 2 : 4;

    while (reader->carrier_turn < turn_count &&
           (reader->carriers_missing >> reader->carrier_turn % 2 & 1) != 0)
        reader->carrier_turn++;
    if (reader->carrier_turn == turn_count) {
        lack_dictionary(reader);
        return;
    }
    struct log_reader *carrier = reader->carrier;
    carrier->position = reader->position - (reader->carrier_turn % 2 == 0
                                                   ? reader->first.newer_carrier
                                                   : reader->first.older_carrier);
    carrier->attempt_max = reader->carrier_turn < 2 ? quick_count : sure_count;
    carrier->give_up_ms = reader->give_up_ms;
    carrier->is_quiet = reader->is_quiet || reader->carrier_turn < 2;
    carrier->is_hint = reader->is_hint;
    carrier->skips_confirmation = reader->skips_confirmation;
    log_reader_read(carrier);
}

static void seek_dictionary(struct log_reader *reader)
{
    if (reader->carrier == NULL) {
        reader->carrier = (struct log_reader *)mem_alloc(reader->env->mem, sizeof(*reader));
        *reader->carrier = (struct log_reader){ .env = reader->env,
            .link = reader->link,
            .segments = reader->segments,
            .inline_bytes = UINT32_MAX, /* a carrier is small */
            .bytes_max = 1,
            .is_one_block = true,
            .done = on_carrier,
            .context = reader };
        reader_init(reader->carrier, 1);
        reader->carrier->reads_carriers = true;
    }
    sm_move(&reader->sm, WAITING);
    if (!reader->is_hint && env_now_ms(reader->env) < reader->missing.until_ms &&
        reader->missing.newer_position == reader->position - reader->first.newer_carrier) {
        reader->is_carrier_given_up = reader->missing.is_given_up;
        settle(reader, lost(reader));
        return;
    }
    reader->carrier_turn = reader->carriers_missing = 0;
    read_carrier(reader);
}

static uint64_t raw_bytes_max(const struct log_reader *reader)
{
    return reader->raw_bytes_max == 0 ? LOG_READER_RAW_BYTES_MAX
                                      : u64_min(reader->raw_bytes_max, LOG_READER_RAW_BYTES_MAX);
}

/* Returns true if the last call gave all that it was asked for, and the list has further blocks. */
static bool wants_more(const struct log_reader *reader)
{
    return reader->count < reader->list_count && reader->unpack.count == reader->asked_count &&
           reader->stored_bytes < reader->bytes_max && reader->raw_bytes < raw_bytes_max(reader) &&
           !reader->is_cancelled;
}

static void unpacked(struct log_reader *reader)
{
    block_pack_return(&reader->link->pool, reader->unpack.compress);
    dictionary_cache_put(
        &reader->link->dictionaries, reader->segment.id, reader->unpack.dictionary);
    mem_free(reader->env->mem, reader->bytes);
    reader->bytes = NULL;
    for (uint32_t i = 0; i < reader->unpack.count; i++) {
        struct block_unpacked *out = &reader->blocks[reader->count];
        const struct block_header *header = &out->header;

        if (BUG(reader->env, list_taken_for_range) && out->block != NULL)
            out->block->position = reader->position + reader->count;
        reader->count++;
        reader->stored_bytes += BLOCK_HEADER_BYTES + (uint64_t)header->payload_bytes;
        reader->raw_bytes += header->raw_bytes;
    }
    enum status status = reader->unpack.status;
    if (status == STATUS_NOT_FOUND && reader->count == 0 && !reader->reads_carriers &&
        !reader->is_cancelled)
        seek_dictionary(reader);
    else if (reader->unpack.count == 0)
        failed(reader, status == STATUS_OK || status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status);
    else if (wants_more(reader) && choose_segment(reader))
        read_call(reader);
    else
        finish(reader, STATUS_OK);
}

static void on_unpacked(struct env_req *req)
{
    unpacked(CONTAINER_OF(req, struct log_reader, work));
}

static enum status unpack_begin(struct log_reader *reader, struct bytes answer)
{
    struct reader in = { answer };
    struct storage_read_result result;

    TRY(storage_read_result_decode(&in, &result));
    if (result.count == 0)
        return STATUS_AGAIN;
    reader->durable_length = result.durable_length;
    reader->unpack = (struct block_unpack){
        .mem = reader->env->mem,
        .blocks = result.blocks,
        .count_max = result.count,
        .raw_bytes_max = raw_bytes_max(reader) - reader->raw_bytes,
        .segment = reader->segment.id,
        .index = next_position(reader) - reader->segment.base,
        .base = reader->segment.base,
        .lost_first = reader->segment.lost_first,
        .lost_end = reader->segment.lost_end,
        .checked_end = reader->checked_end,
        .positions = reader->list_count > 0 ? reader->list + reader->count : NULL,
        .is_indexed = reader->is_indexed,
        .out = reader->blocks + reader->count,
    };
    if (reader->list_count > 0)
        reader->unpack.count_max = (uint32_t)u64_min(result.count, reader->asked_count);
    else if (reader->segment.state == META_SEGMENT_SEALED) /* truncation is logical */
        reader->unpack.count_max =
            (uint32_t)u64_min(result.count, reader->segment.length - reader->unpack.index);
    if (block_header_decode(result.blocks, &reader->first) == STATUS_OK)
        reader->unpack.dictionary = dictionary_cache_get(
            &reader->link->dictionaries, reader->segment.id, reader->first.dictionary);
    if (reader->unpack.dictionary == NULL)
        reader->unpack.dictionary = compress_dictionary_ref(reader->dictionary);
    reader->unpack.compress = block_pack_take(&reader->link->pool);
    return STATUS_OK;
}

static void on_call(struct rpc_call *call)
{
    struct log_reader *reader = CONTAINER_OF(call, struct log_reader, call);
    enum status status = call->status;

    if (status == STATUS_OK)
        status = unpack_begin(reader, call->answer);
    if (status != STATUS_OK) {
        failed(reader, status == STATUS_INVALID ? STATUS_CORRUPT : status);
        return;
    }
    sm_move(&reader->sm, UNPACKING);
    if (reader->unpack.blocks.size_bytes <= reader->inline_bytes) {
        block_pack_unpack_run(&reader->unpack);
        unpacked(reader);
        return;
    }
    size_t size_bytes = reader->unpack.blocks.size_bytes;
    reader->bytes = (uint8_t *)mem_realloc(reader->env->mem, NULL, size_bytes);
    memcpy(reader->bytes, reader->unpack.blocks.base, size_bytes);
    reader->unpack.blocks = bytes_make(reader->bytes, size_bytes);
    env_work(reader->env, &reader->work, block_pack_unpack_run, &reader->unpack, on_unpacked);
}

static bool choose_if_up(struct log_reader *reader, bool skips_silent)
{
    for (uint8_t i = 0; i < reader->segment.replica_count; i++) {
        uint8_t replica = (uint8_t)((reader->replica + i) % reader->segment.replica_count);
        struct uuid node = reader->segment.replicas[replica];

        if (rpc_peers_is_up(reader->link->peers, node) &&
            !(skips_silent && storage_link_is_silent(reader->link, node))) {
            reader->replica = replica;
            return true;
        }
    }
    return false;
}

/* A replica that is up, if there is one. A failover's replays can overload the surviving replicas.
 * Those recover in milliseconds, but a read at a lost one would wait for its deadline. */
static void choose_replica(struct log_reader *reader)
{
    bool skips_silent = reader->has_met_overload &&
                        reader->attempt_count < BUSY_ROUNDS * reader->segment.replica_count;

    if (!skips_silent || !choose_if_up(reader, true))
        (void)choose_if_up(reader, false);
}

static bool has_read_many(const struct storage_link *link)
{
    return link->format != NULL && *link->format >= FORMAT_READS;
}

/* Encodes a request for the list's next blocks, as far as they are in the current segment. */
static void encode_read_many(struct log_reader *reader, struct writer *out)
{
    const struct meta_segment *segment = &reader->segment;
    struct storage_read_many_request request = { .segment = segment->id,
        .bytes_max = (uint32_t)(reader->bytes_max - reader->stored_bytes) };

    for (uint32_t i = reader->count; i < reader->list_count; i++) {
        uint64_t index = reader->list[i] - segment->base;

        if (request.count > 0 && segment->state == META_SEGMENT_SEALED && index >= segment->length)
            break;
        request.indexes[request.count++] = index;
    }
    reader->asked_count = request.count;
    storage_read_many_encode(out, &request);
}

/* Behind missing carriers a read ends at its first block, so a whole range would come in vain. */
static void encode_read(struct log_reader *reader, struct writer *out)
{
    bool is_one = reader->list_count > 0 || env_now_ms(reader->env) < reader->missing.until_ms;
    const struct storage_read_request request = { .segment = reader->segment.id,
        .index = next_position(reader) - reader->segment.base,
        .bytes_max = is_one ? 1 : reader->bytes_max };

    reader->asked_count = 1;
    storage_read_encode(out, &request);
}

static void read_call(struct log_reader *reader)
{
    uint8_t payload[STORAGE_READ_MANY_BYTES];
    struct writer out = writer_make(payload, sizeof(payload));
    bool is_many = reader->list_count > 0 && has_read_many(reader->link);
    uint64_t deadline_ms = reader->is_hint || reader->count > 0 ? SHORT_DEADLINE_MS : DEADLINE_MS;

    sm_move(&reader->sm, CALLING);
    (void)follow(reader);
    choose_replica(reader);
    if (is_many)
        encode_read_many(reader, &out);
    else
        encode_read(reader, &out);
    ASSERT(!out.failed);
    reader->call = (struct rpc_call){ .method = is_many ? STORAGE_READ_MANY : STORAGE_READ,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(reader->env) + deadline_ms * 1000000u,
        .done = on_call };
    rpc_peers_call(reader->link->peers, reader->segment.replicas[reader->replica], &reader->call);
}

/* Chooses the segment and the replica for the next block. Returns false if no segment has it. */
static bool choose_segment(struct log_reader *reader)
{
    const struct log_segment *segment = segment_map_find(reader->segments, next_position(reader));

    if (segment == NULL)
        return false;
    /* Who answered last is asked first: another one may never have had this part. */
    if (!segment_equal(reader->segment.id, segment->row.id) ||
        reader->replica >= segment->row.replica_count)
        reader->replica = 0;
    reader->is_patient &= segment_equal(reader->segment.id, segment->row.id);
    reader->segment = segment->row;
    (void)follow(reader);
    reader->replica = storage_link_first_replica(reader->link, &reader->segment, reader->replica);
    return true;
}

static void read_begin(struct log_reader *reader)
{
    blocks_drop(reader);
    reader->is_cancelled = false;
    reader->attempt_count = 0;
    reader->corrupt = 0;
    reader->is_lost = reader->has_met_overload = reader->is_carrier_given_up = false;
    reader->stored_bytes = reader->raw_bytes = 0;
    if (!choose_segment(reader))
        settle(reader, STATUS_NOT_FOUND);
    else if (!is_corrupt(reader))
        read_call(reader);
    else if (reader->is_hint) /* all of the segment's replicas were removed */
        settle(reader, STATUS_UNAVAILABLE);
    else
        confirm(reader);
}

void log_reader_read(struct log_reader *reader)
{
    ASSERT(reader->sm.now == IDLE);
    reader->list[0] = reader->position;
    reader->list_count = reader->is_one_block ? 1 : 0;
    read_begin(reader);
}

void log_reader_read_list(struct log_reader *reader, const uint64_t *positions, uint32_t count)
{
    ASSERT(reader->sm.now == IDLE);
    ASSERT(count > 0);
    ASSERT(count <= LOG_READER_LIST_MAX);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(i == 0 || positions[i] > positions[i - 1]);
        reader->list[i] = positions[i];
    }
    reader->list_count = count;
    reader->position = positions[0];
    read_begin(reader);
}

void log_reader_cancel(struct log_reader *reader)
{
    if (reader->sm.now == IDLE || reader->is_cancelled)
        return;
    reader->is_cancelled = true;
    if (reader->sm.now == CALLING) {
        rpc_peers_cancel(reader->link->peers, &reader->call);
        settle(reader, STATUS_CANCELLED);
    } else if (reader->carrier != NULL && !log_reader_is_idle(reader->carrier)) {
        log_reader_cancel(reader->carrier);
    } else if (reader->sm.now == WAITING) {
        env_timer_stop(reader->env, &reader->timer);
        settle(reader, STATUS_CANCELLED);
    }
}
