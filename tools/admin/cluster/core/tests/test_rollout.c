/* The next step of an upgrade, by tables of small clusters. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/admin/cluster/core/rollout.h"

#define ROWS_MAX 16

/* A word for each node: its role (m, s, c), its version (8: 0.8.1, 9: 0.9.0, X: 0.10.0), and l if
 * it is lost, j joining, d draining, r removed. Node k is called nk, and n1 leads. */
struct story {
    const char *nodes;
    uint32_t format;
    enum rollout_step step;
    const char *next, *why, *refusal; /* parts; NULL: there is none */
    uint32_t behind_id;
};

static const struct story stories[] = {
    { "m8 m8 m8 s8 s8 s8 c8 c8", 8, ROLLOUT_RESTART, "n4", NULL, "n1 runs 0.8.1", 0 },
    { "m8 m8 m8 s9 s9 s9 c8 c8", 8, ROLLOUT_RESTART, "n7", NULL, "n1 runs", 0 },
    { "m8 m8 m8 s9 s9 s9 c9 c9", 8, ROLLOUT_RESTART, "n2", NULL, "n1 runs", 0 },
    { "m8 m9 m9 s9 s9 s9 c9 c9", 8, ROLLOUT_RESTART, "n1", NULL, "n1 runs", 0 },
    { "m8 m9 m9 s9 s9 s9 c9 c9", 8, ROLLOUT_WAIT, "n1", "n3 has not caught up", "n1", 3 },
    { "m9 m9 m9 s9 s9 s9 c9 c9", 8, ROLLOUT_FINALIZE, NULL, NULL, NULL, 0 },
    { "m9 m9 m9 s9 s9 s9 c9 c9", 9, ROLLOUT_DONE, NULL, NULL, NULL, 0 },
    { "m9 m9 m9 s9 s9 s9l c9 c9", 9, ROLLOUT_DONE, NULL, NULL, NULL, 0 },
    { "m9 m9 m9 sX s9 s9 c9 c9", 9, ROLLOUT_RESTART, "n5", NULL, "format 10", 0 },
    /* who is away */
    { "m8 m8 m8l s8 s8 s8 c8 c8", 8, ROLLOUT_RESTART, "n3", NULL, "n1", 0 },
    { "m8 m8 m8 s9l s8 s8 c8 c8", 8, ROLLOUT_WAIT, "n5", "n4 is down", "n1", 0 },
    { "m8 m8 m8 s9j s8 s8 c8 c8", 8, ROLLOUT_WAIT, "n5", "n4 does not serve yet", "n1", 0 },
    { "m8 m8 m8 s9 s9 s9 c8 c8d", 8, ROLLOUT_WAIT, "n7", "n8 is stopping", "n1", 0 },
    { "m9 m9 m9l s9 s9 s9 c9 c9", 8, ROLLOUT_WAIT, NULL, "n3 is down", "n3 is down", 0 },
    { "m9 m9 m9 s9 s9 s9 s8r c9 c8l", 8, ROLLOUT_FINALIZE, NULL, NULL, NULL, 0 },
    { "m9 m9 m9 s9 s9 s9 c8l", 8, ROLLOUT_WAIT, NULL, "start n7", "start n7", 0 },
    /* without redundancy */
    { "m8 s8 s8 c8", 8, ROLLOUT_PAUSE, "n2", "no replica to spare", "n1", 0 },
    { "m8 s9 s9 c8 c9l", 8, ROLLOUT_PAUSE, "n4", "no other compute node", "n1", 0 },
    { "m8 m8 s9 c9", 8, ROLLOUT_PAUSE, "n2", "not a majority", "n1", 0 },
};

static struct meta_node node_of(const char *word, uint32_t id, char name[8])
{
    static const char states[] = " jadlr"; /* enum meta_node_state */
    static const char roles[] = " msc";
    const char *version = word[1] == '8' ? "0.8.1" : word[1] == '9' ? "0.9.0" : "0.10.0";
    const char *state = strchr(states, word[2] == ' ' || word[2] == 0 ? 'a' : word[2]);

