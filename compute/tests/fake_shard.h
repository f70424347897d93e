/* Shards in memory behind shard.h: messages per (topic, queue), deliveries per group with invisible
 * times, answers a moment later, and a script of what goes wrong. What was stored outlives its
 * owner: the shard of the same id on another node has it. */
#pragma once

#include "compute/shard/core/ops/core_tally.h"
#include "compute/shard/shard_group.h"

#define FAKE_EPOCH 77u /* of every owner, whatever meta's rows say */

struct fake_shard_script {
    uint32_t unit_bytes;       /* out: as a shard was told last */
    uint64_t unsettled_second; /* that it was told last */
    bool is_held;              /* shards do not begin to serve */
    enum status next_send;     /* of the next send, once; OK: none */
    enum status next_receive, next_ack, next_invisible;
    uint64_t answer_ms; /* 0: 1 */
    unsigned create_count, close_count, cancel_count, send_count, receive_count;
    uint32_t alike_count;     /* of the last that was created */
    const uint64_t *drift_ms; /* likewise */
    uint64_t *lost_count;
    const struct shard_pace *pace;
    uint64_t retention_ms; /* as it was changed last */
    unsigned retain_count;
    uint64_t cache_bytes;                       /* as it was changed last */
    uint64_t last_invisible_ms, last_change_ms; /* of a receive, of a change */
    uint32_t change_count;
    uint32_t last_message_max, last_tag_count;
    struct shard_id last_shard;        /* of the last send */
    struct shard_report report;        /* while it does not serve */
    uint64_t last_client;              /* of its message */
    struct record_receipt last_source; /* of that send; zeroes: it had none */
};

extern struct fake_shard_script fake_shard;

/* Of the operations that deliver nothing: fake_reads.c. */
struct fake_reads_script {
    enum status next_dead, next_query, next_set, next_pull; /* once */
    uint64_t offset;                                        /* a query's answer */
    uint64_t unwanted_below; /* pulls pass over these offsets, one each */
    struct shard_recall last_recall;
    enum status next_recall;
    unsigned recall_count;
    struct shard_dead last_dead;
    char last_origin[NAME_BYTES_MAX + 1];
    struct shard_query last_query;
    unsigned query_count, fail_query_at;
    bool knows_no_group;   /* a group stands nowhere, unless it is told to begin */
    uint32_t known_queue;  /* but in this one; 0: none */
    uint32_t silent_queue; /* no query about it is answered in time; 0: none */
    enum status next_ask;  /* once */
    unsigned ask_count;
    /* Answers a question or order. NULL: the answer is the request. */
    enum status (*on_ask)(struct shard_id shard, struct shard_ask *op);
    struct group_queue queue;         /* where each shard says that groups stand */
    uint32_t group_count;             /* so many, from 201 on */
    uint64_t buried_count;            /* once */
    struct topic_id tally_topic;      /* 0: shards tell of none */
    uint64_t tallies[TALLY_FIGURES];  /* totals are told once */
    const struct mirror_cursor *lane; /* that each shard has; NULL: none */
    struct shard_offset_set last_set;
    struct shard_pull last_pull; /* as it was submitted */
    unsigned set_count, pull_count;
    uint8_t start;                     /* the answer to SHARD_OFFSET_START, beside `offset` */
    struct topic_id differing_topic;   /* each sweep of filters reports it, */
    struct group_id differing_group;   /* unless this is 0 */
    unsigned hopeless_count;           /* transactions, in each shard */
    struct shard_receive last_receive; /* as it was submitted */
    unsigned dead_count, waiting_count;
    uint64_t seen_client, seen_period_ms, gone_client; /* the last */
    struct topic_id known_topic, forgotten_topic;      /* 0: none */
    struct group_id known_group, forgotten_group;
    uint32_t known_more; /* groups behind the known one, which follow when it is forgotten */
    unsigned forgotten_count;
    uint32_t seen_places;
    struct shard_pull *waiting; /* the last */
    uint64_t seen_next,
        seen_lost; /* of the receives: up to where they arrived, and the first that did not */
    unsigned seen_count;
    unsigned seen_client_count, gone_count; /* summed over the shards */
};

extern struct fake_reads_script fake_reads;
/* The last pull that waits: there is something for it. */
void fake_reads_wake(void);

void fake_shard_reset(void);
void fake_shard_serve(void); /* all that are held begin */
void fake_shard_depose(struct shard_id id);
