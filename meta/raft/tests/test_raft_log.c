/* The log on a simulated disk: batches, what a reopened one holds, cuts and trims, a disk that
 * fails, and the head file that must agree. */
#include <criterion/criterion.h>
#include <signal.h>

#include "base/env_sim/env_sim.h"
#include "base/sql.h"
#include "meta/raft/raft_log.h"

struct fixture {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct raft_log *log;
    bool is_open, is_closed, is_failed, is_written;
    enum status status;
    struct raft_log_written written;
    struct env_req req;
    bool is_dir;
};

static void on_dir(struct env_req *req)
{
    CONTAINER_OF(req, struct fixture, req)->is_dir = true;
}

static void on_open(void *context, enum status status)
{
    ((struct fixture *)context)->is_open = true;
    ((struct fixture *)context)->status = status;
}

static void on_written(void *context, const struct raft_log_written *written)
{
    ((struct fixture *)context)->is_written = true;
    ((struct fixture *)context)->written = *written;
}

static void on_failed(void *context, enum status status)
{
    ((struct fixture *)context)->is_failed = true;
    ((struct fixture *)context)->status = status;
}

static void on_closed(void *context)
{
    ((struct fixture *)context)->is_closed = true;
}

static void wait(struct fixture *fixture, const bool *flag)
{
    cr_assert(env_sim_run_while_not(fixture->world, flag, 10000000000ull));
}

static enum status log_open(struct fixture *fixture, bool create)
{
    struct raft_log_options options = { .env = fixture->env,
        .directory = "/d",
        .create = create,
        .on_open = on_open,
        .on_written = on_written,
        .on_failed = on_failed,
        .context = fixture };

    fixture->is_open = fixture->is_failed = false;
    fixture->log = (struct raft_log *)mem_alloc(fixture->env->mem, sizeof(*fixture->log));
    raft_log_open(fixture->log, &options);
    wait(fixture, &fixture->is_open);
    return fixture->status;
}

static void log_close(struct fixture *fixture)
{
    fixture->is_closed = false;
    raft_log_close(fixture->log, on_closed);
    wait(fixture, &fixture->is_closed);
    mem_free(fixture->env->mem, fixture->log);
    fixture->log = NULL;
}

static void open_world_of(struct fixture *fixture, uint64_t seed)
{
    struct env_sim_options options;

    memset(fixture, 0, sizeof(*fixture));
    sql_process_init();
    env_sim_options_default(&options, seed);
    fixture->world = env_sim_create(&options);
    fixture->node = env_sim_node_add(fixture->world, "n");
    fixture->env = env_sim_node_start(fixture->node);
    env_dir_make(fixture->env, &fixture->req, "/d", on_dir);
    wait(fixture, &fixture->is_dir);
    fixture->is_dir = false;
    env_dir_sync(fixture->env, &fixture->req, "/", on_dir);
    wait(fixture, &fixture->is_dir);
}

static void open_world(struct fixture *fixture)
{
    open_world_of(fixture, 3);
}

static void close_world(struct fixture *fixture)
{
    log_close(fixture);
    env_sim_destroy(fixture->world);
}

/* Names are the node's to sync, once. */
static void sync_names(struct fixture *fixture)
{
    fixture->is_dir = false;
    env_dir_sync(fixture->env, &fixture->req, "/d", on_dir);
    wait(fixture, &fixture->is_dir);
}

static void append(struct fixture *fixture, uint64_t term, const char *text)
{
    raft_log_append(fixture->log, term, RAFT_RECORD_COMMAND, bytes_from_text(text));
}

static void flush(struct fixture *fixture)
{
    fixture->is_written = false;
    raft_log_flush(fixture->log);
    wait(fixture, &fixture->is_written);
    while (!raft_log_is_idle(fixture->log))
        cr_assert(env_sim_step(fixture->world));
}

static void expect(struct fixture *fixture, uint64_t index, uint64_t term, const char *text)
{
    const struct raft_log_entry *entry = raft_log_at(fixture->log, index);

    cr_assert_not_null(entry, "entry %lu", (unsigned long)index);
    cr_assert_eq(entry->index, index);
    cr_assert_eq(entry->term, term);
    cr_assert(bytes_equal_text(entry->payload, text));
}

