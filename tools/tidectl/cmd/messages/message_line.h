/* One message as one line of JSON: the format of `message export` and `message import`.
 * docs/using/export-import.md lists the fields. */
#pragma once

#include "base/arena.h"
#include "net/proto/record.h"

/* The largest body fits, in base64 or with every byte escaped by a backslash. */
#define MESSAGE_LINE_BYTES_MAX   (10u << 20)
#define MESSAGE_LINE_DEPTH_MAX   2u    /* the message, and its keys or properties */
#define MESSAGE_LINE_VALUES_MAX  8192u /* more than a message can have */
#define MESSAGE_LINE_ERROR_BYTES 512u

struct message_line {
    struct record_message message; /* its id is empty if the line has none */
    bool has_type;                 /* false: the type follows from the other fields */
    bool has_queue;
    bool is_classic;
    uint32_t queue;
};

/* Returns true for a blank line and for a comment, which begins with # or //. */
bool message_line_is_empty(struct bytes text);
/* Parses a line, and checks the message by the broker's rules. The message's slices are in `arena`.
 * Returns INVALID with a sentence in `error` (MESSAGE_LINE_ERROR_BYTES). */
MUST_USE enum status message_line_parse(
    struct bytes text, struct arena *arena, struct message_line *out, char *error);
/* Returns the line without its end, from `mem`. Returns NULL if a text of the message, other than
 * its body, is not UTF-8. A body that a classic client has compressed is decompressed. If that
 * fails, the body stays as it is, and the line names its codec. */
char *message_line_format(struct mem *mem, const struct record_message *message);
