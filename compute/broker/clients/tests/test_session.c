/* Clients by (instance, id): limits, silence, names. */
#include "compute/broker/clients/session.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/env_sim/env_sim.h"

static struct env_sim_world *world;
static struct env *env;
static struct session_table *table;

static void make(void)
{
    struct env_sim_options options;

    env_sim_options_default(&options, 1);
    world = env_sim_create(&options);
    env = env_sim_node_start(env_sim_node_add(world, "n1"));
    table = session_table_create(env, 3);
}

static void done(void)
{
    session_table_destroy(table);
    env_sim_destroy(world);
}

static struct session *touch(uint64_t instance, const char *id)
{
    return session_touch(table, (struct instance_id){ instance }, bytes_from_text(id));
}

static struct session *find(uint64_t instance, const char *id)
{
    return session_find(table, (struct instance_id){ instance }, bytes_from_text(id));
}

static void sleep_s(uint64_t s)
{
    env_sim_run_until(world, env_sim_now_ns(world) + s * 1000000000u);
}

Test(session, names_and_limit, .init = make, .fini = done)
{
    char long_id[300];
    struct session *a = touch(1, "a");

    cr_assert_not_null(a);
    cr_assert_eq(touch(1, "a"), a);
    cr_assert_neq(touch(2, "a"), a); /* another tenant's client of the same name */
    cr_assert_null(find(3, "a"));
    cr_assert_null(touch(1, ""));
    memset(long_id, 'x', 256);
    long_id[256] = 0;
    cr_assert_null(touch(1, long_id));
    long_id[255] = 0;
    cr_assert_not_null(touch(1, long_id));
    cr_assert_eq(session_count(table), 3);
    cr_assert_null(touch(1, "b")); /* full */
    cr_assert_eq(touch(1, "a"), a);
    uint64_t number = a->number;
    session_remove(table, a);
    cr_assert_null(find(1, "a"));
    cr_assert_gt(touch(1, "a")->number, number); /* not to be taken for the one before */
}

Test(session, silence, .init = make, .fini = done)
{
    (void)touch(1, "a");
    (void)touch(1, "b");
    touch(1, "c")->telemetry = &env; /* open */
    sleep_s(100);
    (void)touch(1, "b");
    session_sweep(table);
    cr_assert_eq(session_count(table), 3);
    sleep_s(21);
    session_sweep(table);
    cr_assert_null(find(1, "a"));
    cr_assert_not_null(find(1, "b"));
    sleep_s(200);
    session_sweep(table);
    cr_assert_eq(session_count(table), 1);
    find(1, "c")->telemetry = NULL;
    session_sweep(table);
    cr_assert_eq(session_count(table), 0);
}

static void count_one(struct session *session, void *context)
{
    *(unsigned *)context += session->client_id[0] == 'a' ? 1 : 100;
}

Test(session, each, .init = make, .fini = done)
{
    unsigned count = 0;

    (void)touch(1, "a");
    (void)touch(2, "a");
    (void)touch(1, "b");
    session_each(table, count_one, &count);
    cr_assert_eq(count, 102);
}
