/* What the verbs of `tidectl message` share. */
#pragma once

#include "tools/admin/admin_client.h"
#include "tools/tidectl/tool_print.h"

#define CODE_NOTHING 40401

int cmd_message_send(struct admin *admin, const struct admin_args *args);
int cmd_message_receive(struct admin *admin, const struct admin_args *args);
int cmd_message_tail(struct admin *admin, const struct admin_args *args);
int cmd_message_recall(struct admin *admin, const struct admin_args *args);
/* The time that --delay or --deliver-at gives a message that is sent at `wall_ms`; 0: none. An enum
 * admin_code; what is wrong was said. */
int cmd_message_due(const struct admin_args *args, uint64_t wall_ms, uint64_t *out_ms);

struct Apache__Rocketmq__V2__Message;

/* Whether a queue of a route belongs to a topic of type LITE. */
bool cmd_message_is_lite(const struct Apache__Rocketmq__V2__MessageQueue *queue);

/* One line, cut to fit; bytes that are no text are counted instead. */
void cmd_message_body(
    const struct Apache__Rocketmq__V2__Message *message, char *out, size_t out_bytes);
/* `message` has system properties. A body that is no text stands in base64. */
struct json_value *cmd_message_json(
    struct mem *mem, const struct Apache__Rocketmq__V2__Message *message);
