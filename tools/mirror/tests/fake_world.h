/* A source and a target for the tests of a run, in simulated time.
 *
 * The source makes up its messages: a message's id names its queue and its offset. The target keeps
 * only cursors, but checks each appended message against the offset that it is stored at. So any
 * test fails if a message is skipped, doubled or reordered. The linker replaces the functions by
 * which the run reaches its target. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "tools/mirror/mirror_run.h"

#define FAKE_TOPICS_MAX  8
#define FAKE_QUEUES_MAX  2048u /* of a topic */
#define FAKE_ROWS_MAX    32
#define FAKE_SHARDS      2u
#define FAKE_SHARDS_MAX  6u /* the target's max-shards */
#define FAKE_GROUP       "billing"
#define FAKE_SAID_BYTES  (64u << 10)
#define FAKE_NO_POSITION UINT64_MAX

/* One queue of the source, with what the target has of it. */
struct fake_queue {
    uint64_t min_offset, max_offset;
    uint64_t corrupt_offset, refused_offset; /* the source cannot read it; the shard refuses it */
    uint64_t commit;                         /* of the group */
    uint32_t history;                        /* another value makes other messages */

    bool has_lane, has_moved;
    bool is_used; /* by a producer of the target */
    struct mirror_cursor cursor;
    uint64_t leased_ms, reported_ms, position, origin;
    uint32_t position_count; /* how often the position was sent */
};

/* The first half of the queues is at broker-a, and the rest at broker-b. */
struct fake_topic {
    const char *name;
    enum mirror_kind kind;
    bool is_deleted;
    uint32_t queue_count, body_bytes, write_queue_count;
    /* These count only with `has_no_brokers`. */
    uint8_t type, permission;
    uint32_t ordered_queue_count;
    struct meta_topic growth; /* its fields of core/mirror_growth.h */
    uint32_t incarnation;     /* another value makes it a topic that was created again */
    struct fake_queue queues[FAKE_QUEUES_MAX];
};

enum fake_broker { FAKE_UP, FAKE_SILENT, FAKE_UNREGISTERED };

struct fake_world {
    struct env_sim_world *sim;
    struct env *env;
    struct admin admin;
    struct admin_meta meta;
    struct mirror_target target;
    struct mirror_run run;
    char said[FAKE_SAID_BYTES];
    /* Called every 100 ms of a run with the run's age. */
    void (*on_tick)(uint64_t age_ms);

    struct mirror_source source;
    struct fake_topic topics[FAKE_TOPICS_MAX];
    uint32_t topic_count, member_count;
    const char *identity, *delay_levels;
    uint32_t max_pull_messages;
    bool is_paused;
    bool has_no_brokers; /* the catalog has the form of a TideMQ source's */
    uint64_t group_id;   /* with `has_no_brokers`; 0: the group is deleted */
    struct meta_instance instance;
    struct mirror_lite lite; /* without a name, there is none */
    enum fake_broker broker_b;
    bool is_source_down;
    bool may_lack_shards; /* for each look */
    uint64_t round_trip_ms, look_ms;
    uint64_t read_bytes; /* of all bodies */

    struct meta_row rows[FAKE_ROWS_MAX];
    uint64_t next_id;
    uint32_t growth_count;       /* of commands that ask for shards */
    uint64_t filled_topic;       /* the id of a topic that has messages from a producer */
    uint32_t row_count_max;      /* with so many rows, no further one is created; 0: no limit */
    uint16_t lost_command;       /* the next command of this type is not carried out */
    uint16_t unanswered_command; /* the next of this type is carried out, but times out */
    bool is_shard_down[FAKE_SHARDS_MAX];
    uint32_t fault_in_hundred; /* of appends that are lost, or whose answer is lost */
    bool is_killed;            /* a run ends without giving its leases back */
    uint64_t rival_until_ms;   /* another mirror renews all leases until then */
};

extern struct fake_world fake;

void fake_begin(void);
void fake_end(void);
uint64_t fake_now_ms(void);
void fake_sleep(uint64_t pause_ms);
/* Adds a topic whose queues have so many messages each. */
struct fake_topic *fake_topic_add(
    const char *name, enum mirror_kind kind, uint32_t queue_count, uint64_t message_count);
/* Runs with the options that are set in `options`, and checks that nothing has leaked. */
int fake_run(struct mirror_run options);
unsigned fake_said_count(const char *text);

void fake_source_init(void);
/* Writes the id of a message into `out` (FAKE_ID_BYTES). */
#define FAKE_ID_BYTES 64
void fake_message_id(const struct fake_queue *queue, uint64_t offset, char *out);
/* A lane's key is the index of its topic, the index of its broker, and its id there. */
struct fake_queue *fake_queue_of(uint64_t key);

void fake_target_init(void);
struct meta_row *fake_row(const char *name);
struct meta_row *fake_row_add(struct meta_row row);
void fake_row_delete(const char *name);
