/* See grpc_route_go.h. */
#include "compute/gateway/grpc/grpc_route_go.h"

#include <stdlib.h>

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"

#define OTHERS_MAX   3u /* the client sorts the list for every call, so it has to be short */
#define OWNER_COPIES 8u
#define LIST_MAX     (OWNER_COPIES + (1u << OTHERS_MAX) + OTHERS_MAX)

bool grpc_route_go_wants_lists(const struct grpc_op *op, const PB(Endpoints) * asked)
{
    return sdk_has(&op->base.sdk, SDK_NEEDS_ADDRESS_LISTS) && asked != NULL &&
           asked->scheme == PB_ENUM(ADDRESS_SCHEME__IPv4) && asked->n_addresses > 1;
}

/* The client sorts each list in place, and would take a list in another order for a new one. */
static int compare_addresses(const PB(Address) * a, const PB(Address) * b)
{
    int order = strcmp(a->host, b->host);

    return order != 0 ? order : (a->port > b->port) - (a->port < b->port);
}

static int compare_entries(const void *a, const void *b)
{
    return compare_addresses(*(PB(Address) *const *)a, *(PB(Address) *const *)b);
}

struct search {
    struct grpc_op *op;
    char address[ENV_HOST_BYTES_MAX + 16];
    bool is_live;
};

static void search_visit(const struct view_node *node, void *context)
{
    struct search *search = (struct search *)context;

    search->is_live |= strcmp(node->advertise, search->address) == 0 &&
                       grpc_route_live(search->op, node->uuid, 0) != NULL;
}

static bool is_live(struct grpc_op *op, const PB(Address) * address)
{
    struct search search = { .op = op };

    (void)text_format(
        search.address, sizeof(search.address), "%s:%d", address->host, (int)address->port);
    cluster_view_each_compute(op->base.broker->view, search_visit, &search);
    return search.is_live;
}

PB(Endpoints) * grpc_route_go_list(struct grpc_op *op, PB(Endpoints) * asked, PB(Endpoints) * owner)
{
    if (owner->scheme != asked->scheme) /* a list cannot hold a name */
        return asked;
    PB(Endpoints) *out = (PB(Endpoints) *)request_alloc(&op->base, sizeof(*out));
    PB(Address) **list = (PB(Address) **)request_alloc(&op->base, LIST_MAX * sizeof(PB(Address) *));
    size_t first = 0, count = 0, copies = OWNER_COPIES;

    if (out == NULL || list == NULL)
        return NULL;
    /* The addresses that follow the owner's are taken, so that owners have different fallbacks. */
    qsort((void *)asked->addresses, asked->n_addresses, sizeof(PB(Address) *), compare_entries);
    while (first < asked->n_addresses &&
           compare_addresses(asked->addresses[first], owner->addresses[0]) <= 0)
        first++;
    for (size_t i = 0; i < asked->n_addresses && count < OTHERS_MAX; i++) {
        PB(Address) *other = asked->addresses[(first + i) % asked->n_addresses];

        if (compare_addresses(other, owner->addresses[0]) == 0)
            continue;
        /* The client never gives up a connection to a silent node. So the list changes whenever one
         * of its nodes fails, which makes the client open a new connection. */
        copies += is_live(op, other) ? 0 : (size_t)1 << count;
        list[count++] = other;
    }
    for (; copies > 0; copies--)
        list[count++] = owner->addresses[0];
    qsort((void *)list, count, sizeof(PB(Address) *), compare_entries);
    *out = *owner;
    out->addresses = list;
    out->n_addresses = count;
    return out;
}
