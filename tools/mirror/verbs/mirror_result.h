/* The members and texts that the results of `plan`, `status` and `switch` have in common. */
#pragma once

#include "tools/mirror/mirror_source.h"

#define MIRROR_RESULT_LINE_BYTES 8192
#define MIRROR_RESULT_SIZE_BYTES 24

/* Writes a rounded size such as "1.2 GiB" into `out` (MIRROR_RESULT_SIZE_BYTES), and returns it. */
const char *mirror_result_size(uint64_t size_bytes, char *out);

static inline const char *mirror_result_plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

/* These put null if the value is not known. A time of 0 is not known. */
void mirror_result_put_count(
    struct json_value *object, const char *key, uint64_t count, bool is_known);
void mirror_result_put_time(struct json_value *object, const char *key, uint64_t time_ms);
/* Puts "why" and "hint". `problem` may be NULL. */
void mirror_result_put_problem(struct json_value *object, const struct mirror_problem *problem);
/* Puts a name that a source has chosen. If it is not UTF-8, it is put in its escaped form. */
void mirror_result_put_name(struct json_value *object, const char *key, struct bytes name);
/* Returns an object with the source's "identity" and "version". */
struct json_value *mirror_result_source(const struct mirror_catalog *catalog);
