/* The public gRPC port, as a client of it: one connection to the endpoint of client.json, signed
 * calls. Calls end in callbacks (a load keeps many in flight); admin_client_call() waits for
 * one. */
#pragma once

#include "net/grpc/grpc_client.h"
#include "tools/admin/admin.h"

#define ADMIN_MESSAGE_ID_BYTES 35
#define CODE_OK                20000 /* of RocketMQ's table */

struct json_value;
struct admin_client;
struct Apache__Rocketmq__V2__MessageQueue;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;

/* What client.json says. Texts are borrowed from `file`. */
struct admin_client_config {
    struct json_value *file;
    const char *endpoint, *access_key, *secret_key, *topic, *group;
    char ca[ADMIN_PATH_BYTES]; /* empty: clear text */
};

struct admin_client_call {
    const char *method;                              /* in: "SendMessage" */
    const struct ProtobufCMessage *request;          /* in, borrowed until the call started */
    const struct ProtobufCMessageDescriptor *answer; /* in: the type of what comes back */
    uint64_t timeout_ms;                             /* in */
    /* Each message of the answer that can be read, of that type; borrowed until return. */
    void (*on_message)(void *context, const void *message);
    void (*on_end)(struct admin_client_call *call); /* last touch */
    void *context;                                  /* in: caller's */
    enum status status;                             /* out: OK if an answer came, else why not */
    char text[256];                                 /* out: gRPC's sentence */

    /* private */
    struct admin_client *client;
    bool is_over;
};

int admin_client_load(struct admin *admin, const char *path, struct admin_client_config *out);
/* Connects. With `is_quiet`, a failure sets no error, for a caller that retries. */
int admin_client_open(struct admin *admin, const struct admin_client_config *config,
    uint64_t deadline_ns, bool is_quiet, struct admin_client **out);
/* Waits until the connection is closed. */
void admin_client_close(struct admin_client *client);
/* From the loop or before it; on_end comes later, except when no stream can be opened: false. */
MUST_USE bool admin_client_start(struct admin_client *client, struct admin_client_call *call);
/* Starts and waits. on_end is not needed. */
void admin_client_run(struct admin_client *client, struct admin_client_call *call);
/* Converts a code of RocketMQ's table. */
enum admin_code admin_client_code(int code);
/* The next message id (34 characters, form V1). */
void admin_client_message_id(struct admin_client *client, char *out);

/* The queue is borrowed until return. */
typedef void (*admin_client_queue_cb)(
    void *context, const struct Apache__Rocketmq__V2__MessageQueue *queue);

/* Asks for a topic's route. ADMIN_DONE: somebody would take a message now, and `on_queue` (may be
 * NULL) was told the queues. Else `text` (256 bytes) says why. */
enum admin_code admin_client_route(struct admin_client *client, const char *topic,
    uint64_t timeout_ms, admin_client_queue_cb on_queue, void *context, char *text);

/* ---- for tests ------------------------------------------------------------------------------- */

/* `authorization` of a date: MQv2-HMAC-SHA1 ... */
void admin_client_sign(struct mem *mem, const char *access_key, const char *secret_key,
    const char *date, char *out, size_t out_bytes);
/* 01, six bytes of the machine, two of the process, seconds since 2021, a counter. */
void admin_client_id_format(
    const uint8_t machine[6], uint16_t process, uint32_t seconds, uint32_t sequence, char *out);
