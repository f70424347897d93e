/* See price_file.h. */
#include "meta/billing/price_file.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

#define CELLS_MAX 32u
#define NO_END    UINT64_MAX
#define SHOWN(b)  (int)u64_min((b).size_bytes, 40), (const char *)(b).base

enum column { ITEM, PRICE, FROM, TO, FREE, CURRENCY, PER, COLUMN_COUNT };
static const char column_names[COLUMN_COUNT][9] = { "item", "price", "from", "to", "free",
    "currency", "per" };

struct entry {
    struct rate_tier tier;
    uint64_t to;
    uint32_t line;
};

struct sheet {
    const char *at; /* terminated */
    char mark;      /* between cells */
    uint32_t line, next_line;
    struct bytes cells[CELLS_MAX];
    uint32_t cell_count, named_count;
    uint32_t columns[COLUMN_COUNT]; /* CELLS_MAX: there is none */
    uint64_t currency;
    struct entry entries[RATE_LINES_MAX];
    uint32_t entry_count;
    char *why;
};

static bool refuse(struct sheet *sheet, uint32_t line, const char *format, ...) PRINTF_LIKE(3, 4);

static bool refuse(struct sheet *sheet, uint32_t line, const char *format, ...)
{
    int used = line == 0 ? 0 : snprintf(sheet->why, PRICE_FILE_WHY_BYTES, "line %u: ", line);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(sheet->why + used, PRICE_FILE_WHY_BYTES - (size_t)used, format, args);
    va_end(args);
    return false;
}

/* `word` is in lower case. */
static bool is_word(struct bytes text, const char *word)
{
    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t letter =
            text.base[i] >= 'A' && text.base[i] <= 'Z' ? text.base[i] | 0x20 : text.base[i];

        if (letter != (uint8_t)word[i])
            return false;
    }
    return word[text.size_bytes] == 0;
}

/* ---- cells ----------------------------------------------------------------------------------- */

/* Doubled quotes stay as they are: no cell that is read may have any. */
static bool read_cell(struct sheet *sheet, struct bytes *out)
{
    const char ends[] = { sheet->mark, '\n', 0 };
    const char *begin = sheet->at + strspn(sheet->at, " "), *end = begin + 1;

    if (*begin != '"') {
        sheet->at = begin + strcspn(begin, ends);
        *out = text_trim(bytes_make(begin, (size_t)(sheet->at - begin)));
        return true;
    }
    for (; *end != '"' || end[1] == '"'; end += *end == '"' ? 2 : 1) {
        if (*end == 0)
            return refuse(sheet, sheet->line, "a quote is not closed");
        sheet->next_line += *end == '\n';
    }
    *out = text_trim(bytes_make(begin + 1, (size_t)(end - begin - 1)));
    sheet->at = end + 1 + strspn(end + 1, " ");
    return strcspn(sheet->at, ends) == 0 ||
           refuse(sheet, sheet->line, "there is text after a closing quote");
}

/* Without empty cells at its end; a comment has none at all. */
static bool read_row(struct sheet *sheet)
{
    struct bytes cell = BYTES_NONE;

    sheet->line = sheet->next_line++;
    sheet->cell_count = 0;
    if (*sheet->at == '#')
        sheet->at += strcspn(sheet->at, "\n");
    for (uint32_t i = 0;; i++, sheet->at++) {
        if (!read_cell(sheet, &cell))
            return false;
        if (i >= CELLS_MAX && cell.size_bytes > 0)
            return refuse(sheet, sheet->line, "there are more than %u columns", CELLS_MAX);
        if (i < CELLS_MAX)
            sheet->cells[i] = cell;
        if (cell.size_bytes > 0)
            sheet->cell_count = i + 1;
        if (*sheet->at != sheet->mark)
            break;
    }
    sheet->at += *sheet->at == '\n';
    if (sheet->cell_count > 0 && sheet->cells[0].size_bytes > 0 && sheet->cells[0].base[0] == '#')
        sheet->cell_count = 0;
    return true;
}

