/* The shared state of a run with two regions: the two clusters, and a ledger of what the source's
 * clients and its administrator have done. All times are those of sim_world_now_ms().
 *
 *   sim_regions.c           the course of a run, and the mirror's faults
 *   sim_regions_tool.c      tidectl's commands, for the programs of a run
 *   sim_regions_admin.c     the source's administrator
 *   sim_regions_grpc.c      the producer, and gRPC consumers
 *   sim_regions_classic.c   classic consumers
 *   sim_regions_operator.c  the standby's operator before the failover
 *   sim_regions_compare.c   the comparison of the clusters after a calm
 *   sim_regions_failover.c  the failover, and the judgement of what consumers get after it */
#pragma once

#include "cluster-tests/sim/harness/sim_program.h"
#include "cluster-tests/sim/harness/sim_watch.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions.h"
#include "net/json.h"
#include "tools/admin/admin_meta.h"

#define SIM_REGIONS_TOPICS       3u /* "t0" and so on. t0 is never deleted */
#define SIM_REGIONS_GROUPS       3u /* "g0" and so on */
#define SIM_REGIONS_USERS        3u /* "u0" and so on. The clients have another user */
#define SIM_REGIONS_QUEUES_MAX   8u
#define SIM_REGIONS_VALUES_MAX   4096u
#define SIM_REGIONS_DELAY_MS_MAX 12000u
#define SIM_REGIONS_NAME_BYTES   40

enum sim_side { SIM_SOURCE, SIM_STANDBY, SIM_SIDE_COUNT };
enum sim_ending { SIM_ENDING_LOST = 1, SIM_ENDING_CALM, SIM_ENDING_PARTIAL, SIM_ENDING_RESTART };
/* A consumer's decision about a message. */
enum sim_verdict { SIM_VERDICT_DONE, SIM_VERDICT_RETRY, SIM_VERDICT_DEAD };

/* A name of a topic or a group. Each creation begins a new *life* of the name. */
struct sim_life {
    uint64_t id;       /* at the source; 0: it does not exist, or that is not certain */
    uint64_t since_ms; /* when its creation was confirmed */
    uint32_t count;    /* of creations */
    /* The most messages that the standby was seen to have: of a topic, or a group's dead letters */
    uint64_t copied_count;
};

struct sim_regions_topic {
    struct sim_life life;
    enum meta_topic_type type;
    uint32_t queue_count; /* in the cluster that the clients use */
};

struct sim_regions_group {
    struct sim_life life;
    bool is_classic;
    uint64_t skipped_ms[SIM_REGIONS_TOPICS]; /* a reset may have skipped what was there by then */
};

/* The state of one message in one group. */
struct sim_fate {
    uint64_t consumed_ms; /* when the group last tried to acknowledge it at the source; 0: never */
    uint64_t rewound_ms;  /* when a reset last made it unconsumed again */
    uint64_t resent_ms;   /* when the source was first seen to have resent `resent_count` letters */
    uint32_t resent_count;
    uint32_t letter_count;   /* its dead letters at the standby */
    bool has_failed, is_got; /* at the source; at the standby */
};

/* A message. Its *value* is its index in the ledger, and makes its id and its body. */
struct sim_sent {
    uint32_t topic;
    /* The ids that all nodes of the source knew when the send began, or 0. */
    uint64_t topic_id, group_ids[SIM_REGIONS_GROUPS];
    uint64_t began_ms, stored_ms; /* stored_ms is 0 unless the send was confirmed */
    uint64_t due_ms;              /* 0: it is not delayed */
    bool is_recall_tried;
    uint64_t recalled_ms; /* 0 unless a recall was confirmed */
    struct sim_fate fates[SIM_REGIONS_GROUPS];
};

/* The changes that the standby's operator has made after a partial switch. */
struct sim_local {
    bool is_switching, is_done, has_group;
    uint32_t way; /* of changing the user */
    char secret[ADMIN_SECRET_BYTES];
};

/* A program, with its connections to the clusters in this life. */
struct sim_actor {
    struct sim_program program;
    struct sim_regions *regions;
    struct prng prng;
    uint32_t group; /* of a consumer */
    struct admin_meta *metas[SIM_SIDE_COUNT];
};

struct sim_regions {
    struct sim_world *worlds[SIM_SIDE_COUNT];
    struct sim_operator *ops[SIM_SIDE_COUNT];
    struct sim_nemesis *nemeses[SIM_SIDE_COUNT];
    struct prng prng;
    uint64_t kinds; /* the bits of enum sim_regions_kind */
    enum sim_ending ending;
    enum sim_side side; /* that the clients use */
    bool is_calm;       /* the source's clients and its administrator are to exit */
    struct sim_actor mirror, admin, operator_, producer, consumers[SIM_REGIONS_GROUPS];

    struct sim_regions_topic topics[SIM_REGIONS_TOPICS];
    struct sim_regions_group groups[SIM_REGIONS_GROUPS];
    struct sim_sent sent[SIM_REGIONS_VALUES_MAX];
    uint32_t sent_count;
    struct sim_local local;
    uint64_t switch_ms;   /* when the partial switch is due; 0: there is none */
    uint64_t quiet_ms;    /* from then on, nothing changes at the source */
    char difference[300]; /* that the last comparison has found; empty: none */

