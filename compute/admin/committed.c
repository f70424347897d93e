/* See committed.h. What is committed stays so, also if this owner was replaced meanwhile: who asks
 * sees by the epoch whether there may be more. */
#include "compute/admin/committed.h"

#include "net/proto/backup.h"

static void on_request(struct rpc_request *request, void *context)
{
    struct committed_service *service = (struct committed_service *)context;
    struct reader in = { request->payload };
    struct shard_figures figures;
    struct shard_id id;

    if (reader_u64_le(&in, &id.value) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    const struct shard *shard = ownership_serving(service->ownership, id);
    if (shard == NULL) {
        rpc_request_answer(request, STATUS_NOT_OWNER, BYTES_NONE);
        return;
    }
    shard_figures(shard, &figures);
    struct backup_committed committed = { figures.epoch, figures.lac };
    if (BUG(service->env, backup_stops_short) && committed.position > 0)
        committed.position--;
    rpc_request_answer(request, STATUS_OK, BACKUP_BYTES(committed));
}

void committed_serve(struct committed_service *service, struct rpc_server *server)
{
    rpc_server_handle(server, BACKUP_COMMITTED, 1u << TLS_ROLE_OPERATOR, on_request, service);
}
