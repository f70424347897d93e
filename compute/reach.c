/* See reach.h. */
#define uthash_malloc(size)    mem_alloc(reach->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(reach->options.env->mem, ptr)

#include "compute/reach.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"
#include "compute/router/forward_codec.h"
#include "compute/shard/log/storage_link.h"
#include "net/proto/probe.h"
#include "net/rpc/rpc_peers.h"
#include "net/rpc/rpc_server.h"

#define TICK_MS        500u
#define SILENT_TICKS   5u /* a link, or the leader, has not answered for two seconds or more */
#define STALLED_TICKS  4u
#define ISOLATED_TICKS 6u
#define TURN_LINKS     16u /* about this many working links are probed in a tick */
#define ALARM_TICKS    6u
#define DEADLINE_MS    2500u /* long enough for the rpc client to give a silent connection up */
#define PROBE_BYTES    2048u
/* While something is wrong: a path may also drop only jumbo frames. */
#define PROBE_JUMBO_BYTES 16384u
#define SHARD_BYTES       (2 * sizeof(uint64_t))

struct link {
    struct reach *reach; /* borrowed */
    struct uuid node;
    uint64_t incarnation;
    struct rpc_call call;
    bool is_asking;
    uint32_t silent_count; /* ticks with a probe since its last answer */
    uint32_t rested_count; /* ticks since its last probe */
    bool is_told;          /* that it is cut was logged */
    bool is_owner;         /* of a shard; known only while this node hears no leader */
    /* A compute node's last answer: */
    bool hears_leader, refuses_clients;
    uint32_t working_count;
    UT_hash_handle hh;
};

struct reach {
    struct reach_options options;
    struct rpc_peers *peers;
    struct link *links;
    struct env_timer timer;
    struct meta_links report;
    uint32_t cut_count;        /* links */
    uint32_t leaderless_count; /* ticks since the leader's last answer */
    uint32_t isolated_count;   /* ticks in a row at which this node looked isolated */
    uint32_t alarm_count;      /* all links are probed for this many more ticks */
    bool is_isolated, refuses_clients, is_stopped;
};

static bool link_is_cut(const struct link *link)
{
    return link->silent_count >= SILENT_TICKS;
}

static bool hears_leader(const struct reach *reach)
{
    return reach->leaderless_count < SILENT_TICKS;
}

static struct link *link_find(const struct reach *reach, struct uuid node)
{
    struct link *link;

    HASH_FIND(hh, reach->links, &node, sizeof(node), link);
    return link;
}

/* ---- probes ---------------------------------------------------------------------------------- */

static void answer_add_shard(struct shard_id id, uint64_t epoch, void *context)
{
    writer_u64_le((struct writer *)context, id.value);
    writer_u64_le((struct writer *)context, epoch);
}

static void on_probe(struct rpc_request *request, void *context)
{
    struct reach *reach = (struct reach *)context;
    const struct reach_options *options = &reach->options;
    struct reader in = { request->payload };
    uint8_t wants_shards;

    if (reader_u8(&in, &wants_shards) != STATUS_OK || reader_left(&in) > PROBE_JUMBO_BYTES) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    uint32_t count = wants_shards != 0 ? ownership_each_working(options->ownership, NULL, NULL) : 0;
    size_t size_bytes = 2 + sizeof(count) + count * SHARD_BYTES + reader_left(&in);
    uint8_t *bytes = (uint8_t *)mem_alloc(options->env->mem, size_bytes);
    struct writer out = writer_make(bytes, size_bytes);
    writer_u8(&out, hears_leader(reach));
    writer_u32_le(&out, count);
    if (count > 0)
        (void)ownership_each_working(options->ownership, answer_add_shard, &out);
    writer_u8(&out, reach->refuses_clients);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, bytes_make(bytes, size_bytes));
    mem_free(options->env->mem, bytes);
}

void reach_serve(struct reach *reach, struct rpc_server *server)
{
    rpc_server_handle(server, FORWARD_PROBE, 1u << TLS_ROLE_COMPUTE, on_probe, reach);
}

static MUST_USE enum status link_read_answer(struct link *link, struct bytes answer)
{
    const struct reach_options *options = &link->reach->options;
    const struct owner_id owner = { link->node, link->incarnation };
    struct reader in = { answer };
    uint8_t has_leader, refuses_clients = 0;
    uint32_t count;

    TRY(reader_u8(&in, &has_leader));
    TRY(reader_u32_le(&in, &count));
    link->hears_leader = has_leader != 0;
    link->working_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct shard_id id;
        uint64_t epoch;

        TRY(reader_u64_le(&in, &id.value));
        TRY(reader_u64_le(&in, &epoch));
        if (!BUG(options->env, stale_owner_kept))
            link->working_count += cluster_view_adopt(options->view, id, epoch, owner);
    }
    if (reader_left(&in) > 0) /* version 0.12.0 has only padding here, which is zero */
        TRY(reader_u8(&in, &refuses_clients));
    link->refuses_clients = refuses_clients != 0;
    return STATUS_OK;
}