static struct bytes cell_of(const struct sheet *sheet, enum column column)
{
    uint32_t index = sheet->columns[column];

    return index < sheet->cell_count ? sheet->cells[index] : BYTES_LITERAL("");
}

static bool read_head(struct sheet *sheet)
{
    while (*sheet->at != 0 && sheet->cell_count == 0) {
        size_t size_bytes = strcspn(sheet->at, ",;\t|\n");

        sheet->mark = sheet->at[size_bytes] == '\n' || sheet->at[size_bytes] == 0
                          ? ','
                          : sheet->at[size_bytes];
        if (!read_row(sheet))
            return false;
        if (sheet->cell_count == 1 && is_word(sheet->cells[0], "sep="))
            sheet->cell_count = 0;
    }
    for (uint32_t column = 0; column < COLUMN_COUNT; column++) {
        sheet->columns[column] = CELLS_MAX;
        for (uint32_t i = 0; i < sheet->cell_count; i++) {
            if (!is_word(sheet->cells[i], column_names[column]))
                continue;
            if (sheet->columns[column] != CELLS_MAX)
                return refuse(sheet, sheet->line, "there are two columns %s", column_names[column]);
            sheet->columns[column] = i;
        }
    }
    sheet->named_count = sheet->cell_count;
    return (sheet->columns[ITEM] != CELLS_MAX && sheet->columns[PRICE] != CELLS_MAX) ||
           refuse(sheet, sheet->line,
               "the first line has to name the columns: item,from,to,price,free,currency");
}

/* ---- numbers --------------------------------------------------------------------------------- */

struct number {
    uint64_t digits;
    int exponent; /* of ten */
    unsigned decimal_count;
    char point; /* 0: none */
    bool has_exponent;
};

static bool number_scan(struct bytes text, struct number *out)
{
    size_t i = 0, digit_count = 0;
    uint64_t exponent;

    *out = (struct number){ 0 };
    for (; i < text.size_bytes && (text.base[i] | 0x20) != 'e'; i++) {
        char letter = (char)text.base[i];

        if ((letter == '.' || letter == ',') && out->point == 0) {
            out->point = letter;
            continue;
        }
        if (letter < '0' || letter > '9' || out->digits > (INT64_MAX - 9) / 10)
            return false;
        out->digits = out->digits * 10 + (uint64_t)(letter - '0');
        out->decimal_count += out->point != 0;
        digit_count++;
    }
    out->exponent = -(int)out->decimal_count;
    out->has_exponent = i++ < text.size_bytes;
    if (!out->has_exponent)
        return digit_count > 0;
    bool is_negative = i < text.size_bytes && text.base[i] == '-';
    i += is_negative || (i < text.size_bytes && text.base[i] == '+');
    if (text_parse_u64(bytes_make(text.base + i, text.size_bytes - i), &exponent) != STATUS_OK ||
        exponent > 30)
        return false;
    out->exponent += is_negative ? -(int)exponent : (int)exponent;
    return digit_count > 0;
}

/* Times 10^shift, if that is whole and at most `limit`. */
static bool number_scale(struct number number, int shift, uint64_t limit, uint64_t *out)
{
    for (shift += number.exponent; shift < 0; shift++, number.digits /= 10) {
        if (number.digits % 10 != 0)
            return false;
    }
    for (; shift > 0; shift--, number.digits *= 10) {
        if (number.digits > limit / 10)
            return false;
    }
    *out = number.digits;
    return number.digits <= limit;
}

