/* See bill_link.h. */
#include "net/rpc/bill_link.h"

#define CALL_MS      2000u
#define AGAIN_MS     1000u /* where no leader said when */
#define AGAIN_MS_MIN 50u
#define AGAIN_MS_MAX 60000u

static void on_timer(struct env_timer *timer);
static void on_answer(struct meta_client_call *call);

static void report(struct bill_link *link, struct reader asks)
{
    struct bill_report head = { .term = link->order.term,
        .period = link->order.period,
        .life = link->life,
        .number = ++link->number,
        .has_lists = link->order.wants_lists };

    memcpy(head.node, link->node.bytes, sizeof(head.node));
    BILL_PUT(&link->report, BILL_REPORT, head);
    if (link->order.term != 0)
        link->fill(link, asks, &link->report);
    link->call = (struct meta_client_call){ .method = META_METER,
        .payload = bill_buffer_bytes(&link->report),
        .deadline_ns = env_now_ns(link->env) + CALL_MS * UINT64_C(1000000),
        .done = on_answer,
        .context = link };
    meta_client_call(link->meta, &link->call);
}

/* What is asked for goes at once, but not twice in a row: it may be something that is not here. */
static void on_answer(struct meta_client_call *call)
{
    struct bill_link *link = (struct bill_link *)call->context;
    struct reader in = { call->result };

    bill_buffer_free(&link->report);
    if (link->is_stopped)
        return;
    if (call->status != STATUS_OK || BILL_TAKE(&in, BILL_ORDER, link->order) != STATUS_OK) {
        link->order = (struct bill_order){ .again_ms = AGAIN_MS };
    } else if (!link->is_following && (link->order.wants_lists != 0 || reader_left(&in) > 0)) {
        link->is_following = true;
        report(link, in);
        return;
    }
    link->is_following = false;
    link->order.wants_lists = 0;
    env_timer_after_ms(link->env, &link->timer,
        u64_min(u64_max(link->order.again_ms, AGAIN_MS_MIN), AGAIN_MS_MAX), on_timer);
}

static void on_timer(struct env_timer *timer)
{
    struct bill_link *link = CONTAINER_OF(timer, struct bill_link, timer);

    if (*link->format >= BILL_FORMAT)
        report(link, (struct reader){ BYTES_NONE });
    else
        env_timer_after_ms(link->env, &link->timer, AGAIN_MS, on_timer);
}

void bill_link_start(struct bill_link *link)
{
    link->report.mem = link->env->mem;
    link->life = env_now_ns(link->env);
    env_timer_after_ms(link->env, &link->timer, AGAIN_MS, on_timer);
}

void bill_link_stop(struct bill_link *link)
{
    link->is_stopped = true;
    env_timer_stop(link->env, &link->timer);
}
