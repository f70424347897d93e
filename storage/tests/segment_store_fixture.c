/* See segment_store_fixture.h. */
#include "storage/tests/segment_store_fixture.h"

#include <criterion/criterion.h>

#include "base/checksum.h"

struct segment_id fixture_segment(uint64_t shard, uint64_t epoch, uint32_t seq)
{
    return (struct segment_id){ { shard }, epoch, seq };
}

struct owner_id fixture_owner(uint8_t owner)
{
    struct owner_id id = { { { 0 } }, 1 };

    memset(id.node.bytes, 0x40 + owner, sizeof(id.node.bytes));
    return id;
}

static uint32_t payload_bytes(const struct fixture_append *what)
{
    return what->block_bytes == 0 ? 100 : what->block_bytes;
}

/* Block `index` of a plain history or, if this one has other content, with that one changed. */
#define PATTERN_BYTES (256u * 32) /* then a payload repeats itself */

static void fill_block(
    const struct fixture_append *what, uint64_t index, uint32_t chain, uint8_t *out, bool is_other)
{
    const uint64_t text[4] = { what->segment.shard.value, what->segment.epoch, index, is_other };
    uint32_t size_bytes = payload_bytes(what);
    uint8_t *payload = out + BLOCK_HEADER_BYTES;
    struct block_header header = { .codec = BLOCK_CODEC_NONE,
        .segment = what->segment,
        .index = index,
        .record_count = 1,
        .base = what->base,
        .raw_bytes = size_bytes,
        .payload_bytes = size_bytes };

    /* The text, mixed with the number of its repetition. By words: sanitizers check each access. */
    for (uint32_t at = 0; at < size_bytes && at < PATTERN_BYTES; at += 8) {
        uint64_t word = text[at / 8 % 4] ^ (at / sizeof(text) * 0x0101010101010101u);

        if (size_bytes - at >= 8)
            memcpy(payload + at, &word, 8);
        else
            memcpy(payload + at, &word, size_bytes - at);
    }
    for (uint32_t done = PATTERN_BYTES; done < size_bytes; done *= 2)
        memcpy(payload + done, payload, (size_t)u64_min(done, size_bytes - done));
    header.payload_crc = crc32c(0, out + BLOCK_HEADER_BYTES, size_bytes);
    header.raw_crc = header.payload_crc;
    header.chain = block_chain(chain, &header);
    block_header_encode(&header, out);
}

/* The chain before block `index`. It counts all that is below, so what was found is kept. */
static uint32_t chain_before(const struct fixture_append *what, uint64_t index)
{
    static struct known {
        struct segment_id segment;
        uint64_t base;
        uint32_t size_bytes, count;
        uint32_t chains[FIXTURE_BLOCKS_MAX]; /* behind each block */
    } known[4];
    static uint32_t turn;
    struct known *found = NULL;
    struct block_header header;

    cr_assert_leq(index, FIXTURE_BLOCKS_MAX);
    for (size_t i = 0; i < ARRAY_COUNT(known) && found == NULL; i++) {
        if (segment_equal(known[i].segment, what->segment) && known[i].base == what->base &&
            known[i].size_bytes == payload_bytes(what))
            found = &known[i];
    }
    if (found == NULL) {
        found = &known[turn++ % ARRAY_COUNT(known)];
        found->segment = what->segment;
        found->base = what->base;
        found->size_bytes = payload_bytes(what);
        found->count = 0;
    }
    if (found->count < index) {
        struct mem mem;

        mem_init(&mem, 0);
        uint8_t *bytes = (uint8_t *)mem_alloc(&mem, BLOCK_HEADER_BYTES + (size_t)found->size_bytes);
        for (; found->count < index; found->count++) {
            uint32_t chain = found->count == 0 ? 0 : found->chains[found->count - 1];

            fill_block(what, found->count, chain, bytes, false);
            cr_assert_eq(
                block_header_decode(
                    bytes_make(bytes, BLOCK_HEADER_BYTES + (size_t)found->size_bytes), &header),
                STATUS_OK);
            found->chains[found->count] = header.chain;
        }
        mem_release_all(&mem);
    }
    return index == 0 ? 0 : found->chains[index - 1];
}

