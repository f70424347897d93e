/* See voters_fixture.h. */
#include "meta/tests/voters_fixture.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"

#define CALL_NS 20000000000ull

#define CHECK(fixture, condition, ...)                                                             \
    do {                                                                                           \
        if (!(condition))                                                                          \
            cr_assert_fail("seed %lu: " #condition, (unsigned long)(fixture)->seed);               \
    } while (0)

static void on_open(void *context, enum status status, const char *reason)
{
    struct voters_one *one = (struct voters_one *)context;

    one->is_told = true;
    one->is_open = status == STATUS_OK;
    one->is_failed = status != STATUS_OK;
    (void)text_copy(one->reason, sizeof(one->reason), bytes_from_text(reason));
}

static void on_failed(void *context, const char *reason)
{
    struct voters_one *one = (struct voters_one *)context;

    one->is_failed = true;
    (void)text_copy(one->reason, sizeof(one->reason), bytes_from_text(reason));
}

void voters_fixture_start(struct voters_fixture *fixture, unsigned number)
{
    struct voters_one *one = &fixture->ones[number];
    struct metadata_node_options options = { .config = &one->config,
        .cluster = fixture->cluster,
        .node = meta_fixture_uuid((uint8_t)(0xA0 + number)),
        .on_open = on_open,
        .on_failed = on_failed,
        .context = one };

    cr_assert_null(one->voter);
    if (!env_sim_node_is_up(one->node))
        one->env = env_sim_node_start(one->node);
    options.env = one->env;
    one->is_told = one->is_open = one->is_failed = false;
    one->seen = 0;
    one->is_checked = false;
    one->voter = metadata_node_create(&options);
}

void voters_fixture_crash(struct voters_fixture *fixture, unsigned number)
{
    struct voters_one *one = &fixture->ones[number];

    if (env_sim_node_is_up(one->node))
        env_sim_node_crash(one->node);
    one->voter = NULL;
    fixture->crashes++;
}

void voters_fixture_kill(struct voters_fixture *fixture, unsigned number)
{
    struct voters_one *one = &fixture->ones[number];

    if (env_sim_node_is_up(one->node))
        env_sim_node_kill(one->node);
    one->voter = NULL;
    fixture->crashes++;
}

struct voters_fixture *voters_fixture_create(uint64_t seed)
{
    struct voters_fixture *fixture = (struct voters_fixture *)calloc(1, sizeof(*fixture));
    struct env_sim_options options;
    struct meta_client_options meta = { .address_count = VOTERS };
    char name[8];

    cr_assert_not_null(fixture);
    sql_process_init();
    fixture->seed = seed;
    prng_init(&fixture->prng, seed * 31 + 7);
    env_sim_options_default(&options, seed);
    options.disk_delay_us_min = 20;
    options.disk_delay_us_max = 400;
    options.log_level = getenv("TIDE_SEED") != NULL ? LOG_INFO : LOG_ERROR;
    options.bug = getenv("TIDE_BUG"); /* cluster-tests/sim/hunt */
    fixture->world = env_sim_create(&options);
    fixture->cluster = meta_fixture_uuid(0xC1);
    uint64_t snapshot_entries = prng_chance(&fixture->prng, 700) ? 16 : 4096;
    for (unsigned i = 0; i < VOTERS; i++) {
        struct voters_one *one = &fixture->ones[i];
        struct meta_config *config = &one->config;

        one->fixture = fixture;
        (void)text_format(name, sizeof(name), "m%u", i + 1);
        one->node = env_sim_node_add(fixture->world, name);
        config_defaults(&meta_config_table, config);
        (void)text_copy(config->data, sizeof(config->data), BYTES_LITERAL("/meta"));
        (void)text_format(config->name, sizeof(config->name), "meta-%u", i + 1);
        (void)text_format(config->listen, sizeof(config->listen), "m%u:9701", i + 1);
        (void)text_format(config->raft, sizeof(config->raft), "m%u:9700", i + 1);
        (void)text_copy(
            config->voters, sizeof(config->voters), BYTES_LITERAL("1@m1:9700,2@m2:9700,3@m3:9700"));
        config->voter = i + 1;
        config->bootstrap = true;
        config->election_ms = 250;
        config->replicas = config->ack_quorum = 1;
        config->create_wait_ms = 0;
        config->snapshot_entries = snapshot_entries;
        config->trailing_entries = 257;
        config->checkpoint_entries = prng_between(&fixture->prng, 1, 64);
        (void)text_format(meta.addresses[i].host, sizeof(meta.addresses[i].host), "m%u", i + 1);
        meta.addresses[i].port = 9701;
    }
    fixture->client = env_sim_node_add(fixture->world, "c");
    fixture->client_env = env_sim_node_start(fixture->client);
    meta.env = fixture->client_env;
    meta.cluster = fixture->cluster;
    fixture->meta = meta_client_create(&meta);
    return fixture;
}

static void on_closed(void *context)
{
    ((struct voters_one *)context)->is_closed = true;
}

static void on_client_closed(void *context)
{
    ((struct voters_fixture *)context)->is_client_closed = true;
}

void voters_fixture_destroy(struct voters_fixture *fixture)
{
    meta_client_close(fixture->meta, on_client_closed, fixture);
    CHECK(fixture,
        env_sim_run_while_not(fixture->world, &fixture->is_client_closed, META_FIXTURE_WAIT_NS));
    for (unsigned i = 0; i < VOTERS; i++) {
        struct voters_one *one = &fixture->ones[i];

        if (one->voter == NULL)
            continue;
        metadata_node_close(one->voter, on_closed);
        CHECK(
            fixture, env_sim_run_while_not(fixture->world, &one->is_closed, META_FIXTURE_WAIT_NS));
        one->voter = NULL;
        env_sim_node_kill(one->node); /* asserts that no memory is left */
    }
    env_sim_destroy(fixture->world);
    free(fixture);
}

/* ---- checks ---------------------------------------------------------------------------------- */

static void check_entry(struct voters_fixture *fixture, const struct raft_log_entry *entry)
{
    struct meta_command command;
    struct reader in = { entry->payload };

    CHECK(fixture, entry->index < VOTERS_LOG_MAX);
    if (fixture->chains[entry->index] != 0) {
        CHECK(fixture, fixture->chains[entry->index] == entry->chain);
        return;
    }
    fixture->chains[entry->index] = entry->chain;
    if (entry->type != RAFT_RECORD_COMMAND)
        return;
    CHECK(fixture, meta_command_decode(&in, &command) == STATUS_OK);
    memcpy(fixture->requests[entry->index], command.request, 16);
}

/* What lies in the receiver's queue was said. */
static void hear(struct voters_fixture *fixture, const struct raft_node *raft)
{
    const struct raft_received *received;

    DL_FOREACH(raft->received, received)
    {
        struct voters_one *from = &fixture->ones[received->envelope.from_id - 1];
        const struct raft_message *message = &received->message;

        if (message->type == RAFT_REQUEST_VOTE_RESULT &&
            message->request_vote_result.vote_granted && !message->request_vote_result.pre_vote &&
            message->request_vote_result.term > from->voted_term) {
            from->voted_term = message->request_vote_result.term;
            from->voted_for = raft->options.id;
        }
        if (message->type == RAFT_APPEND_ENTRIES_RESULT &&
            message->append_entries_result.rejected == 0 &&
            message->append_entries_result.term >= from->held_term) {
            bool is_new = message->append_entries_result.term > from->held_term;

            from->held_index = u64_max(
                is_new ? 0 : from->held_index, message->append_entries_result.last_log_index);
            from->held_term = message->append_entries_result.term;
        }
    }
}

/* The first look after a start: what was said is known, before anybody can say it again. */
static void check_memory(struct voters_fixture *fixture, struct voters_one *one)
{
    const struct raft_log *log = &one->voter->raft->log;

    one->is_checked = true;
    CHECK(fixture, log->state.term >= one->voted_term);
    if (log->state.term == one->voted_term && one->voted_term > 0)
        CHECK(fixture, log->state.vote == one->voted_for);
    if (log->state.term == one->held_term)
        CHECK(fixture, log->state.last_index >= one->held_index);
}

static void check_one(struct voters_fixture *fixture, struct voters_one *one)
{
    struct metadata_node_status status;

    if (one->voter == NULL || one->voter->raft == NULL || one->voter->store == NULL ||
        one->voter->raft->phase != RUNNING)
        return;
    struct raft_node *raft = one->voter->raft;
    if (!one->is_checked)
        check_memory(fixture, one);
    hear(fixture, raft);
    fixture->installs += raft->install_count > one->installs;
    one->installs = raft->install_count;
    CHECK(fixture, raft->applied_index <= raft->log.durable_index);
    if (raft->is_leader) {
        uint64_t term = raft->log.state.term;

        CHECK(fixture, term < VOTERS_TERMS_MAX);
        CHECK(fixture, fixture->leaders[term] == 0 || fixture->leaders[term] == raft->options.id);
        fixture->elections += fixture->leaders[term] == 0;
        fixture->leaders[term] = raft->options.id;
    }
    uint64_t applied = raft->applied_index;
    if (applied == one->seen)
        return;
    for (uint64_t i = u64_max(one->seen + 1, raft_log_first(&raft->log)); i <= applied; i++)
        check_entry(fixture, raft_log_at(&raft->log, i));
    one->seen = applied;
    fixture->last = u64_max(fixture->last, applied);
    metadata_node_status(one->voter, &status);
    if (store_applied_index(one->voter->store) != applied)
        return;
    CHECK(fixture, fixture->hashes[applied] == 0 || fixture->hashes[applied] == status.state_hash);
    fixture->hashes[applied] = status.state_hash;
}

void voters_fixture_step(struct voters_fixture *fixture)
{
    CHECK(fixture, env_sim_step(fixture->world));
    for (unsigned i = 0; i < VOTERS; i++) {
        struct voters_one *one = &fixture->ones[i];

        if (one->voter != NULL && !env_sim_node_is_up(one->node))
            one->voter = NULL; /* the power went at a disk operation */
        if (one->voter != NULL && one->is_failed && !one->may_fail)
            cr_assert_fail(
                "seed %lu: voter %u failed: %s", (unsigned long)fixture->seed, i + 1, one->reason);
        check_one(fixture, one);
    }
}

void voters_fixture_check_answers(struct voters_fixture *fixture)
{
    for (uint32_t i = 0; i < fixture->op_count; i++) {
        const struct voters_op *op = &fixture->ops[i];
        unsigned places = 0;

        if (!op->is_done || op->call.method != META_COMMAND)
            continue;
        for (uint64_t k = 1; k <= fixture->last; k++)
            places += memcmp(fixture->requests[k], op->call.command.request, 16) == 0;
        if (op->call.status != STATUS_OK)
            continue;
        CHECK(fixture, places >= 1);
    }
}

/* ---- operations ------------------------------------------------------------------------------ */

static void on_done(struct meta_client_call *call)
{
    struct voters_op *op = CONTAINER_OF(call, struct voters_op, call);
    struct voters_fixture *fixture = op->fixture;

    op->is_done = true;
    fixture->inflight--;
    switch (status_class(call->status)) {
    case STATUS_CLASS_OK:
        if (call->method == META_BARRIER) {
            fixture->barriers++;
            CHECK(fixture, call->barrier_index >= op->floor);
            return;
        }
        fixture->acked++;
        CHECK(fixture, call->answer.index > 0);
        CHECK(fixture, call->answer.index <= fixture->last);
        CHECK(
            fixture, memcmp(fixture->requests[call->answer.index], call->command.request, 16) == 0);
        fixture->answered = u64_max(fixture->answered, call->answer.index);
        return;
    case STATUS_CLASS_FINAL:
    case STATUS_CLASS_RETRY:
    case STATUS_CLASS_REROUTE:
        fixture->refused++;
        return;
    case STATUS_CLASS_UNCERTAIN:
        fixture->uncertain++;
        return;
    case STATUS_CLASS_FATAL:
        break;
    }
    cr_assert_fail(
        "seed %lu: answered with %s", (unsigned long)fixture->seed, status_name(call->status));
}

void voters_fixture_issue(struct voters_fixture *fixture, uint32_t inflight_max)
{
    uint64_t kind = prng_below(&fixture->prng, 10);

    if (fixture->op_count == VOTERS_OPS_MAX || fixture->inflight >= inflight_max)
        return;
    struct voters_op *op = &fixture->ops[fixture->op_count++];
    op->fixture = fixture;
    op->floor = fixture->answered;
    op->call.deadline_ns = env_now_ns(fixture->client_env) + CALL_NS;
    op->call.done = on_done;
    (void)text_format(op->name, sizeof(op->name), "n%u", (unsigned)prng_below(&fixture->prng, 40));
    op->call.method = kind < 2 ? META_BARRIER : META_COMMAND;
    if (kind == 2)
        op->call.command = meta_fixture_instance("default", 4);
    else if (kind < 7)
        op->call.command = meta_fixture_topic(1, op->name, 4);
    else if (kind < 9)
        op->call.command = meta_fixture_group(1, op->name);
    else if (kind == 9)
        op->call.command = meta_fixture_user(1, op->name);
    fixture->inflight++;
    meta_client_call(fixture->meta, &op->call);
}

void voters_fixture_print(struct voters_fixture *fixture)
{
    for (unsigned i = 0; i < VOTERS; i++) {
        const struct metadata_node *voter = fixture->ones[i].voter;

        if (voter == NULL || voter->raft == NULL) {
            (void)fprintf(stderr, "voter %u: down or opening\n", i + 1);
            continue;
        }
        struct raft_node *raft = voter->raft;
        struct raft_node_status status;
        status = raft_node_status(raft);
        (void)fprintf(stderr,
            "voter %u: state %u phase %d leads %d knows %lu term %lu commit %lu applied %lu log"
            " %lu to %lu durable %lu snapshot %lu voting %d installing %d received %u\n",
            i + 1, (unsigned)voter->sm.now, raft->phase, raft->is_leader,
            (unsigned long)status.leader_id, (unsigned long)status.term,
            (unsigned long)status.commit_index, (unsigned long)status.applied_index,
            (unsigned long)status.first_index, (unsigned long)status.last_index,
            (unsigned long)raft->log.durable_index, (unsigned long)status.snapshot_index,
            raft->is_voting, raft->is_installing, raft->received_count);
    }
}

/* ---- faults, leaders ------------------------------------------------------------------------- */

void voters_fixture_heal(struct voters_fixture *fixture)
{
    for (unsigned i = 0; i < VOTERS; i++) {
        for (unsigned k = 0; k < VOTERS; k++) {
            if (i != k)
                env_sim_cut(fixture->ones[i].node, fixture->ones[k].node, false);
        }
        env_sim_cut(fixture->ones[i].node, fixture->client, false);
        env_sim_cut(fixture->client, fixture->ones[i].node, false);
    }
}

int voters_fixture_leader(struct voters_fixture *fixture)
{
    int leader = -1;
    uint64_t term = 0;

    for (unsigned i = 0; i < VOTERS; i++) {
        const struct metadata_node *voter = fixture->ones[i].voter;

        if (voter != NULL && voter->raft != NULL && voter->raft->is_leader &&
            voter->raft->log.state.term > term) {
            leader = (int)i;
            term = voter->raft->log.state.term;
        }
    }
    return leader;
}

bool voters_fixture_settle(struct voters_fixture *fixture, uint64_t ns)
{
    uint64_t until_ns = env_sim_now_ns(fixture->world) + ns;

    while (env_sim_now_ns(fixture->world) < until_ns) {
        bool is_settled = voters_fixture_leader(fixture) >= 0;

        for (unsigned i = 0; i < VOTERS; i++) {
            if (fixture->ones[i].voter != NULL)
                is_settled = is_settled && metadata_node_not_ready(fixture->ones[i].voter) == NULL;
        }
        if (is_settled)
            return true;
        voters_fixture_step(fixture);
    }
    return false;
}
