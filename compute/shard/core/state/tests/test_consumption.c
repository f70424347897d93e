/* Goal: deliveries are found by offset and by time, holes cost nothing, the committed offset is
 * that of the first one left. Method: random adds, moves and removes against a plain array. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/state/consumption.h"

#define COUNT 2000

struct plain {
    bool is_there;
    uint32_t attempt;
    uint64_t visible_at_ms;
};

static void check(const struct consumption *group, const struct plain *plain)
{
    uint64_t committed = group->next;
    uint32_t count = 0;

    for (uint32_t i = COUNT; i-- > 0;) {
        const struct unacked *entry = consumption_find(group, i);

        cr_assert_eq(entry != NULL, plain[i].is_there);
        if (entry == NULL)
            continue;
        cr_assert_eq(entry->attempt, plain[i].attempt);
        cr_assert_eq(entry->by_time.key, plain[i].visible_at_ms);
        committed = i;
        count++;
    }
    cr_assert_eq(consumption_committed(group), committed);
    cr_assert_eq(group->unacked_count, count);
}

static void step(struct consumption *group, struct plain *plain, struct prng *prng)
{
    uint64_t draw = prng_below(prng, 100), at = prng_below(prng, 1000000);

    if (draw < 40 && group->next < COUNT) {
        group->next += prng_chance(prng, 200) ? 1 : 0; /* filtered out */
        if (group->next == COUNT)
            return;
        cr_assert_not_null(consumption_add(group, group->next, 1, at));
        plain[group->next] = (struct plain){ true, 1, at };
        group->next++;
        return;
    }
    uint64_t offset = prng_below(prng, group->next + 1);
    struct unacked *entry = consumption_find(group, offset);
    if (draw < 70 && entry != NULL) {
        consumption_move(group, entry, entry->attempt + 1, at);
        plain[offset].attempt++;
        plain[offset].visible_at_ms = at;
    } else {
        consumption_remove(group, offset);
        plain[offset].is_there = false;
    }
}

Test(consumption, random_against_a_plain_array)
{
    struct mem mem;
    struct consumption group;
    struct plain plain[COUNT + 1] = { 0 };
    struct prng prng;
    struct unacked *due[8];

    mem_init(&mem, 0);
    prng_init(&prng, 5);
    consumption_init(&group, &mem, (struct group_id){ 1 });
    for (uint32_t i = 0; i < 20000; i++) {
        step(&group, plain, &prng);
        if (i % 1000 == 0)
            check(&group, plain);
        uint32_t count = consumption_due(&group, 500000, due, 8);
        for (uint32_t k = 0; k < count; k++) {
            cr_assert_leq(due[k]->by_time.key, 500000);
            cr_assert(k == 0 || due[k]->by_time.key >= due[k - 1]->by_time.key);
        }
        cr_assert_eq(count > 0, consumption_first_due(&group) != NULL &&
                                    consumption_first_due(&group)->by_time.key <= 500000);
    }
    check(&group, plain);
    consumption_trim(&group, COUNT / 2);
    for (uint32_t i = 0; i < COUNT / 2; i++)
        plain[i].is_there = false;
    check(&group, plain);
    cr_expect_geq(group.next, COUNT / 2);
    consumption_deinit(&group);
    mem_deinit(&mem);
}

