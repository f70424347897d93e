/* Goal: the layouts of members and locks are stable, and invalid bytes are rejected.
 * Method: fixed bytes, round trips, and every truncation. */
#include <criterion/criterion.h>

#include "net/proto/member.h"
#include "net/proto/record.h"

static const uint8_t description_bytes[] = { 9, 0x3D, 1, 0, 0, 1, 1, 4, 1, 'a', 0, 1, '*', 1, 'b',
    1, 3, 'n', '>', '1' };

#define DESCRIPTION bytes_make(description_bytes, sizeof(description_bytes))

Test(member, a_description_has_these_bytes)
{
    uint8_t buffer[64];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct member_description description;
    struct member_subscription found;
    uint32_t index;

    member_description_encode(&out, &(struct member_description){ 9, 317, true, MEMBER_PUSHED,
                                        MEMBER_START_FIRST, { 0 }, { 0 } });
    member_subscription_encode(
        &out, &(struct member_subscription){ BYTES_LITERAL("a"), false, BYTES_LITERAL("*") });
    member_subscription_encode(
        &out, &(struct member_subscription){ BYTES_LITERAL("b"), true, BYTES_LITERAL("n>1") });
    cr_assert(bytes_equal(writer_slice(&out), DESCRIPTION));
    cr_assert_eq(member_description_decode(DESCRIPTION, &description), STATUS_OK);
    cr_assert(description.language == 9 && description.version == 317 && description.is_broadcast);
    cr_assert(
        member_subscription_find(description.subscriptions, BYTES_LITERAL("b"), &found, &index));
    cr_assert(index == 1 && found.is_sql && bytes_equal_text(found.expression, "n>1"));
    cr_assert_not(
        member_subscription_find(description.subscriptions, BYTES_LITERAL("c"), &found, NULL));
}

Test(member, an_invalid_description_is_rejected)
{
    static const uint8_t faults[][2] = { { 5, 2 }, { 6, MEMBER_TYPE_COUNT },
        { 7, MEMBER_START_COUNT }, { 14, 'a' }, { 9, 'c' }, { 16, 4 } };

    for (size_t i = 0; i < ARRAY_COUNT(faults); i++) {
        uint8_t bytes[sizeof(description_bytes)];
        struct member_description description;

        memcpy(bytes, description_bytes, sizeof(bytes));
        bytes[faults[i][0]] = faults[i][1];
        cr_assert_eq(member_description_decode(bytes_make(bytes, sizeof(bytes)), &description),
            STATUS_INVALID, "fault %zu", i);
    }
}

Test(member, a_change_is_whole_or_invalid)
{
    const struct member_change change = { { 3 }, { { 7 } }, BYTES_LITERAL("10.0.0.1:5"),
        BYTES_LITERAL("c"), true, DESCRIPTION };
    uint8_t buffer[512] = { 0 };
    struct writer out = writer_make(buffer, member_change_bytes(&change));
    struct member_change back;

    member_change_encode(&out, &change);
    for (size_t size_bytes = 0; size_bytes <= out.used_bytes + 1; size_bytes++)
        cr_assert_eq(member_change_decode(bytes_make(buffer, size_bytes), &back),
            size_bytes == out.used_bytes ? STATUS_OK : STATUS_INVALID);
    cr_assert(back.group.value == 3 && back.is_final && uuid_equal(back.node, change.node));
    cr_assert(bytes_equal(back.address, change.address) && bytes_equal(back.client, change.client));
    cr_assert(bytes_equal(back.description, DESCRIPTION));
}

