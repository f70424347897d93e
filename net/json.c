/* jansson behind our words; this is the one file that knows it. Running out of memory is not
 * survived here either: a call of the library that says no for that reason is asserted. */
#include "net/json.h"

#include <jansson.h>

#include "base/assert.h"
#include "base/text.h"

#define PRINT_BYTES_MIN 128u

static json_t *value_in(const struct json_value *value)
{
    return (json_t *)(uintptr_t)value;
}

static struct json_value *value_out(json_t *value)
{
    return (struct json_value *)(void *)value;
}

/* jansson allows 2,048 levels; ours is what a stack in any thread stands. */
static bool is_deeper(json_t *value, unsigned levels)
{
    const char *key;
    json_t *child;
    size_t index;

    if (!json_is_object(value) && !json_is_array(value))
        return false;
    if (levels == 0)
        return true;
    json_object_foreach(value, key, child)
    {
        if (is_deeper(child, levels - 1))
            return true;
    }
    json_array_foreach(value, index, child)
    {
        if (is_deeper(child, levels - 1))
            return true;
    }
    return false;
}

enum status json_parse(struct bytes text, struct json_value **out, char *error)
{
    json_error_t reason;
    json_t *value =
        json_loadb((const char *)text.base, text.size_bytes, JSON_REJECT_DUPLICATES, &reason);

    if (value == NULL) {
        (void)text_format(error, JSON_ERROR_BYTES, "line %d: %s", reason.line, reason.text);
        return STATUS_INVALID;
    }
    if (is_deeper(value, JSON_DEPTH_MAX)) {
        (void)text_format(error, JSON_ERROR_BYTES, "deeper than %d levels", JSON_DEPTH_MAX);
        json_decref(value);
        return STATUS_INVALID;
    }
    *out = value_out(value);
    return STATUS_OK;
}

struct json_value *json_make_object(void)
{
    json_t *value = json_object();

    ASSERT(value != NULL);
    return value_out(value);
}

struct json_value *json_make_array(void)
{
    json_t *value = json_array();

    ASSERT(value != NULL);
    return value_out(value);
}

void json_release(struct json_value *value)
{
    json_decref(value_in(value));
}

struct printing {
    struct mem *mem;
    char *text;
    size_t used_bytes, capacity_bytes;
};

/* The text grows, because measuring it first would take as long as printing it. */
static int on_printed(const char *part, size_t size_bytes, void *context)
{
    struct printing *printing = (struct printing *)context;

    if (printing->used_bytes + size_bytes >= printing->capacity_bytes) {
        printing->capacity_bytes = 2 * (printing->used_bytes + size_bytes) + PRINT_BYTES_MIN;
        printing->text =
            (char *)mem_realloc(printing->mem, printing->text, printing->capacity_bytes);
    }
    memcpy(printing->text + printing->used_bytes, part, size_bytes);
    printing->used_bytes += size_bytes;
    return 0;
}

char *json_print(struct mem *mem, const struct json_value *value, enum json_style style)
{
    static const size_t styles[] = {
        [JSON_STYLE_PAGE] = JSON_INDENT(2), [JSON_STYLE_LINE] = 0, [JSON_STYLE_WIRE] = JSON_COMPACT
    };
    size_t flags = styles[style] | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15); /* 0.8 stays 0.8 */

    struct printing printing = { .mem = mem };
    int code = json_dump_callback(value_in(value), on_printed, &printing, flags);
    ASSERT(code == 0);
    ASSERT(printing.text != NULL);
    printing.text[printing.used_bytes] = 0;
    return printing.text;
}

void json_put(struct json_value *object, const char *key, struct json_value *child)
{
    int code = json_object_set_new(value_in(object), key, value_in(child));

    ASSERT(code == 0);
}

static struct json_value *make_text(struct bytes text)
{
    /* jansson says no to what is not UTF-8 */
    json_t *value =
        json_stringn(text.size_bytes == 0 ? "" : (const char *)text.base, text.size_bytes);

    return value_out(value == NULL ? json_null() : value);
}

void json_put_bytes(struct json_value *object, const char *key, struct bytes text)
{
    json_put(object, key, make_text(text));
}

