/* The public gRPC port, as a client of it: one connection to the endpoint of client.json, signed
 * calls. Calls end in callbacks (a load keeps many in flight); tool_client_call() waits for one. */
#pragma once

#include "net/grpc/grpc_client.h"
#include "tools/tidectl/tool.h"

#define TOOL_MESSAGE_ID_BYTES 35

struct json_value;
struct tool_client;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;

/* What client.json says. Texts are borrowed from `file`. */
struct tool_client_config {
    struct json_value *file;
    const char *endpoint, *access_key, *secret_key, *topic, *group;
    char ca[TOOL_PATH_BYTES]; /* empty: clear text */
};

struct tool_client_call {
    const char *method;                              /* in: "SendMessage" */
    const struct ProtobufCMessage *request;          /* in, borrowed until the call started */
    const struct ProtobufCMessageDescriptor *answer; /* in: the type of what comes back */
    uint64_t timeout_ms;                             /* in */
    /* Each message of the answer that can be read, of that type; borrowed until return. */
    void (*on_message)(void *context, const void *message);
    void (*on_end)(struct tool_client_call *call); /* last touch */
    void *context;                                 /* in: caller's */
    enum status status;                            /* out: OK if an answer came, else why not */
    char text[256];                                /* out: gRPC's sentence */

    /* private */
    struct tool_client *client;
    bool is_over;
};

/* An enum tool_exit; what is wrong was said. */
int tool_client_load(struct tool *tool, const char *path, struct tool_client_config *out);
/* Connected, or an enum tool_exit. `is_quiet`: nothing is said (a caller that tries again). */
int tool_client_open(struct tool *tool, const struct tool_client_config *config,
    uint64_t deadline_ns, bool is_quiet, struct tool_client **out);
/* Waits until the connection is closed. */
void tool_client_close(struct tool_client *client);
/* From the loop or before it; on_end comes later, except when no stream can be opened: false. */
MUST_USE bool tool_client_start(struct tool_client *client, struct tool_client_call *call);
/* Starts and waits. on_end is not needed. */
void tool_client_run(struct tool_client *client, struct tool_client_call *call);
/* The next message id (34 characters, form V1). */
void tool_client_message_id(struct tool_client *client, char *out);

/* ---- for tests ------------------------------------------------------------------------------- */

/* `authorization` of a date: MQv2-HMAC-SHA1 ... */
void tool_client_sign(struct mem *mem, const char *access_key, const char *secret_key,
    const char *date, char *out, size_t out_bytes);
/* 01, six bytes of the machine, two of the process, seconds since 2021, a counter. */
void tool_client_id_format(
    const uint8_t machine[6], uint16_t process, uint32_t seconds, uint32_t sequence, char *out);
