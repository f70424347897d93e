/* The copy of waiting retries (tidemq/tidemq_timers.c) when some of them cannot be copied. The
 * linker replaces the calls to both clusters. The source has one shard, whose log has one retry of
 * each of two groups. Each answer covers only one block. */
#include <criterion/criterion.h>

#include "base/assert.h"
#include "base/env_sim/env_sim.h"
#include "net/proto/mirror_timers.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define GROUPS     2u
#define LOG_BLOCKS 8u
#define STEPS_MAX  100u

static const uint64_t retry_blocks[GROUPS] = { 1, 5 };
static const struct topic_id origins[GROUPS] = { { 70 }, { 30 } };

static struct env_sim_world *sim;
static struct admin admin;
static struct admin_meta meta;
static struct tidemq source;
static struct mirror_topic topics[GROUPS];
static struct meta_group groups[GROUPS];
static struct mirror_pair pairs[GROUPS];
static struct mirror_problem problem;
static uint64_t known_id;       /* topics from this id on are awaited */
static uint32_t written_shards; /* of the target, as bits */
static bool is_woken, is_copy_deleted;

static void loop_run(UNUSED struct env *env)
{
    is_woken = false;
    while (!is_woken)
        cr_assert(env_sim_step(sim));
}

static void loop_stop(UNUSED struct env *env)
{
    is_woken = true;
}

static void retry_write(struct writer *out, uint32_t group)
{
    const struct mirror_timer event = {
        .topic = topics[group].settings.id, .origin = 1, .due_ms = 1, .kind = MIRROR_TIMER_WAITS
    };
    const struct record_message message = { .topic = event.topic,
        .message_type = META_TOPIC_NORMAL,
        .body = BYTES_LITERAL("retry"),
        .classic = { .serial = 1, .origin = origins[group] } };
    uint8_t bytes[256];
    struct writer record = writer_make(bytes, sizeof(bytes));

    record_message_encode(&record, &message);
    writer_copy(out, &event, sizeof(event));
    writer_blob(out, bytes_after(writer_slice(&record), RECORD_HEADER_BYTES));
}

static void timers_answer(uint32_t shard, struct bytes request, struct writer *out)
{
    struct mirror_timer_span span = { .begin = LOG_BLOCKS, .shard = shard };
    struct mirror_timer_wish wish;

    for (struct reader in = { request }; reader_copy(&in, &wish, sizeof(wish)) == STATUS_OK;)
        span.begin = u64_min(span.begin, wish.from);
    span.end = u64_min(span.begin + 1, LOG_BLOCKS);
    span.has_more = span.end < LOG_BLOCKS;
    writer_copy(out, &span, sizeof(span));
    for (struct reader in = { request }; reader_copy(&in, &wish, sizeof(wish)) == STATUS_OK;) {
        uint32_t group = (uint32_t)topic_owner_group(wish.topic).value - 1;

        ASSERT(group < ARRAY_COUNT(retry_blocks));
        if (wish.from == span.begin && retry_blocks[group] == span.begin)
            retry_write(out, group);
    }
}

static void on_call_timer(struct env_timer *timer)
{
    struct mirror_call *call = CONTAINER_OF(timer, struct mirror_call, timer);
    uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (call->verb == ASK_MIRROR_TIMERS)
        timers_answer(call->shard, call->bytes, &out);
    if (call->verb == ASK_MIRROR_TIMERS_COPY)
        written_shards |= 1u << call->shard;
    call->is_answered = call->verb != ASK_MIRROR_TIMERS_COPY || !is_copy_deleted;
    call->status = call->is_answered ? STATUS_OK : STATUS_NOT_FOUND;
    call->answer = writer_slice(&out);
    call->done(call);
}

/* The linker calls this function instead of mirror_link_call(). */
void fake_call(struct mirror_link *link, struct mirror_call *call) __asm__(
    "__wrap_mirror_link_call");
void fake_call(UNUSED struct mirror_link *link, struct mirror_call *call)
{
    env_timer_after_ms(admin.env, &call->timer, 1, on_call_timer);
}

static bool awaits_origin(UNUSED const void *context, UNUSED struct bytes name, struct topic_id id)
{
    return id.value >= known_id;
}

static void begin(void)
{
    struct env_sim_options options;

    env_sim_options_default(&options, 1);
    sim = env_sim_create(&options);
    struct env *env = env_sim_node_start(env_sim_node_add(sim, "mirror"));
    admin = (struct admin){ .env = env,
        .mem = env->mem,
        .host = { .run = loop_run, .stop = loop_stop },
        .timeout_ms = 10000 };
    meta.admin = &admin;
    meta.instance.shard_count = 1;
    source = (struct tidemq){
        .base.awaits_origin = awaits_origin, .admin = &admin, .meta = &meta, .shard_count = 1
    };
    mirror_link_init(&source.link, &meta, source.instance);
    for (uint32_t i = 0; i < GROUPS; i++) {
        groups[i].id.value = i + 1;
        topics[i].settings.id = topic_retry(groups[i].id);
        pairs[i] = (struct mirror_pair){ &topics[i], NULL, &groups[i] };
    }
}

static void end(void)
{
    tidemq_timers_close(&source);
    env_sim_destroy(sim);
}

/* Takes steps until none is left. Returns false if one fails. */
static bool round_copy(void)
{
    bool has_more = true;

    for (uint32_t i = 0; has_more; i++) {
        cr_assert_lt(i, STEPS_MAX, "the round does not end");
        has_more = false;
        if (!tidemq_timers_copy(&source, &meta, pairs, GROUPS, &has_more, &problem))
            return false;
    }
    return true;
}

static bool is_copied(uint32_t group)
{
    return tidemq_timers_copied_ms(&source.base, &topics[group]) != 0;
}

TestSuite(mirror_timers, .init = begin, .fini = end);

Test(mirror_timers, a_retry_that_waits_for_its_topic_holds_back_no_other_group)
{
    cr_assert(round_copy() && round_copy());
    cr_assert(!is_copied(0) && !is_copied(1));
    known_id = origins[0].value;
    cr_assert(round_copy());
    cr_assert(!is_copied(0) && is_copied(1));
    known_id++;
    cr_assert(round_copy());
    cr_assert(is_copied(0));
}

Test(mirror_timers, a_retry_of_a_deleted_topic_waits_only_for_the_next_catalog)
{
    cr_assert(round_copy());
    known_id = source.newest_ids[0] + 1; /* as the first look at a catalog sets it */
    cr_assert(round_copy());
    cr_assert(is_copied(0) && is_copied(1));
}

Test(mirror_timers, a_deleted_copy_ends_the_step_early_as_an_outage_of_the_target)
{
    uint64_t began_ns = env_now_ns(admin.env); /* simulated time */

    known_id = UINT64_MAX;
    is_copy_deleted = true;
    cr_assert_not(round_copy());
    cr_assert_eq(problem.code, ADMIN_UNREACHABLE);
    cr_assert(problem.is_of_target);
    cr_assert_lt(env_now_ns(admin.env) - began_ns, 1000 * MIRROR_NS_PER_MS);
}

Test(mirror_timers, the_retries_of_added_shards_are_awaited_and_go_to_the_initial_shards)
{
    known_id = UINT64_MAX;
    meta.instance = (struct meta_instance){ .shard_count = 4, .initial_shard_count = 2 };
    cr_assert(round_copy() && is_copied(0));
    source.shard_count = 4;
    cr_assert_not(is_copied(0));
    cr_assert(round_copy() && is_copied(0));
    cr_assert_eq(written_shards, 3);
}
