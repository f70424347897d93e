/* Converts a message as Apache RocketMQ stores it into TideMQ's stored form. The result depends
 * only on the message's bytes, because `mirror status --verify` compares digests of it. */
#pragma once

#include "tools/mirror/mirror_source.h"

/* One message in the body of a pull's answer. Its slices point into that body. */
struct apache_message {
    uint32_t body_crc, flag, sys_flag, reconsume_count;
    uint64_t offset, physical_offset, born_time_ms, store_time_ms;
    struct bytes born_host, store_host; /* 4 or 16 bytes of an address, and 4 of a port */
    struct bytes body, topic, properties;
};

/* Takes the next message off `in`. Returns END if nothing is left, or INVALID. */
MUST_USE enum status apache_message_next(struct reader *in, struct apache_message *out);

/* `origin` is the first topic of a retry that does not name one itself, and may be empty. The
 * result points into the message and the arena. Returns CORRUPT or TOO_LARGE, and then sets `why`
 * (MIRROR_TEXT_BYTES). Returns OVERLOAD if the arena is full. */
MUST_USE enum status apache_message_convert(const struct apache_message *message,
    enum mirror_kind kind, struct bytes origin, struct arena *arena, struct record_message *out,
    char *why);
