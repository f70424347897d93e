/* One struct per request, from mem, freed with its answer. The blocks of an APPEND stay in the
 * request's payload until they are in a commit's buffer: nothing is copied in between. */
#include "storage/storage_service.h"

#include "base/assert.h"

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
    struct storage_append_part *append_parts;
    struct storage_append_result *append_results;
    struct storage_fence_part *fence_parts;
    struct storage_fence_result *fence_results;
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

    mem_free(mem, own->append_parts);
    mem_free(mem, own->append_results);
    mem_free(mem, own->fence_parts);
    mem_free(mem, own->fence_results);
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

/* An epoch belongs to one node: who speaks must be the owner it names. Clear connections (tests)
 * have no certificate to compare. */
static bool service_is_owner(const struct rpc_request *request, const struct owner_id *owner)
{
    return request->peer.role == TLS_ROLE_NONE ||
           memcmp(request->peer.node_uuid, owner->node.bytes, sizeof(owner->node.bytes)) == 0;
}

/* OK, or why no part of an append or a fence can be taken. */
static enum status service_begin(
    const struct storage_service *service, struct reader *in, uint16_t *part_count)
{
    if (segment_store_unverified_is_open(service->store))
        return STATUS_UNAVAILABLE;
    return storage_parts_decode_begin(in, part_count);
}

/* ---- APPEND ---------------------------------------------------------------------------------- */

static void service_on_appended(struct segment_store_append *op)
{
    struct service_request *own = (struct service_request *)op->context;
    struct mem *mem = own->service->env->mem;
    size_t size_bytes = 2 + (size_t)own->part_count * STORAGE_RESULT_BYTES;
    uint8_t *answer = (uint8_t *)mem_alloc(mem, size_bytes);
    struct writer out = writer_make(answer, size_bytes);

    storage_parts_encode_begin(&out, own->part_count);
    for (uint16_t i = 0; i < own->part_count; i++)
        storage_append_result_encode(&out, &own->append_results[i]);
    ASSERT(!out.failed);
    rpc_request_answer(own->request, STATUS_OK, writer_slice(&out));
    mem_free(mem, answer);
    service_free(own);
}

static void service_append(struct rpc_request *request, void *context)
{
    struct storage_service *service = (struct storage_service *)context;
    struct service_request *own = service_take(service, request);
    struct reader in = { request->payload };

    enum status begun = service_begin(service, &in, &own->part_count);
    if (begun != STATUS_OK) {
        service_refuse(own, begun);
        return;
    }
    own->append_parts = (struct storage_append_part *)mem_alloc(
        service->env->mem, own->part_count * sizeof(struct storage_append_part));
    own->append_results = (struct storage_append_result *)mem_alloc(
        service->env->mem, own->part_count * sizeof(struct storage_append_result));
    for (uint16_t i = 0; i < own->part_count; i++) {
        enum status status = storage_append_decode_part(&in, &own->append_parts[i]);

        if (status == STATUS_OK && !service_is_owner(request, &own->append_parts[i].owner))
            status = STATUS_DENIED;
        if (status != STATUS_OK) {
            service_refuse(own, status);
            return;
        }
    }
    if (reader_left(&in) != 0) {
        service_refuse(own, STATUS_INVALID);
        return;
    }
    own->append = (struct segment_store_append){
        .parts = own->append_parts,
        .part_count = own->part_count,
        .results = own->append_results,
        .done = service_on_appended,
        .context = own,
    };
    segment_store_append(service->store, &own->append);
}

/* ---- FENCE ----------------------------------------------------------------------------------- */

static void service_on_fenced(struct segment_store_fence *op)
{
    struct service_request *own = (struct service_request *)op->context;
    struct mem *mem = own->service->env->mem;
    size_t size_bytes = 2 + (size_t)own->part_count * STORAGE_RESULT_BYTES;
    uint8_t *answer = (uint8_t *)mem_alloc(mem, size_bytes);
    struct writer out = writer_make(answer, size_bytes);

    storage_parts_encode_begin(&out, own->part_count);
    for (uint16_t i = 0; i < own->part_count; i++)
        storage_fence_result_encode(&out, &own->fence_results[i]);
    ASSERT(!out.failed);
    rpc_request_answer(own->request, STATUS_OK, writer_slice(&out));
    mem_free(mem, answer);
    service_free(own);
}

static void service_fence(struct rpc_request *request, void *context)
{
    struct storage_service *service = (struct storage_service *)context;
    struct service_request *own = service_take(service, request);
    struct reader in = { request->payload };

    enum status begun = service_begin(service, &in, &own->part_count);
    if (begun != STATUS_OK) {
        service_refuse(own, begun);
        return;
    }
    own->fence_parts = (struct storage_fence_part *)mem_alloc(
        service->env->mem, own->part_count * sizeof(struct storage_fence_part));
    own->fence_results = (struct storage_fence_result *)mem_alloc(
        service->env->mem, own->part_count * sizeof(struct storage_fence_result));
    for (uint16_t i = 0; i < own->part_count; i++) {
        enum status status = storage_fence_decode_part(&in, &own->fence_parts[i]);

        if (status == STATUS_OK && !service_is_owner(request, &own->fence_parts[i].owner))
            status = STATUS_DENIED;
        if (status != STATUS_OK) {
            service_refuse(own, status);
            return;
        }
    }
    if (reader_left(&in) != 0) {
        service_refuse(own, STATUS_INVALID);
        return;
    }
    own->fence = (struct segment_store_fence){
        .parts = own->fence_parts,
        .part_count = own->part_count,
        .results = own->fence_results,
        .done = service_on_fenced,
        .context = own,
    };
    segment_store_fence(service->store, &own->fence);
}

/* ---- READ ------------------------------------------------------------------------------------ */

static void service_on_read(struct segment_store_read *op)
{
    struct service_request *own = (struct service_request *)op->context;
    struct mem *mem = own->service->env->mem;
    struct bytes answer = BYTES_NONE;
    uint8_t *buffer = NULL;

    if (op->status == STATUS_OK) {
        size_t size_bytes = op->result.blocks.size_bytes + STORAGE_RESULT_BYTES;
        buffer = (uint8_t *)mem_alloc(mem, size_bytes);
        struct writer out = writer_make(buffer, size_bytes);
        storage_read_result_encode(&out, &op->result);
        ASSERT(!out.failed);
        answer = writer_slice(&out);
    }
    rpc_request_answer(own->request, op->status, answer);
    mem_free(mem, buffer);
    service_free(own);
}

static void service_read(struct rpc_request *request, void *context)
{
    struct storage_service *service = (struct storage_service *)context;
    struct service_request *own = service_take(service, request);
    struct reader in = { request->payload };
    struct storage_read_request wanted;

    if (storage_read_decode(&in, &wanted) != STATUS_OK || reader_left(&in) != 0) {
        service_refuse(own, STATUS_INVALID);
        return;
    }
    own->read = (struct segment_store_read){
        .request = wanted,
        .done = service_on_read,
        .context = own,
    };
    segment_store_read(service->store, &own->read);
}

void storage_service_attach(struct storage_service *service, struct rpc_server *server)
{
    rpc_server_handle(server, STORAGE_APPEND, ROLES_OWNERS, service_append, service);
    rpc_server_handle(server, STORAGE_FENCE, ROLES_OWNERS, service_fence, service);
    rpc_server_handle(server, STORAGE_READ, ROLES_READERS, service_read, service);
}
