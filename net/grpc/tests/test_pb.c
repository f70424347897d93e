/* Goal: what SDKs encode is understood and what we encode has the right bytes; foreign bytes never
 * crash, never cost more than the arena, and strings are strings.
 * Method: golden bytes by hand; each message type filled by its descriptor, there and back; limits.
 */
#include <criterion/criterion.h>
#include <protobuf-c/protobuf-c.h>

#include "apache/rocketmq/v2/service.pb-c.h"
#include "base/prng.h"
#include "net/grpc/grpc_packer.h"

#define V2(name) apache__rocketmq__v2__##name##__descriptor

static struct mem mem;
static struct arena arena;

static void open_arena(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 8 << 20);
}

static void close_arena(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(pb, .init = open_arena, .fini = close_arena);

Test(pb, golden_bytes)
{
    static const uint8_t status[] = { 0x08, 0xA0, 0x9C, 0x01, 0x12, 0x02, 'O', 'K' };
    static const uint8_t resource[] = { 0x0A, 0x01, 'n', 0x12, 0x02, 't', '1' };
    static const uint8_t properties[] = { 0x0A, 0x00, 0x12, 0x02, 'k', '1', 0x12, 0x02, 'k', '2',
        0x28, 0x01, 0x3A, 0x04, 0x08, 0x05, 0x10, 0x07, 0x70, 0x00, 0x80, 0x01, 0x01 };
    static const uint8_t message[] = { 0x12, 0x06, 0x0A, 0x01, 'a', 0x12, 0x01, 'b', 0x22, 0x03, 0,
        1, 2 };
    static const uint8_t queue[] = { 0x10, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF,
        0x01, 0x18, 0x04, 0x2A, 0x02, 0x01, 0x03 };
    ProtobufCMessage *out;
    uint8_t back[64];

    cr_assert_eq(
        grpc_unpack(&V2(status), &arena, bytes_make(status, sizeof(status)), &out), STATUS_OK);
    Apache__Rocketmq__V2__Status *s = (Apache__Rocketmq__V2__Status *)out;
    cr_assert_eq(s->code, APACHE__ROCKETMQ__V2__CODE__OK);
    cr_assert_str_eq(s->message, "OK");
    cr_assert_eq(grpc_packed_bytes(out), sizeof(status));
    grpc_pack(out, back);
    cr_assert_arr_eq(back, status, sizeof(status));

    cr_assert_eq(grpc_unpack(&V2(resource), &arena, bytes_make(resource, sizeof(resource)), &out),
        STATUS_OK);
    cr_assert_str_eq(((Apache__Rocketmq__V2__Resource *)out)->name, "t1");

    /* Presence: an empty tag is there, an attempt of 1, a queue offset of 0; no receipt. */
    cr_assert_eq(grpc_unpack(&V2(system_properties), &arena,
                     bytes_make(properties, sizeof(properties)), &out),
        STATUS_OK);
    Apache__Rocketmq__V2__SystemProperties *p = (Apache__Rocketmq__V2__SystemProperties *)out;
    cr_assert_neq(p->has_tag_case, 0);
    cr_assert_str_eq(p->tag, "");
    cr_assert_eq(p->n_keys, 2);
    cr_assert_eq(p->has_receipt_handle_case, 0);
    cr_assert_neq(p->has_queue_offset_case, 0);
    cr_assert_eq(p->queue_offset, 0);
    cr_assert_eq(p->delivery_attempt, 1);
    cr_assert_eq(p->born_timestamp->nanos, 7);
    cr_assert_null(p->store_timestamp);
    cr_assert_str_eq(p->message_id, "");
    grpc_pack(out, back);
    cr_assert_eq(grpc_packed_bytes(out), sizeof(properties));
    cr_assert_arr_eq(back, properties, sizeof(properties));

    cr_assert_eq(
        grpc_unpack(&V2(message), &arena, bytes_make(message, sizeof(message)), &out), STATUS_OK);
    Apache__Rocketmq__V2__Message *m = (Apache__Rocketmq__V2__Message *)out;
    cr_assert_eq(m->n_user_properties, 1);
    cr_assert_str_eq(m->user_properties[0]->key, "a");
    cr_assert_str_eq(m->user_properties[0]->value, "b");
    cr_assert_eq(m->body.len, 3);

    /* id -1 takes ten bytes; accepted types are packed, and understood unpacked. */
    cr_assert_eq(
        grpc_unpack(&V2(message_queue), &arena, bytes_make(queue, sizeof(queue)), &out), STATUS_OK);
    Apache__Rocketmq__V2__MessageQueue *q = (Apache__Rocketmq__V2__MessageQueue *)out;
    cr_assert_eq(q->id, -1);
    cr_assert_eq(q->n_accept_message_types, 2);
    grpc_pack(out, back);
    cr_assert_arr_eq(back, queue, sizeof(queue));
    cr_assert_eq(grpc_unpack(&V2(message_queue), &arena,
                     bytes_make((const uint8_t[]){ 0x28, 1, 0x28, 3 }, 4), &out),
        STATUS_OK);
    cr_assert_eq(((Apache__Rocketmq__V2__MessageQueue *)out)->n_accept_message_types, 2);
}

/* ---- each type, there and back -------------------------------------------------------------- */

static const ProtobufCMessageDescriptor *types[] = {
    &V2(query_route_request),
    &V2(query_route_response),
    &V2(send_message_request),
    &V2(send_result_entry),
    &V2(send_message_response),
    &V2(query_assignment_request),
    &V2(query_assignment_response),
    &V2(receive_message_request),
    &V2(receive_message_response),
    &V2(ack_message_entry),
    &V2(ack_message_request),
    &V2(ack_message_result_entry),
    &V2(ack_message_response),
    &V2(forward_message_to_dead_letter_queue_request),
    &V2(forward_message_to_dead_letter_queue_response),
    &V2(heartbeat_request),
    &V2(heartbeat_response),
    &V2(end_transaction_request),
    &V2(end_transaction_response),
    &V2(print_thread_stack_trace_command),
    &V2(reconnect_endpoints_command),
    &V2(thread_stack_trace),
    &V2(verify_message_command),
    &V2(verify_message_result),
    &V2(recover_orphaned_transaction_command),
    &V2(notify_unsubscribe_lite_command),
    &V2(telemetry_command),
    &V2(notify_client_termination_request),
    &V2(notify_client_termination_response),
    &V2(change_invisible_duration_request),
    &V2(change_invisible_duration_response),
    &V2(pull_message_request),
    &V2(pull_message_response),
    &V2(update_offset_request),
    &V2(update_offset_response),
    &V2(get_offset_request),
    &V2(get_offset_response),
    &V2(query_offset_request),
    &V2(query_offset_response),
    &V2(recall_message_request),
    &V2(recall_message_response),
    &V2(sync_lite_subscription_request),
    &V2(sync_lite_subscription_response),
    &V2(settings),
    &V2(offset_option),
    &V2(retry_policy),
};

static uint8_t *put_varint(uint8_t *out, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        *out++ = (uint8_t)(value | 0x80);
    *out++ = (uint8_t)value;
    return out;
}

static uint8_t *put_field(
    uint8_t *out, const ProtobufCFieldDescriptor *field, struct prng *prng, unsigned depth);

static uint8_t *put_fields(
    uint8_t *out, const ProtobufCMessageDescriptor *type, struct prng *prng, unsigned depth)
{
    const ProtobufCFieldDescriptor *chosen = NULL;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        bool is_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;

        if (prng_below(prng, 4) == 0)
            continue;
        if (is_oneof && chosen != NULL && chosen->quantifier_offset == field->quantifier_offset)
            continue; /* one of them: canonical bytes come back equal */
        if (is_oneof)
            chosen = field;
        out = put_field(out, field, prng, depth);
    }
    return out;
}

