/* See fsm_text.h. */
#include "meta/state/fsm_text.h"

struct phrase {
    const char *stored, *shown;
};

static const struct phrase phrases[] = {
    { " is there with other settings", " already exists with different settings" },
    { " is there with another TTL", " already exists with a different TTL" },
    { "(type 1,", "(type NORMAL," },
    { "(type 2,", "(type FIFO," },
    { "(type 3,", "(type DELAY," },
    { "(type 4,", "(type TRANSACTION," },
    { "(type 5,", "(type LITE," },
    { "(type 6,", "(type PRIORITY," },
    { "(type 7,", "(type MIXED," },
    { " permission 1,", " permission read," },
    { " permission 2,", " permission write," },
    { " permission 3,", " permission read-write," },
    { " 1 queues", " 1 queue" },
    { " 1 copies", " 1 copy" },
    { ", another cap)", ", a different cap)" },
    { " is there: ", " is running: " },
    { " is there already", " already exists" },
    { " was changed meanwhile", " was changed by another command" },
    { " is no admin", " is not an admin" },
    { ", the limit: ", ", which is the limit: " },
    { "queues can be added, not taken away", "the number of queues cannot be reduced" },
    { "a topic's message groups lie in no more queues than it has",
        "a topic cannot have more ordered queues than queues" },
    { "what only its disk has is given up with it", "data that has no other copy will be lost" },
    { "and what its disk had is given up", "and its data is no longer used" },
    { "which is not taken back; what it held is copied by itself",
        "which cannot be undone; its data is copied to other nodes automatically" },
    { "a drain is not taken back", "a drain cannot be cancelled" },
    { "all that serve are cordoned", "all serving nodes are cordoned" },
    { "join anew", "join again" },
    { "no other operator was here in 30 days: let one log in first, or say --yes",
        "no other operator was active in the last 30 days: let one log in first, or pass --yes" },
    { "or give it up with --abort", "or cancel it with --abort" },
};

/* Returns the phrase with which `text` begins, or NULL. */
static const struct phrase *phrase_at(struct bytes text)
{
    for (size_t i = 0; i < ARRAY_COUNT(phrases); i++) {
        size_t size_bytes = strlen(phrases[i].stored);

        if (size_bytes <= text.size_bytes && memcmp(text.base, phrases[i].stored, size_bytes) == 0)
            return &phrases[i];
    }
    return NULL;
}

struct bytes fsm_text_reword(struct bytes stored, char buffer[META_TEXT_BYTES_MAX])
{
    struct writer out = writer_make(buffer, META_TEXT_BYTES_MAX - 1);

    for (size_t at = 0; at < stored.size_bytes;) {
        const struct phrase *phrase =
            phrase_at(bytes_make(stored.base + at, stored.size_bytes - at));

        if (phrase == NULL) {
            writer_u8(&out, stored.base[at++]);
            continue;
        }
        writer_bytes(&out, bytes_from_text(phrase->shown));
        at += strlen(phrase->stored);
    }
    return out.failed ? stored : writer_slice(&out);
}
