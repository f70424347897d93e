/* One table drives defaults, both parsers and the help. Refusals are written for the person who
 * typed the value: each names the setting, the value and what is allowed. */
#include "base/config/config.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/config/flags.h"
#include "base/text.h"

#define ENTRIES_MAX         256 /* of one table */
#define NAME_BYTES_MAX      64
#define SHOWN_BYTES_MAX     64 /* of a refused value */
#define HELP_LINE_BYTES_MAX 512
#define FRACTION_DIGITS_MAX 6

/* One pass over arguments or a text. */
struct parse {
    const struct config_table *table; /* borrowed */
    void *target;                     /* borrowed */
    struct config_error *error;       /* borrowed */
    unsigned line;                    /* 0: arguments */
    bool seen[ENTRIES_MAX];
};

struct unit {
    const char *name;
    uint64_t factor;
};

static const struct unit sizes[] = {
    { "KiB", KIB(1) },
    { "MiB", MIB(1) },
    { "GiB", GIB(1) },
    { "TiB", GIB(1024) },
    { "", 1 },
    /* These are only read. As in Kubernetes, a unit without an i is a power of ten. */
    { "Ki", KIB(1) },
    { "Mi", MIB(1) },
    { "Gi", GIB(1) },
    { "Ti", GIB(1024) },
    { "B", 1 },
    { "k", 1000 },
    { "kB", 1000 },
    { "M", 1000000 },
    { "MB", 1000000 },
    { "G", 1000000000 },
    { "GB", 1000000000 },
    { "T", 1000000000000 },
    { "TB", 1000000000000 },
};

static const struct unit durations[] = {
    { "ms", 1 },
    { "s", 1000 },
    { "m", 60 * 1000 },
    { "h", 60 * 60 * 1000 },
    { "d", 24 * 60 * 60 * 1000 },
};

/* Takes the longest beginning of *text that consists of these characters. */
static struct bytes take_run(struct bytes *text, const char *characters)
{
    struct bytes run = bytes_make(text->base, 0);

    while (run.size_bytes < text->size_bytes && text->base[run.size_bytes] != 0 &&
           strchr(characters, text->base[run.size_bytes]) != NULL)
        run.size_bytes++;
    *text = bytes_after(*text, run.size_bytes);
    return run;
}

/* Takes "90", "1.5h" or "30 m" from the beginning of *text. A unit may have any case, except that
 * "m" is only a minute and "M" only a megabyte: they could also mean a thousandth and a month. */
static enum status take_amount(
    struct bytes *text, const struct unit *units, size_t unit_count, uint64_t *out)
{
    uint64_t number, fraction = 0, scale = 1;

    TRY(text_parse_u64(take_run(text, "0123456789"), &number));
    if (text->size_bytes > 0 && text->base[0] == '.') {
        *text = bytes_after(*text, 1);
        struct bytes digits = take_run(text, "0123456789");

        if (digits.size_bytes > FRACTION_DIGITS_MAX ||
            text_parse_u64(digits, &fraction) != STATUS_OK)
            return STATUS_INVALID;
        for (size_t i = 0; i < digits.size_bytes; i++)
            scale *= 10;
    }
    struct bytes blanks = take_run(text, " ");
    struct bytes name = take_run(text, "bdeghikmstwBDEGHIKMSTW");
    for (size_t i = 0; i < unit_count && (name.size_bytes > 0 || blanks.size_bytes == 0); i++) {
        if (!text_equal_any_case(name, units[i].name) ||
            bytes_equal_text(name, units == durations ? "M" : "m"))
            continue;
        fraction *= units[i].factor;
        return fraction % scale != 0 || ckd_mul(&number, number, units[i].factor) ||
                       ckd_add(out, number, fraction / scale)
                   ? STATUS_INVALID
                   : STATUS_OK;
    }
    return STATUS_INVALID;
}

/* A duration may have several parts, as in 1h30m. */
static enum status parse_units(
    struct bytes text, const struct unit *units, size_t unit_count, uint64_t *out)
{
    uint64_t sum = 0, part;

    if (text_parse_u64(text, &part) == STATUS_OK && part == 0) { /* Zero needs no unit. */
        *out = 0;
        return STATUS_OK;
    }
    for (;; (void)take_run(&text, " ")) {
        TRY(take_amount(&text, units, unit_count, &part));
        if (ckd_add(&sum, sum, part) || (text.size_bytes > 0 && units != durations))
            return STATUS_INVALID;
        if (text.size_bytes == 0)
            break;
    }
    *out = sum;
    return STATUS_OK;
}