size_t fixture_block(const struct fixture_append *what, uint64_t index, uint8_t *out)
{
    fill_block(what, index, chain_before(what, index), out, what->other_content);
    return BLOCK_HEADER_BYTES + (size_t)payload_bytes(what);
}

/* What some tests do on purpose, and count. */
static bool is_expected(void *context, const struct env_sim_node *node, struct bytes line)
{
    static const char *const names[] = { " ERROR seal.ignored ", " ERROR journal.crowded ",
        " ERROR journal.volumes_crowded ", " ERROR disk.failed ", " ERROR commit.corrupt ",
        " ERROR scrub.lost ", " ERROR meta.segment_forgotten " };
    bool is_one = false;

    (void)context;
    (void)node;
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        is_one |= memmem(line.base, line.size_bytes, names[i], strlen(names[i])) != NULL;
    return is_one;
}

void segment_store_fixture_open(struct segment_store_fixture *fixture, uint64_t seed)
{
    struct env_sim_options sim;
    struct uuid id = { { 7 } };

    memset(fixture, 0, sizeof(*fixture));
    env_sim_options_default(&sim, seed);
    sim.log_level = LOG_ERROR;
    sim.log_expects = is_expected;
    fixture->world = env_sim_create(&sim);
    fixture->node = env_sim_node_add(fixture->world, "n1");
    fixture->options = (struct segment_store_options){ .dir = "journal",
        .cluster = id,
        .node = id,
        .disk = id,
        .volume_bytes = KIB(256),
        .first_volume_bytes = KIB(256),
        .queue_bytes_limit = MIB(8),
        .read_bytes_limit = MIB(8) };
}

void segment_store_fixture_free(struct segment_store_fixture *fixture)
{
    if (env_sim_node_is_up(fixture->node))
        env_sim_node_crash(fixture->node);
    cr_assert_eq(env_sim_log_errors(fixture->world), 0);
    env_sim_destroy(fixture->world);
}

bool segment_store_fixture_wait(struct segment_store_fixture *fixture, const bool *flag)
{
    return env_sim_run_while_not(fixture->world, flag, 60ull * 1000000000u);
}

void segment_store_fixture_pass(struct segment_store_fixture *fixture, uint64_t ms)
{
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + ms * 1000000u);
}

static void fixture_on_store(UNUSED struct segment_store *store, enum status status, void *context)
{
    struct segment_store_fixture *fixture = (struct segment_store_fixture *)context;

    fixture->status = status;
    fixture->is_done = true;
}

static void fixture_on_failed(void *context)
{
    ((struct segment_store_fixture *)context)->failed_count++;
}

void segment_store_fixture_recover_begin(struct segment_store_fixture *fixture)
{
    fixture->env =
        env_sim_node_is_up(fixture->node) ? fixture->env : env_sim_node_start(fixture->node);
    fixture->options.env = fixture->env;
    fixture->options.incarnation = ++fixture->incarnation;
    fixture->options.on_failed = fixture_on_failed;
    fixture->options.context = fixture;
    fixture->store = segment_store_create(&fixture->options);
    fixture->is_done = false;
    segment_store_recover(fixture->store, fixture_on_store, fixture);
}

bool segment_store_fixture_recover(struct segment_store_fixture *fixture)
{
    segment_store_fixture_recover_begin(fixture);
    cr_assert(segment_store_fixture_wait(fixture, &fixture->is_done));
    return fixture->status == STATUS_OK;
}

void segment_store_fixture_start_begin(struct segment_store_fixture *fixture)
{
    fixture->is_done = false;
    segment_store_start(fixture->store, fixture_on_store, fixture);
}

bool segment_store_fixture_start(struct segment_store_fixture *fixture)
{
    segment_store_fixture_start_begin(fixture);
    cr_assert(segment_store_fixture_wait(fixture, &fixture->is_done));
    return fixture->status == STATUS_OK;
}

bool segment_store_fixture_boot(struct segment_store_fixture *fixture)
{
    return segment_store_fixture_recover(fixture) && segment_store_fixture_start(fixture);
}

