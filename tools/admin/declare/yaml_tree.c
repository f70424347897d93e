/* See yaml_tree.h. The tree is built from the parser's events, so a limit stops the work at once.
 * An alias shares the children of its anchor, and counts as much as a copy would. */
#define uthash_malloc(size)    mem_alloc(reading->mem, size)
#define uthash_free(ptr, size) mem_free(reading->mem, ptr)

#include "tools/admin/declare/yaml_tree.h"

#include <stdarg.h>
#include <stdio.h>
#include <yaml.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"
#include "tools/admin/declare/yaml_text.h"

#define NO_MEMORY "the file needs too much memory"
#define TOO_DEEP  "lists and mappings are nested more than %u levels deep"

struct anchor {
    const struct yaml_tree *node;
    UT_hash_handle hh;
};

struct level {
    struct yaml_tree *node, *last;
    struct bytes anchor;
};

struct reading {
    struct mem *mem;
    struct arena *arena;
    struct yaml_tree_error *error;
    struct level levels[YAML_TREE_DEPTH_MAX];
    uint32_t level_count, node_count;
    struct anchor *anchors;
    const struct yaml_tree *root;
};

static PRINTF_LIKE(3, 4) enum status
    refuse(struct reading *reading, size_t line, const char *format, ...)
{
    va_list values;

    reading->error->line = (uint32_t)line;
    va_start(values, format);
    (void)vsnprintf(reading->error->text, sizeof(reading->error->text), format, values);
    va_end(values);
    return STATUS_INVALID;
}

/* ---- the tree -------------------------------------------------------------------------------- */

static struct bytes name_of(const yaml_char_t *anchor)
{
    return anchor == NULL ? BYTES_NONE : bytes_from_text((const char *)anchor);
}

static struct anchor *find_anchor(struct reading *reading, struct bytes name)
{
    struct anchor *anchor;

    if (name.base == NULL)
        return NULL;
    HASH_FIND(hh, reading->anchors, name.base, name.size_bytes, anchor);
    return anchor;
}

static enum status set_anchor(
    struct reading *reading, struct bytes name, const struct yaml_tree *node)
{
    struct anchor *anchor = find_anchor(reading, name);

    if (anchor == NULL) {
        struct bytes key = arena_copy(reading->arena, name);

        anchor = (struct anchor *)arena_alloc(reading->arena, sizeof(*anchor));
        if (anchor == NULL || key.base == NULL)
            return refuse(reading, node->line, NO_MEMORY);
        HASH_ADD_KEYPTR(hh, reading->anchors, key.base, key.size_bytes, anchor);
    }
    anchor->node = node;
    return STATUS_OK;
}

/* Gives a complete node to its parent. */
static enum status attach(struct reading *reading, struct yaml_tree *node, struct bytes anchor)
{
    ASSERT(node != NULL);
    if (anchor.size_bytes > 0)
        TRY(set_anchor(reading, anchor, node));
    if (reading->level_count == 0) {
        if (node->kind == YAML_TREE_TEXT && node->text[0] == 0) /* a document without content */
            return STATUS_OK;
        if (reading->root != NULL)
            return refuse(
                reading, node->line, "a second document begins; a file may have only one");
        reading->root = node;
        return STATUS_OK;
    }
    struct level *parent = &reading->levels[reading->level_count - 1];
    *(parent->last == NULL ? &parent->node->first : &parent->last->next) = node;
    parent->last = node;
    parent->node->node_count += node->node_count;
    parent->node->depth = (uint32_t)u64_max(parent->node->depth, node->depth + 1);
    return STATUS_OK;
}

static enum status make_node(struct reading *reading, struct yaml_tree like, struct yaml_tree **out)
{
    reading->node_count += like.node_count;
    if (reading->node_count > YAML_TREE_NODES_MAX)
        return refuse(reading, like.line,
            "the file has more than %u values, counting what its aliases repeat",
            YAML_TREE_NODES_MAX);
    if (reading->level_count + like.depth > YAML_TREE_DEPTH_MAX)
        return refuse(reading, like.line, TOO_DEEP, YAML_TREE_DEPTH_MAX);
    *out = (struct yaml_tree *)arena_alloc(reading->arena, sizeof(like));
    if (*out == NULL || like.text == NULL)
        return refuse(reading, like.line, NO_MEMORY);
    **out = like;
    return STATUS_OK;
}

/* A program that writes null has no value. It does not mean a topic of that name. */
static bool is_null(const yaml_event_t *event, struct bytes text)
{
    return event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           (bytes_equal_text(text, "null") || bytes_equal_text(text, "~"));
}

static enum status take_scalar(struct reading *reading, const yaml_event_t *event, uint32_t line)
{
    struct bytes text = bytes_make(event->data.scalar.value, event->data.scalar.length);
    struct yaml_tree like = { .kind = YAML_TREE_TEXT, .line = line, .node_count = 1 }, *node = NULL;

    if (text.size_bytes > YAML_TREE_TEXT_BYTES_MAX)
        return refuse(reading, line, "a value is longer than %u bytes", YAML_TREE_TEXT_BYTES_MAX);
    if (memchr(text.base, 0, text.size_bytes) != NULL)
        return refuse(reading, line, "a value contains a NUL character");
    TRY(yaml_text_check_value(text_trim(text), line, reading->error));
    like.text =
        is_null(event, text) ? "" : (const char *)arena_copy(reading->arena, text_trim(text)).base;
    TRY(make_node(reading, like, &node));
    return attach(reading, node, name_of(event->data.scalar.anchor));
}

static enum status take_alias(struct reading *reading, const yaml_event_t *event, uint32_t line)
{
    const struct anchor *anchor = find_anchor(reading, name_of(event->data.alias.anchor));
    struct yaml_tree *node = NULL;

