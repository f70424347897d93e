/* Who may join: the cluster's CA, tokens, and who has used them. All are items, which no watcher
 * sees. Of a token only the hash of its secret is here.
 *
 * A member is remembered so that it gets the same answer when it asks again, and so that nobody
 * takes its name before it has registered. It goes with its token, or an hour after it came once it
 * has a node's row. A compute node needs the one or the other to be let in, so it is remembered
 * beyond its token until it has a row, or another node takes its name. Whatever is over goes with
 * the next command that succeeds.
 *
 * Times are those of the payloads, by the nodes' clocks: see authority_now_ms(). */
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/token.h"

/* A container that dies while it joins must not keep the next one from its name. */
#define COMPUTE_NAME_MS 60000u
#define LATE_MS         (366 * 86400000ull) /* no certificate lasts longer */

/* The keys of one kind: a visitor may neither write nor read, so they are gathered first. */
struct keys {
    uint64_t *list;
    uint32_t count;
};

static bool key_visit(void *context, uint64_t key, UNUSED struct bytes item)
{
    struct keys *keys = (struct keys *)context;

    keys->list[keys->count++] = key;
    return keys->count < TOKEN_MEMBERS_MAX;
}

static MUST_USE enum status keys_of(struct fsm_call *call, enum store_kind kind, struct keys *out)
{
    static_assert(ENROL_TOKENS_MAX <= TOKEN_MEMBERS_MAX, "the list holds all of either kind");
    *out = (struct keys){ (uint64_t *)arena_alloc(call->arena, TOKEN_MEMBERS_MAX * 8), 0 };
    ASSERT(out->list != NULL);
    return store_item_each(call->store, &(struct bill_keys){ kind, 0, UINT64_MAX }, key_visit, out);
}

