/* See survivor.h. */
#include "meta/voters/survivor.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "net/proto/probe.h"
#include "net/proto/voters.h"

#define NS_PER_MS UINT64_C(1000000)
/* This is longer than a storage node remembers a leader, and than a voter's answer counts. */
#define LEADERLESS_TICKS 25u
#define RETURN_SHOWN_MS  3600000u
#define COUNTER_BYTES    32u
#define SURVIVOR_COUNTER BYTES_LITERAL("survivor")

uint64_t survivor_index(struct store *store)
{
    uint64_t index;

    return store_count_get(store, SURVIVOR_COUNTER, &index) == STATUS_OK ? index : 0;
}

static struct bytes shut_out_counter(const struct meta_node *node, char name[COUNTER_BYTES])
{
    bool fits = text_format(name, COUNTER_BYTES, "shut_out.%u", node->id);

    ASSERT(fits);
    return bytes_from_text(name);
}

/* ---- guards ---------------------------------------------------------------------------------- */

struct attendance {
    uint32_t voter_count, present_count;    /* the second includes this node if it votes */
    const struct witness_standing *fresher; /* of the member with the latest log; NULL: this node */
};

static struct attendance attendance_take(const struct survivor *survivor)
{
    const struct raft_voters *members = raft_node_members(survivor->raft);
    uint64_t own_id = raft_node_status(survivor->raft).id;
    struct witness_mark latest = survivor->witnesses->standing.last;
    struct attendance attendance = { .voter_count = raft_voters_voting_count(members) };

    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_voter *member = &members->list[i];
        const struct witness_standing *told = roll_call_answer(survivor->roll_call, member->id);

        attendance.present_count += !member->is_standby && (told != NULL || member->id == own_id);
        if (told != NULL && witness_is_before(latest, told->last)) {
            latest = told->last;
            attendance.fresher = told;
        }
    }
    ASSERT(attendance.present_count <= attendance.voter_count);
    return attendance;
}

static enum status refuse(enum status status, char *why, const char *sentence)
{
    (void)text_copy(why, META_TEXT_BYTES_MAX, bytes_from_text(sentence));
    return status;
}

static enum status refuse_behind(const struct survivor *survivor, struct uuid fresher, char *why)
{
    struct meta_row row;

    if (store_node(survivor->store, store_scratch(survivor->store), fresher, &row) != STATUS_OK)
        row.node.name = BYTES_LITERAL("another metadata node");
    (void)text_format(why, META_TEXT_BYTES_MAX,
        "%.*s answers and has a later log than this node. Continue with that node, or pass --force"
        " to give up the changes that only it has",
        FSM_NAME(row.node.name));
    return STATUS_CONFLICT;
}

enum status survivor_check(struct survivor *survivor, bool is_forced, char why[META_TEXT_BYTES_MAX])
{
    if (!lifecycle_is(survivor->life, NODE_SERVING))
        return refuse(STATUS_OVERLOAD, why, "the node is starting or stopping");
    const struct attendance attendance = attendance_take(survivor);
    if (2 * attendance.present_count > attendance.voter_count) {
        (void)text_format(why, META_TEXT_BYTES_MAX,
            "%u of %u voters answer, which is a majority. Nothing was changed",
            attendance.present_count, attendance.voter_count);
        return STATUS_CONFLICT;
    }
    if (survivor->leaderless_count < LEADERLESS_TICKS || !survivor->roll_call->has_ended)
        return refuse(STATUS_OVERLOAD, why,
            "the node has just started, or has just heard from a leader. Nothing was changed");
    if (store_format(survivor->store) < FORMAT_PARTITIONS)
        return refuse(STATUS_VERSION, why,
            "the cluster's format is below 12, so its storage nodes cannot tell which commands are"
            " missing. Restore a backup into a new cluster");
    if (raft_voters_of_disk(raft_node_members(survivor->raft), survivor->identity->disk) == NULL)
        return refuse(STATUS_CONFLICT, why, "this node is not a member: choose another node");
    if (is_forced)
        return STATUS_OK;
    if (seal_keeper_is_missing(survivor->keeper))
        return refuse(STATUS_CONFLICT, why,
            "this node lacks the key that encrypts the cluster's secrets. Copy seal.key into its"
            " data directory and restart it. If no copy exists, pass --force, and then start the"
            " node with --seal-key-lost");
    return attendance.fresher == NULL ? STATUS_OK
                                      : refuse_behind(survivor, attendance.fresher->node, why);
}

