/* See pull_service.h. Each pull has the time of its next item, and so has the service. */
#include "storage/pull_service.h"

#include "base/assert.h"
#include "base/list.h"
#include "net/proto/disk.h"
#include "net/proto/format.h"
#include "storage/segments/segment_store_cold.h"

#define PULLS_MAX   32u
#define PART_BYTES  KIB(16)
#define CATCH_UP_NS 1500000u /* a timer is a little late: so much may leave at once */
#define AGAIN_NS    1000000u /* a connection is congested */

struct pull {
    struct pull_service *service;
    struct rpc_request *request;
    struct segment_store_read read;
    uint64_t rate, next_ns;
    uint8_t *blocks; /* NULL: they are being read */
    size_t size_bytes, sent_bytes;
    bool is_cancelled;
    struct pull *prev, *next;
};

static void pull_end(struct pull *pull, enum status status)
{
    struct pull_service *service = pull->service;

    if (pull->blocks != NULL)
        DL_DELETE(service->pulls, pull);
    if (service->pulls == NULL)
        env_timer_stop(service->env, &service->timer);
    service->count--;
    rpc_request_answer(pull->request, status, BYTES_NONE);
    mem_free(service->env->mem, pull->blocks);
    mem_free(service->env->mem, pull);
}

static uint64_t after(uint64_t next_ns, uint64_t now_ns, uint64_t size_bytes, uint64_t rate)
{
    return u64_max(next_ns, now_ns - u64_min(now_ns, CATCH_UP_NS)) +
           size_bytes * 1000000000u / rate;
}

static void pull_send(struct pull *pull, uint64_t now_ns)
{
    struct pull_service *service = pull->service;
    uint8_t bytes[DISK_PULL_ITEM_BYTES + PART_BYTES];

    while (
        pull->sent_bytes < pull->size_bytes && u64_max(pull->next_ns, service->next_ns) <= now_ns) {
        size_t size_bytes = (size_t)u64_min(pull->size_bytes - pull->sent_bytes, PART_BYTES);
        const struct disk_pull_item item = { (uint32_t)pull->size_bytes, env_now_ns(service->env),
            bytes_make(pull->blocks + pull->sent_bytes, size_bytes) };
        struct writer out = writer_make(bytes, sizeof(bytes));

        disk_pull_item_encode(&out, &item);
        ASSERT(!out.failed);
        if (!rpc_request_item(pull->request, writer_slice(&out))) {
            pull->next_ns = now_ns + AGAIN_NS;
            return;
        }
        pull->sent_bytes += size_bytes;
        service->sent_bytes += size_bytes;
        pull->next_ns = after(pull->next_ns, now_ns, size_bytes, pull->rate);
        service->next_ns = after(service->next_ns, now_ns, size_bytes, service->rate);
    }
}

static void on_timer(struct env_timer *timer)
{
    struct pull_service *service = CONTAINER_OF(timer, struct pull_service, timer);
    uint64_t now_ns = env_now_ns(service->env), next_ns = UINT64_MAX;
    struct pull *pull, *next;

    DL_FOREACH_SAFE(service->pulls, pull, next)
    {
        pull_send(pull, now_ns);
        if (pull->sent_bytes == pull->size_bytes)
            pull_end(pull, STATUS_OK);
        else
            next_ns = u64_min(next_ns, pull->next_ns);
    }
    if (service->pulls != NULL)
        env_timer_start(service->env, timer, u64_max(next_ns, service->next_ns), on_timer);
}

static enum status refusal_of(struct segment_store *store, const struct segment_store_read *read)
{
    const struct segment *segment = segment_table_find(&store->table, read->request.segment);
    bool is_absent = read->status == STATUS_NOT_FOUND || read->status == STATUS_AGAIN;

    return is_absent && store->format >= FORMAT_CUSTODY && segment != NULL &&
                   segment_store_cold_is_empty(segment)
               ? DISK_PULL_ONLY_COLD
               : read->status;
}

static void on_read(struct segment_store_read *read)
{
    struct pull *pull = CONTAINER_OF(read, struct pull, read);
    struct pull_service *service = pull->service;

    if (read->status != STATUS_OK || pull->is_cancelled) {
        pull_end(pull, pull->is_cancelled ? STATUS_CANCELLED : refusal_of(service->store, read));
        return;
    }
    pull->size_bytes = read->result.blocks.size_bytes;
    pull->blocks = (uint8_t *)mem_realloc(service->env->mem, NULL, pull->size_bytes);
    memcpy(pull->blocks, read->result.blocks.base, pull->size_bytes);
    pull->next_ns = env_now_ns(service->env);
    DL_APPEND(service->pulls, pull);
    on_timer(&service->timer);
}

static void on_cancel(struct rpc_request *request)
{
    struct pull *pull = (struct pull *)request->context;

    pull->is_cancelled = true;
    if (pull->blocks != NULL)
        pull_end(pull, STATUS_CANCELLED);
}

static void on_request(struct rpc_request *request, void *context)
{
    struct pull_service *service = (struct pull_service *)context;
    struct disk_pull asked;
    enum status status = disk_pull_decode(request->payload, &asked);

    if (status != STATUS_OK || service->count == PULLS_MAX) {
        rpc_request_answer(
            request, status != STATUS_OK ? STATUS_INVALID : STATUS_OVERLOAD, BYTES_NONE);
        return;
    }
    struct pull *pull = (struct pull *)mem_alloc(service->env->mem, sizeof(*pull));
    pull->service = service;
    pull->request = request;
    pull->rate = asked.rate;
    pull->read.request = asked.read;
    pull->read.done = on_read;
    request->context = pull;
    request->on_cancel = on_cancel;
    service->count++;
    segment_store_read(service->store, &pull->read);
}

void pull_service_attach(struct pull_service *service, struct rpc_server *server)
{
    rpc_server_handle(server, DISK_PULL, 1u << TLS_ROLE_STORAGE, on_request, service);
}
