/* A frame of the classic protocol: whatever is decoded has sorted fields, can be signed and read as
 * a wish, and gets an answer that decodes again, with its `opaque` and in its form. */
#include "base/assert.h"
#include "compute/gateway/remoting/remoting_wish.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void check_answer(
    const struct remoting_request *request, const char *remark, struct arena *arena)
{
    struct bytes head = remoting_frame_head(request, REMOTING_INVALID_PARAMETER, remark, 0, arena);
    struct remoting_request answer;
    size_t frame_bytes = 0;

    ASSERT(remoting_frame_size(head, &frame_bytes) == STATUS_OK);
    ASSERT(frame_bytes == head.size_bytes);
    ASSERT(remoting_frame_decode(head, arena, &answer) == STATUS_OK);
    ASSERT(answer.code == REMOTING_INVALID_PARAMETER);
    ASSERT(answer.opaque == request->opaque);
    ASSERT(answer.is_binary == request->is_binary);
    ASSERT(!answer.wants_answer);
}

static void check_request(const struct remoting_request *request, struct arena *arena)
{
    char why[REMOTING_WHY_BYTES] = "";
    struct meta_topic topic;
    struct meta_group group;

    ASSERT(request->field_count <= REMOTING_FIELDS_MAX);
    for (uint32_t i = 1; i < request->field_count; i++)
        ASSERT(strcmp((const char *)request->fields[i - 1].key.base,
                   (const char *)request->fields[i].key.base) <= 0);
    ASSERT(remoting_frame_signed(request, arena).size_bytes >= request->body.size_bytes);
    if (remoting_wish_topic(request, &topic, why)) {
        ASSERT(topic.name.size_bytes <= NAME_BYTES_MAX);
        ASSERT(topic.queue_count - 1 < QUEUES_MAX);
        ASSERT(topic.permission - 1u < META_PERM_READ_WRITE);
    }
    check_answer(request, why, arena);
    if (remoting_wish_group(request, arena, &group, &(uint64_t){ 0 }, why)) {
        ASSERT(group.name.size_bytes <= NAME_BYTES_MAX);
        ASSERT(group.max_attempts > 0);
    }
    check_answer(request, why, arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct remoting_request request;
    struct arena arena;
    struct mem mem;
    size_t frame_bytes;

    if (remoting_frame_size(bytes_make(data, size_bytes), &frame_bytes) != STATUS_OK ||
        frame_bytes > size_bytes)
        return 0;
    mem_init(&mem, 0);
    arena_init(&arena, &mem, (size_t)8 * REMOTING_FRAME_BYTES_MAX);
    enum status status = remoting_frame_decode(bytes_make(data, frame_bytes), &arena, &request);
    ASSERT(status == STATUS_OK || status == STATUS_INVALID);
    if (status == STATUS_OK)
        check_request(&request, &arena);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
