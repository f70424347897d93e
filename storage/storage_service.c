/* One struct per request, from mem, freed with its answer. The blocks of an APPEND stay in the
 * request's payload until they are in a commit's buffer: nothing is copied in between. */
#include "storage/storage_service.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/backup.h"
#include "storage/cold/cold_read.h"
#include "storage/segments/segment_store_cold.h"
#include "storage/segments/segment_store_list.h"

#define READER_MS     60000u
#define COLD_WAIT_MS  800u /* below every reader's deadline; a retry finds the download */
#define ROLES_OWNERS  (1u << TLS_ROLE_COMPUTE)
#define ROLES_READERS (1u << TLS_ROLE_COMPUTE | 1u << TLS_ROLE_STORAGE | 1u << TLS_ROLE_OPERATOR)

struct service_request {
    struct storage_service *service;
    struct rpc_request *request;
    uint16_t part_count;
    union {
        struct segment_store_append append;
        struct segment_store_fence fence;
        struct segment_store_read read;
    };
    bool is_append;
    struct epochs_waiter waiter;
    void *parts, *results; /* of APPEND, or else of FENCE */
    struct segment_store_list *list; /* of READ_MANY; too large for the union */
    struct cold_read cold;
};

static struct service_request *service_take(
    struct storage_service *service, struct rpc_request *request)
{
    struct service_request *own =
        (struct service_request *)mem_alloc(service->env->mem, sizeof(struct service_request));

    service->requests++;
    own->service = service;
    own->request = request;
    return own;
}

static void service_free(struct service_request *own)
{
    struct mem *mem = own->service->env->mem;

    mem_free(mem, own->parts);
    mem_free(mem, own->results);
    mem_free(mem, own->list);
    mem_free(mem, own);
}

static void service_refuse(struct service_request *own, enum status status)
{
    const struct tls_peer *peer = &own->request->peer;

    own->service->refused++; /* a line for each doubling */
    if (status == STATUS_DENIED && (own->service->refused & (own->service->refused - 1)) == 0)
        LOG_EVENT(own->service->env, LOG_WARN, "storage_service.owner_refused",
            "node=%02x%02x%02x%02x reason=\"it speaks in another node's name\" count=%llu",
            peer->node_uuid[0], peer->node_uuid[1], peer->node_uuid[2], peer->node_uuid[3],
            (unsigned long long)own->service->refused);
    rpc_request_answer(own->request, status, BYTES_NONE);
    service_free(own);
}

/* One owner per epoch: who speaks must be the owner that it names. Clear connections (tests)
 * have no certificate to compare. */
static bool service_is_owner(const struct rpc_request *request, const struct owner_id *owner)
{
    return request->peer.role == TLS_ROLE_NONE ||
           memcmp(request->peer.node_uuid, owner->node.bytes, sizeof(owner->node.bytes)) == 0;
}

/* A restore writes no shard that metadata names, and in no epoch that a compute node can get. */
static bool service_is_restore(
    const struct storage_service *service, const struct storage_append_part *part)
{
    return owner_equal(part->owner, backup_restore_owner()) && part->epoch == RESTORE_EPOCH &&
           part->segment.epoch == RESTORE_EPOCH &&
           !segment_store_shards_is_named(service->store, part->segment.shard);
}

/* An operator can read every message here: a line a minute for each who does. */
static void service_note_reader(struct storage_service *service, const struct tls_peer *peer)
{
    uint64_t now_ms = env_now_ms(service->env);
    char caller[TEXT_UUID_BYTES];

    if (peer->role != TLS_ROLE_OPERATOR)
        return;
    for (size_t i = 0; i < ARRAY_COUNT(service->readers); i++) {
        if (now_ms < service->readers[i].until_ms &&
            memcmp(service->readers[i].uuid.bytes, peer->node_uuid, sizeof(peer->node_uuid)) == 0)
            return;
    }
    size_t at = service->reader_count++ % ARRAY_COUNT(service->readers);
    memcpy(service->readers[at].uuid.bytes, peer->node_uuid, sizeof(peer->node_uuid));
    service->readers[at].until_ms = now_ms + READER_MS;
    text_hex(peer->node_uuid, sizeof(peer->node_uuid), false, caller);
    LOG_EVENT(service->env, LOG_INFO, "operator.reads_blocks", "caller=%s", caller);
}

/* ---- APPEND and FENCE ------------------------------------------------------------------------ */

