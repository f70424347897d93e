/* The parts of a message that its JSON forms share: those of a search, of an export and of a
 * client. */
#pragma once

#include "net/json.h"
#include "net/proto/record.h"

#define ENCODING_IDENTITY 1 /* of the gRPC protocol */
#define ENCODING_GZIP     2

/* Returns the name of an enum meta_topic_type. */
const char *message_json_type(uint8_t type);
/* Returns the type that follows from the other fields, as the gRPC gateway decides it. */
uint8_t message_json_type_implied(const struct record_message *message);
/* Returns true for UTF-8 without a NUL, which a JSON string can hold. */
bool message_json_is_text(struct bytes text);
/* Puts "keys" and "properties". */
void message_json_put_lists(
    struct mem *mem, struct json_value *object, const struct record_message *from);
/* Puts "bodyEncoding" if the stored body is compressed. */
void message_json_put_encoding(struct json_value *object, const struct record_message *message);
/* Puts "body", or "bodyBase64Url" if the body is no text. */
void message_json_put_body(struct mem *mem, struct json_value *object, struct bytes body);
void message_json_put_base64(
    struct mem *mem, struct json_value *object, const char *key, struct bytes body);
/* Returns the body without a classic client's compression, and `with_gzip` also without an
 * application's. The caller frees `*owned` from `mem`. It is NULL if the body is returned as it is
 * stored, which includes a body that is cut or corrupt. */
struct bytes message_json_unpack(
    struct mem *mem, const struct record_message *message, bool with_gzip, uint8_t **owned);
/* Decodes base64 of either alphabet, with or without padding. `out` has text.size_bytes + 1. */
MUST_USE enum status message_json_base64(struct bytes text, uint8_t *out, size_t *out_bytes);