void json_put_text(struct json_value *object, const char *key, const char *text)
{
    json_put(object, key, text == NULL ? value_out(json_null()) : make_text(bytes_from_text(text)));
}

void json_put_u64(struct json_value *object, const char *key, uint64_t number)
{
    ASSERT(number <= INT64_MAX);
    json_put(object, key, value_out(json_integer((json_int_t)number)));
}

void json_put_i64(struct json_value *object, const char *key, int64_t number)
{
    json_put(object, key, value_out(json_integer((json_int_t)number)));
}

void json_put_real(struct json_value *object, const char *key, double number)
{
    json_put(object, key, value_out(json_real(number)));
}

void json_put_bool(struct json_value *object, const char *key, bool truth)
{
    json_put(object, key, value_out(json_boolean(truth)));
}

void json_append(struct json_value *array, struct json_value *child)
{
    int code = json_array_append_new(value_in(array), value_in(child));

    ASSERT(code == 0);
}

void json_append_bytes(struct json_value *array, struct bytes text)
{
    json_append(array, make_text(text));
}

struct json_value *json_share(struct json_value *value)
{
    return value_out(json_incref(value_in(value)));
}

struct json_value *json_get(const struct json_value *object, const char *key)
{
    return value_out(json_object_get(value_in(object), key));
}

const char *json_get_text(const struct json_value *object, const char *key, const char *fallback)
{
    const char *text = json_string_value(value_in(json_get(object, key)));

    return text == NULL ? fallback : text;
}

uint64_t json_get_u64(const struct json_value *object, const char *key, uint64_t fallback)
{
    json_t *value = value_in(json_get(object, key));

    if (!json_is_integer(value) || json_integer_value(value) < 0)
        return fallback;
    return (uint64_t)json_integer_value(value);
}

int64_t json_get_i64(const struct json_value *object, const char *key, int64_t fallback)
{
    json_t *value = value_in(json_get(object, key));

    return json_is_integer(value) ? json_integer_value(value) : fallback;
}

bool json_get_bool(const struct json_value *object, const char *key, bool fallback)
{
    json_t *value = value_in(json_get(object, key));

    return json_is_boolean(value) ? json_is_true(value) : fallback;
}

bool json_is_nothing(const struct json_value *value)
{
    return value == NULL || json_is_null(value_in(value));
}

size_t json_count(const struct json_value *array)
{
    return json_array_size(value_in(array));
}

struct json_value *json_at(const struct json_value *array, size_t index)
{
    return value_out(json_array_get(value_in(array), index));
}

const char *json_at_text(const struct json_value *array, size_t index, const char *fallback)
{
    const char *text = json_string_value(json_array_get(value_in(array), index));

    return text == NULL ? fallback : text;
}

uint64_t json_at_u64(const struct json_value *array, size_t index, uint64_t fallback)
{
    json_t *value = json_array_get(value_in(array), index);

    if (!json_is_integer(value) || json_integer_value(value) < 0)
        return fallback;
    return (uint64_t)json_integer_value(value);
}

void json_each_member(const struct json_value *object,
    void (*visit)(const char *key, const struct json_value *child, void *context), void *context)
{
    const char *key;
    json_t *child;

    json_object_foreach(value_in(object), key, child)
    {
        visit(key, value_out(child), context);
    }
}

bool json_is_list(const struct json_value *value)
{
    return json_is_array(value_in(value));
}

bool json_is_map(const struct json_value *value)
{
    return json_is_object(value_in(value));
}

const char *json_as_text(const struct json_value *value)
{
    return json_string_value(value_in(value));
}

double json_as_number(const struct json_value *value)
{
    return json_number_value(value_in(value));
}

void json_each_scalar(const struct json_value *object,
    void (*visit)(const char *key, const char *text, void *context), void *context)
{
    const char *key;
    json_t *child;
    char number[24];

    json_object_foreach(value_in(object), key, child)
    {
        if (json_is_string(child)) {
            visit(key, json_string_value(child), context);
        } else if (json_is_boolean(child)) {
            visit(key, json_is_true(child) ? "true" : "false", context);
        } else if (json_is_integer(child)) {
            (void)text_format(number, sizeof(number), "%lld", (long long)json_integer_value(child));
            visit(key, number, context);
        }
    }
}
