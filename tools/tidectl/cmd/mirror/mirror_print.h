/* What the output of `plan`, `status` and `switch` has in common. */
#pragma once

#include "tools/mirror/mirror_source.h"
#include "tools/tidectl/tool_print.h"

#define MIRROR_PRINT_LINE_BYTES 8192
#define MIRROR_PRINT_SIZE_BYTES 24

/* Prints one line on standard output. The line may quote text from a source, so it is escaped. */
void mirror_print_line(const char *format, ...) PRINTF_LIKE(1, 2);
/* Prints an empty line and the table, unless it has no rows. */
void mirror_print_table(
    struct admin *admin, const struct tool_column *columns, const struct json_value *rows);
/* Prints "KIND NAME: WHY (hint: HINT)" for each row that has a member "why". The row's member
 * `kind` has its name. */
void mirror_print_problems(const struct json_value *rows, const char *kind);
/* A cell for an array of names. */
void mirror_print_cell_names(
    struct tool_table *table, const struct json_value *row, const char *key);
/* Writes a rounded size such as "1.2 GiB" into `out` (MIRROR_PRINT_SIZE_BYTES), and returns it. */
const char *mirror_print_size(uint64_t size_bytes, char *out);

static inline const char *mirror_print_plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

/* These put null if the value is not known. A time of 0 is not known. */
void mirror_print_put_count(
    struct json_value *object, const char *key, uint64_t count, bool is_known);
void mirror_print_put_time(struct json_value *object, const char *key, uint64_t time_ms);
/* Puts "why" and "hint". `problem` may be NULL. */
void mirror_print_put_problem(struct json_value *object, const struct mirror_problem *problem);
/* Puts a name that a source has chosen. If it is not UTF-8, it is put in its escaped form. */
void mirror_print_put_name(struct json_value *object, const char *key, struct bytes name);
/* Returns an object with the source's "identity" and "version". */
struct json_value *mirror_print_source(const struct mirror_catalog *catalog);