static MUST_USE enum status ticket_put(struct fsm_call *call, const struct enrol_ticket *ticket)
{
    uint8_t bytes[ENROL_TICKET_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    enrol_ticket_encode(&out, ticket);
    ASSERT(!out.failed);
    return store_item_put(
        call->store, STORE_KIND_TICKET, enrol_id(ticket->hash), writer_slice(&out));
}

static bool ticket_is_valid(const struct enrol_ticket *ticket, uint64_t now_ms)
{
    return !ticket->is_revoked && now_ms < ticket->expires_ms;
}

/* ---- what is over goes ----------------------------------------------------------------------- */

/* `is_full`: whatever is expired or revoked makes space at once. *left: those that stay. */
static MUST_USE enum status tickets_sweep(
    struct fsm_call *call, uint64_t now_ms, bool is_full, uint32_t *left)
{
    struct enrol_ticket ticket;
    struct keys keys;

    TRY(keys_of(call, STORE_KIND_TICKET, &keys));
    *left = keys.count;
    for (uint32_t i = 0; i < keys.count; i++) {
        TRY(token_ticket(call->store, call->arena, keys.list[i], &ticket));
        if (now_ms < (ticket.is_revoked ? ticket.created_ms : ticket.expires_ms) + TOKEN_KEPT_MS &&
            (!is_full || ticket_is_valid(&ticket, now_ms)))
            continue;
        TRY(store_item_put(call->store, STORE_KIND_TICKET, keys.list[i], BYTES_NONE));
        --*left;
    }
    return STATUS_OK;
}

enum standing {
    OVER,
    RECENT,  /* it has a row, or needs none */
    JOINING, /* it has no row, and holds its name */
    LATE,    /* a compute node without a row: it may still start, unless its name is taken */
};

/* Is there still a reason to remember it? `is_full`: the late make space once their token has
 * ended. *out borrows from the store's scratch. */
static MUST_USE enum status member_look(struct fsm_call *call, uint64_t now_ms, uint64_t key,
    bool is_full, struct enrol_member *out, enum standing *standing)
{
    struct arena *arena = store_scratch(call->store);
    struct enrol_ticket ticket;
    struct meta_row row;
    struct bytes item;

    TRY(store_item_get(call->store, arena, STORE_KIND_MEMBER, key, &item));
    if (enrol_member_decode(item, out) != STATUS_OK)
        return STATUS_CORRUPT;
    enum status status = token_ticket(call->store, arena, enrol_id(out->hash), &ticket);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    bool is_valid = status == STATUS_OK && ticket_is_valid(&ticket, now_ms);
    status = store_node(call->store, arena, out->node, &row);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    bool has_row = status == STATUS_OK;
    uint64_t age_ms = now_ms - u64_min(now_ms, out->enrolled_ms);

    if (!is_valid)
        *standing = !has_row && enrol_uuid_is_marked(out->node) && !is_full && age_ms < LATE_MS
                        ? LATE
                        : OVER;
    else if (age_ms >= TOKEN_KEPT_MS && (has_row || out->role == ENROL_OPERATOR))
        *standing = OVER;
    else if (has_row)
        *standing = RECENT;
    else
        *standing = out->role == ENROL_COMPUTE && age_ms >= COMPUTE_NAME_MS ? LATE : JOINING;
    return STATUS_OK;
}

struct members {
    struct keys over; /* also the late ones that have the name that is asked for */
    uint32_t kept_count;
    bool has_name; /* one that is joining has that name */
    bool had_name; /* a late one */
};

static MUST_USE enum status members_look(
    struct fsm_call *call, const struct enrol_member *asked, struct members *out)
{
    struct enrol_member member;
    enum standing standing;
    struct keys keys;

    TRY(keys_of(call, STORE_KIND_MEMBER, &keys));
    *out = (struct members){ .over = { keys.list, 0 } };
    for (uint32_t i = 0; i < keys.count; i++) {
        TRY(member_look(call, asked->enrolled_ms, keys.list[i], keys.count == TOKEN_MEMBERS_MAX,
            &member, &standing));
        bool is_rival =
            !uuid_equal(member.node, asked->node) && bytes_equal(member.name, asked->name);

        out->has_name |= is_rival && standing == JOINING;
        out->had_name |= is_rival && standing == LATE;
        if (standing == OVER || (is_rival && standing == LATE))
            out->over.list[out->over.count++] = keys.list[i];
        else
            out->kept_count++;
    }
    return STATUS_OK;
}

static MUST_USE enum status keys_drop(
    struct fsm_call *call, enum store_kind kind, const struct keys *keys)
{
    for (uint32_t i = 0; i < keys->count; i++)
        TRY(store_item_put(call->store, kind, keys->list[i], BYTES_NONE));
    return STATUS_OK;
}

/* ---- the CA ---------------------------------------------------------------------------------- */

enum status fsm_authority_set(struct fsm_call *call)
{
    uint8_t bytes[3 * ENROL_PEM_BYTES_MAX + 16];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct enrol_authority wanted, stored;
    struct keys keys;

    if (enrol_authority_decode(call->command->payload, &wanted) != STATUS_OK ||
        wanted.certificate.size_bytes == 0)
        return fsm_call_refuse(call, STATUS_INVALID, "the CA cannot be read");
    enum status status = token_authority(call->store, call->arena, &stored);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if (status == STATUS_OK && bytes_equal(stored.certificate, wanted.certificate)) {
        if (wanted.key.size_bytes == 0)
            return fsm_call_unchanged(call, NULL);
    } else if (wanted.key.size_bytes >
               0) { /* another CA, as after a restore: its tokens are void */
        TRY(keys_of(call, STORE_KIND_TICKET, &keys));
        TRY(keys_drop(call, STORE_KIND_TICKET, &keys));
    } else if (status == STATUS_OK && bytes_equal(stored.certificate, wanted.before)) {
        wanted.key = stored.key;
    } else {
        return fsm_call_refuse(call, STATUS_CONFLICT, "this is not the CA that is renewed");
    }
    enrol_authority_encode(&out, &wanted);
    ASSERT(!out.failed);
    return store_item_put(call->store, STORE_KIND_AUTHORITY, 0, writer_slice(&out));
}

/* ---- tokens ---------------------------------------------------------------------------------- */

enum status fsm_token_create(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct enrol_ticket ticket, before;
    uint32_t count;

    if (enrol_ticket_decode(&in, &ticket) != STATUS_OK || ticket.uses == 0 ||
        ticket.uses > ENROL_USES_MAX || ticket.expires_ms > INT64_MAX ||
        ticket.expires_ms <= ticket.created_ms ||
        ticket.expires_ms - ticket.created_ms > ENROL_TTL_MS_MAX)
        return fsm_call_refuse(call, STATUS_INVALID,
            "a token has a role, 1 to %u uses, and lives 366 days at most", ENROL_USES_MAX);
    enum status status = token_ticket(call->store, call->arena, enrol_id(ticket.hash), &before);
    if (status == STATUS_OK)
        return fsm_call_refuse(call, STATUS_EXISTS, "a token with this id is there already");
    if (status != STATUS_NOT_FOUND)
        return status;
    /* A sweep that frees nothing has written nothing. */
    TRY(tickets_sweep(call, ticket.created_ms, false, &count));
    if (count == ENROL_TOKENS_MAX)
        TRY(tickets_sweep(call, ticket.created_ms, true, &count));
    if (count == ENROL_TOKENS_MAX)
        return fsm_call_refuse(call, STATUS_THROTTLED,
            "%u tokens have not expired, the limit: revoke some first", ENROL_TOKENS_MAX);
    ticket.is_revoked = false;
    ticket.used_count = 0;
    return ticket_put(call, &ticket);
}

enum status fsm_token_revoke(struct fsm_call *call)
{
    struct enrol_ticket ticket;
    enum status status = token_ticket(
        call->store, call->arena, u64_min(call->command->position, INT64_MAX), &ticket);

    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(
            call, status, "there is no such token; `tidectl token list` shows all");
    TRY(status);
    if (ticket.is_revoked)
        return fsm_call_unchanged(call, NULL);
    ticket.is_revoked = !BUG(call, revocation_not_stored);
    return ticket_put(call, &ticket);
}

/* ---- a use ----------------------------------------------------------------------------------- */

struct name_search {
    struct bytes name;
    bool is_for_compute;
    bool was_used, is_held;
};

/* A compute node keeps nothing, so one that is lost gives its name to the next compute node. */
static bool name_visit(void *context, const struct meta_row *row)
{
    struct name_search *search = (struct name_search *)context;
    const struct meta_node *node = &row->node;

    if (!bytes_equal(node->name, search->name))
        return true;
    search->was_used = true;
    bool is_given =
        search->is_for_compute && node->role == META_ROLE_COMPUTE && node->state == META_NODE_LOST;
    search->is_held = node->state != META_NODE_REMOVED && !is_given;
    return !search->is_held;
}

/* Numbers only grow, and step over names that were given by hand. */
static MUST_USE enum status name_count(struct fsm_call *call, struct enrol_member *member)
{
    char counter[32];
    char *name = (char *)arena_alloc(call->arena, ENROL_NAME_BYTES_MAX + 1);
    struct name_search search = { .was_used = true };
    struct members members = { .has_name = false };
    uint64_t number;

    ASSERT(name != NULL);
    (void)text_format(counter, sizeof(counter), "name/%s", enrol_role_name(member->role));
    while (search.was_used || members.has_name ||
           members.had_name) { /* each turn passes a row or a member */
        TRY(store_count(call->store, bytes_from_text(counter), 1, &number));
        (void)text_format(name, ENROL_NAME_BYTES_MAX + 1, "%s-%llu", enrol_role_name(member->role),
            (unsigned long long)number);
        member->name = bytes_from_text(name);
        search = (struct name_search){ .name = member->name };
        TRY(store_all(call->store, META_TABLE_NODE, name_visit, &search));
        search.was_used = search.was_used && !BUG(call, name_of_a_node_counted);
        if (!search.was_used)
            TRY(members_look(call, member, &members));
    }
    return STATUS_OK;
}

/* Who was here before keeps its name; *is_known says so. Refuses a node that may not come back. */
static MUST_USE enum status name_recall(
    struct fsm_call *call, struct enrol_member *member, bool *is_known, bool *is_repeat)
{
    struct enrol_member before;
    struct meta_row row;
    enum status status = token_member(call->store, call->arena, member->node, &before);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    *is_known = status == STATUS_OK;
    *is_repeat = *is_known && memcmp(before.hash, member->hash, sizeof(before.hash)) == 0;
    if (*is_known && (!uuid_equal(before.node, member->node) || before.role != member->role))
        return fsm_call_refuse(call, STATUS_CONFLICT, "this key has enrolled in another role");
    if (*is_known)
        member->name = before.name;
    status = store_node(call->store, call->arena, member->node, &row);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    if (row.node.role != member->role)
        return fsm_call_refuse(call, STATUS_CONFLICT, "this key has enrolled in another role");
    if (row.node.state == META_NODE_REMOVED)
        return fsm_call_refuse(call, STATUS_DENIED,
            "node %.*s was removed and gets no certificate: join with an empty directory",
            FSM_NAME(row.node.name));
    *is_known = true;
    member->name = enrol_name_is_good(row.node.name) ? row.node.name : BYTES_NONE;
    return STATUS_OK;
}

#define FORMER_MAX 8u /* of one name; more go with the next that takes it */

struct former {
    struct bytes name;
    struct uuid nodes[FORMER_MAX];
    bool is_named[FORMER_MAX]; /* by a shard */
    uint32_t count;
};

static bool former_visit(void *context, const struct meta_row *row)
{
    struct former *former = (struct former *)context;

    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_COMPUTE &&
        bytes_equal(row->node.name, former->name) &&
        (row->node.state == META_NODE_LOST ||
            (!uuid_is_zero(row->node.replaced_by) && enrol_uuid_is_marked(row->node.uuid))))
        former->nodes[former->count++] = row->node.uuid;
    for (uint32_t i = 0; row->table == META_TABLE_SHARD && i < former->count; i++) {
        former->is_named[i] |= uuid_equal(former->nodes[i], row->shard.owner.node) ||
                               uuid_equal(former->nodes[i], row->shard.desired) ||
                               uuid_equal(former->nodes[i], row->shard.standby);
    }
    return row->table == META_TABLE_SHARD || former->count < FORMER_MAX;
}

