/* Requests of the classic protocol as Apache's client writes and signs them, and its answers. It
 * shares no code with the gateway's. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"

#define CLASSIC_REQUEST_BYTES 16384

struct classic_request {
    int code, opaque, flag;
    bool is_binary;
    bool is_go;                          /* with a JSON header only */
    uint8_t language;                    /* 0: Java, 1: C++, 9: Go; only with a version */
    uint16_t version;                    /* 0: a recent one, or none in a JSON header */
    const char *access_key, *secret_key; /* NULL: it is not signed */
    const char *fields[32];              /* key, value, ..., NULL; sorted, and behind "AccessKey" */
    const char *body;                    /* may be NULL */
    size_t body_bytes;                   /* 0: the body is a text */
};

struct classic_answer {
    int code, opaque;
    int flag; /* without bit 0, it is a request from the server */
    bool is_binary;
    char remark[512];
    struct bytes header, body; /* borrowed */
    size_t frame_bytes;
};

/* `out` has CLASSIC_REQUEST_BYTES. */
struct bytes classic_encode(struct mem *mem, const struct classic_request *request, uint8_t *out);
/* False: the first frame is not whole yet. */
bool classic_decode(struct bytes in, struct classic_answer *out);
bool classic_has(const struct classic_answer *answer, const char *text); /* in remark or body */
/* Returns a field of a JSON header, which is copied to `out`, or "" if it is missing. */
const char *classic_field(const struct classic_answer *answer, const char *key, char out[256]);