enum status config_parse_size(const char *text, uint64_t *out)
{
    return parse_units(bytes_from_text(text), sizes, ARRAY_COUNT(sizes), out);
}

enum status config_parse_duration_ms(const char *text, uint64_t *out)
{
    return parse_units(bytes_from_text(text), durations, ARRAY_COUNT(durations), out);
}

void config_format_duration_ms(uint64_t duration_ms, char *out)
{
    size_t best = 0;

    /* Days are left out: people write 72h. */
    for (size_t i = 1; i < ARRAY_COUNT(durations) - 1 && duration_ms != 0; i++) {
        if (duration_ms % durations[i].factor == 0)
            best = i;
    }
    bool fits = text_format(out, CONFIG_NUMBER_BYTES, "%llu%s",
        (unsigned long long)(duration_ms / durations[best].factor), durations[best].name);
    ASSERT(fits);
}

/* As a person would write it: the largest unit that divides it. Small counts stay plain. */
void config_format_size(uint64_t size_bytes, char *out)
{
    struct unit unit = { "", 1 };

    if (size_bytes != 0 && size_bytes % GIB(1) == 0)
        unit = (struct unit){ "GiB", GIB(1) };
    else if (size_bytes != 0 && size_bytes % MIB(1) == 0)
        unit = (struct unit){ "MiB", MIB(1) };
    bool fits = text_format(out, CONFIG_NUMBER_BYTES, "%llu%s",
        (unsigned long long)(size_bytes / unit.factor), unit.name);
    ASSERT(fits);
}

static bool has_auto(const struct config_entry *entry)
{
    return entry->default_number == CONFIG_AUTO && entry->minimum > 0;
}

static void format_number(const struct config_entry *entry, uint64_t number, char *out)
{
    if (entry->type == CONFIG_TYPE_DURATION)
        config_format_duration_ms(number, out);
    else
        config_format_size(number, out);
}

static enum status PRINTF_LIKE(2, 3) refuse(struct parse *parse, const char *format, ...)
{
    char *out = parse->error->text;
    size_t out_bytes = sizeof(parse->error->text);
    size_t used_bytes = 0;
    va_list arguments;

    if (parse->line != 0) {
        (void)text_format(out, out_bytes, "line %u: ", parse->line);
        used_bytes = strlen(out);
    }
    va_start(arguments, format);
    (void)vsnprintf(out + used_bytes, out_bytes - used_bytes, format, arguments);
    va_end(arguments);
    return STATUS_INVALID;
}

static const char *dashes(const struct parse *parse)
{
    return parse->line == 0 ? "--" : "";
}

/* What was typed, fit for a sentence: cut, and without control characters. */
static void show(struct bytes text, char *out)
{
    size_t count = text.size_bytes < SHOWN_BYTES_MAX ? text.size_bytes : SHOWN_BYTES_MAX;

    for (size_t i = 0; i < count; i++)
        out[i] = text.base[i] < 0x20 || text.base[i] >= 0x7F ? '?' : (char)text.base[i];
    out[count] = '\0';
}

size_t config_distance(struct bytes from, const char *to)
{
    size_t row[NAME_BYTES_MAX + 1];
    size_t to_bytes = strlen(to);

    ASSERT(to_bytes <= NAME_BYTES_MAX);
    for (size_t j = 0; j <= to_bytes; j++)
        row[j] = j;
    for (size_t i = 1; i <= from.size_bytes; i++) {
        size_t diagonal = row[0];

        row[0] = i;
        for (size_t j = 1; j <= to_bytes; j++) {
            size_t replaced = diagonal + (from.base[i - 1] == (uint8_t)to[j - 1] ? 0 : 1);

            diagonal = row[j];
            row[j] = (size_t)u64_min(replaced, u64_min(row[j], row[j - 1]) + 1);
        }
    }
    return row[to_bytes];
}

static enum status refuse_unknown(struct parse *parse, struct bytes name)
{
    const struct config_entry *nearest = NULL;
    size_t nearest_distance = name.size_bytes / 3 + 1; /* farther is no typing error */
    char shown[SHOWN_BYTES_MAX + 1];

    show(name, shown);
    for (uint32_t i = 0; i < parse->table->count && name.size_bytes <= NAME_BYTES_MAX; i++) {
        size_t distance = config_distance(name, parse->table->entries[i].name);

        if (distance < nearest_distance || (nearest == NULL && distance == nearest_distance)) {
            nearest = &parse->table->entries[i];
            nearest_distance = distance;
        }
    }
    if (nearest == NULL)
        return refuse(parse, "%s%s: there is no such setting; --help lists all settings",
            dashes(parse), shown);
    return refuse(parse, "%s%s: there is no such setting; did you mean %s%s?", dashes(parse), shown,
        dashes(parse), nearest->name);
}