static void link_on_answer(struct rpc_call *call)
{
    struct link *link = CONTAINER_OF(call, struct link, call);
    enum status status = call->status;

    link->is_asking = false;
    if (status == STATUS_OK && call->method == FORWARD_PROBE)
        status = link_read_answer(link, call->answer);
    /* A node that is busy, or was replaced by an earlier version, has been reached too. */
    if (status == STATUS_OK || status == STATUS_OVERLOAD || status == STATUS_UNSUPPORTED)
        link->silent_count = 0;
}

static void link_ask(struct link *link, const struct view_node *row)
{
    struct reach *reach = link->reach;
    uint8_t payload[PROBE_JUMBO_BYTES];
    size_t size_bytes =
        reach->report.is_stalled || link_is_cut(link) ? PROBE_JUMBO_BYTES : PROBE_BYTES;

    if (link->is_asking)
        return;
    if (BUG(reach->options.env, probes_are_small))
        size_bytes = 1;
    memset(payload, 0, size_bytes);
    payload[0] = !hears_leader(reach);
    link->is_asking = true;
    link->call = (struct rpc_call){
        .method = row->role == META_ROLE_COMPUTE ? FORWARD_PROBE : RPC_SERVER_ECHO,
        .payload = bytes_make(payload, size_bytes),
        .deadline_ns = env_now_ns(reach->options.env) + DEADLINE_MS * UINT64_C(1000000),
        .done = link_on_answer,
    };
    rpc_peers_call(reach->peers, link->node, &link->call);
}

/* ---- links ----------------------------------------------------------------------------------- */

/* Earlier versions answer no probes, and count as reachable. */
static bool can_probe(const struct reach *reach, const struct view_node *row)
{
    return row != NULL && row->role != META_ROLE_META && row->state != META_NODE_REMOVED &&
           row->format >= FORMAT_PARTITIONS && !uuid_equal(row->uuid, reach->options.self->uuid);
}

/* Compute nodes come and go, and the rows of those that went stay. */
static bool is_member(const struct view_node *row)
{
    return row->role == META_ROLE_STORAGE || row->state == META_NODE_ACTIVE ||
           row->state == META_NODE_DRAINING;
}

/* A new link is believed to work until it has been silent, unless its node is known to be lost.
 * NULL: the row has no address. */
static struct link *link_follow(struct reach *reach, const struct view_node *row)
{
    struct link *link = link_find(reach, row->uuid);
    struct env_address address;

    if (text_parse_address(bytes_from_text(row->rpc), address.host, sizeof(address.host),
            &address.port) != STATUS_OK)
        return link;
    if (link == NULL) {
        link = (struct link *)mem_alloc(reach->options.env->mem, sizeof(*link));
        link->reach = reach;
        link->node = row->uuid;
        HASH_ADD(hh, reach->links, node, sizeof(link->node), link);
    }
    if (link->incarnation != row->incarnation) {
        link->silent_count = row->state == META_NODE_LOST ? SILENT_TICKS : 0;
        link->refuses_clients = false;
    }
    link->incarnation = row->incarnation;
    rpc_peers_node(reach->peers, row->uuid, &address);
    return link;
}

static void link_drop(struct reach *reach, struct link *link)
{
    if (link->is_asking)
        rpc_peers_cancel(reach->peers, &link->call);
    rpc_peers_forget(reach->peers, link->node);
    HASH_DELETE(hh, reach->links, link);
    mem_free(reach->options.env->mem, link);
}

/* The connection to a silent storage node may look alive, so a read there would wait for seconds.
 * A lost node whose connection has ended needs no warning, because reads there fail at once. */
static void warn_readers(struct reach *reach, const struct view_node *row)
{
    if (row->state != META_NODE_LOST || rpc_peers_is_up(reach->options.link->peers, row->uuid))
        storage_link_note_silent(reach->options.link, row->uuid);
}

void reach_on_node(struct reach *reach, const struct view_node *row)
{
    if (reach->is_stopped || !can_probe(reach, row) || !is_member(row))
        return;
    (void)link_follow(reach, row);
    /* The shards of a lost zone follow this row at once, and the probes may not have failed yet. */
    if (row->role == META_ROLE_STORAGE && row->state == META_NODE_LOST)
        warn_readers(reach, row);
}

