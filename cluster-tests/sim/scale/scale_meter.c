/* See scale_meter.h. The internal connections are not encrypted, so the meter can read the header
 * of each frame and attribute its bytes to its method. */
#include "cluster-tests/sim/scale/scale_meter.h"

#include <time.h>

#include "base/assert.h"
#include "base/env_sim/env_sim_observer.h"
#include "compute/router/forward_codec.h"
#include "meta/state/store/store.h"
#include "net/proto/witness.h"
#include "net/rpc/frame.h"
#include "net/rpc/rpc_server.h"

#define PORT_RAFT    9700
#define PORT_META    9701
#define PORT_CLIENTS 8081

/* Where one direction of a connection is in its frames. */
struct position {
    uint8_t header[FRAME_HEADER_BYTES];
    uint32_t header_bytes, left_bytes;
    enum scale_traffic traffic;
};

static_assert(sizeof(struct position) <= sizeof(((struct env_sim_tap *)0)->state), "it fits");

static enum scale_traffic traffic_of(uint16_t port, uint16_t method)
{
    if (port != PORT_META)
        return method == FORWARD_PROBE || method == RPC_SERVER_ECHO ? SCALE_PROBES : SCALE_DATA;
    if (method == META_RENEW || method == WITNESS_REPORT)
        return SCALE_HEARTBEATS;
    if (method == META_WATCH)
        return SCALE_WATCHES;
    return method == META_COMMAND ? SCALE_COMMANDS : SCALE_REPORTS;
}

/* Returns how many of the bytes belong to the current header or payload. */
static size_t count_part(
    struct scale_meter *meter, uint16_t port, struct position *at, struct bytes bytes)
{
    struct frame_header header;

    if (at->left_bytes > 0) {
        uint32_t size_bytes = (uint32_t)u64_min(at->left_bytes, bytes.size_bytes);

        at->left_bytes -= size_bytes;
        meter->traffic_bytes[at->traffic] += size_bytes;
        return size_bytes;
    }
    uint32_t size_bytes =
        (uint32_t)u64_min(FRAME_HEADER_BYTES - at->header_bytes, bytes.size_bytes);
    memcpy(at->header + at->header_bytes, bytes.base, size_bytes);
    at->header_bytes += size_bytes;
    if (at->header_bytes < FRAME_HEADER_BYTES)
        return size_bytes;
    enum status status = frame_header_decode(bytes_make(at->header, FRAME_HEADER_BYTES), &header);
    ASSERT(status == STATUS_OK);
    at->header_bytes = 0;
    at->left_bytes = header.payload_bytes;
    at->traffic = traffic_of(port, header.method);
    meter->traffic_bytes[at->traffic] += FRAME_HEADER_BYTES;
    return size_bytes;
}

static void on_write(void *context, struct env_sim_tap *tap, struct bytes bytes)
{
    struct scale_meter *meter = (struct scale_meter *)context;
    struct position at;

    if (tap->port == PORT_RAFT || tap->port == PORT_CLIENTS) {
        meter->traffic_bytes[tap->port == PORT_RAFT ? SCALE_COMMANDS : SCALE_DATA] +=
            bytes.size_bytes;
        return;
    }
    memcpy(&at, tap->state, sizeof(at));
    while (bytes.size_bytes > 0) {
        size_t size_bytes = count_part(meter, tap->port, &at, bytes);

        bytes = bytes_make(bytes.base + size_bytes, bytes.size_bytes - size_bytes);
    }
    memcpy(tap->state, &at, sizeof(at));
}

static uint64_t cpu_now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

/* Reading the CPU clock is slow, so only the voters and two nodes of each other role are timed.
 * These two are in different zones, so one of them always runs. */
static bool is_timed(const struct scale_node *node)
{
    return node->role == META_ROLE_META || node->number <= 2;
}

