/* What the verbs of `tidectl message` share. */
#pragma once

#include "tools/admin/messages/admin_message.h"
#include "tools/admin/messages/send_run.h"
#include "tools/tidectl/tool_print.h"

#define CODE_NOTHING 40401

extern const struct admin_flag cmd_message_export_flags[], cmd_message_import_flags[];
int cmd_message_export(struct admin *admin, const struct admin_args *args);
int cmd_message_import(struct admin *admin, const struct admin_args *args);

/* These act as a gRPC client. */
int send_as_client(struct send_run *sending, struct json_value **out);
int cmd_message_recall(struct admin *admin, const struct admin_args *args, struct json_value **out);
int cmd_message_receive(struct admin *admin, const struct admin_args *args);
int cmd_message_tail(struct admin *admin, const struct admin_args *args);

/* Fill and read a Duration or a Timestamp of protobuf. */
#define PB_TIME_SET(time, ms)                                                                      \
    ((time).seconds = (int64_t)((ms) / 1000), (time).nanos = (int32_t)((ms) % 1000) * 1000000)
#define PB_TIME_MS(time) ((uint64_t)(time)->seconds * 1000u + (uint64_t)(time)->nanos / 1000000u)

struct Apache__Rocketmq__V2__FilterExpression;
struct Apache__Rocketmq__V2__Message;

/* Reads the flags --tag and --sql. */
int cmd_message_filter(
    const struct admin_args *args, struct Apache__Rocketmq__V2__FilterExpression *out);

/* Whether a queue of a route belongs to a topic of type LITE. */
bool cmd_message_is_lite(const struct Apache__Rocketmq__V2__MessageQueue *queue);

/* One line, cut to fit; bytes that are no text are counted instead. */
void cmd_message_body(
    const struct Apache__Rocketmq__V2__Message *message, char *out, size_t out_bytes);
/* `message` has system properties. A body that is no text stands in base64. */
struct json_value *cmd_message_json(
    struct mem *mem, const struct Apache__Rocketmq__V2__Message *message);