    if (anchor == NULL)
        return refuse(reading, line,
            "*%.64s names no earlier anchor; put a value that begins with * in quotes",
            (const char *)event->data.alias.anchor);
    struct yaml_tree like = *anchor->node;
    like.line = line;
    like.next = NULL;
    TRY(make_node(reading, like, &node));
    return attach(reading, node, BYTES_NONE);
}

static enum status open_level(
    struct reading *reading, enum yaml_tree_kind kind, const yaml_char_t *anchor, uint32_t line)
{
    struct level level = { .node = NULL };

    TRY(make_node(reading,
        (struct yaml_tree){ .kind = kind, .line = line, .text = "", .node_count = 1, .depth = 1 },
        &level.node));
    if (anchor != NULL && (level.anchor = arena_copy(reading->arena, name_of(anchor))).base == NULL)
        return refuse(reading, line, NO_MEMORY);
    reading->levels[reading->level_count++] = level;
    return STATUS_OK;
}

/* END: the file is over. */
static enum status take_event(struct reading *reading, const yaml_event_t *event)
{
    uint32_t line = (uint32_t)event->start_mark.line + 1;

    switch (event->type) {
    case YAML_SCALAR_EVENT:
        return take_scalar(reading, event, line);
    case YAML_ALIAS_EVENT:
        return take_alias(reading, event, line);
    case YAML_SEQUENCE_START_EVENT:
        return open_level(reading, YAML_TREE_LIST, event->data.sequence_start.anchor, line);
    case YAML_MAPPING_START_EVENT:
        return open_level(reading, YAML_TREE_MAP, event->data.mapping_start.anchor, line);
    case YAML_SEQUENCE_END_EVENT:
    case YAML_MAPPING_END_EVENT:
        if (reading->level_count == 0)
            return refuse(reading, line, "this is not valid YAML or JSON");
        reading->level_count--;
        return attach(reading, reading->levels[reading->level_count].node,
            reading->levels[reading->level_count].anchor);
    case YAML_STREAM_END_EVENT:
    case YAML_NO_EVENT:
        return STATUS_END;
    case YAML_STREAM_START_EVENT:
    case YAML_DOCUMENT_START_EVENT:
    case YAML_DOCUMENT_END_EVENT:
        break;
    }
    return STATUS_OK;
}

/* ---- the text -------------------------------------------------------------------------------- */

static size_t line_at(struct bytes text, size_t offset)
{
    size_t line = 1;

    for (size_t i = 0; i < offset && i < text.size_bytes; i++)
        line += text.base[i] == '\n';
    return line;
}

static enum status refuse_syntax(
    struct reading *reading, const yaml_parser_t *parser, struct bytes text)
{
    size_t at = parser->error == YAML_READER_ERROR ? line_at(text, parser->problem_offset)
                                                   : parser->problem_mark.line + 1;
    char context[128] = "";

    if (parser->context != NULL)
        (void)text_format(context, sizeof(context), " %s that begins in line %zu", parser->context,
            parser->context_mark.line + 1);
    if (parser->context != NULL && strstr(parser->context, "alias") != NULL)
        return refuse(reading, at, "put a value that begins with * in quotes");
    if (parser->context != NULL && strstr(parser->context, "next token") != NULL)
        return refuse(reading, at,
            "this is not valid YAML or JSON: indent with spaces instead of tabs, and put a value "
            "that begins with %%, @ or ` in quotes");
    return refuse(reading, at, "this is not valid YAML or JSON: %s%s",
        parser->problem != NULL ? parser->problem : "it cannot be read", context);
}

static enum status parse(struct reading *reading, struct bytes text)
{
    /* libyaml compares each such directive with all earlier ones, before it reports an event. */
    const uint8_t *tag = (const uint8_t *)memmem(text.base, text.size_bytes, "%TAG ", 5);
    enum status status = STATUS_OK;
    yaml_parser_t parser;
    yaml_event_t event;

    if (tag == NULL)
        tag = (const uint8_t *)memmem(text.base, text.size_bytes, "%TAG\t", 5);
    if (tag != NULL)
        return refuse(reading, line_at(text, (size_t)(tag - text.base)),
            "%%TAG directives are not supported");
    if (!yaml_parser_initialize(&parser))
        return refuse(reading, 0, NO_MEMORY);
    yaml_parser_set_input_string(&parser, text.base, text.size_bytes);
    while (status == STATUS_OK) {
        if (!yaml_parser_parse(&parser, &event)) {
            status = refuse_syntax(reading, &parser, text);
            break;
        }
        status = take_event(reading, &event);
        yaml_event_delete(&event);
    }
    yaml_parser_delete(&parser);
    return status == STATUS_END ? STATUS_OK : status;
}

enum status yaml_tree_parse(struct mem *mem, struct arena *arena, struct bytes file,
    const struct yaml_tree **out, struct yaml_tree_error *error)
{
    struct reading state = { .mem = mem, .arena = arena, .error = error }, *reading = &state;
    size_t text_bytes = 0;

    if (file.size_bytes > YAML_TREE_BYTES_MAX)
        return refuse(reading, 0, "the file is larger than %u MiB", YAML_TREE_BYTES_MAX >> 20);
    char *text = (char *)mem_alloc(mem, TEXT_DECODED_BYTES(file.size_bytes));
    enum status status = text_decode(file, text, &text_bytes);
    if (status == STATUS_OK)
        status = yaml_text_clean(text, &text_bytes, error);
    else
        status = refuse(reading, 0, "this is not a text file");
    if (status == STATUS_OK)
        status = parse(reading, bytes_make(text, text_bytes));
    HASH_CLEAR(hh, reading->anchors);
    mem_free(mem, text);
    *out = reading->root;
    return status;
}