static void on_event(void *context, uint32_t node_index, bool is_done)
{
    struct scale_meter *meter = (struct scale_meter *)context;

    if (node_index == SCALE_CLIENTS_INDEX || !is_timed(&meter->cluster->nodes[node_index - 1]))
        return;
    if (!is_done) {
        meter->event_begun_ns = cpu_now_ns();
        return;
    }
    struct scale_work *work = &meter->work[node_index - 1];
    uint64_t spent_ns = cpu_now_ns() - meter->event_begun_ns;
    work->event_count++;
    work->cpu_ns += spent_ns;
    work->longest_cpu_ns = u64_max(work->longest_cpu_ns, spent_ns);
}

void scale_meter_init(struct scale_meter *meter, struct scale_cluster *cluster)
{
    meter->cluster = cluster;
    env_sim_observe(cluster->sim, &(struct env_sim_observer){ on_event, on_write, meter });
    scale_meter_begin(meter);
}

static struct store *store_of(const struct scale_node *voter)
{
    return voter->env == NULL ? NULL : metadata_node_store(voter->voter);
}

void scale_meter_begin(struct scale_meter *meter)
{
    memset(meter->traffic_bytes, 0, sizeof(meter->traffic_bytes));
    memset(meter->work, 0, sizeof(meter->work));
    meter->begun_ms = scale_cluster_now_ms(meter->cluster);
    for (uint32_t i = 0; i < SCALE_VOTERS; i++) {
        const struct store *store = store_of(&meter->cluster->nodes[i]);

        if (store == NULL)
            continue;
        meter->work[i].read_count = store_read_count(store);
        meter->begun_index = u64_max(meter->begun_index, store_applied_index(store));
    }
}

static struct scale_node *leader_of(struct scale_cluster *cluster)
{
    struct scale_node *leader = scale_cluster_leader(cluster);

    if (leader == NULL)
        scale_cluster_fail(cluster, SCALE_EXIT_STUCK, "no voter leads");
    return leader;
}

struct scale_phase scale_meter_end(struct scale_meter *meter)
{
    struct scale_cluster *cluster = meter->cluster;
    const struct scale_node *leader = leader_of(cluster);
    struct scale_phase phase = { .duration_ms = scale_cluster_now_ms(cluster) - meter->begun_ms,
        .command_count = store_applied_index(store_of(leader)) - meter->begun_index,
        .leader = meter->work[leader - cluster->nodes] };

    phase.leader.read_count = store_read_count(store_of(leader)) - phase.leader.read_count;
    memcpy(phase.traffic_bytes, meter->traffic_bytes, sizeof(phase.traffic_bytes));
    for (uint32_t i = SCALE_VOTERS; i < cluster->node_count; i++) {
        const struct scale_node *node = &cluster->nodes[i];

        if (is_timed(node) && node->env != NULL)
            *(node->role == META_ROLE_COMPUTE ? &phase.compute : &phase.storage) = meter->work[i];
    }
    scale_meter_begin(meter);
    return phase;
}

static bool count_row(void *context, UNUSED const struct meta_row *row, struct bytes encoded)
{
    struct scale_state *state = (struct scale_state *)context;

    state->row_count++;
    state->row_bytes += encoded.size_bytes;
    return true;
}

struct scale_state scale_meter_state(struct scale_meter *meter)
{
    struct scale_cluster *cluster = meter->cluster;
    const struct scale_node *leader = leader_of(cluster);
    struct scale_state state = { .leader_memory_bytes = leader->env->mem->used_bytes };

    for (uint32_t table = META_TABLE_CLUSTER; table <= META_TABLE_LAST; table++) {
        uint64_t a = 0, b = 0;
        bool is_done;
        enum status status = store_each(
            store_of(leader), (enum meta_table)table, &a, &b, count_row, &state, &is_done);

        ASSERT(status == STATUS_OK);
    }
    for (uint32_t i = SCALE_VOTERS; i < cluster->node_count; i++) {
        const struct scale_node *node = &cluster->nodes[i];
        uint64_t *most = node->role == META_ROLE_COMPUTE ? &state.compute_memory_bytes
                                                         : &state.storage_memory_bytes;

        if (node->env != NULL)
            *most = u64_max(*most, node->env->mem->used_bytes);
    }
    scale_meter_begin(meter);
    return state;
}
