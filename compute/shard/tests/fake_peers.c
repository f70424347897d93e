/* See fake_peers.h. */
#include "compute/shard/tests/fake_peers.h"

#include <criterion/criterion.h>
#include <stdlib.h>

struct meta_client {
    struct fake *fake;
    struct env *env;
};

struct rpc_peers {
    struct fake *fake;
    struct env *env;
};

struct fake *fake_create(uint64_t seed, uint8_t replica_count)
{
    struct fake *fake = (struct fake *)calloc(1, sizeof(struct fake));

    prng_init(&fake->prng, seed);
    fake->replica_count = replica_count;
    fake->shard.id.value = 1;
    fake->shard.next_seq = 1;
    fake->delay_us_max = 2000;
    return fake;
}

void fake_destroy(struct fake *fake)
{
    for (uint32_t i = 0; i < fake->segment_count; i++) {
        for (uint8_t k = 0; k < fake->replica_count; k++) {
            struct fake_replica *replica = fake->segments[i].replicas[k];

            for (uint64_t n = 0; replica != NULL && n < replica->stored; n++)
                free(replica->blocks[n].frame);
            free(replica);
        }
    }
    free(fake);
}

struct uuid fake_node(uint8_t replica)
{
    return (struct uuid){ { 0xAA, (uint8_t)(replica + 1) } };
}

struct meta_client *fake_meta(struct fake *fake, struct env *env)
{
    struct meta_client *client = (struct meta_client *)mem_alloc(env->mem, sizeof(*client));

    *client = (struct meta_client){ fake, env };
    return client;
}

struct rpc_peers *fake_storage(struct fake *fake, struct env *env)
{
    struct rpc_peers *client = (struct rpc_peers *)mem_alloc(env->mem, sizeof(*client));

    *client = (struct rpc_peers){ fake, env };
    return client;
}

void fake_lose_last(struct fake_replica *replica)
{
    free(replica->blocks[--replica->stored].frame);
}

void fake_depose(struct fake *fake)
{
    fake->shard.epoch++;
    memset(&fake->shard.owner, 0xEE, sizeof(fake->shard.owner));
    fake->fence_epoch = fake->shard.epoch;
    fake->fence_owner = fake->shard.owner;
}

static uint64_t draw_delay(struct fake *fake, struct env *env)
{
    return env_now_ns(env) + 1000u * prng_between(&fake->prng, 50, fake->delay_us_max);
}

/* ---- meta ---------------------------------------------------------------------------- */

struct meta_pending {
    struct meta_client *client;
    struct meta_client_call *call;
    struct env_timer timer;
    bool is_applied;
    enum status status;
    struct writer out;
    uint8_t answer[64 << 10];
};

static struct fake_segment *last_segment(struct fake *fake)
{
    return fake->segment_count == 0 ? NULL : &fake->segments[fake->segment_count - 1];
}

static enum status do_roll(struct fake *fake, const struct meta_command *command)
{
    const struct meta_roll *roll = &command->roll;
    struct fake_segment *last = last_segment(fake);

    fake->roll_count++;
    if (roll->epoch != fake->shard.epoch || !owner_equal(command->owner, fake->shard.owner))
        return STATUS_FENCED;
    if (fake->shard.trim < fake->crowded_until)
        return STATUS_UNAVAILABLE; /* it has as many segments as it may */
    if (roll->segment.seq != 0) {
        struct fake_segment *segment = NULL;

        for (uint32_t i = 0; i < fake->segment_count; i++) {
            if (segment_equal(fake->segments[i].row.id, roll->segment))
                segment = &fake->segments[i];
        }
        cr_assert(segment != NULL);
        if (segment->row.state == META_SEGMENT_SEALED) {
            if (segment->row.length != roll->length)
                return STATUS_CONFLICT;
            if (segment != last)
                return STATUS_OK; /* asked again */
        } else {
            segment->row.state = META_SEGMENT_SEALED;
            segment->row.length = roll->length;
        }
    } else if (last != NULL && last->row.state == META_SEGMENT_OPEN) {
        return last->row.id.epoch == roll->epoch ? STATUS_OK : STATUS_CONFLICT;
    }
    if (!roll->open_next)
        return STATUS_OK;
    cr_assert(fake->segment_count < FAKE_SEGMENTS_MAX);
    struct fake_segment *next = &fake->segments[fake->segment_count++];
    next->row =
        (struct meta_segment){ .id = { fake->shard.id, roll->epoch, fake->shard.next_seq++ },
            .base = last == NULL ? 0 : last->row.base + last->row.length,
            .state = META_SEGMENT_OPEN,
            .replica_count = fake->replica_count };
    for (uint8_t i = 0; i < fake->replica_count; i++)
        next->row.replicas[i] = fake_node(i);
    return STATUS_OK;
}

