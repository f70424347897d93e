/* A frame of the classic protocol. Whatever is decoded can be signed, read as a wish and as
 * messages, and echoed in an answer that decodes again. */
#include "base/assert.h"
#include "base/text.h"
#include "compute/gateway/remoting/admin/remoting_wish.h"
#include "compute/gateway/remoting/core/remoting_forward_codec.h"
#include "compute/gateway/remoting/message/remoting_encode.h"
#include "compute/gateway/remoting/message/remoting_intake.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void check_answer(
    const struct remoting_frame *request, struct bytes remark, struct arena *arena)
{
    struct remoting_frame decoded;
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_INVALID_PARAMETER);
    answer.remark = remark;
    remoting_out_put(&answer, "k", remark);
    size_t size_bytes = remoting_frame_head_bytes(&answer);
    struct writer out = writer_make(arena_space(arena, size_bytes), size_bytes);
    remoting_frame_encode_head(
        &out, &answer, request->opaque, REMOTING_FLAG_RESPONSE, request->is_binary);
    ASSERT(!out.failed);
    if (out.used_bytes > REMOTING_HEADER_BYTES_MAX)
        return;
    ASSERT(remoting_frame_decode(out.base, out.used_bytes, arena, &decoded) == STATUS_OK);
    ASSERT(decoded.code == REMOTING_INVALID_PARAMETER);
    ASSERT(decoded.opaque == request->opaque);
    ASSERT(decoded.is_binary == request->is_binary);
    ASSERT(!text_is_utf8(remark) || bytes_equal(remoting_frame_field(&decoded, "k"), remark));
}

static void check_message(const struct remoting_element *element, struct arena *arena)
{
    const struct remoting_delivery delivery = { .topic_name = BYTES_LITERAL("t") };
    struct record_message message = { .body = element->body, .born_host = element->body };
    struct refusal why;

    if (!remoting_message_read_codec(element->flag, &message) ||
        !remoting_message_read_properties(
            element->properties, &(struct remoting_reading){ .now_ms = 1 }, arena, &message, &why))
        return;
    size_t size_bytes = remoting_message_bytes(&delivery, &message);
    struct writer out = writer_make(arena_space(arena, size_bytes), size_bytes);
    (void)remoting_message_encode(&out, &delivery, &message);
    ASSERT(!out.failed);
}

static void check_wishes(const struct remoting_frame *request, struct arena *arena)
{
    char why[REMOTING_WHY_BYTES] = "";
    struct meta_topic topic;
    struct meta_group group;
    struct remoting_wishes wishes;

    if (remoting_wish_all(request, arena, &wishes, why))
        ASSERT(wishes.count - 1 < REMOTING_WISHES_MAX);
    if (remoting_wish_topic(request, &topic, why)) {
        ASSERT(topic.name.size_bytes <= NAME_BYTES_MAX);
        ASSERT(topic.queue_count - 1 < QUEUES_MAX);
        ASSERT(topic.permission - 1u < META_PERM_READ_WRITE);
    }
    check_answer(request, bytes_from_text(why), arena);
    if (remoting_wish_group(request, arena, &group, &(uint64_t){ 0 }, why)) {
        ASSERT(group.name.size_bytes <= NAME_BYTES_MAX);
        ASSERT(group.max_attempts > 0);
    }
}

static void check_request(const struct remoting_frame *request, struct arena *arena)
{
    struct remoting_element element = { .body = request->body,
        .properties = remoting_frame_field(request, "i") };
    struct reader batch = { request->body };
    struct bytes values;

    ASSERT(request->field_count <= REMOTING_FIELDS_MAX);
    for (int signing = 0; signing < REMOTING_SIGNING_COUNT; signing++)
        ASSERT(remoting_frame_signed(request, (enum remoting_signing)signing, arena, &values) !=
               STATUS_OVERLOAD);
    check_answer(request, request->remark, arena);
    check_wishes(request, arena);
    do
        check_message(&element, arena);
    while (remoting_batch_next(&batch, &element) == STATUS_OK);
}

/* Reads the same bytes as what other compute nodes and consumers send to the gateway. */
static void check_forward(struct bytes bytes)
{
    struct reader in = { bytes };
    struct remoting_forward_head head;
    struct remoting_producer producer;
    struct remoting_out frame;
    struct bytes table;

    if (remoting_forward_head_decode(&in, &head) == STATUS_OK &&
        remoting_forward_frame_decode(in.rest, &frame) == STATUS_OK)
        ASSERT(frame.field_count <= REMOTING_OUT_FIELDS_MAX);
    for (in.rest = bytes; remoting_forward_producer_decode(&in, &producer) == STATUS_OK;)
        ASSERT(producer.client_id.size_bytes <= REMOTING_FORWARD_NAME_BYTES);
    if (remoting_forward_offset_table(bytes, &table))
        ASSERT(table.base[0] == '{' && table.base[table.size_bytes - 1] == '}');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct remoting_prefix prefix;
    struct remoting_frame request;
    struct arena arena;
    struct mem mem;

    check_forward(bytes_make(data, size_bytes));
    if (remoting_frame_prefix(bytes_make(data, size_bytes), &prefix) != STATUS_OK ||
        prefix.frame_bytes > size_bytes)
        return 0;
    mem_init(&mem, 0);
    arena_init(&arena, &mem, (size_t)8 * REMOTING_FRAME_BYTES_MAX);
    uint8_t *copy = (uint8_t *)mem_alloc(&mem, prefix.frame_bytes);
    memcpy(copy, data, prefix.frame_bytes);
    (void)remoting_skim_send(bytes_make(copy + REMOTING_PREFIX_BYTES, prefix.header_bytes),
        &(struct remoting_skim){ 0 });
    enum status status = remoting_frame_decode(copy, prefix.frame_bytes, &arena, &request);
    ASSERT(status == STATUS_OK || status == STATUS_INVALID);
    if (status == STATUS_OK)
        check_request(&request, &arena);
    mem_free(&mem, copy);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