    struct sim_regions_figures figures;
    int exit; /* enum sim_exit */
    char why[400];

    /* Of sim_regions.c alone. */
    struct sim_world standby;
    struct sim_operator standby_op;
    struct sim_nemesis standby_nemesis;
    struct sim_watch standby_watch;
    uint64_t mirror_start_ms, operator_start_ms;
    uint64_t fault_us, cut_end_us; /* the mirror's next fault, and the end of its cut or 0 */
};

static inline bool sim_regions_has(const struct sim_regions *regions, enum sim_regions_kind kind)
{
    return (regions->kinds >> kind & 1) != 0;
}

/* After a partial switch, the standby's operator owns the rows t0, g0 and u0. */
static inline bool sim_regions_is_local(const struct sim_regions *regions, uint32_t number)
{
    return number == 0 && regions->local.is_switching;
}

/* Each cluster has its own seed, so some standbys cannot get all shards of their source. */
static inline uint32_t sim_regions_max_shards(const struct sim_options *options)
{
    return (uint32_t)(options->shards + 1 + options->seed % 5);
}

static inline uint64_t sim_regions_now_ms(const struct sim_regions *regions)
{
    return sim_world_now_ms(regions->worlds[SIM_SOURCE]);
}

static inline struct sim_actor *sim_regions_actor(struct sim_program *program)
{
    return CONTAINER_OF(program, struct sim_actor, program);
}

struct sim_regions_name {
    char text[SIM_REGIONS_NAME_BYTES];
};

/* ---- sim_regions.c --------------------------------------------------------------------------- */

/* Only the first failure is kept. */
PRINTF_LIKE(2, 3) void sim_regions_fail(struct sim_regions *regions, const char *format, ...);
void sim_regions_start(struct sim_actor *actor, void (*body)(struct sim_program *program));
/* Returns "t1" for 't' and 1. */
struct sim_regions_name sim_regions_name(char letter, uint32_t number);
/* Returns the id of a message, which is also its body. */
struct sim_regions_name sim_regions_id(uint32_t value);
/* Returns the value of an id. If it was never sent, the run fails and this returns false. */
bool sim_regions_value(struct sim_regions *regions, struct bytes id, uint32_t *out);
/* Notes that a consumer has got the message with this body. Returns what it does with it. */
enum sim_verdict sim_regions_deliver(struct sim_actor *consumer, struct bytes body);

/* ---- sim_regions_tool.c ---------------------------------------------------------------------- */

/* Connects if necessary, and takes a new view. Returns NULL if the cluster does not answer. */
struct admin_meta *sim_regions_look(struct sim_actor *actor, enum sim_side side);
/* Runs a command line of tidectl, without that word, against one cluster. A verb of `mirror` with
 * --from-context gets the source. Returns an enum admin_code. `out` may be NULL; otherwise the
 * caller releases *out, also after a failure. */
PRINTF_LIKE(4, 5)
int sim_regions_tool(
    struct sim_actor *actor, enum sim_side side, struct json_value **out, const char *format, ...);
/* The same, but it repeats the command until its outcome is certain. */
PRINTF_LIKE(4, 5)
int sim_regions_insist(
    struct sim_actor *actor, enum sim_side side, struct json_value **out, const char *format, ...);
/* Adds one or two shards. Returns false if that was refused, or if its outcome is not known. */
bool sim_regions_add_shards(struct sim_actor *actor, enum sim_side side);
/* Prints a result with --verbose. */
void sim_regions_show(const struct sim_actor *actor, const struct json_value *result);
/* Reads a whole queue into `values` (SIM_REGIONS_VALUES_MAX). Returns false if that has failed.
 * `topic` must not point into the view. */
bool sim_regions_read(struct sim_actor *actor, enum sim_side side, const struct meta_topic *topic,
    uint32_t queue, uint32_t *values, uint32_t *out_count);
/* Counts a group's dead letters by their values, into `counts` (SIM_REGIONS_VALUES_MAX). With
 * `is_resent`, it counts only those that were resent. Returns false if that has failed. */
bool sim_regions_letters(
    struct sim_actor *actor, enum sim_side side, uint32_t group, bool is_resent, uint32_t *counts);

/* ---- the bodies of the programs -------------------------------------------------------------- */

void sim_regions_mirror(struct sim_program *program);
void sim_regions_prepare(struct sim_program *program); /* creates the source's first rows */
void sim_regions_administer(struct sim_program *program);
void sim_regions_produce(struct sim_program *program);
void sim_regions_consume(struct sim_program *program);
void sim_regions_operate(struct sim_program *program); /* one round */
void sim_regions_compare(struct sim_program *program); /* sets `difference` */
void sim_regions_fail_over(struct sim_program *program);

/* Consumes with the classic protocol until the group leaves it, or the consumer is to exit. */
void sim_regions_consume_classic(struct sim_actor *consumer);
/* Fails the run if a copy has shrunk. Returns false if the standby did not answer. */
bool sim_regions_count_copies(struct sim_actor *actor);
/* Fails the run if a change that the operator has made after a partial switch is undone. */
void sim_regions_check_local(struct sim_actor *actor);
/* Reads a user's secret into `out` (ADMIN_SECRET_BYTES). Returns false if that has failed. */
bool sim_regions_secret(struct admin_meta *meta, const char *access_key, char *out);
