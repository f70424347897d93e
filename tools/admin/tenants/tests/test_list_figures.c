/* Goal: the answers of several nodes add up to the lag that `group show` gives, and what is missing
 * is null. Method: answers in memory. */
#include "tools/admin/tenants/list_figures.h"

#include <criterion/criterion.h>

static struct mem mem;
static struct list_figures figures = { .mem = &mem };

static void begin(void)
{
    mem_init(&mem, 0);
}

static void end(void)
{
    list_figures_free(&figures);
    mem_deinit(&mem);
}

TestSuite(list_figures, .init = begin, .fini = end);

static void add_answer(uint32_t shard, const struct figures_row *rows, size_t count)
{
    struct {
        struct figures_head head;
        struct figures_row rows[5];
    } answer;

    memset(&answer, 0, sizeof(answer));
    figures_shards_add(&answer.head.served, shard);
    memcpy(answer.rows, rows, count * sizeof(*rows));
    cr_assert_eq(list_figures_add(
                     &figures, bytes_make(&answer, sizeof(answer.head) + count * sizeof(*rows))),
        STATUS_OK);
}

/* The instance has two shards, topic 7 and group 3. Topic 8 was deleted. */
static void add_first_answer(void)
{
    const struct figures_row rows[] = {
        { .key = { { 7 }, FIGURES_GROUP, 3 }, .group = { 10, 500, 4, 1, 2500 } },
        { .key = { { 7 }, FIGURES_TOPIC, 0 }, .topic = { 10, 9000, 10, 640, 0, 2500 } },
        { .key = { { 8 }, FIGURES_GROUP, 3 }, .group = { 99, 99000, 99, 1, 0 } },
        { .key = { topic_dead((struct group_id){ 3 }), FIGURES_TOPIC, 0 },
            .topic = { 2, 99000, 2, 0, 0, 0 } },
        { .key = { topic_dead((struct group_id){ 3 }), FIGURES_HANDLED, 0 }, .handled_count = 1 },
    };

    add_answer(0, rows, ARRAY_COUNT(rows));
}

static void expect_group(bool has_every_node, const char *expected)
{
    struct meta_row rows[] = {
        { .table = META_TABLE_CLUSTER, .cluster = { .format = FORMAT_SETTINGS } },
        { .table = META_TABLE_TOPIC, .topic = { .id = { 7 }, .instance = { 1 } } },
        { .table = META_TABLE_GROUP, .group = { .id = { 3 }, .instance = { 1 } } },
    };
    struct json_value *object = json_make_object();

    list_figures_finish(&figures, &(struct admin_view){ .rows = rows, .count = ARRAY_COUNT(rows) },
        &(struct meta_instance){ .id = { 1 }, .shard_count = 2 }, has_every_node);
    list_figures_put_group(&figures, (struct group_id){ 3 }, object);
    char *text = json_print(&mem, object, JSON_STYLE_WIRE);
    cr_expect_str_eq(text, expected);
    mem_free(&mem, text);
    json_release(object);
}

Test(list_figures, queues_without_a_position_count_and_deleted_topics_do_not)
{
    const struct figures_row unread = { .key = { { 7 }, FIGURES_TOPIC, 0 },
        .topic = { 5, 700, 5, 320, 0, 0 } };

    add_first_answer();
    add_answer(1, &unread, 1);
    expect_group(true, "{\"lag\":9,\"lagMs\":700,\"deadLetters\":2,\"unhandledDeadLetters\":1,"
                       "\"receiveRate\":2.5}");
}

Test(list_figures, a_part_is_never_shown_as_the_whole)
{
    add_first_answer();
    cr_expect_eq(list_figures_add(&figures, BYTES_LITERAL("short")), STATUS_CORRUPT);
    expect_group(false, "{\"lag\":null,\"lagMs\":null,\"deadLetters\":null,"
                        "\"unhandledDeadLetters\":null,\"receiveRate\":null}");
}
