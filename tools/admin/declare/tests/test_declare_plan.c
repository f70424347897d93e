/* Goal: a plan gives nobody more rights in between, and respects the instance's limits. Method: a
 * view in memory. */
#include "tools/admin/declare/declare_plan.h"

#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/text.h"
#include "meta/state/rules/row_rule.h"

static struct mem mem;
static struct admin admin = { .mem = &mem };
static struct admin_meta meta = { .admin = &admin, .instance = { .id = { 1 } } };
static struct declare_file file;
static struct declare_plan plan;

static void begin(void)
{
    mem_init(&mem, 0);
    meta.view.rows = (struct meta_row *)mem_alloc(&mem, FSM_TOPICS_MAX * sizeof(struct meta_row));
}

static void end(void)
{
    declare_plan_free(&plan);
    declare_file_free(&file);
    mem_free(&mem, meta.view.rows);
    mem_deinit(&mem);
}

TestSuite(declare_plan, .init = begin, .fini = end);

static void add_topic(const char *name, uint8_t permission)
{
    meta.view.rows[meta.view.count++] = (struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .instance = { 1 },
            .name = bytes_from_text(name),
            .type = META_TOPIC_NORMAL,
            .permission = permission,
            .queue_count = 8 } };
}

static void make_plan(const char *text, bool is_pruning)
{
    declare_file_read(&mem, bytes_from_text(text), &file);
    cr_assert_eq(file.error_count, 0, "%s", file.errors[0].text);
    declare_plan_make(&meta, &file, is_pruning, &plan);
}

static const struct declare_step *step_of(const char *name)
{
    size_t i = 0;

    while (i < plan.step_count && !bytes_equal_text(meta_row_name(&plan.steps[i].row), name))
        i++;
    cr_assert_lt(i, plan.step_count, "%s", name);
    return &plan.steps[i];
}

Test(declare_plan, rules_change_at_once_between_what_narrows_and_what_widens)
{
    const struct access_rule deny = { ACCESS_TOPIC, ACCESS_PUB, true, BYTES_LITERAL("old"),
        { NULL, 0 } };
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];
    const struct bytes rules = bytes_make(encoded, access_rule_encode(&deny, encoded));

    add_topic("old", META_PERM_READ_WRITE);
    add_topic("narrow", META_PERM_READ_WRITE);
    add_topic("wide", META_PERM_READ);
    meta.view.rows[meta.view.count++] = (struct meta_row){ .table = META_TABLE_USER,
        .user = { .instance = { 1 }, .access_key = BYTES_LITERAL("shop"), .rules = rules } };
    make_plan("topics: [{name: narrow, permission: read}, {name: wide}, {name: new}]\n"
              "rules: [{user: shop, effect: deny, topic: new, actions: pub}]",
        true);
    cr_assert(file.error_count == 0 && plan.step_count == 5);
    const struct declare_step *user = step_of("shop");
    cr_expect(step_of("old")->phase < user->phase && step_of("narrow")->phase < user->phase);
    cr_expect(step_of("wide")->phase > user->phase && step_of("new")->phase > user->phase);
    const struct meta_command command = declare_plan_command(user);
    cr_expect(command.position == ACCESS_CHANGE_REPLACE && command.epoch == checksum_xxh3(rules));
    cr_expect(user->change_count == 2 && plan.deleted_rule_count == 1);
}

Test(declare_plan, topics_that_stay_count_against_the_limit)
{
    static char names[FSM_TOPICS_MAX][8];

    for (unsigned i = 0; i < FSM_TOPICS_MAX; i++) {
        (void)text_format(names[i], sizeof(names[i]), "t%u", i);
        add_topic(names[i], META_PERM_READ_WRITE);
    }
    make_plan("\ntopics: [{name: t7}, {name: more}]", false);
    cr_assert_eq(file.error_count, 1);
    cr_expect(file.errors[0].code == ADMIN_REFUSED && file.errors[0].line == 2);
}
