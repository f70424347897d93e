/* How the leader changes the members. It keeps no plan: each call (net/proto/voters.h) and each
 * turn takes the one step that follows from the configuration and the state, so another leader goes
 * on where this one ended.
 *
 *   join     the node registers -> added as a non-voter, with the next id -> promoted
 *   remove   (the lead is handed over) -> out of the configuration -> its row is REMOVED
 *
 * Invariants
 *  - before any change, the state has noted id and disk of each member: no id is given twice
 *  - a row is REMOVED only when no committed configuration needs its vote: its certificate is
 *    refused from then on
 *  - an operator's change leaves a majority that has stored an entry since it was asked for */
#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/voters/voters.h"

#define ASKED_AGAIN_NS 500000000u /* a later call is not the same request */

struct asking {
    struct voters *voters;
    struct voters_change change;
    char text[META_TEXT_BYTES_MAX];
};

PRINTF_LIKE(3, 4)
static MUST_USE enum status say(struct asking *asking, enum status status, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(asking->text, sizeof(asking->text), format, args);
    va_end(args);
    return status;
}

#define NAME(bytes) (int)(bytes).size_bytes, (const char *)(bytes).base

/* ---- what the state has noted ---------------------------------------------------------------- */

struct notes {
    struct uuid disk; /* in */
    uint64_t disk_id; /* that was given to it; 0: none */
    uint64_t last_id;
};

static bool note_visit(void *context, uint64_t id, struct bytes disk)
{
    struct notes *notes = (struct notes *)context;

    if (bytes_equal(disk, bytes_make(notes->disk.bytes, sizeof(notes->disk.bytes))))
        notes->disk_id = id;
    notes->last_id = id;
    return true;
}

static MUST_USE enum status notes_read(struct voters *voters, struct uuid disk, struct notes *out)
{
    const struct bill_keys keys = { STORE_KIND_VOTER, 0, UINT64_MAX };

    *out = (struct notes){ .disk = disk };
    return store_item_each(voters->store, &keys, note_visit, out);
}

static void command_submit(struct voters *voters, struct meta_command command)
{
    struct propose_command *op = (struct propose_command *)propose_create(
        voters->propose, sizeof(*op), &voters->command_count, NULL, NULL);

    op->command = command;
    propose_submit(voters->propose, NULL, op);
}

/* AGAIN: some members were not noted; that is on its way. */
static MUST_USE enum status members_note(struct voters *voters)
{
    const struct raft_voters *members = raft_node_members(voters->raft);
    struct notes notes;

    for (uint32_t i = 0; i < members->count; i++) {
        TRY(notes_read(voters, voters_disk(voters, &members->list[i]), &notes));
        if (notes.disk_id != members->list[i].id)
            command_submit(voters, (struct meta_command){ .type = META_VOTER_NOTE,
                                       .position = members->list[i].id,
                                       .desired = notes.disk });
    }
    return voters->command_count > 0 ? STATUS_AGAIN : STATUS_OK;
}

static const struct raft_voter *member_of_disk(struct voters *voters, struct uuid disk)
{
    const struct raft_voters *members = raft_node_members(voters->raft);

    for (uint32_t i = 0; i < members->count; i++) {
        if (uuid_equal(voters_disk(voters, &members->list[i]), disk))
            return &members->list[i];
    }
    return NULL;
}

static void row_remove(struct voters *voters, const struct meta_node *row)
{
    LOG_EVENT(voters->env, LOG_INFO, "voter.retired", "name=\"%.*s\"", NAME(row->name));
    command_submit(
        voters, (struct meta_command){ .type = META_VOTER_REMOVE,
                    .row = { .table = META_TABLE_NODE, .node = { .uuid = row->uuid } } });
}

static bool is_free(struct voters *voters)
{
    return voters->reconcile->is_leading && !voters->reconcile->is_disk_full &&
           voters->command_count == 0 && raft_node_may_change(voters->raft);
}

