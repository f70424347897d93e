/* Goal: the metadata node's settings decide what a command leaves open. Method: a node in the
 * simulated backend, in which each setting has a value that no other has. */
#include "base/text.h"
#include "meta/state/store/store.h"
#include "meta/tests/meta_fixture.h"

static struct meta_fixture fixture;
static struct meta_fixture_answer answer;

static struct meta_row row_of(struct meta_command command)
{
    struct meta_row row;

    meta_fixture_command(&fixture, &command, &answer);
    cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
    cr_assert_eq(meta_row_decode(&answer.rows, &row), STATUS_OK);
    return row;
}

static struct capacity capacity_of(const char *name, enum capacity_mode mode, uint32_t reserved)
{
    struct meta_command command = meta_fixture_instance(name, 1);

    command.row.instance.capacity =
        (struct capacity){ .mode = (uint8_t)mode, .reserved = reserved };
    return row_of(command).instance.capacity;
}

Test(command_settings, defaults_of_instances_and_topics)
{
    meta_fixture_init(&fixture, 1);
    fixture.config.shards = 5;
    fixture.config.replicas = 3;
    fixture.config.ack_quorum = 3;
    fixture.config.retention_ms = 7200000;
    fixture.config.queues = 12;
    cr_assert(meta_fixture_start(&fixture));
    const struct meta_instance instance = row_of(meta_fixture_instance("shop", 0)).instance;
    cr_expect_eq(instance.shard_count, 5);
    cr_expect_eq(instance.replicas, 3);
    cr_expect_eq(instance.ack_quorum, 3);
    cr_expect_eq(instance.retention_ms, 7200000);
    cr_expect_eq(row_of(meta_fixture_topic(instance.id.value, "orders", 0)).topic.queue_count, 12);
    meta_fixture_deinit(&fixture);
}

Test(command_settings, rules_of_the_modes)
{
    meta_fixture_init(&fixture, 1);
    fixture.config.advanced_weight = 7;
    fixture.config.lossless_percent = 210;
    fixture.config.maximum_percent = 820;
    fixture.config.dedicated_percent = 130;
    fixture.config.step_percent = 40;
    fixture.config.cumulative_lossless = 600;
    fixture.config.cumulative_step = 50;
    fixture.config.shared_maximum = 9000;
    cr_assert(meta_fixture_start(&fixture));
    const struct capacity reserved = capacity_of("a", CAPACITY_RESERVED, 1000);
    cr_expect_eq(reserved.lossless, 2100);
    cr_expect_eq(reserved.maximum, 8200);
    cr_expect_eq(reserved.step, 400);
    cr_expect_eq(capacity_weight(&reserved, META_TOPIC_FIFO), 7);
    cr_expect_eq(capacity_of("b", CAPACITY_DEDICATED, 1000).threshold, 1300);
    const struct capacity cumulative = capacity_of("c", CAPACITY_CUMULATIVE, 0);
    cr_expect_eq(cumulative.lossless, 600);
    cr_expect_eq(cumulative.step, 50);
    cr_expect_eq(cumulative.maximum, 9000);
    meta_fixture_deinit(&fixture);
}

static void on_open(UNUSED void *context, enum status status, const char *reason)
{
    cr_assert_eq(status, STATUS_OK, "%s", reason);
}

/* The format of a cluster that is made with an earlier one, after a minute. */
static uint32_t format_with(const char *finalize)
{
    const bool never = false;

    meta_fixture_init(&fixture, 1);
    cr_assert(text_copy(fixture.config.finalize, CONFIG_TEXT_BYTES_MAX, bytes_from_text(finalize)));
    fixture.env = env_sim_node_start(fixture.node);
    const struct metadata_node_options options = { .env = fixture.env,
        .config = &fixture.config,
        .cluster = fixture.cluster,
        .first_format = FORMAT_LAST - 1,
        .on_open = on_open,
        .context = &fixture };
    fixture.voter = metadata_node_create(&options);
    cr_assert_not(meta_fixture_wait(&fixture, &never));
    uint32_t format = store_format(metadata_node_store(fixture.voter));
    meta_fixture_deinit(&fixture);
    return format;
}

Test(command_settings, finalize)
{
    cr_expect_eq(format_with("manual"), FORMAT_LAST - 1);
    cr_expect_gt(format_with("auto"), FORMAT_LAST - 1);
}