static uint8_t *put_bytes(uint8_t *out, const void *base, size_t size)
{
    out = put_varint(out, size);
    memcpy(out, base, size);
    return out + size;
}

static uint8_t *put_value(
    uint8_t *out, const ProtobufCFieldDescriptor *field, struct prng *prng, unsigned depth)
{
    static const char text[] = "text \xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80";
    static uint8_t inner[8][65536];

    if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES)
        return put_bytes(out, text, sizeof(text) - 1);
    if (field->type == PROTOBUF_C_TYPE_FLOAT) {
        memcpy(out, "\x00\x00\x00\x40", 4);
        return out + 4;
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessageDescriptor *type =
            (const ProtobufCMessageDescriptor *)field->descriptor;
        uint8_t *end = depth < 6 ? put_fields(inner[depth], type, prng, depth + 1) : inner[depth];

        return put_bytes(out, inner[depth], (size_t)(end - inner[depth]));
    }
    if (field->type == PROTOBUF_C_TYPE_BOOL)
        return put_varint(out, 1);
    return put_varint(out, 1 + prng_below(prng, 70000)); /* of an enum: unknown numbers too */
}

static uint8_t *put_field(
    uint8_t *out, const ProtobufCFieldDescriptor *field, struct prng *prng, unsigned depth)
{
    unsigned wire = field->type == PROTOBUF_C_TYPE_FLOAT ? 5 : 0;
    unsigned count = field->label == PROTOBUF_C_LABEL_REPEATED ? 2 : 1;

    if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES ||
        field->type == PROTOBUF_C_TYPE_MESSAGE)
        wire = 2;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_PACKED) != 0) {
        out = put_varint(out, field->id << 3 | 2);
        return put_bytes(out, "\x01\x02\x03", 3);
    }
    for (unsigned i = 0; i < count; i++) {
        out = put_varint(out, field->id << 3 | wire);
        out = put_value(out, field, prng, depth);
    }
    return out;
}

