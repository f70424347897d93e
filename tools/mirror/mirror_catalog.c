/* See mirror_catalog.h. */
#include "tools/mirror/mirror_catalog.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"

#define CAPACITY_MIN 8u
#define NOTE_BYTES   1024

void *mirror_catalog_array(struct arena *arena, size_t count, size_t item_bytes)
{
    void *array = arena_alloc(arena, (count + 1) * item_bytes);

    ASSERT(array != NULL);
    return array;
}

void *mirror_catalog_grow(struct arena *arena, void *array, uint32_t count, size_t element_bytes)
{
    bool is_full = count >= CAPACITY_MIN && (count & (count - 1)) == 0;

    if (array != NULL && !is_full)
        return array;
    void *larger = arena_alloc(arena, u64_max(UINT64_C(2) * count, CAPACITY_MIN) * element_bytes);
    if (larger != NULL && array != NULL)
        memcpy(larger, array, count * element_bytes);
    return larger;
}

void mirror_catalog_note(struct mirror_catalog *catalog, const char *code, const char *kind,
    struct bytes name, const char *format, ...)
{
    char subject[MIRROR_TEXT_BYTES], text[NOTE_BYTES];
    va_list arguments;

    (void)text_format(subject, sizeof(subject), "%s%s%.*s", kind, name.size_bytes > 0 ? " " : "",
        ADMIN_TEXT(name));
    const struct bytes wanted = bytes_from_text(subject);
    for (uint32_t i = 0; i < catalog->note_count; i++) {
        if (bytes_equal(catalog->notes[i].subject, wanted) &&
            strcmp(catalog->notes[i].code, code) == 0)
            return;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    struct mirror_note note = { code, arena_copy(&catalog->arena, wanted),
        arena_copy(&catalog->arena, bytes_from_text(text)) };
    struct mirror_note *notes = (struct mirror_note *)mirror_catalog_grow(
        &catalog->arena, catalog->notes, catalog->note_count, sizeof(note));
    if (notes == NULL || note.subject.base == NULL || note.text.base == NULL)
        return;
    catalog->notes = notes;
    notes[catalog->note_count++] = note;
}

int mirror_catalog_compare(const void *a, const void *b)
{
    return member_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

void *mirror_catalog_find(struct bytes name, const void *rows, size_t count, size_t row_bytes)
{
    return count == 0 ? NULL : bsearch(&name, rows, count, row_bytes, mirror_catalog_compare);
}

uint32_t mirror_catalog_count(
    const struct admin_view *view, enum meta_table table, struct instance_id instance)
{
    uint32_t count = 0;

    ADMIN_VIEW_EACH_OF (row, view, table, instance)
        count++;
    return count;
}