static enum status do_command(struct fake *fake, const struct meta_command *command)
{
    switch ((unsigned)command->type) {
    case META_SHARD_ACQUIRE:
        fake->shard.epoch++;
        fake->shard.owner = command->owner;
        return STATUS_OK;
    case META_SEGMENT_ROLL:
        return do_roll(fake, command);
    case META_SHARD_FOLLOW:
    case META_SHARD_READY:
        return STATUS_OK;
    case META_SHARD_SLEEP:
        fake->shard.sleep = command->row.shard.sleep;
        fake->shard.sleep.is_sealed = true;
        memset(&fake->shard.owner, 0, sizeof(fake->shard.owner));
        return STATUS_OK;
    case META_SHARD_RELEASE:
        memset(&fake->shard.owner, 0, sizeof(fake->shard.owner));
        return STATUS_OK;
    case META_SHARD_TRIM:
        fake->trim_count++;
        if (command->epoch != fake->shard.epoch)
            return STATUS_FENCED;
        fake->shard.trim = u64_max(fake->shard.trim, command->position);
        return STATUS_OK;
    case META_SHARD_COOL:
        if (command->epoch != fake->shard.epoch)
            return STATUS_FENCED;
        fake->shard.cold_floor = u64_max(fake->shard.cold_floor, command->position);
        return STATUS_OK;
    default:
        return STATUS_INVALID;
    }
}

/* An answer has what is left, and what the command itself sealed. That of a roll has nothing older:
 * it may come behind that of a later trim. */
static bool is_trimmed(
    const struct fake *fake, const struct meta_command *command, const struct fake_segment *segment)
{
    bool is_its =
        command->type == META_SEGMENT_ROLL && segment_equal(command->roll.segment, segment->row.id);

    return segment->row.state == META_SEGMENT_SEALED && !is_its &&
           (command->type == META_SEGMENT_ROLL ||
               segment->row.base + segment->row.length <= fake->shard.trim);
}

static void meta_apply(struct meta_pending *pending)
{
    struct fake *fake = pending->client->fake;
    struct meta_row row = { .table = META_TABLE_SHARD };
    uint32_t count = 1;

    pending->is_applied = true;
    pending->status = do_command(fake, &pending->call->command);
    pending->out = writer_make(pending->answer, sizeof(pending->answer));
    for (uint32_t i = 0; i < fake->segment_count; i++)
        count += !is_trimmed(fake, &pending->call->command, &fake->segments[i]);
    meta_answer_encode_begin(&pending->out, ++fake->meta_index, BYTES_NONE, count);
    row.shard = fake->shard;
    meta_row_encode(&pending->out, &row);
    for (uint32_t i = 0; i < fake->segment_count; i++) {
        row = (struct meta_row){ .table = META_TABLE_SEGMENT };
        row.segment = fake->segments[i].row;
        if (!is_trimmed(fake, &pending->call->command, &fake->segments[i]))
            meta_row_encode(&pending->out, &row);
    }
    cr_assert(!pending->out.failed);
}

static void meta_on_timer(struct env_timer *timer)
{
    struct meta_pending *pending = CONTAINER_OF(timer, struct meta_pending, timer);
    struct meta_client_call *call = pending->call;
    struct fake *fake = pending->client->fake;
    bool is_lost = prng_chance(&fake->prng, fake->lose_in_thousand) || fake->is_meta_down;

    if (fake->is_leaderless) {
        call->status = STATUS_NOT_LEADER;
    } else if (call->method == META_BARRIER) {
        call->status = fake->is_meta_down ? STATUS_TIMEOUT : STATUS_OK;
        call->barrier_index = fake->barrier_index;
        fake->barrier_count++;
    } else {
        if (!is_lost && !pending->is_applied)
            meta_apply(pending);
        call->status = is_lost ? STATUS_TIMEOUT : pending->status;
        if (!is_lost)
            cr_assert_eq(meta_answer_decode(writer_slice(&pending->out), &call->answer), STATUS_OK);
    }
    struct env *env = pending->client->env;
    call->done(call);
    mem_free(env->mem, pending);
}