/* The packer writes what the library does, and nothing behind it. True: by itself. */
static bool packs_as_library(const ProtobufCMessage *const *messages, unsigned count)
{
    static struct grpc_packer packer;
    static uint8_t wanted[1 << 20], got[1 << 20];
    size_t size = 0;

    for (unsigned i = 0; i < count; i++) {
        size_t one = protobuf_c_message_pack(messages[i], wanted + size + GRPC_PREFIX_BYTES);

        grpc_prefix_write(wanted + size, one);
        size += GRPC_PREFIX_BYTES + one;
    }
    cr_assert_eq(grpc_packer_prepare(&packer, messages, count), size);
    memset(got, 0xEE, size + 1);
    grpc_packer_write(&packer, got);
    cr_assert(memcmp(got, wanted, size) == 0 && got[size] == 0xEE);
    return packer.is_plain;
}

Test(pb, each_type_is_packed_as_by_the_library)
{
    static uint8_t wire[1 << 20];
    unsigned plain = 0, other = 0;
    struct prng prng;

    prng_init(&prng, 4);
    for (unsigned round = 0; round < 40 * ARRAY_COUNT(types); round++) {
        const ProtobufCMessageDescriptor *type = types[round % ARRAY_COUNT(types)];
        size_t size = (size_t)(put_fields(wire, type, &prng, 0) - wire);
        ProtobufCMessage *out = NULL;

        arena_reset(&arena);
        cr_assert_eq(grpc_unpack(type, &arena, bytes_make(wire, size), &out), STATUS_OK);
        const ProtobufCMessage *twice[] = { out, out };
        *(packs_as_library(twice, 2) ? &plain : &other) += 1;
    }
    cr_assert(plain > other && other > 0);
}