    (void)text_format(name, 8, "n%u", id);
    return (struct meta_node){ .id = id,
        .role = (uint8_t)(strchr(roles, word[0]) - roles),
        .state = (uint8_t)(state - states),
        .name = bytes_from_text(name),
        .version = bytes_from_text(version),
        .format = word[1] == 'X' ? 10 : (uint32_t)(word[1] - '0') };
}

static bool says(const char *text, const char *part)
{
    return part == NULL ? text[0] == 0 : strstr(text, part) != NULL;
}

Test(rollout, the_next_step)
{
    for (const struct story *story = stories; story < stories + ARRAY_COUNT(stories); story++) {
        struct meta_row rows[ROWS_MAX] = {
            { .table = META_TABLE_CLUSTER, .cluster = { .format = story->format } },
            { .table = META_TABLE_INSTANCE,
                .instance = { .name = BYTES_LITERAL("shop"), .replicas = 3, .ack_quorum = 2 } },
        };
        struct rollout_facts facts = { rows, 2, 1, story->behind_id, BYTES_LITERAL("0.9.0") };
        char names[ROWS_MAX][8];
        struct rollout plan;

        for (const char *word = story->nodes; *word != 0; word += strspn(word, " ")) {
            rows[facts.row_count] = (struct meta_row){ .table = META_TABLE_NODE,
                .node = node_of(word, facts.row_count - 1, names[facts.row_count]) };
            facts.row_count++;
            word += strcspn(word, " ");
        }
        rollout_plan(&facts, &plan);
        cr_expect_eq(plan.step, story->step, "%s: step %d", story->nodes, plan.step);
        cr_expect(plan.node == NULL
                      ? story->next == NULL
                      : story->next != NULL && bytes_equal_text(plan.node->name, story->next),
            "%s: the next node", story->nodes);
        cr_expect(says(plan.why, story->why), "%s: %s", story->nodes, plan.why);
        cr_expect(says(plan.refusal, story->refusal), "%s: %s", story->nodes, plan.refusal);
    }
}

Test(rollout, a_node_that_registered_at_format_1)
{
    const struct meta_row rows[] = { { .table = META_TABLE_CLUSTER, .cluster = { .format = 8 } },
        { .table = META_TABLE_NODE,
            .node = { .role = META_ROLE_META,
                .state = META_NODE_ACTIVE,
                .version = BYTES_LITERAL(TIDE_VERSION) } } };
    struct rollout plan;

    rollout_plan(&(struct rollout_facts){ .rows = rows, .row_count = 2 }, &plan);
    cr_assert_eq(plan.step, ROLLOUT_FINALIZE, "%s", plan.why);
    cr_assert_eq(plan.newest_format, FORMAT_LAST);
}

Test(rollout, versions_compare_by_their_numbers)
{
    static const char *const rising[] = { "", "0.8.1", "0.9.0", "0.9.10", "0.10.0", "1",
        "99999999999999999999999.0" };

    for (size_t i = 0; i < ARRAY_COUNT(rising); i++) {
        for (size_t k = 0; k < ARRAY_COUNT(rising); k++)
            cr_assert_eq(
                rollout_version_compare(bytes_from_text(rising[i]), bytes_from_text(rising[k])),
                (i > k) - (i < k));
    }
}

Test(rollout, the_processes_of_one_unit_restart_together)
{
    static const char *const names[] = { "compute-1", "compute-1-p2", "compute-2-p2" };
    struct meta_row rows[ARRAY_COUNT(names)];
    struct rollout_facts facts = { rows, 2, 0, 0, BYTES_LITERAL("0.9.0") };
    struct rollout plan;
    char unused[8];

    for (uint32_t i = 0; i < ARRAY_COUNT(names); i++) {
        rows[i] =
            (struct meta_row){ .table = META_TABLE_NODE, .node = node_of("c8", i + 1, unused) };
        rows[i].node.name = bytes_from_text(names[i]);
    }
    rollout_plan(&facts, &plan);
    cr_expect_eq(plan.step, ROLLOUT_PAUSE);
    facts.row_count++;
    rollout_plan(&facts, &plan);
    cr_expect_eq(plan.step, ROLLOUT_RESTART);
}