Test(consumption, order_limits_and_encoded_forms)
{
    struct mem mem;
    struct consumption group, again;
    uint8_t buffer[1024];

    mem_init(&mem, 0);
    consumption_init(&group, &mem, (struct group_id){ 1 });
    cr_expect_eq(consumption_first_due(&group), NULL);
    cr_expect_eq(consumption_find(&group, 0), NULL);
    consumption_remove(&group, 3);
    for (uint64_t i = 0; i < 20; i++)
        cr_assert_not_null(consumption_add(&group, 2 * i, 1 + (uint32_t)i, 100 - i));
    cr_expect_null(consumption_add(&group, 38, 1, 1), "not behind the last");
    group.next = 39;
    for (uint32_t i = 0; i < 3; i++) {
        enum consumption_form form = (enum consumption_form)i;

        if (form != CONSUMPTION_PLAIN)
            consumption_set_client(&group, consumption_find(&group, 8), UINT64_MAX, 777,
                form == CONSUMPTION_RECEIVES ? 55 : 0);
        cr_assert_eq(consumption_form(&group), form);
        struct writer out = writer_make(buffer, sizeof(buffer));
        consumption_encode(&out, &group, form);
        cr_assert(!out.failed);
        cr_assert_leq(out.used_bytes, consumption_bytes(&group));
        for (size_t cut = 0; cut <= out.used_bytes; cut++) {
            struct reader in = { bytes_make(buffer, cut) };

            consumption_init(&again, &mem, (struct group_id){ 1 });
            cr_assert_eq(consumption_decode(&in, &again, form) == STATUS_OK, cut == out.used_bytes);
            if (cut == out.used_bytes) {
                cr_expect_eq(again.unacked_count, 20);
                cr_expect_eq(consumption_find(&again, 38)->attempt, 20);
                cr_expect_eq(consumption_first_due(&again)->offset, 38);
                cr_expect_eq(again.renewed_count, form == CONSUMPTION_PLAIN ? 0 : 1);
                cr_expect_eq(consumption_find(&again, 8)->renew_until_ms,
                    form == CONSUMPTION_PLAIN ? 0 : 777);
                cr_expect_eq(
                    consumption_find(&again, 8)->receive, form == CONSUMPTION_RECEIVES ? 55 : 0);
                cr_expect_eq(again.unsure_count, form == CONSUMPTION_RECEIVES ? 1 : 0);
            }
            consumption_deinit(&again);
        }
    }
    consumption_deinit(&group);
    mem_deinit(&mem);
}

Test(consumption, clients_are_counted_and_a_reset_forgets_all)
{
    struct mem mem;
    struct consumption group;

    mem_init(&mem, 0);
    consumption_init(&group, &mem, (struct group_id){ 1 });
    for (uint64_t i = 0; i < 6; i++) {
        cr_assert_not_null(consumption_add(&group, i, 1, 100));
        if (i % 2 == 0)
            consumption_set_client(&group, consumption_find(&group, i), 5, 900, i);
    }
    group.next = 6;
    cr_expect_eq(group.renewed_count, 3);
    uint32_t at = 0, count = 0;
    for (const struct unacked *entry; (entry = consumption_next(&group, &at)) != NULL; count++)
        cr_expect_eq(entry->client, count % 2 == 0 ? 5 : 0);
    cr_expect_eq(count, 6);
    consumption_set_client(&group, consumption_find(&group, 2), 0, 900, 9);
    cr_expect_eq(consumption_find(&group, 2)->renew_until_ms, 0);
    cr_expect_eq(consumption_find(&group, 2)->receive, 0);
    cr_expect_eq(group.unsure_count, 1);
    consumption_remove(&group, 4);
    cr_expect_eq(group.unsure_count, 0);
    cr_expect_eq(group.renewed_count, 1);
    consumption_reset(&group, 2);
    cr_expect_eq(group.renewed_count, 0);
    cr_expect_eq(group.unacked_count, 0);
    cr_expect_eq(consumption_committed(&group), 2);
    cr_expect_eq(consumption_first_due(&group), NULL);
    cr_assert_not_null(consumption_add(&group, 2, 1, 100), "delivered again");
    consumption_deinit(&group);
    mem_deinit(&mem);
}

Test(consumption, what_was_out_before_a_set_back_is_due_before_what_follows)
{
    struct consumption group;
    struct unacked *due[2];
    struct mem mem;

    mem_init(&mem, 0);
    consumption_init(&group, &mem, (struct group_id){ 1 });
    cr_assert_not_null(consumption_add(&group, 0, 1, 100000));
    consumption_set_back(&group, 90000);
    cr_assert_not_null(consumption_add(&group, 1, 1, 20000));
    cr_assert_eq(consumption_due(&group, 15000, due, 2), 1);
    cr_expect_eq(due[0]->offset, 0);
    consumption_deinit(&group);
    mem_deinit(&mem);
}
