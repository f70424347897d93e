/* What a client and the nodes of a cluster say to a metadata node, for tests: each includes it
 * once. */
#pragma once

#include "meta/tests/meta_fixture.h"

struct call {
    struct meta_client_call meta;
    bool is_done;
};

static inline void on_done(struct meta_client_call *meta)
{
    CONTAINER_OF(meta, struct call, meta)->is_done = true;
}

static inline void call_begin(
    struct meta_fixture *fixture, struct call *call, enum meta_method method)
{
    call->is_done = false;
    call->meta.method = (uint16_t)method;
    call->meta.deadline_ns = env_now_ns(fixture->client_env) + 3000000000ull;
    call->meta.done = on_done;
    meta_client_call(fixture->meta, &call->meta);
}

static inline enum status call_wait(struct meta_fixture *fixture, struct call *call)
{
    cr_assert(meta_fixture_wait(fixture, &call->is_done));
    return call->meta.status;
}

static inline bool renew(
    struct meta_fixture *fixture, uint8_t byte, uint64_t incarnation, uint64_t watched)
{
    struct call call = { .is_done = false };

    call.meta.renew.node = (struct owner_id){ meta_fixture_uuid(byte), incarnation };
    call.meta.renew.watch_index = watched;
    call.meta.renew.state = META_NODE_ACTIVE;
    call.meta.renew.format = FORMAT_LAST;
    call_begin(fixture, &call, META_RENEW);
    cr_assert_eq(call_wait(fixture, &call), STATUS_OK);
    return call.meta.renew_result.is_known;
}

static struct meta_fixture_answer
    answer; /* of the last command; tests are processes of their own */

static inline enum status command(struct meta_fixture *fixture, struct meta_command wanted)
{
    meta_fixture_command(fixture, &wanted, &answer);
    return answer.status;
}

static inline struct meta_row first_row(void)
{
    struct meta_row row;

    cr_assert_gt(answer.row_count, 0);
    cr_assert_eq(meta_row_decode(&answer.rows, &row), STATUS_OK);
    return row;
}

static inline void join(struct meta_fixture *fixture, enum meta_role role, uint8_t byte)
{
    cr_assert_eq(command(fixture, meta_fixture_node(META_NODE_REGISTER, role, byte, 1)), STATUS_OK);
    cr_assert_eq(command(fixture, meta_fixture_node(META_NODE_ACTIVATE, role, byte, 1)), STATUS_OK);
}

static inline enum status acquire(struct meta_fixture *fixture, uint8_t byte)
{
    struct meta_command wanted = { .type = META_SHARD_ACQUIRE, .shard = { 1 } };

    wanted.owner = (struct owner_id){ meta_fixture_uuid(byte), 1 };
    return command(fixture, wanted);
}

static inline void run_ms(struct meta_fixture *fixture, uint64_t ms)
{
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + ms * 1000000u);
}