void meta_client_call(struct meta_client *client, struct meta_client_call *call)
{
    struct meta_pending *pending =
        (struct meta_pending *)mem_alloc(client->env->mem, sizeof(*pending));

    pending->client = client;
    pending->call = call;
    if (call->method == META_COMMAND && !client->fake->is_meta_down &&
        !client->fake->is_leaderless && prng_chance(&client->fake->prng, 500))
        meta_apply(pending); /* before its answer: a crash may fall between */
    uint64_t more_ns =
        call->method == META_COMMAND ? client->fake->meta_delay_ms * UINT64_C(1000000) : 0;
    env_timer_start(client->env, &pending->timer, draw_delay(client->fake, client->env) + more_ns,
        meta_on_timer);
}

/* ---- storage ------------------------------------------------------------------------- */

struct storage_pending {
    struct rpc_peers *client;
    struct rpc_call *call;
    struct env_timer timer;
    uint8_t replica;
    bool is_applied;
    enum status status;
    uint8_t *request;
    size_t request_bytes;
    struct writer out;
    uint8_t *answer;
    size_t answer_bytes;
};

static struct fake_replica *replica_get(
    struct fake *fake, struct segment_id id, uint8_t replica, bool make)
{
    for (uint32_t i = 0; i < fake->segment_count; i++) {
        struct fake_segment *segment = &fake->segments[i];

        if (!segment_equal(segment->row.id, id))
            continue;
        if (segment->replicas[replica] == NULL && make)
            segment->replicas[replica] =
                (struct fake_replica *)calloc(1, sizeof(struct fake_replica));
        return segment->replicas[replica];
    }
    return NULL;
}

static enum status blocks_store(
    struct fake_replica *replica, const struct storage_append_part *part)
{
    struct bytes rest = part->blocks;

    for (uint32_t i = 0; i < part->count; i++) {
        uint64_t index = part->first + i;
        struct block_header header;
        size_t size_bytes;

        cr_assert_eq(block_verify(rest, &header, &size_bytes), STATUS_OK);
        cr_assert_eq(header.index, index);
        cr_assert_eq(header.base, part->base);
        if (index < replica->stored) {
            cr_assert_eq(replica->blocks[index].size_bytes, size_bytes, "one content per index");
        } else {
            cr_assert_eq(index, replica->stored);
            cr_assert_eq(header.chain, block_chain(replica->chain, &header));
            cr_assert_lt(replica->stored, FAKE_BLOCKS_MAX);
            uint8_t *frame = (uint8_t *)malloc(size_bytes);
            memcpy(frame, rest.base, size_bytes);
            replica->blocks[replica->stored++] = (struct fake_block){ frame, size_bytes };
            replica->chain = header.chain;
        }
        rest = bytes_make(rest.base + size_bytes, rest.size_bytes - size_bytes);
    }
    cr_assert_eq(rest.size_bytes, 0);
    return STATUS_OK;
}

/* What a liar makes of an answer that was true. */
static void append_lie(struct fake *fake, enum fake_lie lie, const struct storage_append_part *part,
    struct storage_append_result *result)
{
    uint64_t end = part->first + part->count;

    if (result->status != STATUS_OK)
        return;
    fake->lie_count += part->count > 0 && lie >= FAKE_SHORT && lie <= FAKE_OTHER;
    if (lie == FAKE_SHORT && part->count > 0)
        result->durable_length = end - 1;
    else if (lie == FAKE_BEYOND)
        result->durable_length = end + 1000;
    else if (lie == FAKE_OTHER)
        result->segment.seq++;
}

/* OK, and nothing was written. */
static bool append_unwritten(struct fake *fake, uint8_t node,
    const struct storage_append_part *part, struct storage_append_result *result)
{
    if (fake->lies[node] != FAKE_UNWRITTEN || part->epoch < fake->fence_epoch)
        return false;
    fake->lie_count++;
    result->epoch = part->epoch;
    result->durable_length = part->first + part->count;
    return true;
}

