/* JSON of files and of tools: a small reader and writer over jansson. Objects keep the order in
 * which their members were put. A text must be UTF-8: what is not is put as null. Numbers that
 * scripts rely on are integers; ids are texts. Values come from the library's heap, texts from the
 * caller's mem. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

#define JSON_DEPTH_MAX   16
#define JSON_ERROR_BYTES 256

struct json_value; /* an object, array, text, number, truth value or null */

/* The whole text is one object or array. INVALID with a sentence in `error` (JSON_ERROR_BYTES):
 * broken text, a key twice, deeper than JSON_DEPTH_MAX. */
MUST_USE enum status json_parse(struct bytes text, struct json_value **out, char *error);
struct json_value *json_make_object(void);
struct json_value *json_make_array(void);
void json_release(struct json_value *value); /* of what no other value holds; NULL is fine */
enum json_style {
    JSON_STYLE_PAGE, /* two spaces a level */
    JSON_STYLE_LINE, /* one line, a space behind commas and colons */
    JSON_STYLE_WIRE, /* one line, no spaces */
};
/* From `mem`, the caller's to free. */
char *json_print(struct mem *mem, const struct json_value *value, enum json_style style);

/* Writing. A child belongs to its parent afterwards. */
void json_put(struct json_value *object, const char *key, struct json_value *child);
void json_put_bytes(struct json_value *object, const char *key, struct bytes text);
void json_put_text(struct json_value *object, const char *key, const char *text); /* NULL: null */
void json_put_u64(struct json_value *object, const char *key, uint64_t number);
void json_put_i64(struct json_value *object, const char *key, int64_t number);
void json_put_real(struct json_value *object, const char *key, double number);
void json_put_bool(struct json_value *object, const char *key, bool truth);
void json_append(struct json_value *array, struct json_value *child);
void json_append_bytes(struct json_value *array, struct bytes text);
/* Returns `value` with one more owner, so that a second parent can take it. */
struct json_value *json_share(struct json_value *value);

/* Reading: a missing member or one of another kind gives the fallback. NULL is a fine object. */
struct json_value *json_get(const struct json_value *object, const char *key); /* borrowed */
const char *json_get_text(
    const struct json_value *object, const char *key, const char *fallback); /* borrowed */
uint64_t json_get_u64(const struct json_value *object, const char *key, uint64_t fallback);
int64_t json_get_i64(const struct json_value *object, const char *key, int64_t fallback);
bool json_get_bool(const struct json_value *object, const char *key, bool fallback);
bool json_is_nothing(const struct json_value *value); /* null, or a missing member */
size_t json_count(const struct json_value *array);    /* 0 if it is none */
struct json_value *json_at(const struct json_value *array, size_t index); /* borrowed */
const char *json_at_text(
    const struct json_value *array, size_t index, const char *fallback); /* borrowed */
uint64_t json_at_u64(const struct json_value *array, size_t index, uint64_t fallback);
/* Calls `visit` for each member, which must not be removed meanwhile. */
void json_each_member(const struct json_value *object,
    void (*visit)(const char *key, const struct json_value *child, void *context), void *context);
bool json_is_list(const struct json_value *value);
bool json_is_map(const struct json_value *value);
/* Returns the text that `value` is, or NULL if it is of another kind. */
const char *json_as_text(const struct json_value *value); /* borrowed */
double json_as_number(const struct json_value *value);    /* 0 if it is none */
/* The members that are a text, a whole number or a truth value, each as a text. */
void json_each_scalar(const struct json_value *object,
    void (*visit)(const char *key, const char *text, void *context), void *context);
