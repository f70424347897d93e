/* The test as a witness and as an operator, beside the sole voter of meta_fixture.h. */
#pragma once

#include "meta/tests/meta_fixture.h"
#include "net/proto/witness.h"

struct witness_fixture {
    struct meta_fixture meta;
    struct witness_standing told; /* to the last report */
    struct uuid leader;           /* that the reports name */
    bool is_done;
};

static inline void witness_fixture_on_done(struct meta_client_call *call)
{
    struct witness_fixture *fixture = (struct witness_fixture *)call->context;

    fixture->is_done = true;
    if (call->method == WITNESS_REPORT && call->status == STATUS_OK)
        cr_assert_eq(witness_standing_decode(call->result, &fixture->told), STATUS_OK);
}

static inline enum status witness_fixture_call(
    struct witness_fixture *fixture, struct meta_client_call call)
{
    call.deadline_ns = env_now_ns(fixture->meta.client_env) + 1500000000u;
    call.done = witness_fixture_on_done;
    call.context = fixture;
    fixture->is_done = false;
    meta_client_call(fixture->meta.meta, &call);
    cr_assert(meta_fixture_wait(&fixture->meta, &fixture->is_done));
    return call.status;
}

static inline enum status witness_fixture_command(
    struct witness_fixture *fixture, struct meta_command command)
{
    return witness_fixture_call(
        fixture, (struct meta_client_call){ .method = META_COMMAND, .command = command });
}

static inline void witness_fixture_report(
    struct witness_fixture *fixture, uint8_t storage, struct witness_mark mark)
{
    uint8_t bytes[WITNESS_REPORT_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    witness_report_encode(&out, &(struct witness_report){ meta_fixture_uuid(storage),
                                    META_ROLE_STORAGE, mark, 0, fixture->leader });
    cr_assert_eq(witness_fixture_call(fixture, (struct meta_client_call){ .method = WITNESS_REPORT,
                                                   .payload = writer_slice(&out) }),
        STATUS_OK);
}

static inline void witness_fixture_pass(struct witness_fixture *fixture, uint64_t ms)
{
    env_sim_run_until(fixture->meta.world, env_sim_now_ns(fixture->meta.world) + ms * 1000000u);
}

/* A voter that knows `storage_count` storage nodes, from 0x20 on. */
static inline void witness_fixture_begin(
    struct witness_fixture *fixture, uint64_t seed, uint8_t storage_count)
{
    meta_fixture_init(&fixture->meta, seed);
    cr_assert(meta_fixture_start(&fixture->meta));
    for (uint8_t i = 0; i < storage_count; i++)
        cr_assert_eq(witness_fixture_command(fixture,
                         meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20 + i, 1)),
            STATUS_OK);
}

/* The voter makes an instance and forgets it. Returns the mark that a witness has of that. */
static inline struct witness_mark witness_fixture_forget(struct witness_fixture *fixture)
{
    env_sim_disk_save(fixture->meta.node);
    cr_assert_eq(
        witness_fixture_command(fixture, meta_fixture_instance("forgotten", 1)), STATUS_OK);
    witness_fixture_report(fixture, 0x20, (struct witness_mark){ 0 });
    meta_fixture_crash(&fixture->meta);
    env_sim_disk_restore(fixture->meta.node);
    cr_assert(meta_fixture_start(&fixture->meta));
    return fixture->told.applied;
}