/* Those that had the name lose their certificates (net/rpc/revoked.h). Each new container is
 * another node, so their rows must go. A row stays, as removed, while a shard names it: without it
 * its lives would be counted anew. And for ever if the node's certificate would be good without
 * it. */
static MUST_USE enum status former_drop(struct fsm_call *call, const struct enrol_member *successor)
{
    struct former former = { .name = successor->name };
    struct meta_row row;

    TRY(store_all(call->store, META_TABLE_NODE, former_visit, &former));
    if (former.count > 0)
        TRY(store_all(call->store, META_TABLE_SHARD, former_visit, &former));
    for (uint32_t i = 0; i < former.count; i++) {
        TRY(store_node(call->store, call->arena, former.nodes[i], &row));
        row.deleted = !former.is_named[i] && enrol_uuid_is_marked(row.node.uuid);
        if (!row.deleted) {
            row.node.state = META_NODE_REMOVED;
            row.node.replaced_by = successor->node;
            row.node.mark = META_MARK_NONE;
            row.node.surplus = META_SURPLUS_NONE;
            row.node.dedicated_to.value = 0;
        }
        TRY(store_put(call->store, &row));
        /* A member without a row would count as a join that has not finished. */
        TRY(store_item_put(
            call->store, STORE_KIND_MEMBER, enrol_id(former.nodes[i].bytes), BYTES_NONE));
    }
    return STATUS_OK;
}

