/* The gRPC clients of a TideMQ source. Each compute node knows only its own, so all nodes are asked
 * at once, over connections that are kept. */
#include <stdlib.h>

#include "base/list.h"
#include "net/proto/member.h"
#include "tools/admin/admin_limit.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define CALL_MS 5000u /* a silent node must not hold up the copying of positions for long */

struct node {
    struct tidemq_clients *all;
    struct uuid uuid;
    struct env_address address;
    struct rpc_client *client;
    struct rpc_call call;
    struct mirror_buffer answer;
    bool is_listed; /* in the current view */
    struct node *next;
};

struct tidemq_clients {
    struct admin *admin;
    struct node *nodes;
    uint32_t open_count;
    struct mirror_buffer list; /* struct tidemq_client, which borrow from the nodes' answers */
};

static void node_on_closed(UNUSED void *context)
{
}

static void nodes_drop_unlisted(struct tidemq_clients *all)
{
    for (struct node **link = &all->nodes; *link != NULL;) {
        struct node *node = *link;

        if (node->is_listed) {
            node->is_listed = false;
            link = &node->next;
            continue;
        }
        *link = node->next;
        rpc_client_close(node->client, node_on_closed, NULL);
        mirror_buffer_free(&node->answer, all->admin->mem);
        mem_free(all->admin->mem, node);
    }
}

static void node_list(struct tidemq *source, const struct meta_node *row)
{
    struct tidemq_clients *all = source->clients;
    struct env_address address = { 0 };
    struct node *node = all->nodes;

    if (!mirror_link_address(row, &address))
        return;
    while (
        node != NULL && (!uuid_equal(node->uuid, row->uuid) || node->address.port != address.port ||
                            strcmp(node->address.host, address.host) != 0))
        node = node->next;
    if (node == NULL) {
        node = (struct node *)mem_alloc(source->admin->mem, sizeof(*node));
        *node = (struct node){ .all = all,
            .uuid = row->uuid,
            .address = address,
            .client = admin_meta_connect(source->meta, row->uuid,
                (struct rpc_client_options){
                    .address = address, .expected_role = TLS_ROLE_COMPUTE }) };
        LL_PREPEND(all->nodes, node);
    }
    node->is_listed = true;
}

static void node_on_answer(struct rpc_call *call)
{
    struct node *node = CONTAINER_OF(call, struct node, call);
    struct admin *admin = node->all->admin;

    if (call->status == STATUS_OK)
        mirror_buffer_add(&node->answer, admin->mem, call->answer.base, call->answer.size_bytes);
    if (--node->all->open_count == 0)
        admin_wake(admin);
}

void tidemq_clients_start(struct tidemq *source)
{
    const struct admin_view *view = &source->meta->view;
    const struct meta_row *cluster = admin_view_next(view, META_TABLE_CLUSTER, NULL), *row = NULL;
    struct admin *admin = source->admin;

    if (source->clients == NULL) {
        source->clients = (struct tidemq_clients *)mem_alloc(admin->mem, sizeof(*source->clients));
        source->clients->admin = admin;
    }
    while (cluster != NULL && (row = admin_view_next(view, META_TABLE_NODE, row)) != NULL)
        node_list(source, &row->node);
    nodes_drop_unlisted(source->clients);
    for (struct node *node = source->clients->nodes; node != NULL; node = node->next) {
        node->answer.used_bytes = 0;
        node->call = (struct rpc_call){ .method = MIRROR_CLIENTS,
            .payload = bytes_make(&source->instance, sizeof(source->instance)),
            .deadline_ns =
                admin_limit_call_ns(admin, env_now_ns(admin->env) + CALL_MS * MIRROR_NS_PER_MS),
            .done = node_on_answer };
        source->clients->open_count++;
        rpc_client_call(node->client, &node->call);
    }
}

/* Returns true if the node has told all its clients. */
static bool node_take(const struct node *node)
{
    struct reader in = { mirror_buffer_bytes(&node->answer) };
    struct tidemq_client client;
    enum status status;
    uint8_t is_cut;

    if (reader_u8(&in, &is_cut) != STATUS_OK)
        return false;
    while ((status = tidemq_answer_client(&in, &client)) == STATUS_OK)
        mirror_buffer_add(&node->all->list, node->all->admin->mem, &client, sizeof(client));
    return status == STATUS_END && is_cut == 0;
}

static int client_compare(const void *left, const void *right)
{
    const struct tidemq_client *a = (const struct tidemq_client *)left;
    const struct tidemq_client *b = (const struct tidemq_client *)right;

    if (a->group.value != b->group.value)
        return a->group.value < b->group.value ? -1 : 1;
    return member_compare(a->id, b->id);
}

bool tidemq_clients_wait(
    struct tidemq *source, const struct tidemq_client **out, uint32_t *out_count)
{
    struct tidemq_clients *all = source->clients;
    uint32_t kept_count = 0;

    while (all->open_count > 0)
        (void)admin_wait(source->admin, 0); /* each call has a deadline of its own */
    bool is_whole = all->nodes != NULL && source->meta->view.is_whole;
    all->list.used_bytes = 0;
    for (const struct node *node = all->nodes; node != NULL; node = node->next)
        is_whole = node_take(node) && is_whole;
    struct tidemq_client *clients = (struct tidemq_client *)(void *)all->list.base;
    size_t count = all->list.used_bytes / sizeof(*clients);
    if (count > 0)
        qsort(clients, count, sizeof(*clients), client_compare);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || client_compare(&clients[kept_count - 1], &clients[i]) != 0)
            clients[kept_count++] = clients[i];
    }
    *out = clients;
    *out_count = kept_count;
    return is_whole;
}

void tidemq_clients_close(struct tidemq *source)
{
    if (source->clients == NULL)
        return;
    nodes_drop_unlisted(source->clients);
    mirror_buffer_free(&source->clients->list, source->admin->mem);
    mem_free(source->admin->mem, source->clients);
}
