/* See yaml_text.h. One pass copies the text onto itself. It knows only as much syntax as it needs
 * to recognize a comment: where quotes end, and where a word without quotes begins. */
#include "tools/admin/declare/yaml_text.h"

#include <ctype.h>

#include "base/assert.h"
#include "base/text.h"

#define DELETE_IT   "delete it"
#define PLAIN_QUOTE "use a straight quote"

enum special_kind { SPECIAL_SPACE, SPECIAL_INVISIBLE, SPECIAL_PUNCTUATION };

struct special {
    uint32_t first, last; /* code points */
    enum special_kind kind;
    const char *name, *remedy;
};

static const struct special specials[] = {
    { 0x00A0, 0x00A0, SPECIAL_SPACE, "a non-breaking space", DELETE_IT },
    { 0x00AD, 0x00AD, SPECIAL_INVISIBLE, "a soft hyphen", DELETE_IT },
    { 0x2000, 0x200A, SPECIAL_SPACE, "a typographic space", DELETE_IT },
    { 0x200B, 0x200B, SPECIAL_INVISIBLE, "a zero-width space", DELETE_IT },
    { 0x200C, 0x200F, SPECIAL_INVISIBLE, "an invisible character", DELETE_IT },
    { 0x2010, 0x2015, SPECIAL_PUNCTUATION, "a typographic dash", "use -" },
    { 0x2018, 0x201F, SPECIAL_PUNCTUATION, "a curly quote", PLAIN_QUOTE },
    { 0x202A, 0x202E, SPECIAL_INVISIBLE, "an invisible character", DELETE_IT },
    { 0x202F, 0x202F, SPECIAL_SPACE, "a narrow non-breaking space", DELETE_IT },
    { 0x205F, 0x205F, SPECIAL_SPACE, "a typographic space", DELETE_IT },
    { 0x2060, 0x2069, SPECIAL_INVISIBLE, "an invisible character", DELETE_IT },
    { 0x3000, 0x3000, SPECIAL_SPACE, "a full-width space", DELETE_IT },
    { 0xFEFF, 0xFEFF, SPECIAL_INVISIBLE, "a byte-order mark", DELETE_IT },
    { 0xFF0C, 0xFF0C, SPECIAL_PUNCTUATION, "a full-width comma", "use a plain comma" },
    { 0xFF1A, 0xFF1A, SPECIAL_PUNCTUATION, "a full-width colon", "use a plain colon" },
};

struct character {
    size_t size_bytes;
    uint32_t code;
    bool is_utf8;
    const struct special *special; /* NULL for all other characters */
};

struct cleaning {
    struct bytes rest; /* what is not read yet */
    char *out;
    size_t out_bytes;
    size_t word_bytes; /* of the word without quotes that `out` ends with */
    char quote;        /* the open quote, or 0 */
    uint32_t line;
    struct yaml_tree_error *error;
};

/* A byte that is not UTF-8 is taken as Latin-1, where 0xA0 is the non-breaking space too. */
static struct character first_character(struct bytes text)
{
    static const uint8_t head_masks[] = { 0xFF, 0x7F, 0x1F, 0x0F, 0x07 };

    ASSERT(text.size_bytes > 0);
    size_t size_bytes = text_utf8_size(text);
    struct character found = { .size_bytes = size_bytes > 0 ? size_bytes : 1,
        .code = text.base[0] & head_masks[size_bytes],
        .is_utf8 = size_bytes > 0 };
    for (size_t i = 1; i < size_bytes; i++)
        found.code = found.code << 6 | (text.base[i] & 0x3Fu);
    for (size_t i = 0; found.code >= specials[0].first && i < ARRAY_COUNT(specials); i++) {
        if (found.code >= specials[i].first && found.code <= specials[i].last)
            found.special = &specials[i];
    }
    return found;
}

static enum status refuse(struct character found, uint32_t line, struct yaml_tree_error *error)
{
    error->line = line;
    if (found.special == NULL)
        (void)text_format(error->text, sizeof(error->text),
            "the byte 0x%02X is not UTF-8; names and values have only ASCII characters",
            found.code);
    else
        (void)text_format(error->text, sizeof(error->text), "%s (U+%04X) is not allowed %s; %s",
            found.special->name, found.code,
            found.special->kind == SPECIAL_PUNCTUATION ? "outside a comment"
                                                       : "inside a name or a value",
            found.special->remedy);
    return STATUS_INVALID;
}

enum status yaml_text_check_value(struct bytes value, uint32_t line, struct yaml_tree_error *error)
{
    while (value.size_bytes > 0) {
        struct character found = first_character(value);

        if (found.special != NULL)
            return refuse(found, line, error);
        value = bytes_after(value, found.size_bytes);
    }
    return STATUS_OK;
}

static void put(struct cleaning *cleaning, char byte)
{
    ASSERT((const uint8_t *)cleaning->out + cleaning->out_bytes < cleaning->rest.base);
    cleaning->out[cleaning->out_bytes++] = byte;
    cleaning->line += byte == '\n';
}

static bool is_next(const struct cleaning *cleaning, const char *text)
{
    return cleaning->rest.size_bytes >= strlen(text) &&
           memcmp(cleaning->rest.base, text, strlen(text)) == 0;
}

