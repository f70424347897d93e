/* Lines, cells and members of JSON; see mirror_print.h. */
#include "tools/tidectl/cmd/mirror/mirror_print.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_text.h"

#define NAMES_SHOWN 3u

void mirror_print_line(const char *format, ...)
{
    char line[MIRROR_PRINT_LINE_BYTES], shown[MIRROR_PRINT_LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    admin_text_escape(line, false, shown, sizeof(shown));
    printf("%s\n", shown);
}

void mirror_print_table(
    struct admin *admin, const struct tool_column *columns, const struct json_value *rows)
{
    if (json_count(rows) == 0)
        return;
    printf("\n");
    tool_print_table(admin, columns, rows);
}

void mirror_print_problems(const struct json_value *rows, const char *kind)
{
    bool is_first = true;

    for (size_t i = 0; i < json_count(rows); i++) {
        const struct json_value *row = json_at(rows, i);
        const char *why = json_get_text(row, "why", NULL), *hint = json_get_text(row, "hint", NULL);

        if (why == NULL)
            continue;
        if (is_first)
            printf("\n");
        is_first = false;
        mirror_print_line("%s %s: %s%s%s%s", kind, json_get_text(row, kind, "?"), why,
            hint != NULL ? " (hint: " : "", hint != NULL ? hint : "", hint != NULL ? ")" : "");
    }
}

void mirror_print_cell_names(
    struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *names = json_get(row, key);
    char text[(NAMES_SHOWN + 1) * (NAME_BYTES_MAX + 2)] = "";
    size_t count = json_count(names), used = 0;

    for (size_t i = 0; i < u64_min(count, NAMES_SHOWN); i++, used = strlen(text))
        (void)text_format(text + used, sizeof(text) - used, "%s%s", i == 0 ? "" : ", ",
            json_at_text(names, i, "?"));
    if (count > NAMES_SHOWN)
        (void)text_format(text + used, sizeof(text) - used, " and %zu more", count - NAMES_SHOWN);
    tool_table_cell(table, "%s", text);
}

const char *mirror_print_size(uint64_t size_bytes, char *out)
{
    static const char *const units[] = { "KiB", "MiB", "GiB", "TiB" };
    unsigned unit = 0;

    while (unit + 1 < ARRAY_COUNT(units) && size_bytes >> (10 * unit + 20) > 0)
        unit++;
    if (size_bytes < 1024)
        (void)text_format(out, MIRROR_PRINT_SIZE_BYTES, "%" PRIu64 " B", size_bytes);
    else
        (void)text_format(out, MIRROR_PRINT_SIZE_BYTES, "%.1f %s",
            (double)(size_bytes >> (10 * unit)) / 1024, units[unit]);
    return out;
}

void mirror_print_put_count(
    struct json_value *object, const char *key, uint64_t count, bool is_known)
{
    if (is_known)
        json_put_u64(object, key, count);
    else
        json_put_text(object, key, NULL);
}

void mirror_print_put_time(struct json_value *object, const char *key, uint64_t time_ms)
{
    if (time_ms != 0)
        api_json_put_time(object, key, time_ms);
    else
        json_put_text(object, key, NULL);
}

void mirror_print_put_problem(struct json_value *object, const struct mirror_problem *problem)
{
    mirror_print_put_name(object, "why", bytes_from_text(problem != NULL ? problem->why : ""));
    mirror_print_put_name(object, "hint", bytes_from_text(problem != NULL ? problem->hint : ""));
}

void mirror_print_put_name(struct json_value *object, const char *key, struct bytes name)
{
    char text[MIRROR_PRINT_LINE_BYTES], shown[MIRROR_PRINT_LINE_BYTES];

    if (name.size_bytes == 0) {
        json_put_text(object, key, NULL);
    } else if (text_is_utf8(name)) {
        json_put_bytes(object, key, name);
    } else {
        (void)text_copy(text, sizeof(text), name);
        admin_text_escape(text, false, shown, sizeof(shown));
        json_put_text(object, key, shown);
    }
}

struct json_value *mirror_print_source(const struct mirror_catalog *catalog)
{
    struct json_value *object = json_make_object();

    mirror_print_put_name(object, "identity", catalog->identity);
    mirror_print_put_name(object, "version", catalog->version);
    return object;
}