/* ---- shutting out ---------------------------------------------------------------------------- */

struct others {
    struct uuid own;
    struct uuid nodes[4 * RAFT_VOTERS_MAX]; /* a join is refused beyond RAFT_VOTERS_MAX rows */
    uint32_t count;
};

static bool other_visit(void *context, const struct meta_row *row)
{
    struct others *others = (struct others *)context;

    if (row->node.role == META_ROLE_META && row->node.state != META_NODE_REMOVED &&
        !uuid_equal(row->node.uuid, others->own))
        others->nodes[others->count++] = row->node.uuid;
    return others->count < ARRAY_COUNT(others->nodes);
}

/* Every node that sees the row revokes the certificate, and stops calling that address. */
static MUST_USE enum status node_shut_out(struct salvage *salvage, struct uuid node)
{
    char name[NAME_BYTES_MAX + 1], counter[COUNTER_BYTES];
    struct meta_row row;
    uint64_t sum;

    TRY(store_node(salvage->store, store_scratch(salvage->store), node, &row));
    (void)text_copy(name, sizeof(name), row.node.name);
    salvage_say(salvage, WITNESS_GONE, name,
        "This metadata node is shut out, and its data directory cannot be used again. Join a new"
        " node with an empty directory in its place.");
    if (salvage->index == 0)
        return STATUS_OK;
    row.node.state = META_NODE_REMOVED;
    TRY(store_put(salvage->store, &row));
    return store_count(salvage->store, shut_out_counter(&row.node, counter), 1, &sum);
}

static bool note_visit(void *context, uint64_t id, UNUSED struct bytes disk)
{
    uint64_t *highest = (uint64_t *)context;

    *highest = u64_max(*highest, id);
    return true;
}

/* The lost voters may have given out further voter ids. The next id follows the highest noted one
 * (voters_change.c), so a note about a disk that does not exist skips those ids. */
static MUST_USE enum status voter_ids_skip(const struct survivor *survivor)
{
    const struct raft_voters *members = raft_node_members(survivor->raft);
    const struct bill_keys keys = { STORE_KIND_VOTER, 0, UINT64_MAX };
    struct uuid disk;

    ASSERT(members->count > 0);
    uint64_t highest = members->list[members->count - 1].id;
    memset(disk.bytes, 0xff, sizeof(disk.bytes));
    TRY(store_item_each(survivor->store, &keys, note_visit, &highest));
    return store_item_put(survivor->store, STORE_KIND_VOTER, highest + SALVAGE_MARGIN,
        bytes_make(disk.bytes, sizeof(disk.bytes)));
}

enum status survivor_shut_out(struct survivor *survivor, struct salvage *salvage)
{
    struct others others = { .own = survivor->identity->node };
    uint64_t before;

    TRY(store_all(survivor->store, META_TABLE_NODE, other_visit, &others));
    for (uint32_t i = 0; i < others.count && !BUG(survivor->env, old_voters_kept); i++)
        TRY(node_shut_out(salvage, others.nodes[i]));
    salvage_say(salvage, WITNESS_NOTE, "revocations",
        "Recent revocations may be undone: rotated or deleted keys, deleted access rules, revoked"
        " tokens and operator certificates, and removed nodes. Check them and repeat them.");
    if (salvage->index == 0)
        return STATUS_OK;
    TRY(voter_ids_skip(survivor));
    TRY(store_count_get(survivor->store, SURVIVOR_COUNTER, &before));
    ASSERT(before < salvage->index);
    return store_count(survivor->store, SURVIVOR_COUNTER, salvage->index - before, &before);
}

