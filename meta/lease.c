/* See lease.h. */
#include "meta/lease.h"

#include "base/assert.h"
#include "base/checksum.h"

#define LEASE_CLOCKS_MIN 3
#define CLOCK_MS_MAX     (UINT64_MAX / 8) /* no sum of such overflows */

void lease_init(struct lease *lease, struct mem *mem)
{
    *lease = (struct lease){ .mem = mem };
}

void lease_deinit(struct lease *lease)
{
    mem_free(lease->mem, lease->nodes);
    lease->nodes = NULL;
    lease->count = 0;
    memset(lease->slots, 0, sizeof(lease->slots));
}

/* Returns the node's slot, or the empty slot that it would get. */
static uint32_t slot_of(const struct lease *lease, struct uuid uuid)
{
    uint32_t slot = (uint32_t)checksum_xxh3(bytes_make(&uuid, sizeof(uuid))) % LEASE_SLOTS;

    while (lease->slots[slot] != 0 && !uuid_equal(lease->nodes[lease->slots[slot] - 1].uuid, uuid))
        slot = (slot + 1) % LEASE_SLOTS;
    return slot;
}

/* Nodes are added and removed rarely, and looked up with every heartbeat. */
static void fill_slots(struct lease *lease)
{
    memset(lease->slots, 0, sizeof(lease->slots));
    for (uint32_t i = 0; i < lease->count; i++)
        lease->slots[slot_of(lease, lease->nodes[i].uuid)] = (uint16_t)(i + 1);
}

struct lease_node *lease_find(const struct lease *lease, struct uuid uuid)
{
    uint16_t number = lease->slots[slot_of(lease, uuid)];

    return number == 0 ? NULL : &lease->nodes[number - 1];
}

void lease_forget(struct lease *lease, struct uuid uuid)
{
    struct lease_node *node = lease_find(lease, uuid);

    if (node == NULL)
        return;
    lease->count--;
    memmove(node, node + 1, (size_t)(&lease->nodes[lease->count] - node) * sizeof(*node));
    fill_slots(lease);
}

/* Compute nodes come and go, each with an id of its own, and one that is lost holds nothing. */
static bool forget_one(struct lease *lease)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->state != META_NODE_REMOVED &&
            (node->role != META_ROLE_COMPUTE || node->state != META_NODE_LOST))
            continue;
        lease_forget(lease, node->uuid);
        return true;
    }
    return false;
}

/* Nodes come in the order of their ids: counted up, never reused; a snapshot's too. */
static struct lease_node *add(struct lease *lease, const struct meta_node *row)
{
    if (lease->count == LEASE_NODES_MAX && !forget_one(lease))
        return NULL;
    uint32_t at = lease->count;
    if (lease->count == lease->capacity) {
        lease->capacity = lease->capacity == 0 ? 16 : lease->capacity * 2;
        lease->nodes = (struct lease_node *)mem_realloc(
            lease->mem, lease->nodes, lease->capacity * sizeof(struct lease_node));
    }
    while (at > 0 && lease->nodes[at - 1].id > row->id)
        at--;
    memmove(
        &lease->nodes[at + 1], &lease->nodes[at], (lease->count - at) * sizeof(struct lease_node));
    lease->nodes[at] = (struct lease_node){ .uuid = row->uuid, .id = row->id };
    lease->count++;
    fill_slots(lease);
    return &lease->nodes[at];
}

void lease_set(struct lease *lease, const struct meta_node *row, uint64_t now_ns)
{
    struct lease_node *node = lease_find(lease, row->uuid);

    if (node == NULL)
        node = add(lease, row);
    if (node == NULL)
        return; /* beyond the limit: never found silent, never an owner */
    if (node->incarnation != row->incarnation) {
        node->watch_index = 0;
        node->is_draining = false;
        node->format = row->format;
        node->journal = 0; /* a restored one is shorter */
        node->links = (struct meta_links){ 0 };
        node->avoided_ns = 0;
    }
    if (node->incarnation != row->incarnation || node->state != row->state) {
        node->renewed_ns = now_ns;
        node->suspected_ns = 0;
        node->is_reported = false;
        node->is_turning = false;
        node->has_clock = false; /* what it told before may have waited for as long */
        node->has_time = false;
    }
    node->journal_row = row->journal;
    node->role = row->role;
    node->is_cordoned = row->mark != META_MARK_NONE;
    /* The name of one that was replaced is its successor's: it is not barred. */
    node->ordinal = uuid_is_zero(row->replaced_by) ? pool_ordinal(row->name) : 0;
    node->surplus = row->surplus;
    node->dedicated_to = row->dedicated_to;
    node->state = row->state;
    node->incarnation = row->incarnation;
}

