/* See delay_levels.h. */
#include "net/proto/delay_levels.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/limits.h"

#define SAY(...) ((void)text_format(why, DELAY_LEVELS_WHY_BYTES, __VA_ARGS__), false)

static_assert(DELAY_LEVELS_TEXT_BYTES == NAME_BYTES_MAX + 1, "the text is a field of a row");

static const struct delay_levels standard = { 18,
    { 1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200 } };

static const struct {
    char letter;
    uint32_t seconds;
} units[] = { { 'd', 86400 }, { 'h', 3600 }, { 'm', 60 }, { 's', 1 } };

static const struct delay_levels *or_standard(const struct delay_levels *levels)
{
    return levels == NULL || levels->count == 0 ? &standard : levels;
}

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || (byte >= '\t' && byte <= '\r');
}

static struct bytes skip_blanks(struct bytes text)
{
    while (text.size_bytes > 0 && is_blank(text.base[0]))
        text = bytes_after(text, 1);
    return text;
}

/* Returns 0 if the word is no delay within the limit. */
static uint32_t seconds_of(struct bytes word)
{
    uint64_t amount;

    if (word.size_bytes < 2 ||
        text_parse_u64(bytes_make(word.base, word.size_bytes - 1), &amount) != STATUS_OK)
        return 0;
    for (size_t i = 0; i < ARRAY_COUNT(units); i++) {
        if (word.base[word.size_bytes - 1] == (uint8_t)units[i].letter &&
            amount <= INSTANCE_DELAY_MS_MAX / 1000 / units[i].seconds)
            return (uint32_t)amount * units[i].seconds;
    }
    return 0;
}

/* Returns false if the text does not fit. */
static bool format(const struct delay_levels *levels, char separator, char *out)
{
    const char between[] = { separator, 0 };
    bool fits = true;

    out[0] = 0;
    for (uint32_t i = 0; fits && i < levels->count; i++) {
        size_t unit = 0, used_bytes = strlen(out);

        while (unit + 1 < ARRAY_COUNT(units) && levels->seconds[i] % units[unit].seconds != 0)
            unit++;
        fits = text_format(out + used_bytes, DELAY_LEVELS_TEXT_BYTES - used_bytes, "%s%u%c",
            i == 0 ? "" : between, levels->seconds[i] / units[unit].seconds, units[unit].letter);
    }
    return fits;
}

bool delay_levels_parse(
    struct bytes text, struct delay_levels *out, char why[DELAY_LEVELS_WHY_BYTES])
{
    struct delay_levels levels = { 0 };
    char formatted[DELAY_LEVELS_TEXT_BYTES];

    /* An empty place between two commas is an error, because it would shift all later levels. */
    text = skip_blanks(text);
    for (bool has_more = true; has_more;) {
        size_t size_bytes = 0;

        while (size_bytes < text.size_bytes && text.base[size_bytes] != ',' &&
               !is_blank(text.base[size_bytes]))
            size_bytes++;
        if (levels.count == DELAY_LEVELS_MAX)
            return SAY("a table has at most %u delay levels", DELAY_LEVELS_MAX);
        levels.seconds[levels.count] = seconds_of(bytes_make(text.base, size_bytes));
        if (levels.seconds[levels.count++] == 0)
            return SAY("delay level %u is invalid: give a whole number with s, m, h or d, from 1s "
                       "to 3650d",
                levels.count);
        text = skip_blanks(bytes_after(text, size_bytes));
        has_more = text.size_bytes > 0;
        if (has_more && text.base[0] == ',')
            text = skip_blanks(bytes_after(text, 1));
    }
    if (!format(&levels, ',', formatted))
        return SAY("a table of delay levels has at most %u characters", NAME_BYTES_MAX);
    *out = levels;
    return true;
}

void delay_levels_format(
    const struct delay_levels *levels, char separator, char out[DELAY_LEVELS_TEXT_BYTES])
{
    bool fits = format(or_standard(levels), separator, out);

    ASSERT(fits);
}

uint32_t delay_levels_count(const struct delay_levels *levels)
{
    return or_standard(levels)->count;
}

uint64_t delay_levels_ms(const struct delay_levels *levels, int64_t level)
{
    levels = or_standard(levels);
    ASSERT(levels->count <= DELAY_LEVELS_MAX);
    if (level < 1)
        return 0;
    return UINT64_C(1000) * levels->seconds[u64_min((uint64_t)level, levels->count) - 1];
}

uint64_t delay_levels_longest_ms(const struct delay_levels *levels)
{
    uint64_t longest_ms = 0;

    for (uint32_t level = 1; level <= delay_levels_count(levels); level++)
        longest_ms = u64_max(longest_ms, delay_levels_ms(levels, level));
    return longest_ms;
}