Test(raft_log, batches_survive_and_cuts_replace)
{
    struct fixture fixture;

    open_world(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    cr_assert_eq(raft_log_last(fixture.log), 0);
    raft_log_vote(fixture.log, 1, 7);
    append(&fixture, 1, "one");
    append(&fixture, 1, "two");
    append(&fixture, 1, "three");
    cr_assert_eq(fixture.log->durable_index, 0);
    flush(&fixture);
    cr_assert_eq(fixture.log->durable_index, 3);
    cr_assert(fixture.written.has_vote);
    cr_assert_eq(fixture.written.last_index, 3);
    cr_assert_eq(fixture.log->written_count, 1); /* one transaction for all of it */
    sync_names(&fixture);
    env_sim_node_crash(fixture.node);
    fixture.env = env_sim_node_start(fixture.node);

    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
    cr_assert_eq(fixture.log->state.term, 1);
    cr_assert_eq(fixture.log->state.vote, 7);
    expect(&fixture, 3, 1, "three");
    raft_log_vote(fixture.log, 2, 0);
    raft_log_cut(fixture.log, 2); /* another leader says otherwise */
    append(&fixture, 2, "zwei");
    cr_assert_eq(fixture.log->durable_index, 1);
    flush(&fixture);
    cr_assert_eq(fixture.log->durable_index, 2);
    cr_assert_null(raft_log_at(fixture.log, 3));
    log_close(&fixture);
    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
    expect(&fixture, 1, 1, "one");
    expect(&fixture, 2, 2, "zwei");
    cr_assert_eq(raft_log_last(fixture.log), 2);
    close_world(&fixture);
}

/* Goal: what is cut while its batch is in flight is not reported as durable. */
Test(raft_log, a_cut_overtakes_the_batch_in_flight)
{
    struct fixture fixture;

    open_world(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    raft_log_vote(fixture.log, 2, 1);
    append(&fixture, 1, "one");
    append(&fixture, 1, "two");
    append(&fixture, 1, "three");
    fixture.is_written = false;
    raft_log_flush(fixture.log);
    raft_log_cut(fixture.log, 2);
    append(&fixture, 2, "zwei");
    wait(&fixture, &fixture.is_written);
    cr_assert_eq(fixture.log->durable_index, 1);
    cr_assert_eq(fixture.written.last_index, 1);
    flush(&fixture);
    cr_assert_eq(fixture.log->durable_index, 2);
    log_close(&fixture);
    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
    expect(&fixture, 2, 2, "zwei");
    cr_assert_eq(raft_log_last(fixture.log), 2);
    close_world(&fixture);
}

Test(raft_log, snapshots_let_the_log_be_trimmed)
{
    struct fixture fixture;
    struct raft_record_snapshot snapshot = { 6, 1, 1, BYTES_LITERAL("conf") };

    open_world(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    raft_log_vote(fixture.log, 1, 1);
    for (unsigned i = 0; i < 10; i++)
        append(&fixture, 1, "entry");
    flush(&fixture);
    raft_log_snapshot(fixture.log, &snapshot);
    flush(&fixture);
    cr_assert_eq(fixture.written.snapshot_index, 6);
    raft_log_trim(fixture.log, 4);
    flush(&fixture);
    cr_assert_null(raft_log_at(fixture.log, 3));
    cr_assert_eq(raft_log_first(fixture.log), 4);
    append(&fixture, 1, "eleven");
    flush(&fixture);
    log_close(&fixture);
    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
    cr_assert_eq(raft_log_first(fixture.log), 4);
    expect(&fixture, 11, 1, "eleven");
    cr_assert_eq(fixture.log->snapshot.index, 6);
    cr_assert(bytes_equal_text(fixture.log->snapshot.configuration, "conf"));
    close_world(&fixture);
}

/* Goal: nothing that was read at the start keeps the WAL from beginning anew. Method: a log with a
 * snapshot is opened again and takes far more than SQLite lets a WAL grow to. */
Test(raft_log, the_wal_stays_small_after_a_restart)
{
    static uint8_t payload[60000];
    struct fixture fixture;
    struct raft_record_snapshot snapshot = { 1, 1, 1, BYTES_LITERAL("conf") };
    struct mem mem;
    uint8_t *wal;
    size_t wal_bytes;

    mem_init(&mem, 0);
    open_world(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    raft_log_vote(fixture.log, 1, 1);
    append(&fixture, 1, "one");
    flush(&fixture);
    raft_log_snapshot(fixture.log, &snapshot);
    flush(&fixture);
    sync_names(&fixture);
    env_sim_node_crash(fixture.node);
    fixture.env = env_sim_node_start(fixture.node);
    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
    for (unsigned i = 0; i < 300; i++) {
        raft_log_append(fixture.log, 1, RAFT_RECORD_COMMAND, bytes_make(payload, sizeof(payload)));
        flush(&fixture);
    }
    cr_assert_eq(
        env_sim_disk_read(fixture.node, "/d/raft.db-wal", &mem, &wal, &wal_bytes), STATUS_OK);
    cr_assert_lt(wal_bytes, 8u << 20, "%zu bytes", wal_bytes);
    mem_free(&mem, wal);
    close_world(&fixture);
    mem_deinit(&mem);
}

Test(raft_log, trimming_above_the_snapshot_is_a_mistake_of_ours, .signal = SIGABRT)
{
    struct fixture fixture;

    open_world(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    raft_log_vote(fixture.log, 1, 1);
    append(&fixture, 1, "one");
    append(&fixture, 1, "two");
    flush(&fixture);
    raft_log_trim(fixture.log, 2);
}

/* Goal: the n-th write or sync fails: the log says so once and takes nothing more; what was durable
 * is there after a restart. */
Test(raft_log, a_failed_write_is_final)
{
    unsigned failed = 0;

    for (uint32_t nth = 1; nth <= 6; nth++) {
        struct fixture fixture;

        open_world(&fixture);
        cr_assert_eq(log_open(&fixture, true), STATUS_OK);
        raft_log_vote(fixture.log, 1, 1);
        append(&fixture, 1, "one");
        flush(&fixture);
        sync_names(&fixture);
        env_sim_disk_fail(fixture.node, nth);
        append(&fixture, 1, "two");
        fixture.is_written = false;
        raft_log_flush(fixture.log);
        while (!fixture.is_failed && !fixture.is_written)
            cr_assert(env_sim_step(fixture.world));
        failed += fixture.is_failed;
        if (fixture.is_failed) {
            cr_assert_eq(fixture.status, STATUS_IO);
            cr_assert_gt(strlen(fixture.log->reason), 0);
            append(&fixture, 1, "three");
            raft_log_flush(fixture.log); /* nothing happens */
            cr_assert_eq(fixture.log->durable_index, 1);
        }
        log_close(&fixture);
        env_sim_disk_fail(fixture.node, 0);
        env_sim_node_crash(fixture.node);
        fixture.env = env_sim_node_start(fixture.node);
        cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
        expect(&fixture, 1, 1, "one");
        close_world(&fixture);
    }
    cr_assert_geq(failed, 3);
}

static void start_again(struct fixture *fixture, void (*end)(struct env_sim_node *))
{
    end(fixture->node);
    fixture->env = env_sim_node_start(fixture->node);
}

/* The n-th write or sync fails, and so does one of the next start, or none. The power stays on. */
static void fail_and_go_on(uint64_t seed, uint32_t nth, uint32_t nth_of_start)
{
    struct fixture fixture;

    open_world_of(&fixture, seed);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    raft_log_vote(fixture.log, 1, 1);
    append(&fixture, 1, "one");
    flush(&fixture);
    sync_names(&fixture);
    env_sim_disk_fail(fixture.node, nth);
    while (!fixture.is_failed) {
        append(&fixture, 1, "two");
        fixture.is_written = false;
        raft_log_flush(fixture.log);
        while (!fixture.is_failed && !fixture.is_written)
            cr_assert(env_sim_step(fixture.world));
    }
    log_close(&fixture);
    start_again(&fixture, env_sim_node_kill);
    env_sim_disk_fail(fixture.node, nth_of_start);
    (void)log_open(&fixture, false);
    env_sim_disk_fail(fixture.node, 0);
    start_again(&fixture, env_sim_node_kill);
    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
    sync_names(&fixture);
    if (seed % 2 == 0) { /* else it may have acknowledged what it found */
        append(&fixture, 1, "three");
        flush(&fixture);
    }
    uint64_t last = fixture.log->durable_index;
    start_again(&fixture, env_sim_node_crash);
    cr_assert_eq(log_open(&fixture, false), STATUS_OK, "seed %lu, failures %u and %u: %s", seed,
        nth, nth_of_start, fixture.log->reason);
    cr_assert_eq(
        fixture.log->durable_index, last, "seed %lu, failures %u and %u", seed, nth, nth_of_start);
    close_world(&fixture);
}

/* What a failed sync leaves may be read and yet be on no disk. A start that builds on it has made
 * it durable. */
Test(raft_log, a_failed_write_is_not_built_on)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        for (uint32_t nth = 1; nth <= 12; nth++) {
            for (uint32_t nth_of_start = 0; nth_of_start <= 8; nth_of_start++)
                fail_and_go_on(seed, nth, nth_of_start);
        }
    }
}

static void head_slots(struct fixture *fixture, struct raft_head out[2])
{
    struct mem mem;
    uint8_t *file;
    size_t size_bytes;

    mem_init(&mem, 0);
    memset(out, 0, 2 * sizeof(*out));
    cr_assert_eq(env_sim_disk_read(fixture->node, "/d/head", &mem, &file, &size_bytes), STATUS_OK);
    for (size_t i = 0; (i + 1) * RAFT_HEAD_SLOT_BYTES <= size_bytes; i++) {
        struct bytes slot = bytes_make(file + i * RAFT_HEAD_SLOT_BYTES, RAFT_HEAD_SLOT_BYTES);

        if (raft_head_decode(slot, &out[i]) != STATUS_OK)
            out[i].generation = 0;
    }
    mem_free(&mem, file);
    mem_deinit(&mem);
}

/* Goal: a head is never written over the newest one: the power may go in the midst of it. Method: a
 * cut at each operation of a batch, between the database and the head too; then one batch more. */
Test(raft_log, the_newest_head_is_never_written_over)
{
    unsigned ahead = 0;

    for (uint64_t nth = 1; nth <= 12; nth++) {
        struct fixture fixture;
        struct raft_head before[2], after[2];

        open_world(&fixture);
        cr_assert_eq(log_open(&fixture, true), STATUS_OK);
        raft_log_vote(fixture.log, 1, 1);
        append(&fixture, 1, "one");
        flush(&fixture);
        append(&fixture, 1, "two");
        flush(&fixture);
        sync_names(&fixture);
        env_sim_crash_at_disk_op(fixture.node, nth);
        append(&fixture, 1, "three");
        raft_log_flush(fixture.log);
        while (env_sim_node_is_up(fixture.node) && !raft_log_is_idle(fixture.log))
            cr_assert(env_sim_step(fixture.world));
        env_sim_crash_at_disk_op(fixture.node, 0);
        if (env_sim_node_is_up(fixture.node))
            env_sim_node_crash(fixture.node);
        fixture.env = env_sim_node_start(fixture.node);
        cr_assert_eq(log_open(&fixture, false), STATUS_OK, "%s", fixture.log->reason);
        head_slots(&fixture, before);
        unsigned newest = before[1].generation > before[0].generation;
        ahead += fixture.log->state.generation > before[newest].generation;
        append(&fixture, 1, "four");
        flush(&fixture);
        head_slots(&fixture, after);
        cr_assert_eq(after[newest].generation, before[newest].generation, "cut %lu",
            (unsigned long)nth);
        cr_assert_eq(after[1 - newest].generation, fixture.log->state.generation);
        close_world(&fixture);
    }
    cr_assert_gt(ahead, 0, "no cut fell between the database and the head");
}

Test(raft_log, an_empty_directory_or_a_second_bootstrap_is_refused)
{
    struct fixture fixture;

    open_world(&fixture);
    cr_assert_eq(log_open(&fixture, false), STATUS_NOT_FOUND);
    cr_assert_not_null(strstr(fixture.log->reason, "the head file beside raft.db"));
    log_close(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_OK);
    raft_log_vote(fixture.log, 1, 1);
    append(&fixture, 1, "one");
    flush(&fixture);
    log_close(&fixture);
    cr_assert_eq(log_open(&fixture, true), STATUS_EXISTS);
    close_world(&fixture);
}
