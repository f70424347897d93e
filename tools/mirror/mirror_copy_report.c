/* Tells each shard how far behind its lanes are, which also renews their leases (mirror_copy.h).
 * A stopped track is not reported, so the shards show its lag growing, as that of a dead mirror.
 * A topic that the source has deleted has no flows, and is reported as having nothing left. */
#include "base/assert.h"
#include "base/list.h"
#include "tools/mirror/mirror_copy_private.h"
#include "tools/mirror/mirror_picture_gaps.h"

#define REPORT_EVERY_MS  500u /* a shard adds the time since the last report to the lag */
#define REPORT_MS        2000u
#define REPORT_LANES_MAX 4096u

static_assert(sizeof(struct mirror_runner) + REPORT_LANES_MAX * sizeof(struct mirror_report) <=
                  ASK_REQUEST_BYTES_MAX,
    "a report fits a request");

struct mirror_reporting {
    struct mirror_copy *copy;
    struct mirror_call call;
    uint8_t *bytes;
    uint32_t count;
    struct mirror_reporting *prev, *next;
};

static void reporting_free(struct mirror_reporting *reporting)
{
    struct mirror_copy *copy = reporting->copy;

    DL_DELETE(copy->reports, reporting);
    mem_free(copy->env->mem, reporting->bytes);
    mem_free(copy->env->mem, reporting);
}

/* The answer has the lanes that another mirror has leased. Their flows ask for their cursors, which
 * is how an idle flow learns of that mirror. A failed report is replaced by the next one. */
static void on_done(struct mirror_call *call)
{
    struct mirror_reporting *reporting = CONTAINER_OF(call, struct mirror_reporting, call);
    struct reader in = { call->status == STATUS_OK ? call->answer : BYTES_NONE };
    struct mirror_cursor cursor;

    while (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
        struct mirror_flow *flow = mirror_copy_flow_find(reporting->copy, &cursor.lane);

        if (flow == NULL || !flow->is_synced || flow->is_calling)
            continue;
        flow->is_synced = false;
        mirror_copy_rewind(flow);
        mirror_copy_step(flow);
    }
    reporting_free(reporting);
}

static void reporting_send(struct mirror_reporting *reporting, uint32_t shard)
{
    struct mirror_copy *copy = reporting->copy;

    memcpy(reporting->bytes, &copy->runner, sizeof(copy->runner));
    reporting->call = (struct mirror_call){ .verb = ASK_MIRROR_REPORT,
        .shard = shard,
        .bytes = bytes_make(reporting->bytes,
            sizeof(copy->runner) + reporting->count * sizeof(struct mirror_report)),
        .deadline_ns = env_now_ns(copy->env) + REPORT_MS * MIRROR_NS_PER_MS,
        .is_urgent = true,
        .done = on_done };
    DL_APPEND(copy->reports, reporting);
    mirror_link_call(&copy->target->link, &reporting->call);
}

static bool is_reported(const struct mirror_flow *flow)
{
    return flow->has_cursor && flow->leased_ms == 0 && mirror_copy_is_running(flow->track);
}

/* The reports of one turn. A first pass only counts them, so that each call gets the right size. */
struct turn {
    struct mirror_copy *copy;
    bool is_counting;
    struct mirror_reporting *open[SHARDS_PER_INSTANCE_MAX];
    uint32_t left_counts[SHARDS_PER_INSTANCE_MAX];
};

static void report_add(struct turn *turn, struct mirror_report report)
{
    struct mirror_copy *copy = turn->copy;
    uint32_t shard = report.lane.shard;
    struct mirror_reporting *reporting = turn->open[shard];

    if (turn->is_counting) {
        turn->left_counts[shard]++;
        return;
    }
    ASSERT(turn->left_counts[shard] > 0);
    if (reporting == NULL) {
        reporting = (struct mirror_reporting *)mem_alloc(copy->env->mem, sizeof(*reporting));
        reporting->copy = copy;
        reporting->bytes = (uint8_t *)mem_alloc(copy->env->mem,
            sizeof(copy->runner) +
                u64_min(turn->left_counts[shard], REPORT_LANES_MAX) * sizeof(report));
        turn->open[shard] = reporting;
    }
    report.lag_ms = u64_max(report.lag_ms, 1); /* see mirror_cursor_is_reported() */
    memcpy(reporting->bytes + sizeof(copy->runner) + reporting->count++ * sizeof(report), &report,
        sizeof(report));
    if (--turn->left_counts[shard] == 0 || reporting->count == REPORT_LANES_MAX) {
        reporting_send(reporting, shard);
        turn->open[shard] = NULL;
    }
}

static void reports_add(struct turn *turn)
{
    const struct mirror_picture *picture = turn->copy->picture;

    for (const struct mirror_flow *flow = turn->copy->flows; flow != NULL;
        flow = (const struct mirror_flow *)flow->hh.next) {
        if (is_reported(flow))
            report_add(
                turn, (struct mirror_report){ flow->lane, u64_max(flow->source_end, flow->next),
                          mirror_copy_flow_lag_ms(flow) });
    }
    for (uint32_t i = 0; picture != NULL && i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        for (uint32_t k = 0; mirror_picture_is_deleted(picture, topic) && k < topic->lane_count;
            k++)
            report_add(turn, (struct mirror_report){ .lane = topic->lanes[k].lane });
    }
}

static void reports_send(struct mirror_copy *copy)
{
    struct turn turn = { .copy = copy, .is_counting = true };

    reports_add(&turn);
    turn.is_counting = false;
    reports_add(&turn);
}

static void on_timer(struct env_timer *timer)
{
    struct mirror_copy *copy = CONTAINER_OF(timer, struct mirror_copy, report_timer);

    reports_send(copy);
    env_timer_after_ms(copy->env, timer, REPORT_EVERY_MS, on_timer);
}

void mirror_copy_release(struct mirror_copy *copy)
{
    env_timer_stop(copy->env, &copy->report_timer);
    copy->runner.name[0] = 0; /* see net/proto/mirror.h */
    reports_send(copy);
}

void mirror_copy_report_start(struct mirror_copy *copy)
{
    env_timer_after_ms(copy->env, &copy->report_timer, 0, on_timer);
}

void mirror_copy_report_stop(struct mirror_copy *copy)
{
    env_timer_stop(copy->env, &copy->report_timer);
    while (copy->reports != NULL) {
        mirror_link_cancel(&copy->reports->call);
        reporting_free(copy->reports);
    }
}