void lease_restart(struct lease *lease, uint64_t now_ns)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        lease->nodes[i].renewed_ns = now_ns;
        lease->nodes[i].suspected_ns = 0;
        lease->nodes[i].is_reported = false;
        lease->nodes[i].is_turning = false;
        /* It may have told another leader: its row says what. */
        lease->nodes[i].is_draining = lease->nodes[i].state == META_NODE_DRAINING &&
                                      lease->nodes[i].surplus != META_SURPLUS_FORWARDS;
        lease->nodes[i].drained_ns = now_ns;
        lease->nodes[i].worse_ns = lease->nodes[i].cut_ns = 0;
        lease->nodes[i].journal_told = 0;  /* it may not have been written */
        lease->nodes[i].has_clock = false; /* of another time */
        lease->nodes[i].has_time = false;
    }
}

void lease_stood_still(struct lease *lease, uint64_t now_ns)
{
    lease_restart(lease, now_ns);
    lease->clocks_from_ns = now_ns + LEASE_STALE_NS;
}

bool lease_renew(struct lease *lease, const struct meta_renew *renew, uint64_t now_ns)
{
    struct lease_node *node = lease_find(lease, renew->node.node);

    if (node == NULL || node->incarnation != renew->node.incarnation ||
        node->state == META_NODE_LOST || node->state == META_NODE_REMOVED)
        return false;
    ASSERT(now_ns >= node->renewed_ns);
    node->renewed_ns = now_ns;
    node->suspected_ns = 0;
    node->watch_index = u64_max(node->watch_index, renew->watch_index);
    node->is_draining = renew->state == META_NODE_DRAINING;
    node->format = u32_max(renew->format, FORMAT_FIRST);
    node->journal = renew->journal;
    node->cpu_in_thousand = (uint32_t)u64_min(renew->cpu_in_thousand, 1000);
    node->uses = renew->uses;
    if (node->is_draining)
        node->drained_ns = now_ns;
    node->is_reported = false;
    if (now_ns < lease->clocks_from_ns)
        return true;
    if (!node->has_clock)
        node->first_ns = now_ns;
    node->is_fresh = now_ns >= node->first_ns + LEASE_STALE_NS;
    node->has_time = renew->time_ms != 0 && renew->time_ms <= CLOCK_MS_MAX;
    if (node->has_time)
        node->time_base_ms = (int64_t)renew->time_ms - (int64_t)(now_ns / 1000000u);
    if (renew->wall_ms == 0 || renew->wall_ms > CLOCK_MS_MAX)
        return true;
    /* What comes late makes a clock look slow, never fast: of the last seconds the fastest counts.
     */
    int64_t base_ms = (int64_t)renew->wall_ms - (int64_t)(now_ns / 1000000u);
    if (!node->has_clock || base_ms >= node->clock_base_ms ||
        now_ns >= node->clock_ns + LEASE_CLOCK_NS) {
        node->clock_base_ms = base_ms;
        node->clock_ns = now_ns;
    }
    node->has_clock = true;
    return true;
}

void lease_hear(struct lease *lease, const struct meta_renew *renew, uint64_t now_ns)
{
    struct lease_node *node = lease_find(lease, renew->node.node);

    if (node == NULL)
        return;
    node->heard_ns = now_ns;
    node->links = renew->links;
}

uint32_t lease_voter_count(const struct lease *lease)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++)
        count +=
            lease->nodes[i].role == META_ROLE_META && lease->nodes[i].state != META_NODE_REMOVED;
    return count;
}

/* A metadata node that is alone is the one that looks. */
static bool is_watched_for(const struct lease *lease, const struct lease_node *node)
{
    return (node->role != META_ROLE_META || lease_voter_count(lease) > 1) &&
           (node->state == META_NODE_JOINING || node->state == META_NODE_ACTIVE ||
               node->state == META_NODE_DRAINING);
}

void lease_suspect(struct lease *lease, struct uuid uuid, uint64_t now_ns)
{
    struct lease_node *node = lease_find(lease, uuid);

    if (node == NULL)
        return;
    node->heard_ns = 0;
    if (node->suspected_ns == 0)
        node->suspected_ns = now_ns;
}

