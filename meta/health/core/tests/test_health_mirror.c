/* Goal: the stored state of a mirror raises the right findings, and none after its end.
 * Method: states made by hand, and the rule that tidectl and the console share. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "meta/health/core/health.h"

#define NOW_MS    UINT64_C(1000000000)
#define GAP_COUNT 40u

static struct mirror_state_entry entries[GAP_COUNT];
static struct mirror_state state;
static char said[GAP_COUNT * 512];

static void begin(void)
{
    state = (struct mirror_state){ .head = { .written_ms = NOW_MS, .complete_ms = NOW_MS - 2000 },
        .source = BYTES_LITERAL("east"),
        .entries = entries,
        .is_active = true };
}

TestSuite(health_mirror, .init = begin);

static void add(enum mirror_state_kind kind, const char *subject, uint64_t left_count)
{
    entries[state.entry_count++] = (struct mirror_state_entry){ kind, bytes_from_text(subject),
        BYTES_LITERAL("the reason"), BYTES_LITERAL("the remedy"), NOW_MS - 1000, left_count };
    state.head.gap_count += kind == MIRROR_STATE_GAP;
}

static void visit(const struct health_finding *finding, UNUSED void *context)
{
    size_t used_bytes = strlen(said);

    (void)text_format(said + used_bytes, sizeof(said) - used_bytes, "%s %s: %s %s\n",
        health_rules[finding->kind].id, finding->subject, finding->problem, finding->advice);
}

static const char *judge(uint64_t later_ms)
{
    const struct mirror_states states = { .now_ms = NOW_MS + later_ms, .all = &state, .count = 1 };

    said[0] = 0;
    health_mirror_states_judge(BYTES_LITERAL("shop"), &states, visit, NULL);
    return said;
}

#define assert_says(later_ms, text) cr_assert_not_null(strstr(judge(later_ms), text), "%s", said)

Test(health_mirror, remarks_and_a_short_lag_are_no_findings)
{
    add(MIRROR_STATE_UNFINISHED, "topic new", 5);
    add(MIRROR_STATE_DEFERRED, "topic %RETRY%g", 5);
    add(MIRROR_STATE_DELETED, "topic old", 0);
    add(MIRROR_STATE_REMARK, "group g", 0);
    cr_assert_str_eq(judge(MIRROR_STATE_EVERY_MS), "");
}

Test(health_mirror, each_gap_is_named_with_its_remedy_until_the_mirroring_ends)
{
    add(MIRROR_STATE_GAP, "topic payments", 100);
    add(MIRROR_STATE_GAP, "user shop", 0);
    add(MIRROR_STATE_GAP, "group billing", 0);
    add(MIRROR_STATE_SHARDS, "shards", 0);
    assert_says(0, "mirror.gap shop: The mirror does not copy all of topic payments: the reason. "
                   "Messages that are missing: at least 100. Remedy: the remedy.");
    assert_says(0, "user shop: the reason. Remedy");
    assert_says(0, "group billing: the reason. How much is missing is unknown.");
    assert_says(0, "mirror.shards shop");
    state.is_active = false;
    cr_assert_str_eq(judge(100 * HEALTH_MIRROR_LAG_MS), "");
}

Test(health_mirror, gaps_beyond_the_limit_are_counted)
{
    for (unsigned i = 0; i < GAP_COUNT; i++)
        add(MIRROR_STATE_GAP, "topic t", 0);
    state.head.gap_count += 100;
    assert_says(0, "does not copy: 108.");
}

Test(health_mirror, a_lag_names_its_cause)
{
    assert_says(70000, "mirror.lag shop: The copy of east is 72 s behind, and no mirror reports");
    state.head.complete_ms = 0;
    add(MIRROR_STATE_OUTAGE, "source", 0);
    entries[0].since_ms = NOW_MS - 90000;
    assert_says(0, "is at least 90 s behind, because the mirror waits for the source");
    entries[0].kind = MIRROR_STATE_UNFINISHED;
    entries[0].subject = BYTES_LITERAL("topic %DLQ%g");
    assert_says(0, "The first copy of topic %DLQ%g has not finished, so its lag is unknown.");
}