uint64_t fake_used_bytes(const struct fake *fake, uint8_t replica)
{
    uint64_t used_bytes = 0;

    for (uint32_t i = 0; i < fake->segment_count; i++) {
        const struct fake_segment *segment = &fake->segments[i];
        const struct fake_replica *stored = segment->replicas[replica];

        for (uint64_t k = 0; stored != NULL && k < stored->stored; k++)
            used_bytes +=
                segment->row.base + k < fake->shard.trim ? 0 : stored->blocks[k].size_bytes;
    }
    return used_bytes;
}

static bool is_above(const struct fake *fake, uint8_t replica, uint64_t limit_bytes)
{
    return limit_bytes != 0 && fake_used_bytes(fake, replica) >= limit_bytes;
}

static enum status append_one(struct fake *fake, uint8_t node,
    const struct storage_append_part *part, struct storage_append_result *result)
{
    struct fake_replica *replica = replica_get(fake, part->segment, node, part->replica_count > 0);

    if (part->count > 0)
        fake->append_count++;
    else
        fake->announce_count++;
    result->epoch = fake->fence_epoch;
    result->is_nearly_full = fake->is_nearly_full || fake->full_node == 1u + node ||
                             is_above(fake, node, fake->nearly_full_bytes);
    if (part->epoch < fake->fence_epoch)
        return STATUS_FENCED;
    if (part->epoch == fake->fence_epoch && !owner_equal(part->owner, fake->fence_owner))
        return STATUS_COLLISION;
    if (replica == NULL)
        return fake->is_shared && part->count == 0 ? STATUS_OK : STATUS_NOT_FOUND;
    result->durable_length = replica->stored;
    result->health = fake->health;
    if (part->first > replica->stored)
        return STATUS_GAP;
    if (part->first == replica->stored)
        cr_assert_eq(part->chain_prev, replica->chain, "what it hangs on");
    if (part->count > 0 && part->first + part->count > replica->stored &&
        (fake->is_full || is_above(fake, node, fake->full_bytes))) {
        fake->full_count++;
        return STATUS_FULL;
    }
    if (fake->next_append != STATUS_OK) {
        enum status status = fake->next_append;

        fake->next_append = STATUS_OK;
        return status;
    }
    fake->fence_epoch = part->epoch;
    fake->fence_owner = part->owner;
    cr_assert_leq(part->lac, part->first + part->count);
    enum status status = blocks_store(replica, part);
    replica->lac = u64_max(replica->lac, part->lac);
    result->durable_length = replica->stored;
    return status;
}

static void do_append(struct storage_pending *pending)
{
    struct reader in = { bytes_make(pending->request, pending->request_bytes) };
    uint16_t count;

    cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_OK);
    storage_parts_encode_begin(&pending->out, count);
    pending->client->fake->append_rpc_count++;
    for (uint16_t i = 0; i < count; i++) {
        struct storage_append_part part;

        cr_assert_eq(storage_append_decode_part(&in, &part), STATUS_OK);
        struct storage_append_result result = { .segment = part.segment };
        if (!append_unwritten(pending->client->fake, pending->replica, &part, &result))
            result.status = append_one(pending->client->fake, pending->replica, &part, &result);
        append_lie(
            pending->client->fake, pending->client->fake->lies[pending->replica], &part, &result);
        storage_append_result_encode(&pending->out, &result);
    }
}

static void fence_lie(struct fake *fake, enum fake_lie lie, struct storage_fence_result *result)
{
    if (result->status != STATUS_OK)
        return;
    fake->lie_count += lie >= FAKE_OTHER && lie <= FAKE_LONGER;
    if (lie == FAKE_OTHER)
        result->shard.value++;
    else if (lie == FAKE_EARLIER)
        result->epoch--;
    else if (lie == FAKE_WRONG_CHAIN)
        result->chain ^= 1;
    else if (lie == FAKE_LONGER)
        result->suspect_length = result->durable_length += 7;
}