static uint64_t silent_at_ns(const struct lease_node *node, uint64_t silence_ns)
{
    uint64_t at_ns = node->renewed_ns + silence_ns;

    return node->suspected_ns == 0 ? at_ns : u64_min(at_ns, node->suspected_ns + LEASE_SUSPECT_NS);
}

uint64_t lease_silent_at_ns(const struct lease *lease, uint64_t silence_ns)
{
    uint64_t at_ns = UINT64_MAX;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (is_watched_for(lease, node) && !node->is_reported)
            at_ns = u64_min(at_ns, silent_at_ns(node, silence_ns));
    }
    return at_ns;
}

struct lease_node *lease_next_silent(struct lease *lease, uint64_t now_ns, uint64_t silence_ns)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        struct lease_node *node = &lease->nodes[i];

        if (is_watched_for(lease, node) && !node->is_reported &&
            now_ns >= silent_at_ns(node, silence_ns)) {
            node->is_reported = true;
            return node;
        }
    }
    return NULL;
}

void lease_note_again(struct lease *lease, struct uuid uuid, uint64_t incarnation)
{
    struct lease_node *node = lease_find(lease, uuid);

    if (node != NULL && node->incarnation == incarnation)
        node->journal_told = 0;
}

void lease_tell_again(struct lease *lease, struct uuid uuid, uint64_t incarnation)
{
    struct lease_node *node = lease_find(lease, uuid);

    if (node != NULL && node->incarnation == incarnation)
        node->is_reported = node->is_turning = false;
}

struct lease_node *lease_next_turned(struct lease *lease, uint64_t now_ns)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        struct lease_node *node = &lease->nodes[i];
        bool is_back = node->state == META_NODE_DRAINING && !node->is_draining &&
                       now_ns >= node->drained_ns + LEASE_DRAIN_NS;

        if (node->role != META_ROLE_STORAGE || node->is_turning || node->is_reported)
            continue;
        if (is_back || (node->state == META_NODE_ACTIVE && node->is_draining)) {
            node->is_turning = true;
            return node;
        }
    }
    return NULL;
}

struct lease_node *lease_next_grown(struct lease *lease, uint64_t now_ns)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        struct lease_node *node = &lease->nodes[i];
        /* Its last word counts: what comes back may be a copy from a moment before. */
        bool is_gone =
            node->suspected_ns != 0 || node->is_reported || node->state == META_NODE_LOST;
        bool is_due = now_ns >= node->journal_ns + LEASE_JOURNAL_NS ||
                      (is_gone && node->journal > node->journal_told);

        if (node->role != META_ROLE_STORAGE || node->journal <= node->journal_row || !is_due ||
            node->state == META_NODE_REMOVED)
            continue;
        node->journal_told = node->journal;
        node->journal_ns = now_ns;
        return node;
    }
    return NULL;
}

static bool is_serving(const struct lease_node *node)
{
    bool is_full = node->role == META_ROLE_STORAGE && node->state == META_NODE_DRAINING;

    return node->role != META_ROLE_META && (node->state == META_NODE_ACTIVE || is_full);
}

static bool is_voter(const struct lease_node *node)
{
    return node->role == META_ROLE_META && node->state == META_NODE_ACTIVE;
}

static uint32_t serving_count(const struct lease *lease)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++)
        count += is_serving(&lease->nodes[i]);
    return count;
}

uint32_t lease_other_count(const struct lease *lease)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++)
        count +=
            lease->nodes[i].role != META_ROLE_META && lease->nodes[i].state != META_NODE_REMOVED;
    return count;
}

static void add_sorted(int64_t *list, uint32_t count, int64_t value)
{
    uint32_t at = count;

    for (; at > 0 && list[at - 1] > value; at--)
        list[at] = list[at - 1];
    list[at] = value;
}

/* The leader's row has no clock here: `own_base_ms` is that. */
static uint32_t sort_clocks(const struct lease *lease, int64_t own_base_ms, uint64_t now_ns,
    uint64_t silence_ns, int64_t *clocks)
{
    uint32_t count = 0;

    add_sorted(clocks, count++, own_base_ms);
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];
        bool is_there = is_serving(node) || is_voter(node);

        if (is_there && node->has_clock && now_ns < node->renewed_ns + silence_ns)
            add_sorted(clocks, count++, node->clock_base_ms);
    }
    return count;
}

