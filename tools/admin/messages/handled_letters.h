/* Asks the shards which of a group's dead letters are handled, and marks more of them
 * (net/proto/handled.h). A function that returns an int returns an enum admin_code. */
#pragma once

#include "net/proto/handled.h"
#include "tools/admin/admin_ask.h"

struct handled_letters {
    struct admin_meta *meta; /* in: borrowed; with a view and an instance */
    struct group_id group;   /* in */
    const char *what;        /* in: borrowed; "group billing" */
    struct ask_note note;    /* in: for the audit, before the first mark */

    /* out, by shard. They stay empty while the cluster lacks HANDLED_FORMAT. */
    struct handled_queue queues[SHARDS_PER_INSTANCE_MAX];
    struct bytes words[SHARDS_PER_INSTANCE_MAX];

    /* private */
    struct admin_asked asked;
    uint32_t order_shard, order_count; /* the marks that were not sent yet */
    struct handled_word order[HANDLED_WORDS_MAX];
};

static inline bool handled_letters_are_kept(const struct admin_meta *meta)
{
    return admin_view_format(&meta->view) >= HANDLED_FORMAT;
}

/* Fills `queues`, and with `with_words` also `words`. Call it once. */
int handled_letters_read(struct handled_letters *letters, bool with_words);
void handled_letters_deinit(struct handled_letters *letters);
/* Returns true if the letter was handled when the words were read. */
bool handled_letters_has(const struct handled_letters *letters, uint32_t shard, uint64_t offset);
uint64_t handled_letters_unhandled_count(const struct handled_letters *letters);

/* Collects marks, and sends them in batches. A dry run sends nothing.
 * Precondition: the words of a shard come in rising order. A number may be repeated. */
int handled_letters_mark(struct handled_letters *letters, uint32_t shard, struct handled_word word);
/* Sends the last batch. */
int handled_letters_flush(struct handled_letters *letters);