static void do_fence(struct storage_pending *pending)
{
    struct fake *fake = pending->client->fake;
    struct reader in = { bytes_make(pending->request, pending->request_bytes) };
    struct storage_fence_part part;
    uint16_t count;

    cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_OK);
    cr_assert_eq(count, 1);
    cr_assert_eq(storage_fence_decode_part(&in, &part), STATUS_OK);
    struct storage_fence_result result = { .shard = part.shard, .health = fake->health };
    if (part.epoch < fake->fence_epoch) {
        result.status = STATUS_FENCED;
    } else {
        struct fake_replica *replica = replica_get(fake, part.segment, pending->replica, true);

        fake->fence_epoch = part.epoch;
        fake->fence_owner = part.owner;
        result.durable_length = replica->stored;
        result.suspect_length = replica->stored;
        result.chain = replica->chain;
        result.lac_hint = replica->lac;
        result.cut_at_boot = fake->is_cut;
    }
    result.epoch = fake->fence_epoch;
    fence_lie(fake, fake->lies[pending->replica], &result);
    storage_parts_encode_begin(&pending->out, 1);
    storage_fence_result_encode(&pending->out, &result);
}

static enum status download(struct storage_pending *pending, struct segment_id id)
{
    struct fake *fake = pending->client->fake;
    uint64_t now_ms = 1 + env_now_ms(pending->client->env);

    for (uint32_t i = 0; i < fake->segment_count; i++) {
        struct fake_segment *segment = &fake->segments[i];

        if (segment->row.base >= fake->cold_end || !segment_equal(segment->row.id, id))
            continue;
        fake->cold_read_count++;
        if (segment->download_ms == 0)
            segment->download_ms = now_ms;
        if (now_ms - segment->download_ms < fake->cold_latency_ms)
            return STATUS_UNAVAILABLE;
    }
    return STATUS_OK;
}

static enum status do_read(struct storage_pending *pending)
{
    struct fake *fake = pending->client->fake;
    struct reader in = { bytes_make(pending->request, pending->request_bytes) };
    struct storage_read_request request;
    struct storage_read_result result = { 0 };
    static uint8_t blocks[8 << 20];
    size_t used = 0;

    fake->read_count++;
    fake->node_read_counts[pending->replica]++;
    cr_assert_eq(storage_read_decode(&in, &request), STATUS_OK);
    if (fake->overload_count > 0) {
        fake->overload_count--;
        return STATUS_OVERLOAD;
    }
    TRY(download(pending, request.segment));
    struct fake_replica *replica = replica_get(fake, request.segment, pending->replica, false);
    if (replica == NULL)
        return STATUS_NOT_FOUND;
    if (request.index >= replica->stored)
        return STATUS_AGAIN;
    uint64_t first = request.index;
    if (fake->lies[pending->replica] == FAKE_WRONG_BLOCKS) {
        fake->lie_count++;
        first = (first + 1) % replica->stored;
    }
    for (uint64_t i = first; i < replica->stored; i++) {
        const struct fake_block *block = &replica->blocks[i];

        if (used > 0 && used + block->size_bytes > request.bytes_max)
            break;
        memcpy(blocks + used, block->frame, block->size_bytes);
        used += block->size_bytes;
        result.count++;
    }
    fake->read_bytes += used;
    result.durable_length = replica->stored;
    result.blocks = bytes_make(blocks, used);
    storage_read_result_encode(&pending->out, &result);
    return STATUS_OK;
}

static enum status do_read_many(struct storage_pending *pending)
{
    struct fake *fake = pending->client->fake;
    struct reader in = { bytes_make(pending->request, pending->request_bytes) };
    struct storage_read_many_request request;
    static uint8_t blocks[8 << 20];
    struct writer out = writer_make(blocks, sizeof(blocks));
    bool is_lying = fake->lies[pending->replica] == FAKE_WRONG_BLOCKS;

    fake->read_count++;
    cr_assert_eq(storage_read_many_decode(&in, &request), STATUS_OK);
    TRY(download(pending, request.segment));
    struct fake_replica *replica = replica_get(fake, request.segment, pending->replica, false);
    if (replica == NULL)
        return STATUS_NOT_FOUND;
    if (request.indexes[0] >= replica->stored)
        return STATUS_AGAIN;
    fake->lie_count += is_lying;
    struct storage_read_result result = { .durable_length = replica->stored };
    for (uint32_t i = 0; i < request.count && request.indexes[i] < replica->stored; i++) {
        bool is_wrong = is_lying && i + 1 == request.count;
        const struct fake_block *block =
            &replica->blocks[(request.indexes[i] + is_wrong) % replica->stored];

        if (i > 0 && out.used_bytes + block->size_bytes > request.bytes_max)
            break;
        writer_bytes(&out, bytes_make(block->frame, block->size_bytes));
        result.count++;
    }
    fake->read_bytes += out.used_bytes;
    result.blocks = writer_slice(&out);
    storage_read_result_encode(&pending->out, &result);
    return STATUS_OK;
}

