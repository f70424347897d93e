/* Refuses a send at an overloaded node (compute/broker/core/overload.h). Each refusal takes time
 * from the accepted sends, so the request is neither authenticated nor unpacked. The answer says
 * nothing about the connection's instance. */
#include "base/reader.h"
#include "compute/gateway/grpc/grpc_private.h"

#define WIRE_VARINT    0u
#define WIRE_BYTES     2u
#define FIELDS_MAX     32u /* that are passed over on the way to one field */
#define SECONDS_MAX    UINT64_C(253402300799)
#define FIELD_MESSAGES 1u /* of SendMessageRequest */
#define FIELD_SYSTEM   3u /* of Message */
#define FIELD_BORN     7u /* of SystemProperties */
#define FIELD_SECONDS  1u /* of Timestamp, like the next */
#define FIELD_NANOS    2u

/* Finds the first field with that number. A varint goes to `*value`, and bytes to `*out`. */
static enum status find_field(
    struct bytes message, uint64_t number, uint64_t *value, struct bytes *out)
{
    struct reader in = { message };
    uint64_t tag;

    for (unsigned i = 0; i < FIELDS_MAX; i++) {
        *out = BYTES_NONE;
        TRY(reader_varint(&in, &tag));
        if ((tag & 7) != WIRE_VARINT && (tag & 7) != WIRE_BYTES)
            return STATUS_INVALID;
        TRY(reader_varint(&in, value));
        if ((tag & 7) == WIRE_BYTES)
            TRY(reader_bytes(&in, (size_t)*value, out));
        if (tag >> 3 == number)
            return STATUS_OK;
    }
    return STATUS_NOT_FOUND;
}

/* Returns the birth time of the request's first message, or 0. Python's has only whole seconds,
 * which would look like a wait. */
static uint64_t born_ms(struct bytes request)
{
    struct bytes message, system, born, none;
    uint64_t size, seconds, nanos;

    if (find_field(request, FIELD_MESSAGES, &size, &message) != STATUS_OK ||
        find_field(message, FIELD_SYSTEM, &size, &system) != STATUS_OK ||
        find_field(system, FIELD_BORN, &size, &born) != STATUS_OK ||
        find_field(born, FIELD_SECONDS, &seconds, &none) != STATUS_OK || seconds > SECONDS_MAX ||
        find_field(born, FIELD_NANOS, &nanos, &none) != STATUS_OK)
        return 0;
    return seconds * 1000 + nanos / 1000000 % 1000;
}

bool grpc_overload_refuse(struct grpc_gateway *gateway, struct grpc_call *call,
    struct bytes message, const struct tenant *tenant, struct overload_sender *sender)
{
    /* A SendMessageResponse whose status has the code 42900 and the text. */
    static const struct {
        uint8_t head[8];
        char text[sizeof(TENANT_OVERLOAD_TEXT)];
    } answer = { { 0x0a, 5 + sizeof(TENANT_OVERLOAD_TEXT), 0x08, 0x94, 0xcf, 0x02, 0x12,
                     sizeof(TENANT_OVERLOAD_TEXT) - 1 },
        TENANT_OVERLOAD_TEXT };

    static_assert(sizeof(answer) < 128, "each length is a varint of one byte");
    /* A proxy's connection carries the birth times of many clocks. */
    if (!tenant_is_overloading(
            gateway->broker, tenant, sender, grpc_call_is_proxied(call) ? 0 : born_ms(message)))
        return false;
    grpc_call_send(call, bytes_make(&answer, sizeof(answer) - 1));
    grpc_call_finish(call, GRPC_OK, NULL);
    return true;
}
