/* A core and its guards, for tests that break them one by one: each includes it once. */
#pragma once

#include <criterion/criterion.h>

#include "base/assert.h"
#include "meta/raft/raft_check.h"

struct fixture {
    struct raft raft;
    struct raft_check check;
    struct raft_update update;
    struct raft_buffer conf;
    raft_time now_ms;
};

static inline struct raft_buffer configuration(unsigned voters)
{
    struct raft_configuration conf;
    struct raft_buffer out;

    raft_configuration_init(&conf);
    for (unsigned i = 1; i <= voters; i++) {
        char address[2] = { (char)('a' + (int)i), 0 };

        cr_assert_eq(raft_configuration_add(&conf, i, address, RAFT_VOTER), 0);
    }
    cr_assert_eq(raft_configuration_encode(&conf, &out), 0);
    raft_configuration_close(&conf);
    return out;
}

static inline void step(struct fixture *fixture, struct raft_event *event)
{
    event->time = fixture->now_ms;
    raft_check_before(&fixture->check, &fixture->raft, event);
    int code = raft_step(&fixture->raft, event, &fixture->update);
    raft_check_after(&fixture->check, &fixture->raft, event, &fixture->update, code);
}

static inline void set_up(struct fixture *fixture)
{
    memset(fixture, 0, sizeof(*fixture));
    fixture->now_ms = 1000;
    cr_assert_eq(raft_init(&fixture->raft, NULL, NULL, 1, "a"), 0);
    fixture->raft.tracer = NULL;
    raft_seed(&fixture->raft, 1);
    fixture->check.id = 1;
    fixture->check.is_sole_voter = true;
    fixture->check.inflight_max = 256;
    fixture->conf = configuration(1);
}

static inline void start(
    struct fixture *fixture, raft_term term, raft_id vote, raft_index start_index)
{
    struct raft_event event = { .type = RAFT_START };
    struct raft_entry entry = { .term = 1, .type = RAFT_CHANGE };

    set_up(fixture);
    entry.buf = fixture->conf;
    entry.batch = entry.buf.base;
    event.start.term = term;
    event.start.voted_for = vote;
    event.start.start_index = start_index;
    event.start.entries = &entry;
    event.start.n_entries = 1;
    step(fixture, &event);
}

static inline void finish(struct fixture *fixture)
{
    raft_close(&fixture->raft, NULL);
    raft_free(fixture->conf.base);
}

static inline void submit(struct fixture *fixture, enum raft_entry_type type, unsigned count)
{
    static uint64_t payload[2];
    struct raft_entry entries[2];
    struct raft_event event = { .type = RAFT_SUBMIT };

    for (unsigned i = 0; i < count; i++)
        entries[i] = (struct raft_entry){ .term = raft_current_term(&fixture->raft),
            .type = type,
            .buf = { &payload[i], 8 },
            .batch = payload };
    event.submit.entries = entries;
    event.submit.n = count;
    step(fixture, &event);
}

static inline void persisted(struct fixture *fixture, raft_index index)
{
    struct raft_event event = { .type = RAFT_PERSISTED_ENTRIES };

    event.persisted_entries.index = index;
    step(fixture, &event);
}

static inline void before(struct fixture *f, struct raft_event *event)
{
    event->time = f->now_ms;
    raft_check_before(&f->check, &f->raft, event);
}

/* What the core answers: `update` and `check` are made wrong after a right start. */
static inline void after(
    struct fixture *f, struct raft_update *update, enum raft_event_type type, int code)
{
    struct raft_event event = { .type = type };

    raft_check_after(&f->check, &f->raft, &event, update, code);
}

/* One thing that is wrong, and the assertion that must object: any other one is no proof. */
struct broken {
    void (*run)(struct fixture *fixture);
    const char *expression;
};

#define BROKEN_SEEN_EXIT 7 /* of a process whose report names the expression */

struct broken_report {
    char path[32];
    const char *expression;
};

static inline void broken_on_report(void *context)
{
    struct broken_report *report = (struct broken_report *)context;
    char text[4096], wanted[512];
    FILE *file = fopen(report->path, "r");
    size_t size_bytes = file == NULL ? 0 : fread(text, 1, sizeof(text) - 1, file);

    (void)remove(report->path);
    text[size_bytes] = '\0';
    (void)snprintf(wanted, sizeof(wanted), "assertion failed: %s\n", report->expression);
    if (strstr(text, wanted) != NULL)
        _Exit(BROKEN_SEEN_EXIT);
    printf("expected %sgot %.300s\n", wanted, text);
    (void)fflush(stdout);
    _Exit(1);
}

static inline void broken_run(const struct broken *broken)
{
    static struct fixture fixture;
    static struct broken_report report = { .path = "/tmp/raft_check.XXXXXX" };

    report.expression = broken->expression;
    cr_assert_geq(mkstemp(report.path), 0);
    cr_assert_neq(freopen(report.path, "w", stderr), NULL);
    assert_report_with(broken_on_report, &report);
    broken->run(&fixture);
    (void)remove(report.path);
}