static void service_answer_parts(struct service_request *own)
{
    struct mem *mem = own->service->env->mem;
    size_t size_bytes = 2 + (size_t)own->part_count * STORAGE_RESULT_BYTES;
    uint8_t *answer = (uint8_t *)mem_alloc(mem, size_bytes);
    struct writer out = writer_make(answer, size_bytes);

    storage_parts_encode_begin(&out, own->part_count);
    for (uint16_t i = 0; i < own->part_count; i++) {
        if (own->is_append)
            storage_append_result_encode(&out, &own->append.results[i]);
        else
            storage_fence_result_encode(&out, &own->fence.results[i]);
    }
    ASSERT(!out.failed);
    rpc_request_answer(own->request, STATUS_OK, writer_slice(&out));
    mem_free(mem, answer);
    service_free(own);
}

static void service_on_appended(struct segment_store_append *op)
{
    service_answer_parts(CONTAINER_OF(op, struct service_request, append));
}

static void service_on_fenced(struct segment_store_fence *op)
{
    service_answer_parts(CONTAINER_OF(op, struct service_request, fence));
}

/* OK, or why no part of the request is taken. */
static enum status service_decode_parts(struct service_request *own)
{
    struct mem *mem = own->service->env->mem;
    struct reader in = { own->request->payload };

    if (segment_store_awaits_meta(own->service->store))
        return STATUS_UNAVAILABLE;
    TRY(storage_parts_decode_begin(&in, &own->part_count));
    own->parts = mem_alloc(mem, own->part_count * (own->is_append ? sizeof(*own->append.parts)
                                                                  : sizeof(*own->fence.parts)));
    struct storage_append_part *appends = (struct storage_append_part *)own->parts;
    struct storage_fence_part *fences = (struct storage_fence_part *)own->parts;
    for (uint16_t i = 0; i < own->part_count; i++) {
        TRY(own->is_append ? storage_append_decode_part(&in, &appends[i])
                           : storage_fence_decode_part(&in, &fences[i]));
        if (own->request->method == BACKUP_APPEND
                ? !service_is_restore(own->service, &appends[i])
                : !service_is_owner(
                      own->request, own->is_append ? &appends[i].owner : &fences[i].owner))
            return STATUS_DENIED;
    }
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

/* Of a deleted shard the store says FENCED, whatever the epoch is. */
static bool service_has_epochs(struct epochs_waiter *waiter)
{
    const struct service_request *own = CONTAINER_OF(waiter, struct service_request, waiter);
    const struct storage_append_part *appends = (const struct storage_append_part *)own->parts;
    const struct storage_fence_part *fences = (const struct storage_fence_part *)own->parts;

    for (uint16_t i = 0; i < own->part_count; i++) {
        struct shard_id shard = own->is_append ? appends[i].segment.shard : fences[i].shard;
        uint64_t epoch = own->is_append ? appends[i].epoch : fences[i].epoch;

        if (!epochs_is_issued(own->service->epochs, shard, epoch) &&
            !segment_store_shards_is_deleted(own->service->store, shard))
            return false;
    }
    return true;
}

static enum status service_check_metadata(const struct service_request *own)
{
    const struct storage_append_part *appends = (const struct storage_append_part *)own->parts;
    const struct storage_fence_part *fences = (const struct storage_fence_part *)own->parts;
    struct witness_node *witness = own->service->witness;

    for (uint16_t i = 0; i < own->part_count && witness != NULL; i++) {
        if (!own->is_append)
            TRY(witness_node_check_fence(witness, &fences[i]));
        else if (!witness_node_admits_append(witness, &appends[i]))
            return STATUS_UNAVAILABLE;
    }
    return STATUS_OK;
}

static void service_on_admitted(struct epochs_waiter *waiter, bool has_epochs)
{
    struct service_request *own = CONTAINER_OF(waiter, struct service_request, waiter);
    struct storage_service *service = own->service;
    enum status status = has_epochs ? service_check_metadata(own) : STATUS_UNAVAILABLE;

    if (status != STATUS_OK) {
        service_refuse(own, status);
    } else if (own->is_append) {
        own->results = mem_alloc(service->env->mem, own->part_count * sizeof(*own->append.results));
        own->append = (struct segment_store_append){
            .parts = (const struct storage_append_part *)own->parts,
            .part_count = own->part_count,
            .results = (struct storage_append_result *)own->results,
            .done = service_on_appended,
        };
        segment_store_append(service->store, &own->append);
    } else {
        own->results = mem_alloc(service->env->mem, own->part_count * sizeof(*own->fence.results));
        own->fence = (struct segment_store_fence){
            .parts = (const struct storage_fence_part *)own->parts,
            .part_count = own->part_count,
            .results = (struct storage_fence_result *)own->results,
            .done = service_on_fenced,
        };
        segment_store_fence(service->store, &own->fence);
    }
}

static void service_parts(struct rpc_request *request, void *context)
{
    struct storage_service *service = (struct storage_service *)context;
    struct service_request *own = service_take(service, request);

    own->is_append = request->method != STORAGE_FENCE;
    own->waiter = (struct epochs_waiter){
        .request = request, .is_ready = service_has_epochs, .done = service_on_admitted
    };
    enum status status = service_decode_parts(own);
    if (status != STATUS_OK)
        service_refuse(own, status);
    else if (service->epochs != NULL && request->method != BACKUP_APPEND) /* its epoch is fixed */
        epochs_admit(service->epochs, &own->waiter);
    else
        service_on_admitted(&own->waiter, true);
}

/* ---- READ and READ_MANY ---------------------------------------------------------------------- */

static void service_answer_read(
    struct service_request *own, enum status status, const struct storage_read_result *result)
{
    uint8_t head[STORAGE_RESULT_BYTES];
    struct writer out = writer_make(head, sizeof(head));

