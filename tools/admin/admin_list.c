/* Sorts with strverscmp(); see admin_list.h. */
#include "tools/admin/admin_list.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "tools/admin/admin_kind.h"

struct admin_list_row {
    struct json_value *value;
    const char *name; /* borrowed from `value` */
    size_t index;
};

void admin_list_add(struct admin_list *list, struct json_value *row)
{
    const char *name = json_get_text(row, list->key, "");

    if (list->pattern != NULL && fnmatch(list->pattern, name, 0) != 0) {
        json_release(row);
        return;
    }
    if (list->count == list->capacity) {
        list->capacity = list->capacity * 2 + 16;
        list->rows = (struct admin_list_row *)mem_realloc(
            list->mem, list->rows, list->capacity * sizeof(list->rows[0]));
    }
    list->rows[list->count] = (struct admin_list_row){ row, name, list->count };
    list->count++;
}

static int rows_compare(const void *left, const void *right)
{
    const struct admin_list_row *a = (const struct admin_list_row *)left;
    const struct admin_list_row *b = (const struct admin_list_row *)right;
    int order = strverscmp(a->name, b->name);

    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

struct json_value *admin_list_finish(struct admin_list *list)
{
    struct json_value *array = json_make_array();

    if (list->count > 0)
        qsort(list->rows, list->count, sizeof(list->rows[0]), rows_compare);
    for (size_t i = 0; i < list->count; i++)
        json_append(array, list->rows[i].value);
    mem_free(list->mem, list->rows);
    return array;
}

int admin_list_kind(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct admin_kind *kind = admin->command->kind;
    const struct admin_view *view = &admin->service->view;
    struct admin_list list = { .mem = admin->mem,
        .key = kind->table == META_TABLE_NODE ? "name" : kind->name,
        .pattern = args->words[0] };

    ADMIN_VIEW_EACH (row, view, kind->table) {
        struct json_value *object = kind->json(view, row);

        if (object != NULL)
            admin_list_add(&list, object);
    }
    *out = admin_list_finish(&list);
    return ADMIN_DONE;
}
