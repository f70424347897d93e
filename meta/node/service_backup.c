/* What a backup needs beside the rows of a watch (net/proto/backup.h): the counters of ids, and
 * users' secrets and recall keys if it asks for them. The leader answers, and notes who asked. */
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "meta/security/secret_list.h"

static MUST_USE enum status answer_encode(struct secret_list *secrets)
{
    struct backup_counters counters;

    TRY(store_count_get(secrets->store, BYTES_LITERAL("topic"), &counters.topic_max));
    TRY(store_count_get(secrets->store, BYTES_LITERAL("group"), &counters.group_max));
    writer_bytes(&secrets->out, BACKUP_BYTES(counters));
    return secret_list_page(secrets);
}

static void note(struct metadata_node *node, const struct tls_peer *peer, uint32_t secret_count)
{
    char text[TEXT_UUID_BYTES];
    struct uuid caller;

    memcpy(caller.bytes, peer->node_uuid, sizeof(caller.bytes));
    text_hex(caller.bytes, sizeof(caller.bytes), false, text);
    LOG_EVENT(node->env, LOG_INFO, "operator.backup", "caller=%s secrets=%u", text, secret_count);
    events_service_backup(&node->events, caller, secret_count);
}

static void serve(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct reader in = { request->payload };
    struct backup_ask ask;

    if (BACKUP_TAKE(&in, ask) != STATUS_OK || ask.after_user >= INT64_MAX) {
        service_refuse(node, request, STATUS_INVALID);
        return;
    }
    size_t size_bytes = SECRET_LIST_PAGE_BYTES + META_ROW_BYTES_MAX;
    struct secret_list secrets = { .keeper = node->keeper,
        .store = node->store,
        .ask = ask,
        .out = writer_make(mem_alloc(node->env->mem, size_bytes), size_bytes) };
    enum status status = answer_encode(&secrets);
    if (status == STATUS_OK && (ask.after_user == 0 || secrets.user_count > 0))
        note(node, &request->peer, secrets.user_count);
    rpc_request_answer(
        request, status, status == STATUS_OK ? writer_slice(&secrets.out) : BYTES_NONE);
    explicit_bzero(secrets.out.base, size_bytes);
    mem_free(node->env->mem, secrets.out.base);
}

/* With stale counters, a restored cluster would issue ids a second time. */
void service_backup_on_request(struct rpc_request *request, void *context)
{
    service_barrier_before((struct metadata_node *)context, request, serve);
}