static enum status set_number(
    struct parse *parse, const struct config_entry *entry, struct bytes value, uint64_t *out)
{
    bool is_duration = entry->type == CONFIG_TYPE_DURATION;
    char shown[SHOWN_BYTES_MAX + 1];
    char low[CONFIG_NUMBER_BYTES];
    char high[CONFIG_NUMBER_BYTES];
    uint64_t number;

    if (has_auto(entry) && bytes_equal_text(value, "auto")) {
        *out = CONFIG_AUTO;
        return STATUS_OK;
    }
    show(value, shown);
    format_number(entry, entry->minimum, low);
    format_number(entry, entry->maximum, high);
    enum status status = is_duration
                             ? parse_units(value, durations, ARRAY_COUNT(durations), &number)
                             : parse_units(value, sizes, ARRAY_COUNT(sizes), &number);
    if (status != STATUS_OK)
        return refuse(parse, "%s%s: '%s' is not %s; the range is %s to %s", dashes(parse),
            entry->name, shown,
            is_duration ? "a duration such as 250ms, 90s or 15m"
                        : "a number such as 4096, 64KiB or 1GiB",
            low, high);
    if (number < entry->minimum)
        return refuse(parse, "%s%s: %s is below %s; the range is %s to %s", dashes(parse),
            entry->name, shown, low, low, high);
    if (number > entry->maximum)
        return refuse(parse, "%s%s: %s is above %s; the range is %s to %s", dashes(parse),
            entry->name, shown, high, low, high);
    *out = number;
    return STATUS_OK;
}

/* Log-Level and log_level are log-level. */
static bool name_is(struct bytes typed, const char *name)
{
    if (typed.size_bytes != strlen(name))
        return false;
    for (size_t i = 0; i < typed.size_bytes; i++) {
        uint8_t byte = typed.base[i] == '_' ? '-' : typed.base[i];

        if (byte >= 'A' && byte <= 'Z')
            byte = (uint8_t)(byte - 'A' + 'a');
        if (byte != (uint8_t)name[i])
            return false;
    }
    return true;
}

static enum status set_bool(
    struct parse *parse, const struct config_entry *entry, struct bytes value, bool *out)
{
    char shown[SHOWN_BYTES_MAX + 1];
    bool is_true = name_is(value, "true"); /* spreadsheets write TRUE */

    show(value, shown);
    if (!is_true && !name_is(value, "false"))
        return refuse(
            parse, "%s%s: '%s' is neither true nor false", dashes(parse), entry->name, shown);
    *out = is_true;
    return STATUS_OK;
}

static enum status set_text(
    struct parse *parse, const struct config_entry *entry, struct bytes value, char *out)
{
    char shown[SHOWN_BYTES_MAX + 1];

    show(value, shown);
    if (value.size_bytes >= CONFIG_TEXT_BYTES_MAX)
        return refuse(parse, "%s%s: '%s...' has %zu bytes; at most %d are allowed", dashes(parse),
            entry->name, shown, value.size_bytes, CONFIG_TEXT_BYTES_MAX - 1);
    for (size_t i = 0; i < value.size_bytes; i++) {
        if (value.base[i] < 0x20 || value.base[i] == 0x7F)
            return refuse(parse, "%s%s: '%s' contains a control character, which is not allowed",
                dashes(parse), entry->name, shown);
    }
    if (!text_is_utf8(value))
        return refuse(parse, "%s%s: '%s' is not UTF-8 text", dashes(parse), entry->name, shown);
    (void)text_copy(out, CONFIG_TEXT_BYTES_MAX, value);
    return STATUS_OK;
}

static enum status set_value(
    struct parse *parse, const struct config_entry *entry, struct bytes value)
{
    size_t index = (size_t)(entry - parse->table->entries);
    void *field = (uint8_t *)parse->target + entry->offset;

    if (parse->seen[index])
        return refuse(parse, "%s%s: the setting is given twice", dashes(parse), entry->name);
    parse->seen[index] = true;
    switch (entry->type) {
    case CONFIG_TYPE_U64:
    case CONFIG_TYPE_DURATION:
        return set_number(parse, entry, value, (uint64_t *)field);
    case CONFIG_TYPE_BOOL:
        return set_bool(parse, entry, value, (bool *)field);
    case CONFIG_TYPE_TEXT:
        return set_text(parse, entry, value, (char *)field);
    }
    ASSERT(false && "a type that config_table.h does not make");
    return STATUS_INVALID;
}

