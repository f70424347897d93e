/* Builds and searches the arrays of a catalog (mirror_source.h) and of a picture. */
#pragma once

#include "net/proto/member.h"
#include "tools/mirror/mirror_source.h"

/* Returns a zeroed array. Precondition: the arena has no limit. */
void *mirror_catalog_array(struct arena *arena, size_t count, size_t item_bytes);
/* Makes space for one more element in an array that lives in the arena. The capacity follows from
 * the count, so it is not stored. Returns the array, or NULL if the arena is full. */
void *mirror_catalog_grow(struct arena *arena, void *array, uint32_t count, size_t element_bytes);
/* Adds a note about "KIND NAME", unless the catalog has one with this code and subject. */
void mirror_catalog_note(struct mirror_catalog *catalog, const char *code, const char *kind,
    struct bytes name, const char *format, ...) PRINTF_LIKE(5, 6);

/* For qsort() and bsearch() on structs whose first member is their name. */
int mirror_catalog_compare(const void *a, const void *b);
/* Returns the row with this name from such a sorted array, or NULL. */
void *mirror_catalog_find(struct bytes name, const void *rows, size_t count, size_t row_bytes);
/* Returns the number of the instance's rows in a table of the view. */
uint32_t mirror_catalog_count(
    const struct admin_view *view, enum meta_table table, struct instance_id instance);