Test(pb, packed_numbers_and_presence_are_the_librarys)
{
    Apache__Rocketmq__V2__SystemProperties system = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__INIT;
    const ProtobufCMessage *one = &system.base;
    char empty[] = "", *keys[] = { empty };

    cr_assert(packs_as_library(&one, 0) && packs_as_library(&one, 1));
    system.has_queue_offset_case =
        APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_QUEUE_OFFSET_QUEUE_OFFSET;
    for (unsigned bit = 0; bit < 64; bit++) {
        for (uint64_t less = 0; less < 2; less++) {
            system.queue_offset = (int64_t)((UINT64_C(1) << bit) - less);
            system.queue_id = (int32_t)(uint32_t)system.queue_offset;
            cr_assert(packs_as_library(&one, 1));
        }
    }
    system.has_tag_case = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_TAG_TAG;
    system.tag = system.born_host = empty;
    system.keys = keys;
    system.n_keys = 1;
    cr_assert(packs_as_library(&one, 1));
    system.tag = (char *)(uintptr_t)protobuf_c_empty_string;
    cr_assert_not(packs_as_library(&one, 1));
    system.tag = NULL;
    cr_assert_not(packs_as_library(&one, 1));
}

/* Bodies of each size fill the scratch, or the list of large values, to the end and beyond. */
Test(pb, an_answer_of_any_size_is_packed)
{
    static uint8_t body[600];
    Apache__Rocketmq__V2__Message message = APACHE__ROCKETMQ__V2__MESSAGE__INIT;
    const ProtobufCMessage *list[2 * GRPC_PACKER_LARGE_MAX];

    for (unsigned i = 0; i < sizeof(body); i++)
        body[i] = (uint8_t)(i * 7);
    for (unsigned i = 0; i < ARRAY_COUNT(list); i++)
        list[i] = &message.base;
    for (size_t size = 0; size < 300; size++) {
        message.body = (ProtobufCBinaryData){ size, body + size };
        cr_assert(packs_as_library(list, 33));
        cr_assert(packs_as_library(list, GRPC_PACKER_LARGE_MAX) || size > 240);
        cr_assert(!packs_as_library(list, ARRAY_COUNT(list)) || size < 128);
    }
}

Test(pb, each_type_comes_back_with_equal_bytes)
{
    static uint8_t wire[1 << 20], back[1 << 20];
    struct prng prng;

    prng_init(&prng, 3);
    for (unsigned t = 0; t < sizeof(types) / sizeof(types[0]); t++) {
        for (unsigned round = 0; round < 20; round++) {
            ProtobufCMessage *out = NULL;
            size_t size = (size_t)(put_fields(wire, types[t], &prng, 0) - wire);

            arena_reset(&arena);
            cr_assert_eq(grpc_unpack(types[t], &arena, bytes_make(wire, size), &out), STATUS_OK);
            cr_assert_eq(grpc_packed_bytes(out), size, "%s", types[t]->name);
            grpc_pack(out, back);
            cr_assert_eq(memcmp(back, wire, size), 0, "%s", types[t]->name);
            /* cut off anywhere: an answer, whatever it is; a byte changed: the same */
            size_t cut = size > 0 ? (size_t)prng_below(&prng, size) : 0;
            arena_reset(&arena);
            enum status status = grpc_unpack(types[t], &arena, bytes_make(wire, cut), &out);
            cr_assert(status == STATUS_OK || status == STATUS_INVALID);
            wire[cut] ^= (uint8_t)(1 + prng_below(&prng, 255));
            status = grpc_unpack(types[t], &arena, bytes_make(wire, size), &out);
            cr_assert(status == STATUS_OK || status == STATUS_INVALID || status == STATUS_OVERLOAD);
        }
    }
}

/* ---- limits --------------------------------------------------------------------------------- */

#define CASE(status, text)                                                                         \
    {                                                                                              \
#status, STATUS_##status, text, sizeof(text) - 1                                           \
    }