void segment_store_fixture_close(struct segment_store_fixture *fixture)
{
    fixture->is_done = false;
    segment_store_close(fixture->store, fixture_on_store, fixture);
    cr_assert(segment_store_fixture_wait(fixture, &fixture->is_done));
    segment_store_destroy(fixture->store);
    fixture->store = NULL;
}

void segment_store_fixture_power_cut(struct segment_store_fixture *fixture)
{
    env_sim_node_crash(fixture->node);
    fixture->store = NULL;
}

struct failed_read {
    struct env *env;
    struct env_req *asked, req;
};

static void on_read_failed(struct env_req *req)
{
    struct failed_read *read = CONTAINER_OF(req, struct failed_read, req);
    struct env_req *asked = read->asked;

    mem_free(read->env->mem, read);
    asked->status = STATUS_IO;
    asked->cb(asked);
}

static struct {
    struct env_ops ops;
    const struct env_ops *real;
    const struct env_file *file; /* NULL: any */
    uint32_t count;              /* of reads that will fail */
} failing;

static void fail_read(struct env *env, struct env_req *req, struct env_file *file, void *buffer,
    size_t size_bytes, uint64_t position)
{
    if (failing.count == 0 || (failing.file != NULL && failing.file != file)) {
        failing.real->file_read(env, req, file, buffer, size_bytes, position);
        return;
    }
    struct failed_read *read =
        (struct failed_read *)mem_alloc(env->mem, sizeof(struct failed_read));

    failing.count--;
    read->env = env;
    read->asked = req;
    env_defer(env, &read->req, on_read_failed);
}

void segment_store_fixture_fail_some_reads(
    struct segment_store_fixture *fixture, const struct env_file *file, uint32_t count)
{
    if (fixture->env->ops != &failing.ops) {
        failing.real = fixture->env->ops;
        failing.ops = *failing.real;
        failing.ops.file_read = fail_read;
        fixture->env->ops = &failing.ops;
    }
    failing.file = file;
    failing.count = count;
}

void segment_store_fixture_fail_reads(struct segment_store_fixture *fixture, bool is_failing)
{
    segment_store_fixture_fail_some_reads(fixture, NULL, is_failing ? UINT32_MAX : 0);
}

struct segment_place segment_store_fixture_place(
    struct segment_store_fixture *fixture, const struct fixture_append *what, uint64_t index)
{
    struct segment *segment = segment_table_find(&fixture->store->table, what->segment);
    struct segment_place place;

    cr_assert_not_null(segment);
    cr_assert_eq(segment_find(segment, index, &place), STATUS_OK);
    return place;
}

/* ---- asking --------------------------------------------------------------------------------- */

static void fixture_on_append(struct segment_store_append *op)
{
    ((struct fixture_appending *)op->context)->is_done = true;
}

void segment_store_fixture_append_begin(struct segment_store_fixture *fixture,
    const struct fixture_append *what, struct fixture_appending *out)
{
    size_t used = 0;

    *out = (struct fixture_appending){ .part = { .segment = what->segment,
                                           .owner = fixture_owner(what->owner),
                                           .epoch = u64_max(what->epoch, what->segment.epoch),
                                           .first = what->first,
                                           .count = what->count,
                                           .lac = what->lac,
                                           .base = what->base,
                                           .chain_prev = chain_before(what, what->first),
                                           .replica_count = what->replica_count } };
    out->op = (struct segment_store_append){ .parts = &out->part,
        .part_count = 1,
        .results = &out->result,
        .done = fixture_on_append,
        .context = out };
    if (what->replica_count == 0)
        out->part.replica_count = 1;
    if (what->no_replicas)
        out->part.replica_count = 0;
    mem_init(&out->mem, 0);
    uint8_t *bytes = (uint8_t *)mem_alloc(
        &out->mem, (size_t)what->count * (BLOCK_HEADER_BYTES + payload_bytes(what)) + 1);
    for (uint32_t i = 0; i < what->count; i++)
        used += fixture_block(what, what->first + i, bytes + used);
    out->part.blocks = bytes_make(bytes, used);
    segment_store_append(fixture->store, &out->op);
}