Test(member, a_roster_shows_differing_subscriptions_except_of_broadcasts)
{
    struct member_line line = { .client = BYTES_LITERAL("a"),
        .has_description = true,
        .seat_count = 1,
        .seats = { { { { 7 } }, BYTES_LITERAL("h:1"), 4000 } } };
    uint8_t buffer[512];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct member_roster roster;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    member_line_encode(&out, &line);
    cr_assert_leq(out.used_bytes, member_line_bytes(&line));
    line.client = BYTES_LITERAL("b");
    cr_assert_eq(member_description_decode(DESCRIPTION, &line.description), STATUS_OK);
    member_line_encode(&out, &line);
    cr_assert_eq(member_roster_decode(writer_slice(&out), &arena, &roster), STATUS_OK);
    cr_assert_not(member_roster_differs(&roster));
    cr_assert_eq(member_roster_find(&roster, BYTES_LITERAL("b"))->seats[0].age_ms, 4000);
    cr_assert_null(member_roster_find(&roster, BYTES_LITERAL("c")));

    line.client = BYTES_LITERAL("c");
    line.description.is_broadcast = false;
    member_line_encode(&out, &line);
    cr_assert_eq(member_roster_decode(writer_slice(&out), &arena, &roster), STATUS_OK);
    cr_assert(member_roster_differs(&roster));
    cr_assert_eq(member_roster_decode(bytes_make(buffer, out.used_bytes - 1), &arena, &roster),
        STATUS_INVALID);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(member, versions_have_the_names_of_releases)
{
    static const struct {
        uint32_t version;
        const char *text;
    } cases[] = { { 0, "" }, { 213, "4.0.0" }, { 232, "4.1.0" }, { 399, "4.9.3" }, { 413, "5.0.0" },
        { 479, "5.3.3" }, { 612, "" } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        char text[MEMBER_VERSION_TEXT_BYTES];

        member_version_text(cases[i].version, text);
        cr_assert_str_eq(text, cases[i].text);
    }
    cr_assert_str_eq(member_language_name(9), "GO");
    cr_assert_str_eq(member_language_name(200), "OTHER");
}

Test(member, the_records_have_these_bytes)
{
    static const uint8_t expected[] = { 7, 0, 0, 0, 52, 1, 0, 0, 5, 3, 1, 'c', 2, 'x', 'y', 6, 0, 0,
        0, 53, 1, 0, 0, 5, 3, 7, 2, 1, 'c' };
    const struct record records[] = {
        { .type = RECORD_MEMBER,
            .time_ms = 5,
            .claim = { { 3 }, { 0 }, 0, BYTES_LITERAL("c"), BYTES_LITERAL("xy") } },
        { .type = RECORD_LOCK,
            .time_ms = 5,
            .claim = { { 3 }, { 7 }, 2, BYTES_LITERAL("c"), BYTES_NONE } },
    };
    uint8_t buffer[64];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct reader in = { bytes_make(expected, sizeof(expected)) };

    for (size_t i = 0; i < ARRAY_COUNT(records); i++) {
        const struct record_claim *claim = &records[i].claim;
        struct record_frame frame;
        struct record back;

        record_encode(&out, &records[i]);
        memset(&back, 0xFF, sizeof(back));
        cr_assert_eq(record_next(&in, &frame), STATUS_OK);
        cr_assert_eq(record_format(&frame), FORMAT_CLASSIC);
        cr_assert_eq(record_decode(&frame, &back), STATUS_OK);
        cr_assert(back.claim.topic.value == claim->topic.value && back.claim.queue == claim->queue);
        cr_assert(bytes_equal(back.claim.client, claim->client));
        cr_assert(bytes_equal(back.claim.description, claim->description));
    }
    cr_assert(bytes_equal(writer_slice(&out), bytes_make(expected, sizeof(expected))));
}

/* Versions without namespaces must read these bytes as one more subscription, in sorted order. */
Test(member, a_namespace_has_the_bytes_of_a_first_subscription)
{
    static const uint8_t head[] = { 0, 0, 0, 0, 0, 0, 0, 0, 10, 1, 'n', 'a', 'm', 'e', 's', 'p',
        'a', 'c', 'e', 0, 1, 'x', 1, 'a', 0, 1, '*' };
    uint8_t name[NAME_BYTES_MAX], buffer[512];
    struct member_line lines[2] = { { .client = BYTES_LITERAL("c"), .has_description = true } };
    struct member_description *description = &lines[0].description;

    cr_assert_eq(member_description_decode(bytes_make(head, sizeof(head)), description), STATUS_OK);
    cr_assert(bytes_equal_text(description->namespace_v2, "x"));
    cr_assert_eq(description->subscriptions.size_bytes, 5);
    memset(name, 'n', sizeof(name));
    for (size_t size_bytes = 0; size_bytes <= sizeof(name); size_bytes++) {
        struct writer out = writer_make(buffer, sizeof(buffer));

        description->namespace_v2 = bytes_make(name, size_bytes);
        member_line_encode(&out, &lines[0]);
        cr_assert_leq(out.used_bytes, member_line_bytes(&lines[0]));
        cr_assert_eq(
            member_line_next(&(struct reader){ writer_slice(&out) }, &lines[1]), STATUS_OK);
        cr_assert(bytes_equal(lines[1].description.subscriptions, description->subscriptions));
        cr_assert_not(member_roster_mixes_namespaces(&(struct member_roster){ lines, 2 }));
    }
    description->namespace_v2 = BYTES_NONE;
    cr_assert(member_roster_mixes_namespaces(&(struct member_roster){ lines, 2 }));
    cr_assert_not(member_roster_differs(&(struct member_roster){ lines, 2 }));
}
