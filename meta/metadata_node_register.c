/* A metadata node makes itself known as every node does. A life that is over, or another disk under
 * this name, is refused by the state machine and ends the node.
 *
 *   a sole voter, by commands of its own, before it serves:   CLUSTER_INIT -> REGISTER -> ACTIVATE
 *   one of several, by calls to the leader, while it serves:  REGISTER -> ACTIVATE -> RENEW ...
 *                                                             and again when it was given up */
#include "base/assert.h"
#include "base/text.h"
#include "meta/metadata_node_private.h"

#define CALL_MS  3000u
#define AGAIN_MS 100u
#define RENEW_MS 300u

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
                .rpc = bytes_from_text(node->config->listen),
                .http = bytes_from_text(node->config->http),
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
        metadata_node_fail(node, op->status, "%s: the node could not introduce itself: %.*s",
            node->config->data, (int)answer.text.size_bytes, (const char *)answer.text.base);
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

static void on_done(struct meta_client_call *call)
{
    struct metadata_node *node = CONTAINER_OF(call, struct metadata_node, registration.call);
    struct registration *registration = &node->registration;
    bool is_final =
        status_class(call->status) == STATUS_CLASS_FINAL || call->status == STATUS_FENCED;
    uint64_t wait_ms = 1;

    if (node->sm.now == NODE_CLOSING)
        return;
    if (registration->step == REGISTRATION_RENEW) {
        if (call->status == STATUS_OK && !call->renew_result.is_known)
            registration->step = REGISTRATION_REGISTER;
        else
            wait_ms = RENEW_MS;
    } else if (is_final && call->status != STATUS_CANCELLED) {
        struct bytes reason = call->answer.text.size_bytes > 0
                                  ? call->answer.text
                                  : bytes_from_text(status_text(call->status));

        metadata_node_fail(node, call->status, "%s: the cluster refuses this node: %.*s",
            node->config->data, (int)reason.size_bytes, (const char *)reason.base);
        return;
    } else if (call->status == STATUS_OK) {
        registration->step = (enum registration_step)(registration->step + 1);
    } else {
        wait_ms = AGAIN_MS;
    }
    env_timer_after_ms(node->env, &registration->timer, wait_ms, on_timer);
}

static void on_timer(struct env_timer *timer)
{
    struct metadata_node *node = CONTAINER_OF(timer, struct metadata_node, registration.timer);
    struct meta_client_call *call = &node->registration.call;
    enum registration_step step = node->registration.step;

    memset(call, 0, sizeof(*call));
    call->deadline_ns = env_now_ns(node->env) + (uint64_t)CALL_MS * 1000000u;
    call->done = on_done;
    if (step == REGISTRATION_RENEW) {
        call->method = META_RENEW;
        call->renew.node =
            (struct owner_id){ node->id.identity.node, node->id.identity.incarnation };
        call->renew.state = META_NODE_ACTIVE;
        call->renew.format = FORMAT_READ(node->env);
        if (!leader_lookup_leads(node)) /* a leader counts its own clock itself */
            call->renew.wall_ms = env_wall_ms(node->env);
        call->renew.watch_index = watch_index(node->watch);
    } else {
        call->method = META_COMMAND;
        call->command = command_about_us(
            node, step == REGISTRATION_REGISTER ? META_NODE_REGISTER : META_NODE_ACTIVATE);
    }
    meta_client_call(node->registration.client, call);
}

void metadata_node_register_begin(struct metadata_node *node)
{
    struct meta_client_options client = {
        .env = node->env, .tls = node->options.tls, .cluster = node->id.identity.cluster
    };

    _Static_assert(RAFT_VOTERS_MAX <= META_CLIENT_ADDRESSES_MAX, "the client can ask all of them");
    for (uint32_t i = 0; i < node->voters.count; i++) {
        struct env_address *address = &client.addresses[client.address_count++];
        enum status status = text_parse_address(bytes_from_text(node->voters.list[i].address),
            address->host, sizeof(address->host), &address->port);

        ASSERT(status == STATUS_OK);
    }
    node->registration.client = meta_client_create(&client);
    env_timer_after_ms(node->env, &node->registration.timer, 1, on_timer);
}