/* A comment in the style of C may touch a number or a truth value. In any other word, such as a
 * mistyped network, it would silently cut the value short. */
static bool can_begin_comment(const struct cleaning *cleaning)
{
    struct bytes word = bytes_make(
        cleaning->out + cleaning->out_bytes - cleaning->word_bytes, cleaning->word_bytes);
    uint64_t number;

    if (cleaning->quote != 0)
        return false;
    if (word.size_bytes > 0 && word.base[0] == ':') /* as in "queues":4 */
        word = bytes_after(word, 1);
    if (word.size_bytes > 0 && is_next(cleaning, "#")) /* YAML keeps it in the word */
        return false;
    return word.size_bytes == 0 || text_parse_u64(word, &number) == STATUS_OK ||
           bytes_equal_text(word, "true") || bytes_equal_text(word, "false");
}

static void skip_line_comment(struct cleaning *cleaning)
{
    while (cleaning->rest.size_bytes > 0 && !is_next(cleaning, "\n"))
        cleaning->rest = bytes_after(cleaning->rest, 1);
}

static enum status skip_block_comment(struct cleaning *cleaning)
{
    uint32_t first_line = cleaning->line;

    for (cleaning->rest = bytes_after(cleaning->rest, 2); !is_next(cleaning, "*/");) {
        if (cleaning->rest.size_bytes == 0) {
            *cleaning->error =
                (struct yaml_tree_error){ first_line, "a comment begins with /* and has no */" };
            return STATUS_INVALID;
        }
        bool is_line_end = is_next(cleaning, "\n");
        cleaning->rest = bytes_after(cleaning->rest, 1);
        if (is_line_end)
            put(cleaning, '\n');
    }
    cleaning->rest = bytes_after(cleaning->rest, 2);
    put(cleaning, ' ');
    cleaning->word_bytes = 0;
    return STATUS_OK;
}

static bool is_name_byte(int byte)
{
    return isalnum(byte) || (byte != 0 && strchr("_-.%|*", byte) != NULL);
}

/* The dash that begins an entry of a list is no part of a name. */
static bool is_inside_name(const struct cleaning *cleaning)
{
    uint8_t before = cleaning->out_bytes > 0 ? (uint8_t)cleaning->out[cleaning->out_bytes - 1] : 0;

    return is_name_byte(before) && !(before == '-' && cleaning->word_bytes == 1) &&
           cleaning->rest.size_bytes > 0 && is_name_byte(cleaning->rest.base[0]);
}

static enum status take_special(struct cleaning *cleaning, struct character found)
{
    cleaning->rest = bytes_after(cleaning->rest, found.size_bytes);
    if (found.special == NULL || found.special->kind == SPECIAL_PUNCTUATION ||
        is_inside_name(cleaning))
        return refuse(found, cleaning->line, cleaning->error);
    if (found.special->kind == SPECIAL_SPACE) {
        put(cleaning, ' ');
        cleaning->word_bytes = 0;
    }
    return STATUS_OK;
}

/* No valid value has a line break, so a missing quote affects only its own line. */
static void take_byte(struct cleaning *cleaning)
{
    char byte = (char)cleaning->rest.base[0];
    bool is_escape =
        cleaning->quote == '"' && (is_next(cleaning, "\\\"") || is_next(cleaning, "\\\\"));
    bool can_quote = cleaning->word_bytes == 0 || cleaning->out[cleaning->out_bytes - 1] == ':';

    cleaning->rest = bytes_after(cleaning->rest, 1);
    put(cleaning, byte);
    if (is_escape) {
        byte = (char)cleaning->rest.base[0];
        cleaning->rest = bytes_after(cleaning->rest, 1);
        put(cleaning, byte);
    } else if (cleaning->quote != 0) {
        if (byte == cleaning->quote || byte == '\n')
            cleaning->quote = 0;
    } else if (can_quote && (byte == '"' || byte == '\'')) {
        cleaning->quote = byte;
        cleaning->word_bytes = 0;
    } else {
        cleaning->word_bytes = strchr(" \t\n,[]{}", byte) != NULL ? 0 : cleaning->word_bytes + 1;
    }
}

enum status yaml_text_clean(char *text, size_t *size_bytes, struct yaml_tree_error *error)
{
    struct cleaning cleaning = { .rest = bytes_make(text, *size_bytes), .line = 1, .error = error };

    cleaning.out = text;
    while (cleaning.rest.size_bytes > 0) {
        struct character found = first_character(cleaning.rest);

        if (found.special != NULL || !found.is_utf8)
            TRY(take_special(&cleaning, found));
        else if (is_next(&cleaning, "/*") && can_begin_comment(&cleaning))
            TRY(skip_block_comment(&cleaning));
        else if ((found.code == '#' || is_next(&cleaning, "//")) && can_begin_comment(&cleaning))
            skip_line_comment(&cleaning);
        else
            for (size_t i = 0; i < found.size_bytes; i++)
                take_byte(&cleaning);
    }
    ASSERT(cleaning.out_bytes <= *size_bytes);
    *size_bytes = cleaning.out_bytes;
    return STATUS_OK;
}
