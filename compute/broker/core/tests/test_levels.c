/* Goal: a round finds the highest waiting level in few requests, whatever the numbers of levels and
 * shards, and it ends whatever the shards answer. Method: shards that are a set of levels. */
#include "compute/broker/core/levels.h"

#include <criterion/criterion.h>

#include "base/prng.h"

#define WAITING_MAX 6u
#define NONE        UINT32_MAX

struct topic {
    uint32_t shard_count, level_count, base;
    uint32_t waiting[WAITING_MAX], waiting_count;
    bool is_telling;
    uint32_t silent; /* a shard that does not answer, or NONE */
    uint32_t ask_count;
};

/* 1 + the highest level that waits in that shard; with NONE, in any shard that answers. */
static uint32_t end_of(const struct topic *topic, uint32_t number)
{
    uint32_t end = 0;

    for (uint32_t i = 0; i < topic->waiting_count; i++) {
        uint32_t home = (topic->base + topic->waiting[i]) % topic->shard_count;

        if (number == NONE ? home != topic->silent : home == number)
            end = u32_max(end, topic->waiting[i] + 1);
    }
    return end;
}

/* 1 + the level that the round gets; 0: none. */
static uint32_t round_of(struct topic *topic)
{
    struct mem mem;
    uint32_t number, got = 0;
    uint16_t level_min;

    mem_init(&mem, 0);
    struct levels *levels = levels_create(&mem, topic->shard_count);
    levels_begin(levels, layout_make(topic->shard_count, topic->base, topic->level_count), false);
    for (topic->ask_count = 0; got == 0 && levels_next(levels, &number, &level_min);) {
        topic->ask_count++;
        if (number == topic->silent)
            continue;
        if (end_of(topic, number) > level_min)
            got = end_of(topic, number);
        else
            levels_missed(levels, topic->is_telling, end_of(topic, number));
    }
    levels_destroy(&mem, levels);
    mem_deinit(&mem);
    return got;
}

static struct topic draw(struct prng *prng, uint32_t level_count_max)
{
    struct topic topic = { .shard_count = (uint32_t)prng_between(prng, 1, 16), .silent = NONE };

    topic.level_count = (uint32_t)prng_between(prng, 1, level_count_max);
    topic.base = (uint32_t)prng_below(prng, 100);
    topic.waiting_count = (uint32_t)prng_between(prng, 0, WAITING_MAX);
    for (uint32_t i = 0; i < topic.waiting_count; i++)
        topic.waiting[i] = (uint32_t)prng_below(prng, topic.level_count);
    if (prng_chance(prng, 200))
        topic.silent = (uint32_t)prng_below(prng, topic.shard_count);
    return topic;
}

Test(levels, the_highest_is_found_with_one_request_more_than_there_are_shards)
{
    struct prng prng;

    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 2000; i++) {
        struct topic topic = draw(&prng, i % 2 == 0 ? 10 : 4096);

        topic.is_telling = true;
        cr_assert_eq(round_of(&topic), end_of(&topic, NONE), "topic %u", i);
        cr_assert_leq(topic.ask_count, topic.shard_count + 1, "topic %u", i);
    }
}

Test(levels, owners_of_an_earlier_version_are_asked_level_by_level)
{
    struct prng prng;

    prng_init(&prng, 2);
    for (uint32_t i = 0; i < 1000; i++) {
        struct topic topic = draw(&prng, LEVELS_EXTRA_ASKS);

        cr_assert_eq(round_of(&topic), end_of(&topic, NONE), "topic %u", i);
    }
    struct topic deep = {
        .shard_count = 4, .level_count = 4096, .waiting_count = 1, .silent = NONE
    };
    cr_assert_eq(round_of(&deep), 1);
    cr_assert_leq(deep.ask_count, 3 * deep.shard_count + LEVELS_EXTRA_ASKS);
}

Test(levels, an_absent_shard_is_waited_for_once)
{
    struct levels_absent absent = { 0 };
    uint64_t now_ms = 1000;

    for (; now_ms < 1000 + LEVELS_WAIT_MS; now_ms += 500)
        cr_assert(levels_wait_for(&absent, 7, now_ms));
    for (; now_ms < 60000; now_ms += 500)
        cr_assert(!levels_wait_for(&absent, 7, now_ms));
    cr_assert(levels_wait_for(&absent, 8, now_ms), "each shard has its own wait");
    cr_assert(levels_wait_for(&absent, 7, now_ms + LEVELS_WAIT_MS), "a later failover");
}
