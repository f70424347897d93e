/* Any bytes as a series of admin tools' requests to a shard (net/proto/inspect.h). Its core must
 * not crash or leak, and each answer must consist of whole rows.
 *
 *   input := (verb u8, request blob)* */
#include "base/assert.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_ask.h"
#include "net/proto/inspect.h"

#define STEPS_MAX         64u
#define REQUEST_BYTES_MAX 4096u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static const struct verb {
    uint16_t number;
    size_t row_bytes;
} verbs[] = { { ASK_TOPIC_QUEUES, sizeof(struct inspect_queue) },
    { ASK_TOPIC_GROUPS, sizeof(struct group_id) }, { ASK_SUMMARY, sizeof(struct inspect_summary) },
    { ASK_GROUP_SEEK, SIZE_MAX } };

static void ask(struct shard_core *core, const struct verb *verb, struct bytes request)
{
    struct shard_ask op = { .verb = verb->number, .request = request };
    struct ask_work work;
    enum status status;

    core_ask_init(&work, &op, core->mem);
    do
        status = core_dispatch_ask(core, &work);
    while (status == STATUS_AGAIN);
    ASSERT(status != STATUS_OK || op.answer.size_bytes % verb->row_bytes == 0);
    core_ask_deinit(&work);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    const struct shard_limits limits = shard_core_limits(&(struct shard_limits){ 0 });
    const uint32_t format = FORMAT_CLASSIC;
    struct reader in = { bytes_make(data, size_bytes) };
    struct shard_core core;
    struct bytes request;
    struct mem mem;
    uint8_t step;

    mem_init(&mem, 0);
    shard_core_init(&core, &mem, &limits);
    core_dispatch_start(&core, 0);
    core.format = &format;
    shard_core_time(&core, 1000000);
    for (uint32_t i = 0; i < STEPS_MAX && reader_u8(&in, &step) == STATUS_OK &&
                         reader_blob(&in, REQUEST_BYTES_MAX, &request) == STATUS_OK;
        i++)
        ask(&core, &verbs[step % ARRAY_COUNT(verbs)], request);
    core_dispatch_deinit(&core);
    mem_deinit(&mem);
    return 0;
}
