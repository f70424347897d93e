/* What a backup needs beside the rows of a watch (net/proto/backup.h): the counters of ids, and
 * users' secrets and recall keys if it asks for them. The leader answers, and notes who asked. */
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "net/proto/backup.h"

#define ANSWER_BYTES (64u << 10) /* and one user */

struct secrets {
    struct metadata_node *node;
    struct writer out;
    enum status status;
    uint32_t count;
};

static bool user_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct secrets *secrets = (struct secrets *)context;
    struct seal_row_scratch scratch;
    struct meta_row open = *row;

    secrets->status = seal_keeper_open(secrets->node->keeper, &open, &scratch);
    writer_u64_le(&secrets->out, open.user.id.value);
    writer_blob(&secrets->out, open.user.secret_key);
    explicit_bzero(&scratch, sizeof(scratch));
    secrets->count++;
    return secrets->status == STATUS_OK && secrets->out.used_bytes < ANSWER_BYTES;
}

static bool instance_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct secrets *secrets = (struct secrets *)context;
    struct seal_row_scratch scratch;
    struct meta_row open = *row;

    secrets->status = seal_keeper_open(secrets->node->keeper, &open, &scratch);
    const struct meta_receipt_key *key = backup_recall_key(open.instance.receipt_keys);
    writer_u64_le(&secrets->out, open.instance.id.value | BACKUP_KEY_BIT);
    writer_blob(&secrets->out, bytes_make(key->key, key->id == 0 ? 0 : sizeof(key->key)));
    explicit_bzero(&scratch, sizeof(scratch));
    explicit_bzero(&open, sizeof(open));
    return secrets->status == STATUS_OK && secrets->out.used_bytes < ANSWER_BYTES;
}

static MUST_USE enum status answer_encode(struct secrets *secrets, const struct backup_ask *ask)
{
    struct store *store = secrets->node->store;
    struct backup_counters counters;
    uint64_t a = ask->after_user + 1, b = 0;
    bool is_done;

    TRY(store_count_get(store, BYTES_LITERAL("topic"), &counters.topic_max));
    TRY(store_count_get(store, BYTES_LITERAL("group"), &counters.group_max));
    writer_bytes(&secrets->out, BACKUP_BYTES(counters));
    if (ask->with_secrets != BACKUP_NO_SECRETS)
        TRY(store_each(store, META_TABLE_USER, &a, &b, user_visit, secrets, &is_done));
    TRY(secrets->status);
    a = ask->after_user < BACKUP_KEY_BIT ? 1 : ask->after_user - BACKUP_KEY_BIT + 1;
    b = 0;
    if (ask->with_secrets == BACKUP_ALL_SECRETS && secrets->out.used_bytes < ANSWER_BYTES)
        TRY(store_each(store, META_TABLE_INSTANCE, &a, &b, instance_visit, secrets, &is_done));
    TRY(secrets->status);
    return writer_done(&secrets->out);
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
    size_t size_bytes = ANSWER_BYTES + META_ROW_BYTES_MAX;
    struct secrets secrets = { .node = node,
        .out = writer_make(mem_alloc(node->env->mem, size_bytes), size_bytes) };
    enum status status = answer_encode(&secrets, &ask);
    if (status == STATUS_OK && (ask.after_user == 0 || secrets.count > 0))
        note(node, &request->peer, secrets.count);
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
