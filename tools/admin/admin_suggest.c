/* Computes the optimal string alignment distance; see admin_suggest.h. */
#include "tools/admin/admin_suggest.h"

#include <strings.h>

#include "base/bytes.h"

#define WORD_BYTES_MAX   128 /* longer words get no suggestion */
#define PREFIX_BYTES_MIN 3

static bool is_same_letter(const char *a, const char *b)
{
    return strncasecmp(a, b, 1) == 0;
}

static size_t distance_of(const char *from, size_t from_bytes, const char *to, size_t to_bytes)
{
    size_t rows[3][WORD_BYTES_MAX + 1] = { { 0 } };

    for (size_t j = 0; j <= to_bytes; j++)
        rows[0][j] = j;
    for (size_t i = 1; i <= from_bytes; i++) {
        size_t *row = rows[i % 3];
        const size_t *above = rows[(i + 2) % 3], *two_above = rows[(i + 1) % 3];

        row[0] = i;
        for (size_t j = 1; j <= to_bytes; j++) {
            size_t replaced = above[j - 1] + (is_same_letter(from + i - 1, to + j - 1) ? 0 : 1);

            row[j] = (size_t)u64_min(replaced, u64_min(above[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && is_same_letter(from + i - 1, to + j - 2) &&
                is_same_letter(from + i - 2, to + j - 1))
                row[j] = (size_t)u64_min(row[j], two_above[j - 2] + 1);
        }
    }
    return rows[from_bytes % 3][to_bytes];
}

bool admin_suggest_offer(struct admin_suggest *suggest, const char *candidate)
{
    size_t typed_bytes = strlen(suggest->typed), candidate_bytes = strlen(candidate);
    size_t shorter_bytes = (size_t)u64_min(typed_bytes, candidate_bytes);

    if (shorter_bytes == 0 || u64_max(typed_bytes, candidate_bytes) > WORD_BYTES_MAX)
        return false;
    size_t distance = distance_of(suggest->typed, typed_bytes, candidate, candidate_bytes);
    bool is_prefix = shorter_bytes >= PREFIX_BYTES_MIN &&
                     strncasecmp(suggest->typed, candidate, shorter_bytes) == 0;
    if (!is_prefix && distance > (typed_bytes + 1) / 3)
        return false;
    if (suggest->nearest != NULL && distance >= suggest->distance)
        return false;
    suggest->nearest = candidate;
    suggest->distance = distance;
    return true;
}

const char *admin_suggest_among(const char *typed, const char *const *words, size_t count)
{
    struct admin_suggest suggest = { .typed = typed };

    for (size_t i = 0; i < count; i++)
        admin_suggest_offer(&suggest, words[i]);
    return suggest.nearest;
}
