/* Reads the JSON that Apache RocketMQ writes. No JSON library accepts it, because the keys of its
 * maps may be bare numbers or whole objects: {0:"a"} and {{"queueId":1}:7}.
 *
 * A value is the slice of the text that it occupies, so reading allocates nothing, even for a table
 * of 16 MiB. An empty slice is a missing value, and every function accepts one. */
#pragma once

#include "base/arena.h"

/* Returns whether `text` is one well-formed object. The other functions are safe on any bytes, but
 * only this check tells a short table from a damaged one. */
bool apache_json_is_object(struct bytes text);

/* A position in an object or an array. */
struct apache_json_cursor {
    struct bytes rest;
    struct bytes key, value; /* after apache_json_next(); an array's elements have no key */
};

struct apache_json_cursor apache_json_enter(struct bytes container);
/* Moves to the next member or element. Returns false at the end. */
bool apache_json_next(struct apache_json_cursor *cursor);
uint32_t apache_json_count(struct bytes container);
struct bytes apache_json_get(struct bytes object, const char *key);

/* Returns a value without its quotes. Escapes stay, so use it for names and keywords. */
struct bytes apache_json_word(struct bytes value);
/* Returns whether a member is this text, or this keyword such as `true`. */
bool apache_json_is(struct bytes object, const char *key, const char *word);
/* Accepts a whole number with or without quotes. */
MUST_USE bool apache_json_parse_number(struct bytes value, int64_t *out);
int64_t apache_json_number(struct bytes object, const char *key, int64_t fallback);
/* Returns a copy of a text with its escapes resolved. Its base is NULL if the arena is full. */
struct bytes apache_json_text(struct bytes value, struct arena *arena);
