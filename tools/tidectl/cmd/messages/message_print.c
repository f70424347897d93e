/* See message_print.h. */
#include "tools/tidectl/cmd/messages/message_print.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_text.h"

#define CELL_BYTES      257
#define BODY_CELL_BYTES 61

/* Of ASCII, or of the second block of Latin-1. `text` is UTF-8. */
static bool is_control(const char *text)
{
    const unsigned char *at = (const unsigned char *)text;

    return at[0] < 0x20 || at[0] == 0x7F || (at[0] == 0xC2 && at[1] < 0xA0);
}

static size_t character_bytes(const char *text)
{
    return u64_max(1, text_utf8_size(bytes_make(text, strnlen(text, 4))));
}

static void cell_add(struct tool_table *table, const char *text, size_t limit_bytes, bool is_cut)
{
    char cell[CELL_BYTES + 4];
    size_t used = 0;

    for (; *text != 0 && used + 1 < limit_bytes; text += character_bytes(text)) {
        size_t size_bytes = is_control(text) ? 1 : character_bytes(text);

        memcpy(cell + used, is_control(text) ? " " : text, size_bytes);
        used += size_bytes;
    }
    tool_table_cell(table, "%.*s%s", (int)used, cell, is_cut || *text != 0 ? "..." : "");
}

void message_print_text(const char *text)
{
    for (; *text != 0; text += character_bytes(text)) {
        char character[8], escaped[16] = " ";

        (void)text_copy(character, sizeof(character), bytes_make(text, character_bytes(text)));
        if (!is_control(text) || *text == '\n' || *text == '\t')
            admin_text_escape(character, true, escaped, sizeof(escaped));
        (void)fputs(escaped, stdout);
    }
}

void message_cell_text(struct tool_table *table, const struct json_value *row, const char *key)
{
    cell_add(table, json_get_text(row, key, ""), CELL_BYTES, false);
}

void message_cell_keys(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *keys = json_get(row, key);

    cell_add(table, json_at_text(keys, 0, ""), CELL_BYTES, json_count(keys) > 1);
}

void message_cell_body(struct tool_table *table, const struct json_value *row, const char *key)
{
    const char *whole = json_get_text(row, key, NULL);
    const char *text = json_get_text(row, "bodyBegin", whole);

    if (text != NULL)
        cell_add(table, text, BODY_CELL_BYTES, whole == NULL);
    else
        tool_table_cell(table, "(%" PRIu64 " bytes)", json_get_u64(row, "bodyBytes", 0));
}
