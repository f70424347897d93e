/* See ceiling.h. */
#include "net/proto/ceiling.h"

#include "base/text.h"

/* A mark is one number: the instance, a bit for starvation, and the ceiling in the lowest byte. */
#define MARK_GAUGE    "ceiling_mark"
#define MARK_STARVING 0x100u
#define MARK_SHIFT    9u

const struct ceiling_words *ceiling_words(uint64_t ceiling)
{
    static const struct ceiling_words words[CEILING_COUNT] = {
#define CEILING(NAME, label, cause, remedy) [CEILING_##NAME] = { label, cause, remedy },
#include "net/proto/ceiling.def"
#undef CEILING
    };

    return &words[ceiling > CEILING_NONE && ceiling < CEILING_COUNT ? ceiling : CEILING_BUSY];
}

static const char *mark_label(uint32_t rank, char out[PROBE_LABEL_BYTES])
{
    (void)text_format(out, PROBE_LABEL_BYTES, "hit=\"%u\"", rank);
    return out;
}

void ceiling_mark_put(struct writer *out, uint32_t rank, const struct ceiling_hit *hit)
{
    char label[PROBE_LABEL_BYTES];

    if (rank < CEILING_MARKS_MAX)
        probe_gauge_encode(out, MARK_GAUGE, mark_label(rank, label),
            hit->instance.value << MARK_SHIFT | (hit->group.value != 0 ? MARK_STARVING : 0) |
                hit->ceiling);
}

uint32_t ceiling_marks_read(const struct probe *probe, struct ceiling_mark out[CEILING_MARKS_MAX])
{
    char label[PROBE_LABEL_BYTES];
    uint32_t count = 0;
    uint64_t mark;

    while (count < CEILING_MARKS_MAX &&
           (mark = probe_gauge(probe, MARK_GAUGE, mark_label(count, label), 0)) != 0)
        out[count++] = (struct ceiling_mark){ .instance = { mark >> MARK_SHIFT },
            .ceiling = (uint8_t)mark,
            .is_starving = (mark & MARK_STARVING) != 0 };
    return count;
}
