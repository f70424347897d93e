/* See tool_print.h. */
#include "tools/tidectl/tool_print.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cli/cli_text.h"

#define CELL_BYTES 512

int tool_print_json(struct tool *tool, struct json_value *value)
{
    if (tool->answer != NULL) {
        json_release(*tool->answer);
        *tool->answer = value;
        return TOOL_DONE;
    }
    char *text = json_print(tool->mem, value, tool->is_watched ? JSON_STYLE_LINE : JSON_STYLE_PAGE);

    printf("%s\n", text);
    mem_free(tool->mem, text);
    json_release(value);
    return TOOL_DONE;
}

/* ---- tables ---------------------------------------------------------------------------------- */

static void cell_add(struct tool_table *table, const char *text)
{
    struct mem *mem = table->tool->mem;

    if (table->cell_count == table->cell_limit) {
        table->cell_limit = table->cell_limit == 0 ? 64 : table->cell_limit * 2;
        table->cells =
            (char **)mem_realloc(mem, (void *)table->cells, table->cell_limit * sizeof(char *));
    }
    table->cells[table->cell_count++] = mem_copy_text(mem, text);
}

void tool_table_init(struct tool_table *table, struct tool *tool, const struct tool_column *columns)
{
    *table = (struct tool_table){ .tool = tool };
    for (; columns[table->column_count].head != NULL; table->column_count++)
        cell_add(table, columns[table->column_count].head);
}

void tool_table_cell(struct tool_table *table, const char *format, ...)
{
    char text[CELL_BYTES + 4], shown[CELL_BYTES]; /* a cut character does not reach `shown` */
    va_list values;

    va_start(values, format);
    (void)vsnprintf(text, sizeof(text), format, values);
    va_end(values);
    cli_text_escape(text, false, shown, sizeof(shown));
    cell_add(table, shown[0] == 0 ? "-" : shown);
}

/* Colours only the columns that hold our own words, so that a topic named "lost" stays plain. */
static enum cli_color cell_color(const char *head, const char *text)
{
    static const struct {
        enum cli_color color;
        const char *words;
    } states[] = {
        { CLI_GREEN, " serving active up running ready awake valid " },
        { CLI_YELLOW, " joining starting draining forwarding cordoned moving waking full held " },
        { CLI_RED, " lost down failed revoked unreachable " },
    };
    char word[32];

    if (strcmp(head, "STATE") != 0 || !text_format(word, sizeof(word), " %s ", text))
        return CLI_PLAIN;
    for (size_t i = 0; i < ARRAY_COUNT(states); i++) {
        if (strstr(states[i].words, word) != NULL)
            return states[i].color;
    }
    return CLI_PLAIN;
}

void tool_table_print(struct tool_table *table)
{
    unsigned widths[TOOL_COLUMNS_MAX] = { 0 };
    struct mem *mem = table->tool->mem;

    ASSERT(table->column_count > 0);
    ASSERT(table->column_count <= TOOL_COLUMNS_MAX);
    ASSERT(table->cell_count % table->column_count == 0);
    for (unsigned i = 0; i < table->cell_count; i++) {
        unsigned column = i % table->column_count;

        widths[column] = (unsigned)u64_max(widths[column], cli_text_width(table->cells[i]));
    }
    for (unsigned i = 0; i < table->cell_count; i++) {
        unsigned column = i % table->column_count;
        bool is_last = column + 1 == table->column_count;
        enum cli_color color =
            i == column ? CLI_BOLD : cell_color(table->cells[column], table->cells[i]);

        printf("%s%s%s%*s", cli_terminal_color_on(stdout, color), table->cells[i],
            cli_terminal_color_off(stdout, color),
            is_last ? 0 : (int)(widths[column] - cli_text_width(table->cells[i]) + 2), "");
        if (is_last)
            printf("\n");
    }
    for (unsigned i = 0; i < table->cell_count; i++)
        mem_free(mem, table->cells[i]);
    mem_free(mem, (void *)table->cells);
}

/* ---- tables of JSON -------------------------------------------------------------------------- */

void tool_cell_limit(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%.0" PRIu64, json_get_u64(row, key, 0));
}

static void cell_plain(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *value = json_get(row, key);
    char *printed = json_print(table->tool->mem, value, JSON_STYLE_WIRE);

    tool_table_cell(
        table, "%s", json_get_text(row, key, strcmp(printed, "null") == 0 ? "" : printed));
    mem_free(table->tool->mem, printed);
}

static void row_add(
    struct tool_table *table, const struct tool_column *columns, const struct json_value *row)
{
    for (; columns->head != NULL; columns++)
        (columns->cell != NULL ? columns->cell : cell_plain)(table, row, columns->key);
}

void tool_print_table(
    struct tool *tool, const struct tool_column *columns, const struct json_value *rows)
{
    struct tool_table table;

    tool_table_init(&table, tool, columns);
    if (json_get(rows, columns->key) != NULL)
        row_add(&table, columns, rows);
    for (size_t i = 0; i < json_count(rows); i++)
        row_add(&table, columns, json_at(rows, i));
    tool_table_print(&table);
}

int tool_print(struct tool *tool, const struct tool_column *columns, struct json_value *value,
    const char *rows_key)
{
    if (tool->output == TOOL_JSON)
        return tool_print_json(tool, value);
    tool_print_table(tool, columns, rows_key == NULL ? value : json_get(value, rows_key));
    json_release(value);
    return TOOL_DONE;
}

int tool_print_dry_run(struct tool *tool, const char *what, const char *done)
{
    if (tool->output != TOOL_JSON) {
        printf("would be: %s %s\n", what, done);
        return TOOL_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_bool(object, "dryRun", true);
    json_put_text(object, "subject", what);
    json_put_text(object, "wouldBe", done);
    return tool_print_json(tool, object);
}
