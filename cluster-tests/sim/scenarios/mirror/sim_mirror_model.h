/* The state of this folder's scenario: the source, and the clients' observations of its copy. */
#pragma once

#include "cluster-tests/sim/scenarios/mirror/sim_mirror.h"
#include "net/proto/mirror.h"

#define SIM_MIRROR_TOPIC      "copy"
#define SIM_MIRROR_QUEUES_MAX 8u
#define SIM_MIRROR_SOURCE_MAX 4096u /* offsets of one queue of the source */
#define SIM_MIRROR_SENDS_MAX  1024u /* of the producer */
#define SIM_MIRROR_PLACES_MAX (SIM_MIRROR_SOURCE_MAX + 4 * SIM_MIRROR_SENDS_MAX)
#define SIM_MIRROR_RUNNERS    3u
#define SIM_MIRROR_ID_BYTES   40u
#define SIM_MIRROR_BODY_BYTES 2048u
#define SIM_MIRROR_SENT       SIM_MIRROR_QUEUES_MAX /* as a message's queue: the producer's */

/* The `group` of a SIM_MIRROR_CLIENT. The first two are consumer groups. */
enum sim_mirror_role { SIM_MIRROR_MOVER, SIM_MIRROR_READER, SIM_MIRROR_PRODUCER };

/* A message's queue at the source and its offset there, or SIM_MIRROR_SENT and a serial number. */
struct sim_mirror_name {
    uint32_t queue;
    uint64_t offset;
};

/* One offset of a queue here. */
struct sim_mirror_place {
    struct sim_mirror_name name;
    bool is_got[2];       /* by each group */
    uint64_t acked_us[2]; /* when an acknowledgement of that group was answered; 0: never */
};

struct sim_mirror_queue {
    /* At the source. The offsets in [lost_first, lost_end) cannot be read. */
    uint64_t first, end, lost_first, lost_end;
    uint64_t committed;

    struct mirror_lane lane;
    uint64_t copied_end;    /* the highest `next` of any answer */
    uint64_t equal_end;     /* the same, when the switch began */
    uint64_t max_offset;    /* of the last answer */
    uint64_t uncertain_min; /* the lowest position that an unanswered call may still set */
    bool is_confirmed;      /* the group stood at `committed` before it began to consume here */
    struct sim_mirror_place places[SIM_MIRROR_PLACES_MAX]; /* from `first` on */
};

struct sim_mirror_runner {
    struct sim_mirror *mirror;
    struct mirror_runner self;
    struct prng prng;
    struct env_timer timer;
    bool has_cursors;
    uint64_t next[SIM_MIRROR_QUEUES_MAX]; /* its belief; MIRROR_NO_OFFSET: there is no lane */

    /* the call */
    struct rpc_call call;
    uint8_t *payload;
    uint16_t verb;
    bool is_calling, is_killed;
    bool is_early;    /* POSITIONS: the group was still consuming at the source */
    bool is_question; /* POSITIONS */
    uint64_t copied_ends[SIM_MIRROR_QUEUES_MAX], commits[SIM_MIRROR_QUEUES_MAX]; /* at its start */
};

struct sim_mirror {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* borrowed */
    struct sim_world *world;     /* borrowed */
    struct env *env;
    struct prng prng;
    struct rpc_peers *peers;
    struct env_timer timer;
    struct meta_client_call switching;
    struct group_id mover;
    uint32_t queue_count;
    uint64_t leave_ms, switch_ms; /* when the group leaves the source, and the switch begins */
    bool is_patient;              /* the group waits until its positions are confirmed */
    bool has_left, is_moved, is_switching, is_switch_open, is_switched;
    bool is_healed, is_auditing, is_stopped, is_closed;
    uint64_t cursors_count; /* calls that have told the cursors of all shards */
    uint64_t conflict_count, kill_count, refused_count, send_count;
    bool is_sent[SIM_MIRROR_SENDS_MAX]; /* answered OK */
    char why[200];
    struct sim_mirror_runner runners[SIM_MIRROR_RUNNERS];
    struct sim_mirror_queue queues[SIM_MIRROR_QUEUES_MAX];
};

/* Only the first failure is kept. */
PRINTF_LIKE(2, 3)
void sim_mirror_fail(struct sim_mirror *mirror, const char *format, ...);
/* The message with that name. It points into `id` and `body`. */
struct record_message sim_mirror_message(const struct sim_mirror *mirror,
    struct sim_mirror_name name, char id[SIM_MIRROR_ID_BYTES], uint8_t body[SIM_MIRROR_BODY_BYTES]);
/* How many messages the source's queue has below that offset. */
uint64_t sim_mirror_count(const struct sim_mirror_queue *queue, uint64_t offset);

void sim_mirror_runner_start(struct sim_mirror *mirror, uint32_t number);
