/* A message as people and scripts read it. */
#pragma once

#include <stddef.h>

#include "base/mem.h"

struct Apache__Rocketmq__V2__Message;
struct json_value;

/* One line, cut to the space; bytes that are no text are counted instead. */
void message_text_body(
    const struct Apache__Rocketmq__V2__Message *message, char *out, size_t out_bytes);
/* `message` has system properties. A body that is no text stands in base64. */
struct json_value *message_text_json(
    struct mem *mem, const struct Apache__Rocketmq__V2__Message *message);