/* ---- joining --------------------------------------------------------------------------------- */

struct rivals {
    struct asking *asking;
    const struct voters_join *join;
    uint32_t count;
};

static bool rival_visit(void *context, const struct meta_row *row)
{
    struct rivals *rivals = (struct rivals *)context;
    bool has_name = bytes_equal(row->node.name, rivals->join->name);

    if (row->node.role != META_ROLE_META || row->node.state == META_NODE_REMOVED ||
        uuid_equal(row->node.uuid, rivals->join->node))
        return true;
    rivals->count++;
    if (!has_name && !bytes_equal(row->node.rpc, rivals->join->rpc))
        return true;
    (void)text_format(rivals->asking->text, sizeof(rivals->asking->text),
        "%.*s has this %s. If this node is to replace it: tidectl meta remove %.*s. Otherwise give "
        "this node another %s",
        NAME(row->node.name), has_name ? "name" : "address", NAME(row->node.name),
        has_name ? "--name" : "--advertise or --listen");
    return false;
}

static MUST_USE enum status join_check_place(struct asking *asking, const struct voters_join *join)
{
    struct voters *voters = asking->voters;
    const struct raft_voters *members = raft_node_members(voters->raft);
    const char *own = raft_node_own_address(voters->raft);
    enum voters_reach reach = voters_reach(bytes_from_text(own));
    struct rivals rivals = { asking, join, 0 };

    if (reach == VOTERS_REACH_NOBODY ||
        (reach == VOTERS_REACH_LOOPBACK && voters_reach(join->raft) != reach))
        return say(asking, STATUS_CONFLICT,
            "the leader's Raft address is %s, which this node cannot reach: start the leader with "
            "--advertise HOST, and with --listen and --raft on an address of its network",
            own);
    if (voters_reach(join->raft) != reach || voters_reach(join->rpc) != reach)
        return say(asking, STATUS_CONFLICT,
            "the others cannot reach %.*s and %.*s: set --advertise HOST, and set --listen and "
            "--raft to an address in their network",
            NAME(join->rpc), NAME(join->raft));
    TRY(store_all(voters->store, META_TABLE_NODE, rival_visit, &rivals));
    if (asking->text[0] != 0)
        return STATUS_CONFLICT;
    for (uint32_t i = 0; i < members->count; i++) {
        if (bytes_equal_text(
                join->raft, raft_node_member(voters->raft, members->list[i].id).address))
            return say(asking, STATUS_CONFLICT,
                "voter %llu is at %.*s: remove it first, or use another --advertise or --raft",
                (unsigned long long)members->list[i].id, NAME(join->raft));
    }
    if (u32_max(rivals.count, members->count) >= RAFT_VOTERS_MAX)
        return say(asking, STATUS_TOO_LARGE,
            "the cluster has reached the limit of %u metadata nodes: remove one first",
            RAFT_VOTERS_MAX);
    return STATUS_OK;
}

/* NOT_FOUND: nothing speaks against it, and it has to register. */
static MUST_USE enum status join_check(
    struct asking *asking, const struct voters_join *join, const struct notes *notes)
{
    struct store *store = asking->voters->store;
    struct meta_row row;
    enum status status = store_node(store, store_scratch(store), join->node, &row);
    bool has_row = status == STATUS_OK && !uuid_is_zero(row.node.disk);

    if (status != STATUS_NOT_FOUND)
        TRY(status);
    if (notes->disk_id != 0 || (status == STATUS_OK && row.node.state == META_NODE_REMOVED))
        return say(asking, STATUS_CONFLICT,
            "node %.*s " VOTERS_REMOVED ": a new node joins with an empty directory and a "
            "certificate of its own",
            NAME(join->name));
    if (has_row && !uuid_equal(row.node.disk, join->disk))
        return say(asking, STATUS_CONFLICT,
            "node %.*s had another disk, and this disk lacks its votes: run tidectl meta remove "
            "%.*s, then join with a new certificate",
            NAME(row.node.name), NAME(row.node.name));
    if (join->format < store_format(store))
        return say(asking, STATUS_VERSION,
            "the cluster is at format %u: start a later version of TideMQ here",
            store_format(store));
    TRY(join_check_place(asking, join));
    TRY(asking->voters->grow(asking->voters->context, asking->text, sizeof(asking->text)));
    return has_row ? STATUS_OK : STATUS_NOT_FOUND;
}