/* The death of a node is told by the leader. */
static void link_tell(struct link *link, const struct view_node *row)
{
    bool is_cut = link_is_cut(link);

    if (is_cut == link->is_told || (is_cut && row->state == META_NODE_LOST))
        return;
    link->is_told = is_cut;
    LOG_EVENT(link->reach->options.env, is_cut ? LOG_WARN : LOG_INFO,
        is_cut ? "link.cut" : "link.restored", "peer=%s address=%s", row->name, row->rpc);
}

/* The lowest ids are kept, so that all nodes on one side of a cut name the same ones. */
static void report_cut_peer(struct meta_links *report, uint32_t id)
{
    uint32_t at = (uint32_t)u64_min(report->peer_cut_count++, META_LINKS_PEERS_MAX);

    for (; at > 0 && report->cut_peer_ids[at - 1] > id; at--) {
        if (at < META_LINKS_PEERS_MAX)
            report->cut_peer_ids[at] = report->cut_peer_ids[at - 1];
    }
    if (at < META_LINKS_PEERS_MAX)
        report->cut_peer_ids[at] = id;
}

/* A link that works waits for its turn. The turn follows from the cluster's time and the other
 * node's id, so all nodes probe one node in the same tick and notice its failure together. */
static bool link_is_due(const struct link *link, const struct view_node *row)
{
    const struct reach *reach = link->reach;
    uint32_t round_ticks = u32_max((HASH_COUNT(reach->links) + TURN_LINKS - 1) / TURN_LINKS, 1);
    uint64_t tick = cluster_view_time_ms(reach->options.view) / TICK_MS;

    if (reach->alarm_count > 0 || reach->report.is_stalled || !hears_leader(reach) ||
        BUG(reach->options.env, all_links_probed))
        return true;
    if (link->silent_count > 0 || link->refuses_clients || row->state == META_NODE_LOST)
        return true;
    return (tick + row->id) % round_ticks == 0 || link->rested_count + 1 >= round_ticks;
}

static void link_tick(struct link *link, const struct view_node *row)
{
    bool is_due = link_is_due(link, row);

    /* A probe has had no answer for a whole tick. The same fault may have cut other links. */
    if (link->silent_count == 1 && row->state != META_NODE_LOST)
        link->reach->alarm_count = ALARM_TICKS;
    link->rested_count = is_due ? 0 : link->rested_count + 1;
    link->silent_count += is_due && !link_is_cut(link);
    link_tell(link, row);
    if (is_due)
        link_ask(link, row);
}

static void look_at_links(struct reach *reach)
{
    struct meta_links report = { .is_known = true };
    struct link *link, *next;

    reach->cut_count = 0;
    reach->alarm_count -= reach->alarm_count > 0;
    HASH_ITER(hh, reach->links, link, next)
    {
        const struct view_node *row = cluster_view_node(reach->options.view, link->node);

        if (!can_probe(reach, row) || !(is_member(row) || link->is_owner)) {
            link_drop(reach, link);
            continue;
        }
        link->is_owner = false;
        link_tick(link, row);
        reach->cut_count += link_is_cut(link);
        if (row->role == META_ROLE_STORAGE) {
            if (link_is_cut(link))
                warn_readers(reach, row);
            report.storage_count++;
            report.storage_cut_count = (uint16_t)(report.storage_cut_count + link_is_cut(link));
        } else if (link_is_cut(link)) {
            report_cut_peer(&report, row->id);
        }
    }
    reach->report = report;
}

/* ---- isolation ------------------------------------------------------------------------------- */

struct census {
    struct reach *reach;
    uint32_t awake_count;
    uint32_t working_count;
};

/* An owner that the leader called lost may still serve: see can_ask() in router.c. */
static void census_visit(const struct view_shard *shard, void *context)
{
    struct census *census = (struct census *)context;
    struct reach *reach = census->reach;
    const struct view_node *owner = cluster_view_node(reach->options.view, shard->row.owner.node);

    census->awake_count += !shard->row.is_asleep;
    if (!can_probe(reach, owner)) {
        census->working_count += forward_is_up(reach->options.forwarder, shard->row.owner.node);
        return;
    }
    struct link *link = is_member(owner) ? NULL : link_follow(reach, owner);
    if (link != NULL)
        link->is_owner = true;
}

static void set_isolation(struct reach *reach, bool is_isolated, bool others_may_serve)
{
    const struct reach_options *options = &reach->options;
    bool refuses_clients = is_isolated && others_may_serve && !BUG(options->env, clients_are_held);

    if (is_isolated != reach->is_isolated)
        LOG_EVENT(options->env, is_isolated ? LOG_WARN : LOG_INFO,
            is_isolated ? "node.isolated" : "node.reconnected",
            "hears_leader=%d unreachable_storage=%u unreachable_compute=%u", hears_leader(reach),
            reach->report.storage_cut_count, reach->report.peer_cut_count);
    if (refuses_clients && !reach->refuses_clients)
        options->on_refusing(options->context);
    reach->is_isolated = is_isolated;
    reach->refuses_clients = refuses_clients;
    options->metrics->is_isolated = is_isolated;
}