/* ---- old voters that return ------------------------------------------------------------------ */

static bool is_shown(const struct survivor *survivor, const struct survivor_return *slot)
{
    return slot->at_ns != 0 &&
           env_now_ns(survivor->env) - slot->at_ns < RETURN_SHOWN_MS * NS_PER_MS;
}

static void return_note(struct survivor *survivor, struct uuid node, struct bytes name)
{
    struct survivor_return *slot = &survivor->returns[0];
    char id[TEXT_UUID_BYTES];

    /* The node's own slot is reused, or else the oldest one. */
    for (uint32_t i = 1; i < RAFT_VOTERS_MAX && !uuid_equal(slot->node, node); i++) {
        struct survivor_return *other = &survivor->returns[i];

        if (uuid_equal(other->node, node) || other->at_ns < slot->at_ns)
            slot = other;
    }
    text_hex(node.bytes, sizeof(node.bytes), false, id);
    if (!uuid_equal(slot->node, node) || !is_shown(survivor, slot))
        LOG_EVENT(
            survivor->env, LOG_WARN, "voter.shut_out", "node=%s name=\"%.*s\"", id, FSM_NAME(name));
    *slot = (struct survivor_return){ node, env_now_ns(survivor->env) };
}

static void return_note_if_shut_out(struct survivor *survivor, struct uuid node)
{
    char counter[COUNTER_BYTES];
    struct meta_row row;
    uint64_t count = 0;

    if (store_node(survivor->store, store_scratch(survivor->store), node, &row) == STATUS_OK &&
        store_count_get(survivor->store, shut_out_counter(&row.node, counter), &count) ==
            STATUS_OK &&
        count > 0)
        return_note(survivor, node, row.node.name);
}

void survivor_on_revoked(struct survivor *survivor, struct uuid node)
{
    if (survivor->refused_count < RAFT_VOTERS_MAX)
        survivor->refused[survivor->refused_count++] = node;
}

void survivor_look(struct survivor *survivor)
{
    bool has_leader = raft_node_status(survivor->raft).leader_id != 0;

    survivor->leaderless_count = has_leader ? 0 : survivor->leaderless_count + 1;
    while (survivor->refused_count > 0)
        return_note_if_shut_out(survivor, survivor->refused[--survivor->refused_count]);
}

/* A voter that joined in the lost commands has no row here, so its certificate is not revoked. */
void survivor_on_report(struct rpc_request *request, void *context)
{
    struct survivor *survivor = (struct survivor *)context;
    struct witness_report report;
    uint8_t bytes[META_TEXT_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (witness_report_decode(request->payload, &report) != STATUS_OK ||
        report.role != META_ROLE_META || report.mark.index == 0 ||
        report.mark.index >= survivor_index(survivor->store) ||
        !command_speaks_for(&request->peer, report.node)) {
        witnesses_on_report(request, survivor->witnesses);
        return;
    }
    return_note(survivor, report.node, BYTES_LITERAL(""));
    meta_answer_encode_begin(
        &out, 0, BYTES_LITERAL("it " VOTERS_REMOVED " by `tidectl meta recover-quorum`"), 0);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_UNAUTHENTICATED, writer_slice(&out));
}

void survivor_on_members(struct survivor *survivor)
{
    memset(survivor->returns, 0, sizeof(survivor->returns));
}

void survivor_put_returns(const struct survivor *survivor, struct writer *out)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < RAFT_VOTERS_MAX; i++) {
        if (!is_shown(survivor, &survivor->returns[i]))
            continue;
        probe_node_encode(out, PROBE_OLD_VOTER, survivor->returns[i].node, 1);
        count++;
    }
    if (count > 0)
        probe_gauge_encode(out, PROBE_OLD_VOTER, NULL, count);
}
