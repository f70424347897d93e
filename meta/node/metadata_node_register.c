/* A metadata node makes itself known as every node does. A life that is over, or another disk under
 * this name, is refused by the state machine and ends the node.
 *
 *   a sole voter, by commands of its own, before it serves:   CLUSTER_INIT -> REGISTER -> ACTIVATE
 *   one of several, by calls to the leader, while it serves:  REGISTER -> ACTIVATE -> RENEW ...
 *                                                             and again when it was given up
 *   a newcomer, before it serves:                             JOIN -> REGISTER -> JOIN -> RENEW ...
 *                                                             and ACTIVATE when it has caught up */
#include "base/assert.h"
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "net/program/start_refusal.h"

#define CALL_MS  3000u
#define AGAIN_MS 100u
#define RENEW_MS 300u
#define HELD_MS  20u

/* These two refusals mean that the directory is an old copy, or is not this node's. */
static const char *remedy_of(enum status status, struct bytes reason)
{
    static const char other[] = "another disk";

    return status == STATUS_FENCED ||
                   memmem(reason.base, reason.size_bytes, other, strlen(other)) != NULL
               ? "." REFUSAL_VOTER
               : "";
}

static struct meta_command command_about_us(struct metadata_node *node, enum meta_command_type type)
{
    const struct node_identity *id = &node->id.identity;

    return (struct meta_command){ .type = type,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = id->node,
                .role = META_ROLE_META,
                .incarnation = id->incarnation,
                .disk = id->disk,
                .name = bytes_from_text(node->config->name),
                .rpc = bytes_from_text(node->reached.rpc),
                .http = bytes_from_text(node->reached.http),
                .version = bytes_from_text(TIDE_VERSION),
                .format = FORMAT_READ(node->env) } } };
}

/* ---- a sole voter ---------------------------------------------------------------------------- */

static void own_on_done(struct propose_command *op);

static void own_submit(struct metadata_node *node, struct meta_command command)
{
    node->registration.own = (struct propose_command){ .command = command, .done = own_on_done };
    node->registration.has_own = true;
    propose_submit(&node->propose, NULL, &node->registration.own);
}

static void own_on_done(struct propose_command *op)
{
    struct metadata_node *node = CONTAINER_OF(op, struct metadata_node, registration.own);
    struct meta_answer answer;

    node->registration.has_own = false;
    if (node->sm.now == NODE_CLOSING) {
        metadata_node_close_step(node);
        return;
    }
    if (node->sm.now != NODE_REGISTERING)
        return;
    if (op->status != STATUS_OK) {
        if (op->answer == NULL ||
            meta_answer_decode(bytes_make(op->answer, op->answer_bytes), &answer) != STATUS_OK)
            answer.text = bytes_from_text(status_text(op->status));
        metadata_node_fail(node, op->status, "%s: the node could not register: %.*s%s",
            node->config->data, (int)answer.text.size_bytes, (const char *)answer.text.base,
            remedy_of(op->status, answer.text));
    } else if (op->command.type == META_CLUSTER_INIT) {
        own_submit(node, command_about_us(node, META_NODE_REGISTER));
    } else if (op->command.type == META_NODE_REGISTER) {
        own_submit(node, command_about_us(node, META_NODE_ACTIVATE));
    } else {
        seal_keeper_await(node->keeper);
    }
}

void metadata_node_register_alone(struct metadata_node *node)
{
    own_submit(node, metadata_node_cluster_init(node));
}