static bool read_price(struct sheet *sheet, uint64_t *out)
{
    struct bytes text = cell_of(sheet, PRICE);
    struct number number;

    if (!number_scan(text, &number))
        return refuse(sheet, sheet->line,
            "the price \"%.*s\" is not a number like 0.25 or 0,25, without sign, currency or "
            "separators of thousands",
            SHOWN(text));
    /* Where commas part cells the point is usual, where semicolons do, the comma. */
    char usual = sheet->mark == ',' ? '.' : sheet->mark == ';' ? ',' : 0;
    if (number.decimal_count == 3 && !number.has_exponent && number.point != usual &&
        number.digits >= 1000 && number.digits < 1000000)
        return refuse(sheet, sheet->line,
            "the price %.*s may have decimals or thousands: write four decimals, or no separator",
            SHOWN(text));
    return number_scale(number, 9, RATE_PRICE_MAX, out) ||
           refuse(sheet, sheet->line,
               "the price %.*s has more than nine decimals, or is above a million", SHOWN(text));
}

/* An empty cell leaves *out. Spreadsheets round what they show as 1.23457E+11. */
static bool read_count(struct sheet *sheet, enum column column, uint64_t *out)
{
    struct bytes text = cell_of(sheet, column);
    struct number number;

    return text.size_bytes == 0 ||
           (number_scan(text, &number) &&
               (number.has_exponent ? number.decimal_count < 5 : number.decimal_count < 3) &&
               number_scale(number, 0, INT64_MAX, out)) ||
           refuse(sheet, sheet->line,
               "%s is \"%.*s\": write a whole number with all its digits and no separators",
               column_names[column], SHOWN(text));
}

/* ---- the table ------------------------------------------------------------------------------- */

static bool read_currency(struct sheet *sheet)
{
    struct bytes text = cell_of(sheet, CURRENCY);
    uint64_t currency = 0;

    if (text.size_bytes == 0)
        return true;
    for (size_t i = 0; i < text.size_bytes; i++) {
        uint64_t letter = text.base[i] & ~0x20u;

        if (text.size_bytes != 3 || letter < 'A' || letter > 'Z')
            return refuse(sheet, sheet->line, "a currency is three letters, such as USD or EUR");
        currency |= letter << 8 * i;
    }
    if (sheet->currency != 0 && sheet->currency != currency)
        return refuse(
            sheet, sheet->line, "a table has one currency, and an earlier line has another");
    sheet->currency = currency;
    return true;
}

/* `bill prices` prints this column for people: who changes it means another price. */
static bool check_per(struct sheet *sheet, const struct rate_kind *kind)
{
    struct bytes text = cell_of(sheet, PER);
    size_t digit_count = 0;
    uint64_t per;

    while (digit_count < text.size_bytes && text.base[digit_count] >= '0' &&
           text.base[digit_count] <= '9')
        digit_count++;
    return text.size_bytes == 0 ||
           (text_parse_u64(bytes_make(text.base, digit_count), &per) == STATUS_OK &&
               per == kind->per) ||
           refuse(sheet, sheet->line, "a price of %s is always per %llu %s", kind->name,
               (unsigned long long)kind->per, kind->unit);
}

