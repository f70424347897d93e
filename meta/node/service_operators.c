/* The list of operators (net/proto/operators.h): the leader notes who asks it, and tells. It
 * tells the list of API keys in the same way. */
#include "meta/node/metadata_node_private.h"
#include "net/proto/api_key.h"
#include "net/proto/operators.h"

#define NOTES_MAX 4 /* in flight; who is not noted now is with its next call */

struct note {
    struct propose_command op;
    struct uuid uuid;
};

void service_operators_note(struct metadata_node *node, const struct tls_peer *peer)
{
    struct operators_entry entry;
    struct reader in;
    struct uuid uuid;

    if (peer->role != TLS_ROLE_OPERATOR || !node->reconcile.is_leading ||
        node->reconcile.is_disk_low || node->operator_note_count == NOTES_MAX ||
        store_format(node->store) < OPERATORS_FORMAT)
        return;
    memcpy(uuid.bytes, peer->node_uuid, sizeof(uuid.bytes));
    if (store_item_get(node->store, store_scratch(node->store), STORE_KIND_OPERATOR,
            operators_key(uuid), &in.rest) == STATUS_OK &&
        operators_decode(&in, &entry) == STATUS_OK &&
        store_time_ms(node->store) < entry.seen_ms + OPERATORS_SEEN_MS)
        return;
    struct note *note = (struct note *)propose_create(
        &node->propose, sizeof(*note), &node->operator_note_count, NULL, NULL);
    note->uuid = uuid;
    note->op.command = (struct meta_command){ .type = META_OPERATOR_SEEN,
        .payload = bytes_make(note->uuid.bytes, sizeof(note->uuid.bytes)) };
    propose_submit(&node->propose, NULL, &note->op);
}

static bool visit(void *context, UNUSED uint64_t key, struct bytes item)
{
    writer_bytes((struct writer *)context, item);
    return true;
}

static void serve(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    const size_t size_bytes = (size_t)OPERATORS_MAX * OPERATORS_ENTRY_BYTES;
    struct writer out = writer_make(mem_alloc(node->env->mem, size_bytes), size_bytes);
    uint64_t kind = request->method == META_API_KEYS ? STORE_KIND_API_KEY : STORE_KIND_OPERATOR;

    static_assert(API_KEY_COUNT_MAX * API_KEY_ENTRY_BYTES <= OPERATORS_MAX * OPERATORS_ENTRY_BYTES,
        "either list fits");
    enum status status =
        store_item_each(node->store, &(struct bill_keys){ kind, 0, UINT64_MAX }, visit, &out);
    if (status == STATUS_OK)
        status = writer_done(&out);
    rpc_request_answer(request, status, status == STATUS_OK ? writer_slice(&out) : BYTES_NONE);
    mem_free(node->env->mem, out.base);
}

void service_operators_on_request(struct rpc_request *request, void *context)
{
    service_barrier_before((struct metadata_node *)context, request, serve);
}
