/* See fsm_fixture.h. */
#include "meta/state/tests/fsm_fixture.h"

#include "base/text.h"

#define SHARDS_MAX 64

static void store_begin_open(struct fsm_fixture *fixture)
{
    struct store_options options = { .mem = fixture->env->mem,
        .vfs = env_sql_vfs(fixture->env),
        .path = "/state.db",
        .max_requests = fixture->max_requests };

    cr_assert_eq(store_open(&options, &fixture->store), STATUS_OK);
    fixture->fsm = fsm_create(fixture->env->mem, fixture->store);
}

void fsm_fixture_init(struct fsm_fixture *fixture)
{
    struct env_sim_options options;
    uint64_t max_requests = fixture->max_requests, seed = fixture->seed;

    sql_process_init();
    memset(fixture, 0, sizeof(*fixture));
    fixture->max_requests = max_requests;
    env_sim_options_default(&options, seed + 1);
    fixture->world = env_sim_create(&options);
    fixture->node = env_sim_node_add(fixture->world, "m");
    fixture->env = env_sim_node_start(fixture->node);
    store_begin_open(fixture);
}

static void close_store(struct fsm_fixture *fixture)
{
    fsm_destroy(fixture->fsm);
    store_close(fixture->store);
}

void fsm_fixture_deinit(struct fsm_fixture *fixture)
{
    close_store(fixture);
    env_sim_destroy(fixture->world);
}

void fsm_fixture_reopen(struct fsm_fixture *fixture)
{
    uint64_t hash = store_hash(fixture->store);

    close_store(fixture);
    store_begin_open(fixture);
    cr_assert_eq(store_hash(fixture->store), hash);
    cr_assert_eq(store_applied_index(fixture->store), fixture->index);
}

enum status fsm_fixture_apply(
    struct fsm_fixture *fixture, const struct meta_command *command, struct fsm_heard *heard)
{
    static const uint8_t none[16] = { 0 };
    struct meta_command wanted = *command;
    struct fsm_answer answer;
    struct meta_answer decoded;
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (memcmp(wanted.request, none, sizeof(none)) == 0) {
        wanted.request[0] = ++fixture->request;
        memcpy(wanted.request + 8, &fixture->index, 8);
    }
    if (wanted.time_ms == 0)
        wanted.time_ms = 1000 + fixture->index;
    meta_command_encode(&out, &wanted);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    cr_assert_eq(store_begin(fixture->store), STATUS_OK);
    cr_assert_eq(fsm_apply(fixture->fsm, ++fixture->index, writer_slice(&out), &answer), STATUS_OK);
    cr_assert_eq(store_commit(fixture->store, fixture->index, 1), STATUS_OK);
    cr_assert_leq(answer.payload.size_bytes, sizeof(heard->bytes));
    memcpy(heard->bytes, answer.payload.base, answer.payload.size_bytes);
    cr_assert_eq(meta_answer_decode(bytes_make(heard->bytes, answer.payload.size_bytes), &decoded),
        STATUS_OK);
    heard->status = answer.status;
    heard->row_count = decoded.row_count;
    (void)text_copy(heard->text, sizeof(heard->text), decoded.text);
    for (uint32_t i = 0; i < decoded.row_count && i < ARRAY_COUNT(heard->rows); i++)
        cr_assert_eq(meta_row_decode(&decoded.rows, &heard->rows[i]), STATUS_OK);
    return answer.status;
}

struct seen {
    struct meta_shard shards[SHARDS_MAX];
    uint32_t shard_count;
    struct meta_segment last;
};

static bool shard_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct seen *seen = (struct seen *)context;

    (void)encoded;
    cr_assert_lt(seen->shard_count, SHARDS_MAX);
    cr_assert(row->shard.epoch > 0 || uuid_is_zero(row->shard.owner.node));
    seen->shards[seen->shard_count++] = row->shard;
    return true;
}

static const struct meta_shard *shard_of(const struct seen *seen, uint64_t id)
{
    for (uint32_t i = 0; i < seen->shard_count; i++) {
        if (seen->shards[i].id.value == id)
            return &seen->shards[i];
    }
    cr_assert_fail("a segment without its shard");
    return NULL;
}

static bool segment_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct seen *seen = (struct seen *)context;
    const struct meta_segment *segment = &row->segment;
    const struct meta_shard *shard = shard_of(seen, segment->id.shard.value);

    (void)encoded;
    cr_assert(segment->state == META_SEGMENT_OPEN || segment->state == META_SEGMENT_SEALED);
    cr_assert_lt(segment->id.seq, shard->next_seq);
    cr_assert_leq(segment->id.epoch, shard->epoch);
    cr_assert_gt(segment->replica_count, 0);
    cr_assert_eq(segment->state == META_SEGMENT_SEALED, segment->seal_index > 0);
    if (segment->state == META_SEGMENT_OPEN) /* it is the last one */
        cr_assert_eq(segment->id.seq + 1, shard->next_seq);
    if (seen->last.id.shard.value == segment->id.shard.value) {
        cr_assert_gt(segment->id.seq, seen->last.id.seq); /* empty ones go from between */
        cr_assert_eq(seen->last.state, META_SEGMENT_SEALED);
        cr_assert_eq(segment->base, seen->last.base + seen->last.length);
        cr_assert_geq(segment->id.epoch, seen->last.id.epoch);
    }
    seen->last = *segment;
    return true;
}

void fsm_fixture_raise(struct fsm_fixture *fixture, uint32_t format)
{
    static struct fsm_heard heard;
    struct meta_command command = { .type = META_CLUSTER_INIT };

    command.row.table = META_TABLE_CLUSTER;
    command.row.cluster.uuid.bytes[0] = 1;
    cr_assert_eq(fsm_fixture_apply(fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    command.type = META_CLUSTER_RAISE;
    command.row.cluster.format = format;
    cr_assert_eq(fsm_fixture_apply(fixture, &command, &heard), STATUS_OK, "%s", heard.text);
}

void fsm_fixture_invariants(struct fsm_fixture *fixture)
{
    struct seen *seen = (struct seen *)mem_alloc(fixture->env->mem, sizeof(*seen));
    uint64_t a = 0, b = 0;
    bool is_done;

    cr_assert_eq(store_each(fixture->store, META_TABLE_SHARD, &a, &b, shard_visit, seen, &is_done),
        STATUS_OK);
    a = b = 0;
    cr_assert_eq(
        store_each(fixture->store, META_TABLE_SEGMENT, &a, &b, segment_visit, seen, &is_done),
        STATUS_OK);
    cr_assert(is_done);
    mem_free(fixture->env->mem, seen);
}