static void storage_apply(struct storage_pending *pending)
{
    static uint8_t draft[2 << 20];
    bool is_many = pending->call->method == STORAGE_READ_MANY;
    size_t fixture = pending->call->method == STORAGE_READ || is_many ? sizeof(draft) : 64u << 10;

    pending->is_applied = true;
    pending->out = writer_make(draft, fixture);
    pending->status = STATUS_OK;
    if (pending->call->method == STORAGE_APPEND)
        do_append(pending);
    else if (pending->call->method == STORAGE_FENCE)
        do_fence(pending);
    else
        pending->status = is_many ? do_read_many(pending) : do_read(pending);
    cr_assert(!pending->out.failed);
    /* No larger than what it holds: a sanitizer sees a read beyond it, and has less to fill. */
    struct bytes written = writer_slice(&pending->out);
    pending->answer = (uint8_t *)mem_realloc(pending->client->env->mem, NULL, written.size_bytes);
    pending->answer_bytes = written.size_bytes;
    memcpy(pending->answer, written.base, written.size_bytes);
}

static void storage_on_timer(struct env_timer *timer)
{
    struct storage_pending *pending = CONTAINER_OF(timer, struct storage_pending, timer);
    struct fake *fake = pending->client->fake;
    struct env *env = pending->client->env;
    struct rpc_call *call = pending->call;
    bool is_lost = !pending->is_applied || fake->is_node_down[pending->replica] ||
                   prng_chance(&fake->prng, fake->lose_in_thousand);

    if (call != NULL) {
        call->status = is_lost ? STATUS_DISCONNECTED : pending->status;
        call->answer = is_lost ? BYTES_NONE : bytes_make(pending->answer, pending->answer_bytes);
        call->client = NULL;
        call->done(call);
    }
    mem_free(env->mem, pending->answer);
    mem_free(env->mem, pending->request);
    mem_free(env->mem, pending);
}

void rpc_peers_call(struct rpc_peers *client, struct uuid node, struct rpc_call *call)
{
    struct fake *fake = client->fake;
    struct storage_pending *pending =
        (struct storage_pending *)mem_alloc(client->env->mem, sizeof(*pending));

    pending->client = client;
    pending->call = call;
    pending->request_bytes = call->payload.size_bytes;
    pending->request = (uint8_t *)mem_alloc(client->env->mem, pending->request_bytes);
    memcpy(pending->request, call->payload.base, pending->request_bytes);
    while (!uuid_equal(fake_node(pending->replica), node))
        pending->replica++;
    cr_assert(pending->replica < fake->replica_count);
    call->client = (struct rpc_client *)(void *)pending; /* for cancel */
    /* In order on one connection, as in life: effects happen at the call. */
    if (!fake->is_node_down[pending->replica] && !prng_chance(&fake->prng, fake->lose_in_thousand))
        storage_apply(pending);
    uint64_t wait_ms = pending->status == STATUS_UNAVAILABLE ? fake->cold_wait_ms : 0;
    env_timer_start(client->env, &pending->timer,
        draw_delay(fake, client->env) + wait_ms * 1000000u, storage_on_timer);
}

void rpc_peers_cancel(struct rpc_peers *client, struct rpc_call *call)
{
    struct storage_pending *pending = (struct storage_pending *)(void *)call->client;

    (void)client;
    pending->call = NULL;
}

bool rpc_peers_is_removed(const struct rpc_peers *client, struct uuid node)
{
    for (uint8_t i = 0; i < client->fake->replica_count; i++) {
        if (uuid_equal(fake_node(i), node))
            return client->fake->is_node_removed[i];
    }
    return false;
}

bool rpc_peers_is_up(const struct rpc_peers *client, struct uuid node)
{
    for (uint8_t i = 0; i < client->fake->replica_count; i++) {
        if (uuid_equal(fake_node(i), node))
            return !client->fake->is_node_down[i];
    }
    return false;
}