static const struct config_entry *entry_of(const struct config_table *table, struct bytes name)
{
    for (uint32_t i = 0; i < table->count; i++) {
        if (bytes_equal_text(name, table->entries[i].name))
            return &table->entries[i];
    }
    return NULL;
}

void config_defaults(const struct config_table *table, void *target)
{
    ASSERT(table->count <= ENTRIES_MAX);
    for (uint32_t i = 0; i < table->count; i++) {
        const struct config_entry *entry = &table->entries[i];
        void *field = (uint8_t *)target + entry->offset;

        ASSERT(strlen(entry->name) <= NAME_BYTES_MAX);
        switch (entry->type) {
        case CONFIG_TYPE_U64:
        case CONFIG_TYPE_DURATION:
            ASSERT(entry->minimum <= entry->default_number || has_auto(entry));
            ASSERT(entry->default_number <= entry->maximum);
            *(uint64_t *)field = entry->default_number;
            break;
        case CONFIG_TYPE_BOOL:
            *(bool *)field = entry->default_number != 0;
            break;
        case CONFIG_TYPE_TEXT: {
            bool fits = text_copy(
                (char *)field, CONFIG_TEXT_BYTES_MAX, bytes_from_text(entry->default_text));

            ASSERT(fits);
            break;
        }
        }
    }
}

enum status config_parse_args(const struct config_table *table, void *target, int argc, char **argv,
    struct config_error *error)
{
    struct parse parse = { .table = table, .target = target, .error = error };
    struct flags flags = { .argv = argv, .argc = argc, .next_index = 1 };
    struct flags_argument argument;
    char shown[SHOWN_BYTES_MAX + 1];

    ASSERT(table->count <= ENTRIES_MAX);
    while (flags_next(&flags, &argument)) {
        if (argument.name.size_bytes == 0) {
            show(bytes_from_text(argument.text), shown);
            return refuse(
                &parse, "unexpected argument '%s'; settings look like --name value", shown);
        }
        const struct config_entry *entry = entry_of(table, argument.name);
        if (entry == NULL)
            return refuse_unknown(&parse, argument.name);

        bool is_switch = entry->type == CONFIG_TYPE_BOOL && argument.value == NULL;
        const char *value = is_switch ? "true" : flags_take_value(&flags, &argument);
        if (value == NULL)
            return refuse(&parse, "--%s: its value is missing", entry->name);
        TRY(set_value(&parse, entry, bytes_from_text(value)));
    }
    return STATUS_OK;
}

/* ---- lines of a file ------------------------------------------------------------------------- */

/* Bytes of the quotation mark that `text` begins with, or 0; those of word processors too. `kind`:
 * one that opens is closed by its own kind. */
static size_t quote_size(struct bytes text, char *kind)
{
    static const struct {
        const char *mark;
        char kind;
    } marks[] = { { "\"", '"' }, { "\u201C", '"' }, { "\u201D", '"' }, { "\u201E", '"' },
        { "'", '\'' }, { "\u2018", '\'' }, { "\u2019", '\'' }, { "\u201A", '\'' } };

    for (size_t i = 0; i < ARRAY_COUNT(marks); i++) {
        size_t size_bytes = strlen(marks[i].mark);

        if (text.size_bytes >= size_bytes && memcmp(text.base, marks[i].mark, size_bytes) == 0) {
            *kind = marks[i].kind;
            return size_bytes;
        }
    }
    return 0;
}

/* Behind a value: blanks, commas of empty cells, a comment. */
static bool is_rest(struct bytes text)
{
    text = text_trim(text);
    while (text.size_bytes > 0 && text.base[0] == ',')
        text = text_trim(bytes_after(text, 1));
    return text.size_bytes == 0 || text.base[0] == '#' || text.base[0] == ';';
}

/* What stands between quotes, `text` beginning with one: up to the first that a rest follows. */
static MUST_USE enum status unquote(struct bytes text, struct bytes *out)
{
    char opened = 0, kind = 0;
    struct bytes inner = bytes_after(text, quote_size(text, &opened));

    for (size_t i = 0; i < inner.size_bytes; i++) {
        size_t size_bytes = quote_size(bytes_after(inner, i), &kind);

        if (size_bytes == 0 || kind != opened || !is_rest(bytes_after(inner, i + size_bytes)))
            continue;
        *out = bytes_make(inner.base, i);
        return STATUS_OK;
    }
    return STATUS_INVALID;
}