static MUST_USE enum status join_step(
    struct asking *asking, const struct voters_join *join, uint64_t *out_id)
{
    struct voters *voters = asking->voters;
    const struct raft_voter *member = member_of_disk(voters, join->disk);
    struct raft_voter newcomer = { .disk = join->disk };
    struct notes notes;

    if (member != NULL) { /* in a committed configuration: nothing is under way */
        *out_id = member->id;
        return STATUS_OK;
    }
    TRY(notes_read(voters, join->disk, &notes));
    TRY(join_check(asking, join, &notes));
    TRY(members_note(voters));
    newcomer.id = notes.last_id + 1;
    if (BUG(voters->env, voter_id_reused))
        newcomer.id =
            raft_node_members(voters->raft)->list[raft_node_members(voters->raft)->count - 1].id +
            1;
    (void)text_copy(newcomer.address, sizeof(newcomer.address), join->raft);
    LOG_EVENT(voters->env, LOG_INFO, "voter.added", "voter=%llu name=\"%.*s\" address=%s",
        (unsigned long long)newcomer.id, NAME(join->name), newcomer.address);
    raft_node_add(voters->raft, &newcomer);
    return STATUS_AGAIN;
}

/* ---- an operator's changes ------------------------------------------------------------------- */

struct label {
    char text[NAME_BYTES_MAX + 1];
};

static struct label label_of(struct voters *voters, const struct raft_voter *member)
{
    struct label label;
    struct meta_row row;

    if (voters_row(voters, voters_disk(voters, member), &row) == STATUS_OK)
        (void)text_copy(label.text, sizeof(label.text), row.node.name);
    else
        (void)text_format(label.text, sizeof(label.text), "%llu", (unsigned long long)member->id);
    return label;
}

static void proof_on_done(struct raft_proposal *proposal)
{
    CONTAINER_OF(proposal, struct voters, proof.entry)->proof.has_entry = false;
}

/* Who died a moment ago was heard lately, and its last words may still be on their way. So only
 * those count that have stored an entry which was made after the change was asked for. `*out_no`:
 * what not being fit means by now, AGAIN or CONFLICT. */
static struct voters_rule look_with_proof(struct voters *voters, enum status *out_no)
{
    struct raft_node_status raft = raft_node_status(voters->raft);
    uint64_t now_ns = env_now_ns(voters->env);
    uint64_t patience_ns = (1000u + voters->election_ms) * 1000000ull;

    if (voters->proof.term != raft.term || now_ns - voters->proof.asked_ns > ASKED_AGAIN_NS) {
        voters->proof.term = raft.term;
        voters->proof.index = raft.last_index + 1;
        voters->proof.begun_ns = now_ns;
    }
    voters->proof.asked_ns = now_ns;
    if (raft.last_index < voters->proof.index && !voters->proof.has_entry) {
        voters->proof.has_entry = true;
        voters->proof.entry = (struct raft_proposal){ .done = proof_on_done };
        raft_node_propose(voters->raft, &voters->proof.entry);
    }
    *out_no = now_ns - voters->proof.begun_ns < patience_ns ? STATUS_AGAIN : STATUS_CONFLICT;
    return voters_look(voters, voters->proof.index);
}