/* ---- one of several -------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer);

void metadata_node_register_on_removed(void *context, struct bytes why)
{
    struct metadata_node *node = (struct metadata_node *)context;

    node->is_removed = true;
    metadata_node_fail(node, STATUS_UNAUTHENTICATED,
        "%s: the cluster refuses this node: %.*s. After `tidectl meta remove` or `tidectl meta "
        "recover-quorum`, an old voter cannot return. To use this host again, empty this "
        "directory, "
        "and start the node with --join and a token from `tidectl token create --role meta`",
        node->config->data, (int)why.size_bytes, (const char *)why.base);
}

static void refused(struct metadata_node *node, const struct meta_client_call *call)
{
    struct bytes reason = call->answer.text;

    if (reason.size_bytes == 0)
        reason = bytes_from_text(call->status == STATUS_UNSUPPORTED
                                     ? "it runs an earlier version: upgrade it first"
                                     : status_text(call->status));
    node->is_removed =
        memmem(reason.base, reason.size_bytes, VOTERS_REMOVED, strlen(VOTERS_REMOVED)) != NULL;
    if (node->is_removed && node->sm.now == NODE_SERVING) {
        metadata_node_register_on_removed(node, reason);
        return;
    }
    metadata_node_fail(node, call->status, "%s: the cluster refuses this node: %.*s%s",
        node->config->data, (int)reason.size_bytes, (const char *)reason.base,
        node->is_removed ? "" : remedy_of(call->status, reason));
}

/* false: the call has to be made again. */
static bool join_answered(struct metadata_node *node, const struct meta_client_call *call)
{
    struct registration *registration = &node->registration;
    struct reader in = { call->result };
    uint64_t id = 0;

    if (call->status == STATUS_OK && reader_u64_le(&in, &id) == STATUS_OK && id != 0) {
        LOG_EVENT(node->env, LOG_INFO, "voter.joined", "voter=%llu", (unsigned long long)id);
        raft_node_join(node->raft, id);
    } else if (call->status != STATUS_NOT_FOUND) {
        uint32_t count = ++registration->vain_count; /* a line for each doubling */
        const char *refusal =
            node->options.tls == NULL ? "" : tls_context_refusal(node->options.tls);

        if ((count & (count - 1)) == 0)
            LOG_EVENT(node->env, LOG_WARN, "voter.join_waits", "join=%s reason=\"%s\"",
                node->config->join, refusal[0] != 0 ? refusal : status_text(call->status));
        return false;
    }
    registration->step = REGISTRATION_REGISTER;
    return true;
}

static void on_done(struct meta_client_call *call)
{
    struct metadata_node *node = CONTAINER_OF(call, struct metadata_node, registration.call);
    struct registration *registration = &node->registration;
    bool is_final =
        (status_class(call->status) == STATUS_CLASS_FINAL && call->status != STATUS_CANCELLED) ||
        call->status == STATUS_FENCED;
    uint64_t wait_ms = 1;

    if (node->sm.now == NODE_CLOSING || node->sm.now == NODE_FAILED)
        return;
    if (call->method == META_RENEW) {
        if ((call->status == STATUS_OK && !call->renew_result.is_known) ||
            call->status == STATUS_UNAUTHENTICATED)
            registration->step = REGISTRATION_REGISTER;
        else
            wait_ms = node->sm.now == NODE_SERVING ? RENEW_MS : AGAIN_MS;
    } else if (is_final && (call->method != VOTERS_JOIN || call->status != STATUS_NOT_FOUND)) {
        refused(node, call);
        return;
    } else if (call->method == VOTERS_JOIN) {
        wait_ms = join_answered(node, call) ? 1 : AGAIN_MS;
    } else if (call->status != STATUS_OK) {
        wait_ms = AGAIN_MS;
    } else if (raft_node_status(node->raft).id == 0) {
        registration->step = REGISTRATION_JOIN;
    } else {
        registration->step = (enum registration_step)(registration->step + 1);
    }
    env_timer_after_ms(node->env, &registration->timer, wait_ms, on_timer);
}

static struct meta_renew renewal(struct metadata_node *node)
{
    return (struct meta_renew){ .node = { node->id.identity.node, node->id.identity.incarnation },
        .state = node->sm.now == NODE_SERVING ? META_NODE_ACTIVE : META_NODE_JOINING,
        .format = FORMAT_READ(node->env),
        /* A leader counts its own clock itself. */
        .wall_ms = leader_lookup_leads(node) ? 0 : env_wall_ms(node->env),
        .watch_index = watch_index(node->watch) };
}

static struct bytes join_encode(struct metadata_node *node)
{
    struct writer out = writer_make(node->registration.join, sizeof(node->registration.join));
    const struct voters_join join = { .node = node->id.identity.node,
        .disk = node->id.identity.disk,
        .format = FORMAT_READ(node->env),
        .name = bytes_from_text(node->config->name),
        .rpc = bytes_from_text(node->reached.rpc),
        .raft = bytes_from_text(node->reached.raft) };

    voters_join_encode(&out, &join);
    return writer_slice(&out); /* cut off, it is refused */
}