static void judge_without_leader(struct reach *reach, struct census *census)
{
    const struct link *link;
    bool has_leader = false;

    census->working_count += ownership_each_working(reach->options.ownership, NULL, NULL);
    for (link = reach->links; link != NULL; link = (const struct link *)link->hh.next) {
        if (link_is_cut(link))
            continue;
        census->working_count += link->working_count;
        has_leader |= link->hears_leader;
    }
    bool lacks_shards = census->working_count < census->awake_count ||
                        reach->options.awaits_leader(reach->options.context);
    bool looks_isolated =
        (reach->cut_count > 0 && census->working_count == 0) || (has_leader && lacks_shards);
    reach->isolated_count = looks_isolated ? reach->isolated_count + 1 : 0;
    set_isolation(reach,
        reach->isolated_count >= ISOLATED_TICKS || (looks_isolated && reach->is_isolated),
        has_leader || reach->report.peer_cut_count > 0);
}

void reach_on_renewed(struct reach *reach, const struct meta_renew_result *result)
{
    reach->leaderless_count = reach->isolated_count = 0;
    if (!reach->is_stopped)
        set_isolation(reach, result->is_excluded, true);
}

static void on_tick(struct env_timer *timer)
{
    struct reach *reach = CONTAINER_OF(timer, struct reach, timer);
    const struct reach_options *options = &reach->options;
    struct census census = { .reach = reach };

    env_timer_after_ms(options->env, timer, TICK_MS, on_tick);
    reach->leaderless_count += hears_leader(reach);
    bool is_alone = options->self->is_registered && !hears_leader(reach);
    if (is_alone)
        cluster_view_shards(options->view, census_visit, &census);
    look_at_links(reach);
    options->metrics->shard_stalled_count =
        ownership_look_for_stalls(options->ownership, STALLED_TICKS);
    reach->report.is_stalled =
        options->metrics->shard_stalled_count > 0 && !BUG(options->env, stalled_owner_stays);
    options->metrics->storage_cut_count = reach->report.storage_cut_count;
    options->metrics->peer_cut_count = reach->report.peer_cut_count;
    if (is_alone)
        judge_without_leader(reach, &census);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct reach *reach_create(const struct reach_options *options)
{
    struct reach *reach = (struct reach *)mem_alloc(options->env->mem, sizeof(*reach));
    /* Of two roles: each certificate still has to be that of the node. */
    const struct rpc_peers_options peers = { .env = options->env,
        .tls = options->tls,
        .role = TLS_ROLE_NONE,
        .cluster = options->self->cluster };

    reach->options = *options;
    reach->peers = rpc_peers_create(&peers);
    reach->leaderless_count = SILENT_TICKS;
    env_timer_after_ms(options->env, &reach->timer, TICK_MS, on_tick);
    return reach;
}

void reach_stop(struct reach *reach)
{
    reach->is_stopped = true;
    env_timer_stop(reach->options.env, &reach->timer);
    while (reach->links != NULL)
        link_drop(reach, reach->links);
}

void reach_close(struct reach *reach, void (*closed)(void *context), void *context)
{
    ASSERT(reach->is_stopped);
    rpc_peers_close(reach->peers, closed, context);
    reach->peers = NULL;
}

void reach_destroy(struct reach *reach)
{
    ASSERT(reach->peers == NULL);
    mem_free(reach->options.env->mem, reach);
}

const struct meta_links *reach_links(const struct reach *reach)
{
    return &reach->report;
}

bool reach_is_cut(const struct reach *reach, struct uuid node)
{
    const struct link *link = reach->cut_count == 0 ? NULL : link_find(reach, node);

    return link != NULL && link_is_cut(link);
}

bool reach_is_refusing(const struct reach *reach, struct uuid node)
{
    const struct link *link = link_find(reach, node);

    return link != NULL && link->refuses_clients;
}

void reach_put_cuts(const struct reach *reach, struct writer *out)
{
    for (const struct link *link = reach->links; link != NULL;
        link = (const struct link *)link->hh.next) {
        if (link_is_cut(link))
            probe_node_encode(out, PROBE_LINK_CUT, link->node, 1);
    }
}

bool reach_is_isolated(const struct reach *reach)
{
    return reach->is_isolated;
}

bool reach_refuses_clients(const struct reach *reach)
{
    return reach->refuses_clients;
}