static MUST_USE enum status quorum_refuse(struct asking *asking, enum status status,
    const struct voters_rule *rule, const struct raft_voter *but)
{
    const struct raft_voters *members = raft_node_members(asking->voters->raft);

    for (uint32_t i = 0; i < rule->count; i++) {
        if (!rule->members[i].is_voter || rule->members[i].is_fit || &members->list[i] == but)
            continue;
        struct label unfit = label_of(asking->voters, &members->list[i]);
        return say(asking, status,
            "the healthy voters would not be a majority: %s is down or behind. Bring it back, "
            "or remove it first: tidectl meta remove %s",
            unfit.text, unfit.text);
    }
    return say(asking, STATUS_CONFLICT,
        "it is the only voter: let another node join, and promote that one first");
}

static bool is_fit(const struct voters_rule *rule, uint64_t id)
{
    for (uint32_t i = 0; i < rule->count; i++) {
        if (rule->members[i].id == id)
            return rule->members[i].is_fit;
    }
    return false;
}

static void promote_now(struct voters *voters, uint64_t id)
{
    LOG_EVENT(voters->env, LOG_INFO, "voter.promoted", "voter=%llu", (unsigned long long)id);
    raft_node_promote(voters->raft, id);
}

static MUST_USE enum status promote(struct asking *asking, const struct raft_voter *member)
{
    struct voters *voters = asking->voters;
    enum status no;

    if (!member->is_standby)
        return STATUS_OK;
    struct voters_rule rule = look_with_proof(voters, &no);
    if (!is_fit(&rule, member->id))
        return say(asking, no,
            "it is down, or has not caught up yet: wait for it with tidectl meta join %s",
            label_of(voters, member).text);
    if (!voters_rule_has_quorum(&rule, member->id, true))
        return quorum_refuse(asking, no, &rule, member);
    if (asking->change.is_dry_run)
        return STATUS_OK;
    TRY(members_note(voters));
    promote_now(voters, member->id);
    return STATUS_AGAIN;
}

static MUST_USE enum status remove_member(struct asking *asking, const struct raft_voter *member)
{
    struct voters *voters = asking->voters;
    enum status no;
    struct voters_rule rule = look_with_proof(voters, &no);

    if (!member->is_standby && !voters_rule_has_quorum(&rule, member->id, false) &&
        !(BUG(voters->env, quorum_not_checked) && member->id != rule.leader_id))
        return quorum_refuse(asking, no, &rule, member);
    if (asking->change.is_dry_run)
        return STATUS_OK;
    TRY(members_note(voters));
    if (member->id == rule.leader_id) { /* T8: the next leader does it */
        raft_node_transfer(voters->raft, voters_rule_successor(&rule));
        return STATUS_AGAIN;
    }
    LOG_EVENT(voters->env, LOG_INFO, "voter.removed", "voter=%llu", (unsigned long long)member->id);
    raft_node_remove(voters->raft, member->id);
    return STATUS_AGAIN;
}

/* It is in no configuration: it never came so far, or that step is done. */
static MUST_USE enum status remove_row(struct asking *asking, const struct meta_node *row)
{
    if (row->state == META_NODE_REMOVED || asking->change.is_dry_run)
        return STATUS_OK;
    row_remove(asking->voters, row);
    return STATUS_AGAIN;
}

static MUST_USE enum status transfer(struct asking *asking, const struct raft_voter *member)
{
    struct voters *voters = asking->voters;
    struct raft_node_status raft = raft_node_status(voters->raft);
    enum status no;

    if (member != NULL ? member->id == raft.id : raft.term > asking->change.index)
        return STATUS_OK;
    if (member != NULL && member->is_standby)
        return say(asking, STATUS_CONFLICT, "the node is not a voter: promote it first");
    struct voters_rule rule = look_with_proof(voters, &no);
    uint64_t id = member != NULL ? member->id : voters_rule_successor(&rule);
    if (!is_fit(&rule, id))
        return say(asking, no, "%s: tidectl meta list shows more",
            member != NULL ? "it is down or behind" : "no other voter is healthy");
    if (asking->change.is_dry_run)
        return STATUS_OK;
    raft_node_transfer(voters->raft, id);
    return STATUS_AGAIN;
}