bool lease_clock(const struct lease *lease, int64_t own_base_ms, uint64_t now_ns,
    uint64_t silence_ns, int64_t *out_base_ms)
{
    int64_t clocks[LEASE_NODES_MAX + 1];
    uint32_t count = sort_clocks(lease, own_base_ms, now_ns, silence_ns, clocks);

    if (count < LEASE_CLOCKS_MIN || 2 * (count - 1) < serving_count(lease))
        return false;
    *out_base_ms = clocks[(count - 1) / 2]; /* of two in the middle the earlier */
    return true;
}

static uint64_t distance(int64_t a, int64_t b)
{
    return a < b ? (uint64_t)(b - a) : (uint64_t)(a - b);
}

bool lease_clocks_agree(const struct lease *lease, int64_t own_base_ms, uint64_t now_ns,
    uint64_t silence_ns, int64_t *out_base_ms, uint32_t *out_count)
{
    int64_t clocks[LEASE_NODES_MAX + 1];
    uint32_t count = sort_clocks(lease, own_base_ms, now_ns, silence_ns, clocks);
    uint32_t first = 0, most = 0, all = 0;
    int64_t median_ms = clocks[(count - 1) / 2];

    for (uint32_t last = 0; last < count; last++) {
        while (clocks[last] - clocks[first] > LEASE_AGREE_MS)
            first++;
        uint32_t size = last - first + 1;
        int64_t base_ms = clocks[first + (size - 1) / 2];
        if (size > most ||
            (size == most && distance(base_ms, median_ms) < distance(*out_base_ms, median_ms)))
            *out_base_ms = base_ms;
        most = u32_max(most, size);
    }
    for (uint32_t i = 0; i < lease->count; i++)
        all +=
            lease->nodes[i].state != META_NODE_LOST && lease->nodes[i].state != META_NODE_REMOVED;
    *out_count = most;
    return 2 * most > all;
}

uint32_t lease_time(
    const struct lease *lease, int64_t own_base_ms, int64_t *out_base_ms, bool *all_spoke)
{
    int64_t times[LEASE_NODES_MAX], fastest_ms = own_base_ms;
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++) {
        if (lease->nodes[i].has_clock && lease->nodes[i].clock_base_ms > fastest_ms)
            fastest_ms = lease->nodes[i].clock_base_ms;
    }

    *all_spoke = true;
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];
        bool is_late = node->has_clock && !node->is_fresh &&
                       (node->clock_base_ms < fastest_ms - LEASE_AGREE_MS ||
                           node->clock_base_ms > own_base_ms + LEASE_AGREE_MS);

        if (is_serving(node) && !node->is_reported &&
            (!node->has_clock || (node->has_time && is_late)))
            *all_spoke = false;
        if (node->has_time && !is_late)
            add_sorted(times, count++, node->time_base_ms);
    }
    for (uint32_t i = count / 2; i < count && times[i] <= times[count / 2] + LEASE_LATE_MS; i++)
        *out_base_ms = times[i];
    return count;
}

static bool is_apart(const struct lease_node *node, int64_t base_ms)
{
    int64_t low = base_ms - LEASE_APART_MS, high = base_ms + LEASE_APART_MS;

    return node->clock_base_ms < low || node->clock_base_ms > high;
}

struct lease_node *lease_next_apart(struct lease *lease, int64_t base_ms)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        struct lease_node *node = &lease->nodes[i];

        if (!node->has_clock || is_apart(node, base_ms) == node->is_apart)
            continue;
        node->is_apart = !node->is_apart;
        return node;
    }
    return NULL;
}

uint64_t lease_watched_index(const struct lease *lease)
{
    uint64_t index = UINT64_MAX;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->role == META_ROLE_COMPUTE && node->state == META_NODE_ACTIVE)
            index = u64_min(index, node->watch_index);
    }
    return index;
}

uint32_t lease_format(const struct lease *lease, uint32_t own)
{
    bool is_alone =
        lease_voter_count(lease) <= 1; /* then it is the one that asks, and renews nothing */
    bool has_compute = false, has_lost_compute = false;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];
        bool is_lost = node->state == META_NODE_LOST || node->is_reported;

        if (node->state == META_NODE_REMOVED || (node->role == META_ROLE_META && is_alone))
            continue;
        if (node->role == META_ROLE_COMPUTE && is_lost) {
            has_lost_compute = true;
            continue;
        }
        if (is_lost || node->format <= FORMAT_FIRST)
            return FORMAT_FIRST;
        has_compute |= node->role == META_ROLE_COMPUTE;
        own = node->format < own ? node->format : own;
    }
    return has_lost_compute && !has_compute ? FORMAT_FIRST : own;
}
