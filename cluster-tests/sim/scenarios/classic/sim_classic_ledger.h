/* A record of the sends and receives of classic clients. Each attempt to send a message has a
 * number of its own, its value, which travels as a property. So every stored message can be traced
 * to one request, although a client's attempts have the same id and body. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"

#define SIM_CLASSIC_KEY         "classic" /* the access key */
#define SIM_CLASSIC_QUEUES_MAX  16u       /* of the topic, and of the retries */
#define SIM_CLASSIC_VALUES_MAX  65536u
#define SIM_CLASSIC_RETRIES_MAX 2u
#define SIM_CLASSIC_RETRY       "%RETRY%concurrent"
#define SIM_CLASSIC_DEAD        "%DLQ%concurrent"

enum sim_classic_group { SIM_CLASSIC_CONCURRENT, SIM_CLASSIC_ORDERLY, SIM_CLASSIC_GROUP_COUNT };

enum sim_classic_state {
    SIM_CLASSIC_SENDING,
    SIM_CLASSIC_UNCERTAIN,
    SIM_CLASSIC_REFUSED, /* or rolled back */
    SIM_CLASSIC_STORED,  /* or committed */
};

/* A run without faults has to do each of these, or its checks would mean nothing. */
enum sim_classic_deed {
    SIM_CLASSIC_SENDS,
    SIM_CLASSIC_RETRIES,
    SIM_CLASSIC_LISTS,
    SIM_CLASSIC_LOCKS,
    SIM_CLASSIC_RESETS,
    SIM_CLASSIC_CHECKS,
    SIM_CLASSIC_DEAD_LETTERS,
    SIM_CLASSIC_DEED_COUNT,
};

struct sim_classic_entry {
    enum sim_classic_state state;
    uint32_t queue, producer_group;
    uint64_t hash;
    uint64_t offset; /* by the first answer that has named one; before that HISTORY_NO_OFFSET */
    uint32_t back_count, copy_count; /* requests to send it back, and copies that the audit found */
    uint32_t extra_count;            /* those requests that may store a duplicate */
    uint32_t round_counts[SIM_CLASSIC_RETRIES_MAX + 1]; /* copies by retry, then dead letters */
    uint64_t first_epochs;   /* the sum of the shards' epochs at its first send-back */
    uint64_t retry_floor_ms; /* its first retry must not come before this time */
    bool is_half, is_seen, is_dead, is_audited, is_audited_dead;
    bool is_done[SIM_CLASSIC_GROUP_COUNT];
};

struct sim_classic_ledger {
    struct sim_world *world;
    const struct sim_operator *op;
    const struct sim_nemesis *nemesis;
    uint64_t begun_ms; /* the times of its faults count from here */
    struct sim_clients *clients;
    char topic[16];
    uint32_t queue_count, write_count, shard_count; /* the most that any route has named */
    bool has_own_levels;                            /* see sim_settings.h */
    bool is_draining;     /* producers begin no send, and members stay in their groups */
    uint64_t last_epochs; /* the sum of the shards' epochs after the drain; before that 0 */
    uint64_t deeds[SIM_CLASSIC_DEED_COUNT];
    uint64_t ends[SIM_CLASSIC_QUEUES_MAX]; /* each queue has at least so many messages */
    uint64_t value_count;                  /* values begin at 1 */
    struct sim_classic_entry entries[SIM_CLASSIC_VALUES_MAX];
    char why[300];
};

struct sim_classic_message {
    uint64_t value, offset, physical;
    uint32_t queue, reconsume_count;
    struct sim_classic_entry *entry;
    struct bytes body, properties;
};

/* Reads the next message of a pull's answer, and sets all but `value` and `entry`. */
MUST_USE enum status sim_classic_ledger_decode(struct reader *in, struct sim_classic_message *out);
/* Only the first failure is kept. */
PRINTF_LIKE(2, 3)
void sim_classic_ledger_fail(struct sim_classic_ledger *ledger, const char *format, ...);
/* Returns the value of a new attempt. */
uint64_t sim_classic_ledger_add(struct sim_classic_ledger *ledger, struct sim_classic_entry entry);
/* An answer says that the value is at this place of the topic. */
void sim_classic_ledger_place(
    struct sim_classic_ledger *ledger, uint64_t value, uint32_t queue, uint64_t offset);
/* Returns no bytes if the property is missing. */
struct bytes sim_classic_ledger_property(struct bytes properties, const char *key);
/* Takes the next message off a body. Returns false at the end, and for one that was never sent. */
bool sim_classic_ledger_read(
    struct sim_classic_ledger *ledger, struct reader *in, struct sim_classic_message *out);
/* A pull from the topic has returned this message. */
void sim_classic_ledger_see(
    struct sim_classic_ledger *ledger, const struct sim_classic_message *message);
/* Returns the sum of the shards' epochs, which rises with every change of an owner. */
uint64_t sim_classic_ledger_epochs(const struct sim_classic_ledger *ledger);
/* A consumer asks for a retry. `may_duplicate`: the server need not recognize a repetition. */
void sim_classic_ledger_send_back(
    struct sim_classic_ledger *ledger, struct sim_classic_entry *entry, bool may_duplicate);
/* Returns a value that a group has yet to consume, or 0. */
uint64_t sim_classic_ledger_owed(const struct sim_classic_ledger *ledger);
/* Compares what the audit has found with what the clients were told. */
void sim_classic_ledger_judge(struct sim_classic_ledger *ledger);