static MUST_USE enum status change_step(struct asking *asking)
{
    struct voters *voters = asking->voters;
    const struct voters_change *change = &asking->change;
    const struct raft_voters *members = raft_node_members(voters->raft);
    const struct raft_voter *member = NULL;
    struct meta_row row;
    enum status status =
        store_node(voters->store, store_scratch(voters->store), change->node, &row);
    bool has_row = status == STATUS_OK && row.node.role == META_ROLE_META;

    if (status != STATUS_NOT_FOUND)
        TRY(status);
    if (has_row)
        member = member_of_disk(voters, row.node.disk);
    for (uint32_t i = 0; i < members->count && !has_row; i++) {
        if (members->list[i].id == change->id)
            member = &members->list[i];
    }
    if (change->action == VOTERS_TRANSFER && (member != NULL || (change->id == 0 && !has_row)))
        return transfer(asking, member);
    if (member != NULL)
        return change->action == VOTERS_PROMOTE ? promote(asking, member)
                                                : remove_member(asking, member);
    if (change->action == VOTERS_REMOVE && (has_row || change->id != 0))
        return has_row ? remove_row(asking, &row.node) : STATUS_OK;
    return say(asking, STATUS_NOT_FOUND,
        "the node is not a member: it has not joined yet, or was removed");
}

static MUST_USE enum status snapshot(struct asking *asking)
{
    struct voters *voters = asking->voters;
    struct raft_node_status raft = raft_node_status(voters->raft);

    if (asking->change.is_dry_run ||
        (raft.snapshot_index >= asking->change.index && !raft.is_snapshotting))
        return STATUS_OK;
    if (raft.applied_index >= asking->change.index && !raft.is_snapshotting)
        voters->snapshot(voters->context);
    return say(asking, STATUS_AGAIN,
        "the voter has not reached that log index yet, or a membership change is in progress");
}

/* ---- calls and turns ------------------------------------------------------------------------- */

static MUST_USE enum status request_step(
    struct asking *asking, const struct rpc_request *request, uint64_t *out_id)
{
    struct voters *voters = asking->voters;
    bool joins = request->method == VOTERS_JOIN;
    struct voters_join join;

    if ((joins ? voters_join_decode(request->payload, &join)
               : voters_change_decode(request->payload, &asking->change)) != STATUS_OK)
        return say(asking, STATUS_INVALID, "the request cannot be read");
    if (joins && !command_speaks_for(&request->peer, join.node))
        return say(asking, STATUS_DENIED, "the certificate belongs to another node");
    if (asking->change.action == VOTERS_SNAPSHOT)
        return lifecycle_is(voters->life, NODE_SERVING) ? snapshot(asking) : STATUS_UNAVAILABLE;
    if (!lifecycle_is(voters->life, NODE_SERVING) || !raft_node_status(voters->raft).is_leader)
        return STATUS_NOT_LEADER;
    if (voters->reconcile->is_disk_full)
        return say(asking, STATUS_FULL, "the leader's disk is full: free some space");
    if (!is_free(voters))
        return STATUS_AGAIN;
    if (store_format(voters->store) < VOTERS_FORMAT && asking->change.action != VOTERS_TRANSFER)
        return say(asking, STATUS_VERSION,
            "membership changes need format %u, and the cluster is at %u: upgrade every node, then "
            "run `tidectl cluster upgrade finalize`",
            VOTERS_FORMAT, store_format(voters->store));
    return joins ? join_step(asking, &join, out_id) : change_step(asking);
}

