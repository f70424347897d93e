/* What record.c and record_message.c share. */
#pragma once

#include "net/proto/record.h"

#define VARINT_BYTES_MAX 10
#define CLASSIC_VERSION  3 /* of a record whose message has a classic part */

/* Returns the version of a record that has this message. */
uint8_t record_message_version(const struct record_message *message);
void record_message_write(struct writer *to, const struct record_message *message);

static inline enum status read_u32(struct reader *in, uint32_t *out)
{
    uint64_t value;

    TRY(reader_varint(in, &value));
    if (value > UINT32_MAX)
        return STATUS_INVALID;
    *out = (uint32_t)value;
    return STATUS_OK;
}

static inline enum status read_count(struct reader *in, uint32_t limit, uint32_t *out)
{
    uint64_t count;

    TRY(reader_varint(in, &count));
    if (count > limit || count > reader_left(in)) /* each needs a byte at least */
        return STATUS_INVALID;
    *out = (uint32_t)count;
    return STATUS_OK;
}