static void on_timer(struct env_timer *timer)
{
    struct metadata_node *node = CONTAINER_OF(timer, struct metadata_node, registration.timer);
    struct meta_client_call *call = &node->registration.call;
    enum registration_step step = node->registration.step;

    /* An old voter that the survivor has no row of must not get one before it is refused. */
    if (node->sm.now == NODE_SERVING && !node->roll_call.has_ended) {
        env_timer_after_ms(node->env, timer, HELD_MS, on_timer);
        return;
    }
    memset(call, 0, sizeof(*call));
    call->deadline_ns = env_now_ns(node->env) + (uint64_t)CALL_MS * 1000000u;
    call->done = on_done;
    if (step == REGISTRATION_JOIN) {
        call->method = VOTERS_JOIN;
        call->payload = join_encode(node);
    } else if (step == REGISTRATION_RENEW ||
               (step == REGISTRATION_ACTIVATE && node->sm.now != NODE_SERVING)) {
        call->method = META_RENEW;
        call->renew = renewal(node);
    } else {
        call->method = META_COMMAND;
        call->command = command_about_us(
            node, step == REGISTRATION_REGISTER ? META_NODE_REGISTER : META_NODE_ACTIVATE);
    }
    meta_client_call(node->registration.client, call);
}

/* The Raft ports of the members, which answer the service's calls too. false: the log has not come
 * so far that it names us, and those that it names may be long gone. */
static bool members_addresses(struct metadata_node *node, struct meta_client_options *out)
{
    const struct raft_voters *members = raft_node_members(node->raft);
    uint64_t own_id = raft_node_status(node->raft).id;
    bool names_us = false;

    static_assert(RAFT_VOTERS_MAX <= META_CLIENT_ADDRESSES_MAX, "the client can ask all of them");
    out->address_count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        struct env_address *address = &out->addresses[out->address_count];
        const char *text = raft_node_member(node->raft, members->list[i].id).address;

        names_us |= members->list[i].id == own_id;
        out->address_count += text_parse_address(bytes_from_text(text), address->host,
                                  sizeof(address->host), &address->port) == STATUS_OK;
    }
    return names_us && out->address_count > 0;
}

void metadata_node_register_begin(struct metadata_node *node)
{
    struct meta_client_options client = {
        .env = node->env, .tls = node->options.tls, .cluster = node->id.identity.cluster
    };

    if (node->registration.client != NULL)
        return;
    if (!members_addresses(node, &client)) {
        if (!metadata_node_address_join(node, &client))
            return;
        node->registration.step = REGISTRATION_JOIN;
    }
    node->registration.client = meta_client_create(&client);
    env_timer_after_ms(node->env, &node->registration.timer, 1, on_timer);
}

/* Without a leader it asks at --join, too: all that its log names may be gone, and it removed. */
void metadata_node_register_follow(void *context, bool has_new_members)
{
    struct metadata_node *node = (struct metadata_node *)context;
    bool was_leaderless = node->registration.was_leaderless;
    struct env_address all[2 * META_CLIENT_ADDRESSES_MAX];
    struct meta_client_options some;

    node->registration.was_leaderless = leader_lookup_is_missing(node);
    if (!has_new_members && was_leaderless == node->registration.was_leaderless)
        return;
    if (node->registration.client == NULL || !members_addresses(node, &some))
        return;
    uint32_t count = some.address_count;
    memcpy(all, some.addresses, count * sizeof(all[0]));
    if (leader_lookup_is_missing(node) &&
        meta_client_parse(node->config->join, &some) == STATUS_OK) {
        memcpy(all + count, some.addresses, some.address_count * sizeof(all[0]));
        count += some.address_count;
    }
    meta_client_set_addresses(node->registration.client, all, count);
}

/* ---- from alone to one of several ------------------------------------------------------------ */

static void renew_here(struct metadata_node *node)
{
    struct meta_renew renew = renewal(node);

    (void)reconcile_renew(&node->reconcile, &renew);
}

void metadata_node_renew_alone(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (node->is_alone)
        renew_here(node);
}

enum status metadata_node_grow(void *context, char *why, size_t why_bytes)
{
    struct metadata_node *node = (struct metadata_node *)context;
    uint32_t holder_pid = 0;

    if (!node->is_alone)
        return STATUS_OK;
    enum status status = raft_node_listen(node->raft, &holder_pid);
    if (status != STATUS_OK) {
        (void)text_format(why, why_bytes,
            "the leader cannot listen at its --raft %s (%s): restart it with another address",
            node->config->raft, status_text(status));
        return STATUS_CONFLICT;
    }
    renew_here(node);
    node->is_alone = false;
    node->registration.step = REGISTRATION_RENEW;
    service_register(node, raft_node_server(node->raft));
    metadata_node_register_begin(node);
    return STATUS_OK;
}