static void log_change(const struct asking *asking, const struct tls_peer *peer, enum status status)
{
    static const char *const names[] = { "", "promote", "remove", "transfer", "snapshot" };
    static const uint16_t actions[] = { 0, EVENTS_META_PROMOTE, EVENTS_META_REMOVE,
        EVENTS_META_TRANSFER, EVENTS_META_SNAPSHOT };
    char caller[TEXT_UUID_BYTES];

    text_hex(peer->node_uuid, sizeof(peer->node_uuid), false, caller);
    LOG_EVENT(asking->voters->env, LOG_INFO, "operator.command",
        "caller=%s command=meta_%s instance=0 name=\"%llu\" outcome=%s index=%llu", caller,
        names[asking->change.action], (unsigned long long)asking->change.id, status_name(status),
        (unsigned long long)store_applied_index(asking->voters->store));
    events_service_operated(
        asking->voters->events, peer, actions[asking->change.action], asking->change.node, status);
}

void voters_change_on_request(struct rpc_request *request, void *context)
{
    struct asking asking = { .voters = (struct voters *)context };
    uint8_t bytes[META_TEXT_BYTES_MAX + 32];
    struct writer out = writer_make(bytes, sizeof(bytes));
    uint64_t id = 0;
    enum status status = request_step(&asking, request, &id);

    if (status == STATUS_NOT_LEADER) {
        asking.voters->redirect(asking.voters->context, request);
        return;
    }
    if (status != STATUS_AGAIN && asking.change.action != 0) {
        asking.voters->proof.term = 0;
        if (!asking.change.is_dry_run)
            log_change(&asking, &request->peer, status);
    }
    if (status == STATUS_AGAIN && asking.text[0] == 0)
        status = say(&asking, status, "a membership change is in progress");
    if (status != STATUS_OK)
        meta_answer_encode_begin(&out, 0, bytes_from_text(asking.text), 0);
    else if (id != 0)
        writer_u64_le(&out, id);
    ASSERT(!out.failed);
    rpc_request_answer(request, status, writer_slice(&out));
}

struct sweep {
    struct voters *voters;
    struct uuid nodes[VOTERS_LISTED_MAX]; /* that are no members, and not removed */
    uint32_t count;
};

static bool sweep_visit(void *context, const struct meta_row *row)
{
    struct sweep *sweep = (struct sweep *)context;

    if (row->node.role == META_ROLE_META && row->node.state != META_NODE_REMOVED &&
        member_of_disk(sweep->voters, row->node.disk) == NULL)
        sweep->nodes[sweep->count++] = row->node.uuid;
    return sweep->count < VOTERS_LISTED_MAX;
}

/* Who was a member and is none any more: the end of a removal whose caller may have gone. */
static MUST_USE enum status sweep_former(struct voters *voters)
{
    struct sweep sweep = { .voters = voters };
    struct meta_row row;
    struct notes notes;

    TRY(store_all(voters->store, META_TABLE_NODE, sweep_visit, &sweep));
    for (uint32_t i = 0; i < sweep.count; i++) {
        TRY(store_node(voters->store, store_scratch(voters->store), sweep.nodes[i], &row));
        TRY(notes_read(voters, row.node.disk, &notes));
        if (notes.disk_id != 0)
            row_remove(voters, &row.node);
    }
    return voters->command_count > 0 ? STATUS_AGAIN : STATUS_OK;
}

void voters_change_turn(struct voters *voters)
{
    uint64_t term = reconcile_term(voters->reconcile);

    voters->renew_alone(voters->context);
    if (!is_free(voters) || store_format(voters->store) < VOTERS_FORMAT)
        return;
    if (voters->swept_term != term && sweep_former(voters) != STATUS_OK)
        return;
    voters->swept_term = term;
    if (raft_node_members(voters->raft)->count == 1)
        return;
    struct voters_rule rule = voters_look(voters, 0);
    uint64_t successor = voters_rule_successor(&rule);
    uint64_t promoted = voters_rule_next_promotion(&rule);
    if (voters->is_outvoted && successor != 0)
        raft_node_transfer(voters->raft, successor);
    else if (promoted != 0 && members_note(voters) == STATUS_OK)
        promote_now(voters, promoted);
}