/* A comment begins behind a blank, so that `a#b` is a value. */
static struct bytes without_rest(struct bytes text)
{
    for (size_t i = 0; i < text.size_bytes; i++) {
        struct bytes before = text_trim(bytes_make(text.base, i));

        if ((text.base[i] == '#' || text.base[i] == ';') && (i == 0 || before.size_bytes < i)) {
            text = before;
            break;
        }
    }
    while (text.size_bytes > 0 && strchr(",;", text.base[text.size_bytes - 1]) != NULL)
        text = text_trim(bytes_make(text.base, text.size_bytes - 1));
    return text;
}

static MUST_USE enum status value_of(struct bytes text, struct bytes *out)
{
    char kind, inner_kind;

    text = text_trim(text);
    if (quote_size(text, &kind) == 0) {
        *out = without_rest(text);
        return STATUS_OK;
    }
    TRY(unquote(text, out));
    /* ""x"": a spreadsheet doubles the quotes inside a cell. */
    if (quote_size(*out, &inner_kind) > 0 && inner_kind == kind)
        (void)!unquote(*out, out);
    return STATUS_OK;
}

/* "a = b": the quotes are around all of it, not around a name and a value. */
static struct bytes line_of_cell(struct bytes line)
{
    struct bytes inner = line;
    char kind;

    if (quote_size(line, &kind) == 0 || unquote(line, &inner) != STATUS_OK)
        return line;
    for (size_t i = 0; i < inner.size_bytes && inner.base[i] != '='; i++) {
        if (quote_size(bytes_after(inner, i), &kind) > 0)
            return line;
    }
    return inner;
}

enum status config_split_line(struct bytes line, struct bytes *name, struct bytes *value)
{
    *name = *value = BYTES_NONE;
    line = text_trim(line);
    if (is_rest(line))
        return STATUS_OK;
    line = line_of_cell(line);
    const uint8_t *equals = (const uint8_t *)memchr(line.base, '=', line.size_bytes);
    if (equals == NULL || equals == line.base)
        return STATUS_INVALID;
    size_t name_bytes = (size_t)(equals - line.base);
    TRY(value_of(bytes_make(line.base, name_bytes), name));
    TRY(value_of(bytes_after(line, name_bytes + 1), value));
    return name->size_bytes == 0 ? STATUS_INVALID : STATUS_OK;
}

static enum status parse_line(struct parse *parse, struct bytes line)
{
    char shown[SHOWN_BYTES_MAX + 1];
    struct bytes name, value;

    if (config_split_line(line, &name, &value) != STATUS_OK) {
        show(text_trim(line), shown);
        return refuse(parse, "cannot parse '%s'; settings look like name = value", shown);
    }
    if (name.size_bytes == 0)
        return STATUS_OK;
    for (uint32_t i = 0; i < parse->table->count; i++) {
        if (name_is(name, parse->table->entries[i].name))
            return set_value(parse, &parse->table->entries[i], value);
    }
    return refuse_unknown(parse, name);
}

enum status config_parse_text(
    const struct config_table *table, void *target, const char *text, struct config_error *error)
{
    struct parse parse = { .table = table, .target = target, .error = error };

    ASSERT(table->count <= ENTRIES_MAX);
    while (*text != '\0') {
        size_t line_bytes = strcspn(text, "\n");

        parse.line++;
        TRY(parse_line(&parse, bytes_make(text, line_bytes)));
        text += line_bytes;
        if (*text == '\n')
            text++;
    }
    return STATUS_OK;
}

static void help_line(const struct config_entry *entry, char *out)
{
    char value[CONFIG_NUMBER_BYTES], low[CONFIG_NUMBER_BYTES], high[CONFIG_NUMBER_BYTES];
    char range[4 * CONFIG_NUMBER_BYTES];
    const char *said = range;

    format_number(entry, entry->default_number, value);
    format_number(entry, entry->minimum, low);
    format_number(entry, entry->maximum, high);
    (void)text_format(
        range, sizeof(range), "%s; %s to %s", has_auto(entry) ? "auto" : value, low, high);
    if (entry->type == CONFIG_TYPE_BOOL)
        said = entry->default_number != 0 ? "true" : "false";
    if (entry->type == CONFIG_TYPE_TEXT)
        said = *entry->default_text == '\0' ? "empty" : entry->default_text;
    bool fits = text_format(
        out, HELP_LINE_BYTES_MAX, "  --%-26s %s (%s)\n", entry->name, entry->help, said);
    ASSERT(fits);
}

char *config_help(const struct config_table *table, struct mem *mem)
{
    char *help = (char *)mem_alloc(mem, (size_t)table->count * HELP_LINE_BYTES_MAX + 1);
    char *end = help;

    for (uint32_t i = 0; i < table->count; i++) {
        help_line(&table->entries[i], end);
        end += strlen(end);
    }
    return help;
}
