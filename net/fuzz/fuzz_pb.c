/* Requests of the client port from anything: no crash, no more memory than the arena; what was
 * understood is what protobuf-c alone makes of it, packs alike by the library and by grpc_packer.c,
 * and unpacks to the same bytes again. */
#include <protobuf-c/protobuf-c.h>

#include "apache/rocketmq/v2/service.pb-c.h"
#include "base/assert.h"
#include "net/grpc/grpc_packer.h"

#define ARENA_BYTES (4 * 1024 * 1024)
#define V2(name)    &apache__rocketmq__v2__##name##__descriptor

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static const ProtobufCMessageDescriptor *const types[] = {
    V2(send_message_request),
    V2(receive_message_request),
    V2(ack_message_request),
    V2(telemetry_command),
    V2(query_route_request),
    V2(query_assignment_request),
    V2(heartbeat_request),
    V2(change_invisible_duration_request),
    V2(notify_client_termination_request),
    V2(sync_lite_subscription_request),
    V2(query_offset_request),
    V2(pull_message_request),
};

static void expect_packed(struct mem *mem, const ProtobufCMessage *message, struct bytes packed)
{
    static struct grpc_packer packer;
    size_t framed_bytes = GRPC_PREFIX_BYTES + packed.size_bytes;
    uint8_t *again = (uint8_t *)mem_alloc(mem, framed_bytes);

    ASSERT(grpc_packed_bytes(message) == packed.size_bytes);
    grpc_pack(message, again);
    ASSERT(bytes_equal(packed, bytes_make(again, packed.size_bytes)));
    ASSERT(grpc_packer_prepare(&packer, &message, 1) == framed_bytes);
    memset(again, 0, framed_bytes);
    grpc_packer_write(&packer, again);
    ASSERT(bytes_equal(packed, bytes_make(again + GRPC_PREFIX_BYTES, packed.size_bytes)));
    mem_free(mem, again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct mem mem;
    struct arena arena;
    ProtobufCMessage *first, *second;

    if (size_bytes < 1)
        return 0;
    mem_init(&mem, 0);
    arena_init(&arena, &mem, ARENA_BYTES);
    const ProtobufCMessageDescriptor *type = types[data[0] % ARRAY_COUNT(types)];
    if (grpc_unpack(type, &arena, bytes_make(data + 1, size_bytes - 1), &first) == STATUS_OK) {
        size_t packed_bytes = grpc_packed_bytes(first);
        uint8_t *packed = (uint8_t *)mem_alloc(&mem, packed_bytes);

        grpc_pack(first, packed);
        second = protobuf_c_message_unpack(type, NULL, size_bytes - 1, data + 1);
        ASSERT(second != NULL);
        expect_packed(&mem, second, bytes_make(packed, packed_bytes));
        protobuf_c_message_free_unpacked(second, NULL);
        enum status status = grpc_unpack(type, &arena, bytes_make(packed, packed_bytes), &second);
        ASSERT(status == STATUS_OK || status == STATUS_OVERLOAD);
        if (status == STATUS_OK)
            expect_packed(&mem, second, bytes_make(packed, packed_bytes));
        mem_free(&mem, packed);
    }
    ASSERT(mem.peak_bytes < 4 * ARENA_BYTES + 8 * size_bytes);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