    if (status == STATUS_OK) {
        storage_read_head_encode(&out, result);
        ASSERT(!out.failed);
        rpc_request_answer_parts(own->request, status, writer_slice(&out), result->blocks);
    } else {
        rpc_request_answer(own->request, status, BYTES_NONE);
    }
    service_free(own);
}

static void service_on_cold(struct cold_read *op)
{
    service_answer_read(CONTAINER_OF(op, struct service_request, cold), op->status, &op->result);
}

/* Readers count most failures as a lost copy, so those are not answered if the bucket has one. */
static void service_on_local(
    struct service_request *own, enum status status, const struct storage_read_result *result)
{
    struct segment_store *store = own->service->store;
    const struct storage_read_many_request *list = own->list != NULL ? &own->list->request : NULL;
    const struct storage_read_request range =
        list != NULL
            ? (struct storage_read_request){ list->segment, list->indexes[0], list->bytes_max }
            : own->read.request;

    if (status == STATUS_OK || status == STATUS_OVERLOAD ||
        segment_store_cold_find(store, range.segment, range.index) == NULL) {
        service_answer_read(own, status, result);
    } else if (store->state != SEGMENT_STORE_SERVING) {
        service_answer_read(own, STATUS_UNAVAILABLE, result);
    } else {
        own->cold = (struct cold_read){
            .range = range, .list = list, .wait_ms = COLD_WAIT_MS, .done = service_on_cold
        };
        cold_read_submit(own->service->cold, &own->cold);
    }
}

static void service_on_read(struct segment_store_read *op)
{
    service_on_local(CONTAINER_OF(op, struct service_request, read), op->status, &op->result);
}

static void service_read(struct rpc_request *request, void *context)
{
    struct storage_service *service = (struct storage_service *)context;
    struct service_request *own = service_take(service, request);
    struct reader in = { request->payload };

    if (storage_read_decode(&in, &own->read.request) != STATUS_OK || reader_left(&in) != 0) {
        service_refuse(own, STATUS_INVALID);
        return;
    }
    service_note_reader(service, &request->peer);
    own->read.may_share = request->peer.role == TLS_ROLE_COMPUTE;
    own->read.done = service_on_read;
    segment_store_read(service->store, &own->read);
}

static void service_on_list(struct segment_store_list *op)
{
    service_on_local((struct service_request *)op->context, op->status, &op->result);
}

static void service_read_many(struct rpc_request *request, void *context)
{
    struct storage_service *service = (struct storage_service *)context;
    struct service_request *own = service_take(service, request);
    struct reader in = { request->payload };

    own->list = (struct segment_store_list *)mem_alloc(service->env->mem, sizeof(*own->list));
    if (storage_read_many_decode(&in, &own->list->request) != STATUS_OK || reader_left(&in) != 0) {
        service_refuse(own, STATUS_INVALID);
        return;
    }
    own->list->done = service_on_list;
    own->list->context = own;
    segment_store_list(service->store, own->list);
}

void storage_service_attach(struct storage_service *service, struct rpc_server *server)
{
    rpc_server_handle(server, STORAGE_APPEND, ROLES_OWNERS, service_parts, service);
    rpc_server_handle(server, STORAGE_FENCE, ROLES_OWNERS, service_parts, service);
    rpc_server_handle(server, BACKUP_APPEND, 1u << TLS_ROLE_OPERATOR, service_parts, service);
    rpc_server_handle(server, STORAGE_READ, ROLES_READERS, service_read, service);
    rpc_server_handle(server, STORAGE_READ_MANY, ROLES_OWNERS, service_read_many, service);
}
