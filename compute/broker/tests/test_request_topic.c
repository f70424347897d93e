/* Goal: a request creates its topic, few creations are in flight, and each failure has its code.
 * Method: requests of a protocol that only records the outcome, over the fake metadata service. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/broker/request_topic.h"
#include "compute/tests/compute_fixture.h"

struct creator {
    struct request request;
    char name[32];
    struct view_topic topic; /* as it was passed to the next step */
    struct refusal refusal;
    bool is_released;
};

static struct compute_fixture fixture;
static struct creator creators[BROKER_CREATIONS_MAX + 20];

static struct creator *creator_of(struct request *request)
{
    return CONTAINER_OF(request, struct creator, request);
}

static void on_refuse(struct request *request, const struct refusal *refusal)
{
    creator_of(request)->refusal = *refusal;
}

static void on_release(struct request *request)
{
    creator_of(request)->is_released = true;
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    creator_of(request)->topic = *topic;
}

static void start(struct creator *creator, const char *name)
{
    static const struct request_protocol protocol = { .refuse = on_refuse, .release = on_release };
    struct broker *broker = &fixture.node->broker;
    const struct view_user *user = cluster_view_user(broker->view, BYTES_LITERAL("AK"));

    creator->request = (struct request){ .broker = broker,
        .protocol = &protocol,
        .grant = { .instance = user->instance, .user = user->id } };
    arena_init(&creator->request.arena, broker->env->mem, MIB(1));
    cr_assert(text_copy(creator->name, sizeof(creator->name), bytes_from_text(name)));
    request_create_topic(&creator->request, bytes_from_text(creator->name), 4, on_topic);
}

static void open_fixture(void)
{
    compute_fixture_config(&fixture);
    compute_fixture_open(&fixture, 1);
}

static void close_fixture(void)
{
    for (unsigned i = 0; i < ARRAY_COUNT(creators) && creators[i].request.broker != NULL; i++) {
        cr_assert_not(request_is_held(&creators[i].request));
        arena_deinit(&creators[i].request.arena);
    }
    compute_fixture_close(&fixture);
}

Test(request_topic, a_missing_topic_is_created_in_the_name_of_the_user, .init = open_fixture)
{
    start(&creators[0], "fresh");
    start(&creators[1], "orders");
    compute_fixture_run_ms(&fixture, 100);
    cr_expect_str_eq(creators[0].topic.name, "fresh");
    cr_expect_eq(creators[0].topic.queue_count, 4);
    cr_expect_eq(creators[1].topic.id.value, 101);
    cr_expect_eq(fake_meta.ensure_count, 1);
    cr_expect_eq(fake_meta.ensure_user, creators[0].request.grant.user.value);
    close_fixture();
}

Test(request_topic, only_a_final_refusal_says_that_the_topic_is_not_found, .init = open_fixture)
{
    fake_meta.ensure_status = STATUS_CONFLICT;
    start(&creators[0], "refused");
    compute_fixture_run_ms(&fixture, 100);
    cr_expect_eq(creators[0].refusal.code, CODE_TOPIC_NOT_FOUND);
    fake_meta.is_silent = true;
    start(&creators[1], "unanswered");
    compute_fixture_run_ms(&fixture, 2100);
    cr_expect_eq(creators[1].refusal.code, CODE_INTERNAL_SERVER_ERROR);
    fake_meta.is_silent = false;
    close_fixture();
}

Test(request_topic, many_topics_are_created_some_at_a_time, .init = open_fixture)
{
    struct creator *abandoned = &creators[ARRAY_COUNT(creators) - 1];
    char name[32];

    fake_meta.is_silent = true;
    for (unsigned i = 0; i < ARRAY_COUNT(creators); i++) {
        (void)text_format(name, sizeof(name), "fresh-%u", i);
        start(&creators[i], name);
    }
    abandoned->request.is_abandoned = true;
    compute_fixture_run_ms(&fixture, 500);
    cr_expect_eq(fixture.node->broker.topic_creating_count, BROKER_CREATIONS_MAX);
    fake_meta.is_silent = false;
    compute_fixture_run_ms(&fixture, 500);
    for (struct creator *creator = creators; creator < abandoned; creator++)
        cr_expect_str_eq(creator->topic.name, creator->name);
    cr_expect(abandoned->is_released);
    cr_expect_eq(fake_meta.ensure_count, ARRAY_COUNT(creators) - 1);
    close_fixture();
}