Test(pb, what_is_no_message_is_refused)
{
    static const struct {
        const char *name;
        enum status status;
        const char *bytes;
        size_t size;
    } cases[] = {
        /* of Resource: two strings */
        CASE(OK, ""),
        CASE(OK, "\x12\x01x"),
        CASE(OK, "\x12\x01x\x12\x01y"), /* the last one counts */
        CASE(OK, "\x18\x05\x25\x01\x02\x03\x04\x29\x01\x02\x03\x04\x05\x06\x07\x08"), /* unknown */
        CASE(INVALID, "\x12\x05x"), /* longer than there is */
        CASE(INVALID, "\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01x"),
        CASE(INVALID, "\x12"),
        CASE(INVALID, "\x92"),
        CASE(INVALID, "\x02\x01x"), /* field 0 */
        CASE(INVALID, "\x1b\x1c"),  /* a group */
        CASE(INVALID, "\x16"),
        CASE(INVALID, "\x10\x01"),             /* a string is no number */
        CASE(INVALID, "\x12\x02\xc3("),        /* no UTF-8 */
        CASE(INVALID, "\x12\x03\xed\xa0\x80"), /* a surrogate */
        CASE(INVALID, "\x12\x03"
                      "a\0b"),
        CASE(INVALID, "\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01\x01"),
    };

    for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        ProtobufCMessage *out = NULL;
        enum status status =
            grpc_unpack(&V2(resource), &arena, bytes_make(cases[i].bytes, cases[i].size), &out);

        cr_assert_eq(status, cases[i].status, "case %u: %s", i, status_name(status));
        cr_assert_eq(out == NULL, status != STATUS_OK);
    }
}

/* The schemas nest 7 deep: a type that contains itself stands in for one that could be deeper. */
Test(pb, depth_ends_at_32)
{
    static ProtobufCFieldDescriptor field;
    static ProtobufCMessageDescriptor nested;
    static const ProtobufCIntRange ranges[] = { { 1, 0 }, { 0, 1 } };
    uint8_t wire[128];
    size_t size = 0;

    struct message {
        ProtobufCMessage base;
        struct message *inner;
    };
    field = (ProtobufCFieldDescriptor){ .name = "inner",
        .id = 1,
        .label = PROTOBUF_C_LABEL_NONE,
        .type = PROTOBUF_C_TYPE_MESSAGE,
        .offset = offsetof(struct message, inner),
        .descriptor = &nested };
    nested = (ProtobufCMessageDescriptor){ .magic = PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC,
        .name = "nested",
        .sizeof_message = sizeof(struct message),
        .n_fields = 1,
        .fields = &field,
        .n_field_ranges = 1,
        .field_ranges = ranges };
    for (unsigned depth = 1; depth <= 40; depth++) { /* each round wraps what was there */
        ProtobufCMessage *out;
        enum status status = grpc_unpack(&nested, &arena, bytes_make(wire, size), &out);

        cr_assert_eq(status, depth <= GRPC_DEPTH_MAX ? STATUS_OK : STATUS_INVALID, "%u", depth);
        memmove(wire + 2, wire, size);
        wire[0] = 0x0A;
        wire[1] = (uint8_t)size;
        size += 2;
    }
}

Test(pb, unknown_bytes_and_memory_are_bounded)
{
    static uint8_t wire[2 << 20];
    ProtobufCMessage *out;
    uint8_t *end = put_varint(wire, 9 << 3 | 2);

    end = put_varint(end, 60000); /* field 9 of Resource: no such */
    size_t size = (size_t)(end - wire) + 60000;
    cr_assert_eq(grpc_unpack(&V2(resource), &arena, bytes_make(wire, size), &out), STATUS_OK);
    end = put_varint(put_varint(wire + size, 10 << 3 | 2), 6000);
    size = (size_t)(end - wire) + 6000;
    cr_assert_eq(grpc_unpack(&V2(resource), &arena, bytes_make(wire, size), &out), STATUS_INVALID);
    /* A million empty messages in 2 MiB would be 100 MiB of structs. */
    for (size_t i = 0; i < sizeof(wire); i += 2) {
        wire[i] = 0x0A;
        wire[i + 1] = 0;
    }
    cr_assert_eq(
        grpc_unpack(&V2(send_message_request), &arena, bytes_make(wire, sizeof(wire)), &out),
        STATUS_OVERLOAD);
    cr_assert_leq(mem.peak_bytes, 9 << 20);
}
