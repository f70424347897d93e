/* Texts for the operator in a catalog: its notes and their commands. See apache_source.h. */
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_source.h"

#define CAPACITY_MIN 8u
#define NOTE_BYTES   1024

void *apache_notes_grow(struct arena *arena, void *array, uint32_t count, size_t element_bytes)
{
    bool is_full = count >= CAPACITY_MIN && (count & (count - 1)) == 0;

    if (array != NULL && !is_full)
        return array;
    void *larger = arena_alloc(arena, u64_max(UINT64_C(2) * count, CAPACITY_MIN) * element_bytes);
    if (larger != NULL && array != NULL)
        memcpy(larger, array, count * element_bytes);
    return larger;
}

void apache_notes_add(struct mirror_catalog *catalog, const char *code, const char *kind,
    struct bytes name, const char *format, ...)
{
    char subject[MIRROR_TEXT_BYTES], text[NOTE_BYTES];
    va_list arguments;

    (void)text_format(subject, sizeof(subject), "%s%s%.*s", kind, name.size_bytes > 0 ? " " : "",
        APACHE_TEXT(name));
    for (uint32_t i = 0; i < catalog->note_count; i++) {
        if (bytes_equal_text(catalog->notes[i].subject, subject) &&
            strcmp(catalog->notes[i].code, code) == 0)
            return;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    struct mirror_note note = { code, arena_copy(&catalog->arena, bytes_from_text(subject)),
        arena_copy(&catalog->arena, bytes_from_text(text)) };
    struct mirror_note *notes = (struct mirror_note *)apache_notes_grow(
        &catalog->arena, catalog->notes, catalog->note_count, sizeof(note));
    if (notes == NULL || note.subject.base == NULL || note.text.base == NULL)
        return;
    catalog->notes = notes;
    notes[catalog->note_count++] = note;
}

void apache_notes_refusal(struct mirror_catalog *catalog, const struct apache_broker *broker,
    const struct mirror_problem *problem)
{
    apache_notes_add(catalog, "not_checked", "broker", broker->name,
        "The list of clients and these notes may be incomplete, because %s. Hint: %s.",
        problem->why, problem->hint);
}

void apache_notes_silence(struct mirror_catalog *catalog, const struct apache_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->broker_count; i++) {
        if (cluster->brokers[i]->is_silent)
            apache_notes_add(catalog, "not_checked", "broker", cluster->brokers[i]->name,
                "The broker did not answer, so its clients and waiting messages are not listed.");
    }
}

void apache_notes_open_command(const struct apache_broker *broker,
    const struct apache_topic_row *row, char out[MIRROR_TEXT_BYTES])
{
    const struct apache_cluster *cluster =
        CONTAINER_OF(broker->pulls.client, struct apache_cluster, client);
    char name_server[ADDRESS_TEXT_BYTES], address[ADDRESS_TEXT_BYTES];

    address_format(&cluster->name_servers[0].link.address, name_server, sizeof(name_server));
    address_format(&broker->pulls.address, address, sizeof(address));
    (void)text_format(out, MIRROR_TEXT_BYTES,
        "mqadmin updateTopic -n %s -b %s -t '%.*s' -r %u -w %u -p %d", name_server, address,
        APACHE_TEXT(row->name), u32_max(row->read_count, row->write_count), row->write_count,
        (row->permission & META_PERM_WRITE) != 0 ? 6 : 4);
}
