/* What the verbs of `tidectl message` share. */
#pragma once

#include "tools/tidectl/tool_client.h"
#include "tools/tidectl/tool_print.h"

#define CODE_OK      20000 /* of RocketMQ's table */
#define CODE_NOTHING 40401

int cmd_message_send(struct tool *tool, const struct tool_args *args);
int cmd_message_receive(struct tool *tool, const struct tool_args *args);
int cmd_message_tail(struct tool *tool, const struct tool_args *args);
int cmd_message_recall(struct tool *tool, const struct tool_args *args);
/* The time that --delay or --deliver-at gives a message that is sent at `wall_ms`; 0: none. An enum
 * tool_exit; what is wrong was said. */
int cmd_message_due(const struct tool_args *args, uint64_t wall_ms, uint64_t *out_ms);
/* A code of RocketMQ's table (20000 is OK) as an exit code; 30000 and above 20000 are refusals. */
enum tool_exit cmd_message_exit(int code);

struct Apache__Rocketmq__V2__Message;
struct Apache__Rocketmq__V2__MessageQueue;

/* The queue is borrowed until return. */
typedef void (*cmd_message_queue_cb)(
    void *context, const struct Apache__Rocketmq__V2__MessageQueue *queue);

/* Asks for a topic's route. TOOL_DONE: somebody would take a message now, and `on_queue` (may be
 * NULL) was told the queues. Else `text` (256 bytes) says why. */
enum tool_exit cmd_message_route(struct tool_client *client, const char *topic, uint64_t timeout_ms,
    cmd_message_queue_cb on_queue, void *context, char *text);

/* Whether a queue of a route belongs to a topic of type LITE. */
bool cmd_message_is_lite(const struct Apache__Rocketmq__V2__MessageQueue *queue);

/* One line, cut to fit; bytes that are no text are counted instead. */
void cmd_message_body(
    const struct Apache__Rocketmq__V2__Message *message, char *out, size_t out_bytes);
/* `message` has system properties. A body that is no text stands in base64. */
struct json_value *cmd_message_json(
    struct mem *mem, const struct Apache__Rocketmq__V2__Message *message);
