/* Sorts with strverscmp(); see cli_list.h. */
#include "tools/tidectl/cli/cli_list.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "tools/tidectl/tool_kind.h"

struct cli_list_row {
    struct json_value *value;
    const char *name; /* borrowed from `value` */
    size_t index;
};

void cli_list_add(struct cli_list *list, struct json_value *row)
{
    const char *name = json_get_text(row, list->key, "");

    if (list->pattern != NULL && fnmatch(list->pattern, name, 0) != 0) {
        json_release(row);
        return;
    }
    if (list->count == list->capacity) {
        list->capacity = list->capacity * 2 + 16;
        list->rows = (struct cli_list_row *)mem_realloc(
            list->mem, list->rows, list->capacity * sizeof(list->rows[0]));
    }
    list->rows[list->count] = (struct cli_list_row){ row, name, list->count };
    list->count++;
}

static int rows_compare(const void *left, const void *right)
{
    const struct cli_list_row *a = (const struct cli_list_row *)left;
    const struct cli_list_row *b = (const struct cli_list_row *)right;
    int order = strverscmp(a->name, b->name);

    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

struct json_value *cli_list_finish(struct cli_list *list)
{
    struct json_value *array = json_make_array();

    if (list->count > 0)
        qsort(list->rows, list->count, sizeof(list->rows[0]), rows_compare);
    for (size_t i = 0; i < list->count; i++)
        json_append(array, list->rows[i].value);
    mem_free(list->mem, list->rows);
    return array;
}

int cli_list_kind(struct tool *tool, const struct tool_args *args)
{
    const struct tool_kind *kind = tool->command->kind;
    const struct tool_view *view = &tool->service->view;
    struct cli_list list = {
        .mem = tool->mem, .key = kind->columns->key, .pattern = args->words[0]
    };
    const struct meta_row *row = NULL;

    while ((row = tool_view_next(view, kind->table, row)) != NULL) {
        struct json_value *object = kind->json(view, row);

        if (object != NULL)
            cli_list_add(&list, object);
    }
    return tool_print(tool, kind->columns, cli_list_finish(&list), NULL);
}
