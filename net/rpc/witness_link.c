/* See witness_link.h. */
#include "net/rpc/witness_link.h"

#include "base/assert.h"
#include "net/proto/probe.h"

#define NS_PER_MS      UINT64_C(1000000)
#define TICK_MS        100u
#define EAGER_MS       5u /* at a start, which waits for the first answer */
#define EAGER_TICKS    100u
#define CALL_MS        1000u
#define CUT_TICKS      25u
#define LEADER_MS      2000u
#define UNSUPPORTED_MS 60000u /* a voter of an earlier version logs each such call */

static void on_answer(struct rpc_call *rpc)
{
    struct witness_link_call *call = CONTAINER_OF(rpc, struct witness_link_call, rpc);
    struct witness_link *link = call->link;
    struct witness_standing standing;

    call->is_asking = false;
    if (link->is_stopped)
        return;
    uint64_t now_ns = env_now_ns(link->env);
    if (rpc->status == STATUS_OK || rpc->status == STATUS_UNSUPPORTED)
        call->silent_count = 0;
    if (rpc->status == STATUS_UNSUPPORTED) {
        call->due_ns = now_ns + UNSUPPORTED_MS * NS_PER_MS;
        if (link->on_answer != NULL)
            link->on_answer(link, NULL);
    }
    if (rpc->status != STATUS_OK || witness_standing_decode(rpc->answer, &standing) != STATUS_OK)
        return;
    bool vouches = witness_vouches(&standing);
    if (vouches && standing.has_leader) /* otherwise it is asked again at the next tick */
        call->due_ns = now_ns + link->period_ms * NS_PER_MS;
    if (vouches && standing.is_leader) {
        link->led_ns = now_ns;
        link->report.leader = standing.node;
    }
    if (vouches && witness_is_before(link->report.mark, standing.applied))
        link->report.mark = standing.applied;
    if (link->on_answer != NULL)
        link->on_answer(link, &standing);
}

static void report_to(
    struct witness_link *link, struct witness_link_call *call, struct rpc_client *voter)
{
    uint8_t bytes[WITNESS_REPORT_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (!witness_link_has_leader(link))
        link->report.leader = (struct uuid){ { 0 } };
    witness_report_encode(&out, &link->report);
    ASSERT(!out.failed);
    call->link = link;
    call->is_asking = true;
    call->rpc = (struct rpc_call){ .method = WITNESS_REPORT,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(link->env) + CALL_MS * NS_PER_MS,
        .done = on_answer };
    rpc_client_call(voter, &call->rpc);
}

static void on_tick(struct env_timer *timer)
{
    struct witness_link *link = CONTAINER_OF(timer, struct witness_link, timer);
    uint64_t now_ns = env_now_ns(link->env);
    /* The watch has shown a later entry than the mark, so the mark should not wait for its turn. */
    bool is_behind = link->report.role == META_ROLE_STORAGE && link->report.mark.index != 0 &&
                     meta_client_watch_index(link->meta) > link->report.mark.index;
    bool is_eager = link->led_ns == 0 && link->eager_count < EAGER_TICKS;

    link->eager_count += is_eager;
    env_timer_after_ms(link->env, &link->timer, is_eager ? EAGER_MS : TICK_MS, on_tick);
    for (uint32_t i = 0; i < META_CLIENT_PLACES_MAX; i++) {
        struct witness_link_call *call = &link->calls[i];
        struct rpc_client *voter = meta_client_place(link->meta, i);

        if (voter == NULL)
            call->silent_count = 0;
        else if (!is_eager && (now_ns >= call->due_ns || !rpc_client_is_up(voter)))
            call->silent_count++;
        if (voter == NULL || !rpc_client_is_up(voter))
            call->due_ns = 0; /* a voter that has restarted waits for this report */
        else if (!call->is_asking && (now_ns >= call->due_ns || is_behind))
            report_to(link, call, voter);
    }
}

void witness_link_start(struct witness_link *link)
{
    env_timer_after_ms(link->env, &link->timer, EAGER_MS, on_tick);
}

void witness_link_stop(struct witness_link *link)
{
    link->is_stopped = true;
    env_timer_stop(link->env, &link->timer);
}

bool witness_link_has_leader(const struct witness_link *link)
{
    return link->led_ns != 0 && env_now_ns(link->env) - link->led_ns < LEADER_MS * NS_PER_MS;
}

void witness_link_put_cuts(const struct witness_link *link, struct writer *out)
{
    for (uint32_t i = 0; i < META_CLIENT_PLACES_MAX && !link->is_stopped; i++) {
        struct uuid voter = meta_client_place_node(link->meta, i);

        if (link->calls[i].silent_count >= CUT_TICKS && !uuid_is_zero(voter))
            probe_node_encode(out, PROBE_LINK_CUT, voter, 1);
    }
}