static MUST_USE enum status member_put(struct fsm_call *call, const struct enrol_member *member)
{
    uint8_t bytes[ENROL_MEMBER_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    enrol_member_encode(&out, member);
    ASSERT(!out.failed);
    return store_item_put(
        call->store, STORE_KIND_MEMBER, enrol_id(member->node.bytes), writer_slice(&out));
}

enum status fsm_token_use(struct fsm_call *call)
{
    struct enrol_member member;
    struct enrol_ticket ticket;
    struct members members;
    bool is_known, is_repeat;
    const char *why;
    uint32_t count;

    if (enrol_member_decode(call->command->payload, &member) != STATUS_OK)
        return fsm_call_refuse(call, STATUS_INVALID, "the newcomer is not named");
    enum status status = token_judge(call->store, call->arena, &member, &ticket, &why);
    if (status == STATUS_DENIED && BUG(call, token_judged_once))
        status = STATUS_OK;
    if (status == STATUS_DENIED)
        return fsm_call_refuse(call, status, "%s", why);
    TRY(status);
    if (member.role == ENROL_OPERATOR)
        TRY(fsm_operator_check(call, member.node));
    TRY(name_recall(call, &member, &is_known, &is_repeat));
    struct name_search search = { .name = member.name,
        .is_for_compute = member.role == ENROL_COMPUTE };
    TRY(store_all(call->store, META_TABLE_NODE, name_visit, &search));
    TRY(members_look(call, &member, &members));
    if (!is_known && member.name.size_bytes > 0 && (search.is_held || members.has_name))
        return fsm_call_refuse(call, STATUS_EXISTS,
            "the name %.*s is taken%s: leave out --name, %s", FSM_NAME(member.name),
            search.is_held ? "" : " by a join that has not finished",
            search.is_held ? "or remove that node first" : "or revoke the token of that join");
    if (!is_repeat && members.kept_count == TOKEN_MEMBERS_MAX)
        return fsm_call_refuse(call, STATUS_THROTTLED,
            "%u joins are recent or have not finished, the limit: revoke their tokens",
            TOKEN_MEMBERS_MAX);
    TRY(keys_drop(call, STORE_KIND_MEMBER, &members.over));
    if (!is_known && member.name.size_bytes == 0)
        TRY(name_count(call, &member));
    else if (!is_known)
        TRY(former_drop(call, &member));
    ticket.used_count += !is_repeat || BUG(call, repeat_spends_use);
    TRY(member_put(call, &member));
    if (member.role == ENROL_OPERATOR)
        TRY(fsm_operator_note(call, member.node, member.name));
    TRY(ticket_put(call, &ticket));
    (void)text_format(call->text, sizeof(call->text), "%.*s", FSM_NAME(member.name));
    return tickets_sweep(call, member.enrolled_ms, false, &count);
}