static bool read_entry(struct sheet *sheet)
{
    struct entry entry = { .to = NO_END, .line = sheet->line };
    struct bytes name = cell_of(sheet, ITEM);
    uint32_t count = 0;

    if (sheet->cell_count > sheet->named_count)
        return refuse(sheet, sheet->line,
            "there are more cells than columns; between commas a decimal comma needs quotes");
    while (entry.tier.item < RATE_ITEM_COUNT && !is_word(name, rate_kind(entry.tier.item)->name))
        entry.tier.item++;
    if (entry.tier.item == RATE_ITEM_COUNT)
        return refuse(sheet, sheet->line,
            "there is no item \"%.*s\"; `tidectl bill prices` shows all", SHOWN(name));
    if (!read_price(sheet, &entry.tier.price) || !read_count(sheet, FROM, &entry.tier.from) ||
        !read_count(sheet, TO, &entry.to) || !read_count(sheet, FREE, &entry.tier.free) ||
        !read_currency(sheet) || !check_per(sheet, rate_kind(entry.tier.item)))
        return false;
    if (entry.to <= entry.tier.from)
        return refuse(sheet, sheet->line, "a tier has to end above its beginning");
    if (entry.tier.free != 0 && entry.tier.from != 0)
        return refuse(sheet, sheet->line, "a free quota belongs to the tier that begins at 0");
    uint32_t at = 0;
    for (uint32_t i = 0; i < sheet->entry_count; i++) {
        const struct rate_tier *other = &sheet->entries[i].tier;

        count += other->item == entry.tier.item;
        at += other->item < entry.tier.item ||
              (other->item == entry.tier.item && other->from <= entry.tier.from);
    }
    if (count == RATE_TIERS_MAX)
        return refuse(sheet, sheet->line, "an item has at most %u tiers", RATE_TIERS_MAX);
    memmove(
        &sheet->entries[at + 1], &sheet->entries[at], (sheet->entry_count++ - at) * sizeof(entry));
    sheet->entries[at] = entry;
    return true;
}

/* Without a column `to` each tier ends where the next begins. */
static bool check_item(struct sheet *sheet, uint64_t item)
{
    const char *name = rate_kind(item)->name;
    const struct entry *last = NULL;

    for (const struct entry *entry = sheet->entries; entry < sheet->entries + sheet->entry_count;
         entry++) {
        if (entry->tier.item != item)
            continue;
        uint64_t from = entry->tier.from;
        uint64_t end = last == NULL ? 0 : sheet->columns[TO] == CELLS_MAX ? from : last->to;
        if (from > end)
            return refuse(sheet, entry->line,
                "%s has no price from %llu to %llu: a tier begins where the one before ends", name,
                (unsigned long long)end, (unsigned long long)from);
        if (from < end || (last != NULL && last->tier.from == from))
            return refuse(sheet, entry->line,
                "%s has two prices at %llu: this one, and that of line %u", name,
                (unsigned long long)from, last->line);
        last = entry;
    }
    if (last == NULL)
        return refuse(sheet, 0, "%s has no price: give it a line, with 0 if it is free", name);
    return last->to == NO_END ||
           refuse(sheet, last->line,
               "%s has no price above %llu: leave `to` of its last tier empty", name,
               (unsigned long long)last->to);
}

static bool read_sheet(struct sheet *sheet, struct rate_prices *out)
{
    if (!read_head(sheet))
        return false;
    while (*sheet->at != 0) {
        if (!read_row(sheet) || (sheet->cell_count > 0 && !read_entry(sheet)))
            return false;
    }
    for (uint64_t item = 0; item < RATE_ITEM_COUNT; item++) {
        if (!check_item(sheet, item))
            return false;
    }
    if (sheet->currency == 0)
        return refuse(
            sheet, 0, "no line names the currency: add a column currency, with USD for example");
    *out = (struct rate_prices){ .head = { .currency = sheet->currency },
        .tier_count = sheet->entry_count };
    for (uint32_t i = 0; i < sheet->entry_count; i++)
        out->tiers[i] = sheet->entries[i].tier;
    return true;
}

bool price_file_read(struct mem *mem, struct bytes file, struct rate_prices *out, char *why)
{
    struct sheet sheet = { .next_line = 1, .why = why };
    size_t size_bytes;

    if (file.size_bytes > PRICE_FILE_BYTES_MAX)
        return refuse(&sheet, 0, "a price file has at most %u KiB", PRICE_FILE_BYTES_MAX >> 10);
    char *text = (char *)mem_alloc(mem, TEXT_DECODED_BYTES(file.size_bytes));
    sheet.at = text;
    bool is_read = text_decode(file, text, &size_bytes) == STATUS_OK
                       ? read_sheet(&sheet, out)
                       : refuse(&sheet, 0, "this is not a text file: save the sheet as CSV");
    mem_free(mem, text);
    return is_read;
}