struct storage_append_result segment_store_fixture_append_end(
    struct segment_store_fixture *fixture, struct fixture_appending *appending)
{
    cr_assert(
        segment_store_fixture_wait(fixture, &appending->is_done), "an append is not answered");
    mem_release_all(&appending->mem);
    return appending->result;
}

struct storage_append_result segment_store_fixture_append(
    struct segment_store_fixture *fixture, const struct fixture_append *what)
{
    struct fixture_appending appending;

    segment_store_fixture_append_begin(fixture, what, &appending);
    return segment_store_fixture_append_end(fixture, &appending);
}

static void fixture_on_fence(struct segment_store_fence *op)
{
    *(bool *)op->context = true;
}

struct storage_fence_result segment_store_fixture_fence(struct segment_store_fixture *fixture,
    uint64_t epoch, uint8_t owner, const struct fixture_append *segment)
{
    struct storage_fence_result result;
    bool is_done = false;
    struct storage_fence_part part = { .shard = segment->segment.shard,
        .epoch = epoch,
        .owner = fixture_owner(owner),
        .has_segment = segment->segment.epoch != 0,
        .segment = segment->segment,
        .base = segment->base,
        .replica_count = segment->replica_count == 0 ? 1 : segment->replica_count };
    struct segment_store_fence op = { .parts = &part,
        .part_count = 1,
        .results = &result,
        .done = fixture_on_fence,
        .context = &is_done };

    segment_store_fence(fixture->store, &op);
    cr_assert(segment_store_fixture_wait(fixture, &is_done), "a fence is not answered");
    return result;
}

struct fixture_read {
    struct segment_store_read op;
    const struct fixture_append *what;
    enum status status;
    uint32_t count;
    bool is_done;
};

static void fixture_on_read(struct segment_store_read *op)
{
    struct fixture_read *read = (struct fixture_read *)op->context;
    struct bytes rest = op->result.blocks;
    struct mem mem;

    mem_init(&mem, 0);
    uint8_t *bytes =
        (uint8_t *)mem_alloc(&mem, BLOCK_HEADER_BYTES + (size_t)payload_bytes(read->what));
    read->is_done = true;
    read->status = op->status;
    read->count = op->status == STATUS_OK ? op->result.count : 0;
    for (uint32_t i = 0; i < read->count; i++) {
        size_t size_bytes = fixture_block(read->what, op->request.index + i, bytes);

        cr_assert_geq(rest.size_bytes, size_bytes);
        cr_assert_arr_eq(rest.base, bytes, size_bytes);
        rest = bytes_make(rest.base + size_bytes, rest.size_bytes - size_bytes);
    }
    cr_assert_eq(read->count > 0 ? rest.size_bytes : 0, 0);
    mem_release_all(&mem);
}

enum status segment_store_fixture_read(struct segment_store_fixture *fixture,
    const struct fixture_append *what, uint64_t index, uint32_t *count)
{
    struct fixture_read read = { .what = what };

    read.op = (struct segment_store_read){
        .request = { what->segment, index, KIB(64) }, .done = fixture_on_read, .context = &read
    };
    segment_store_read(fixture->store, &read.op);
    cr_assert(segment_store_fixture_wait(fixture, &read.is_done), "a read is not answered");
    *count = read.count;
    return read.status;
}

void segment_store_fixture_append_some(
    struct segment_store_fixture *fixture, struct fixture_append *what, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        struct storage_append_result result = segment_store_fixture_append(fixture, what);

        cr_assert_eq(result.status, STATUS_OK, "%s at %llu", status_name(result.status),
            (unsigned long long)what->first);
        what->first += what->count;
        cr_assert_eq(result.durable_length, what->first);
        what->lac = what->first;
    }
}

void segment_store_fixture_read_all(struct segment_store_fixture *fixture,
    const struct fixture_append *what, uint64_t from, uint64_t length)
{
    for (uint64_t index = from; index < length;) {
        uint32_t count;

        cr_assert_eq(segment_store_fixture_read(fixture, what, index, &count), STATUS_OK);
        cr_assert_gt(count, 0);
        index += count;
    }
}
