/* Clients of a simulated cluster, on machines of their own: they speak protocol bytes to the public
 * port, find the owners by QueryRoute, and write down what they asked and heard. A logical producer
 * or consumer has one operation at a time. */
#pragma once

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/arena.h"
#include "cluster-tests/checkers/history.h"
#include "cluster-tests/sim/harness/sim_operator.h"
#include "net/grpc/grpc_client.h"

#define V2(name)      Apache__Rocketmq__V2__##name
#define V2_INIT(name) APACHE__ROCKETMQ__V2__##name##__INIT
#define V2_ENUM(name) APACHE__ROCKETMQ__V2__##name

#define SIM_PROCESSES_MAX 64
#define SIM_COMPUTES_MAX  4
#define SIM_BATCH_MAX     16
#define SIM_VALUES_MAX    (1u << 18)

#define SIM_ID_FORMAT "01AABBCCDDEEFF%04X%016llX" /* of a sender and a number */
#define SIM_VALUE     "v" /* the property of a message whose id is another one's, too */

#define SIM_DATE "20260101T000000Z" /* that all calls sign */

#define SIM_CODE_OK       20000
#define SIM_CODE_NOTHING  40401
#define SIM_CODE_TOO_MANY 42900

struct sim_clients;
struct sim_mirror;
struct sim_offsets;
struct sim_outage;
struct sim_suffering;
struct sim_transactions;

/* One machine's connection to one compute node. */
struct sim_link {
    struct sim_clients *clients;
    struct sim_machine *machine;
    uint32_t compute; /* number, from 1 */
    struct grpc_client *grpc;
    bool is_open;
    uint64_t opened_ns;
};

struct sim_machine {
    struct sim_clients *clients;
    uint32_t number;
    struct env *env;
    struct sim_link links[SIM_COMPUTES_MAX];
    char authorization[256], client_id[32];
};

enum sim_kind_of_process {
    SIM_PRODUCER,
    SIM_CONSUMER,
    SIM_PROBE,
    SIM_COMMITTER,
    SIM_MIRROR_CLIENT
};

typedef void (*sim_message_cb)(struct grpc_client_call *call, struct bytes message, void *context);
typedef void (*sim_end_cb)(
    struct grpc_client_call *call, int code, struct bytes text, void *context);

/* See sim_isolation.h. */
struct sim_watched {
    const char *own, *foreign, *topic; /* NULL: they are not watched */
    uint64_t first_value;
    char leak[128];
};

/* What a consumer holds of one receive. */
struct sim_held {
    char id[40], handle[256];
    struct history_event event; /* as it came */
};

/* See sim_delay.h. */
struct sim_delay_process {
    uint64_t due_ms[SIM_BATCH_MAX], due_us[SIM_BATCH_MAX]; /* by the wall's clock, the history's */
    uint64_t value;                                        /* to be recalled; 0: none */
    char handle[256];
};

struct sim_delay_clients {
    uint64_t last_us;              /* the latest due time so far */
    uint64_t calm_us, calm_end_us; /* what is due between them meets no fault; 0: not yet */
    bool has_stale_handle;         /* a node did not know the handle of a receipt */
};

struct sim_process {
    struct sim_clients *clients;
    struct sim_machine *machine;
    enum sim_kind_of_process kind;
    uint32_t number, topic, group;
    struct prng prng;
    struct env_timer timer;
    struct arena arena;
    bool is_busy, is_on;
    uint64_t invoked_us;
    struct sim_link *link;
    /* QueryRoute's last answer for its topic: numbers of compute nodes */
    uint32_t route[SIM_COMPUTES_MAX];
    uint32_t route_count;
    uint64_t routed_ns;
    uint64_t sync_at_us; /* when it says its lite subscriptions next */
    /* sim_filter.h: which of its group's filters it has, and when its next poll is written down */
    uint32_t member;
    uint64_t rollout_us, poll_at_us;
    bool is_routing;
    /* a send */
    uint32_t batch, tries; /* tries: of these values so far */
    uint64_t serial;       /* of the first of them among this producer's */
    uint64_t values[SIM_BATCH_MAX], hashes[SIM_BATCH_MAX];
    struct sim_delay_process delay;
    /* a receive and what follows it */
    uint64_t hidden_ms;
    bool is_push;    /* what it holds now was pushed */
    bool is_lost;    /* the proxy confirms the answer of this receive, and then loses it */
    bool is_working; /* on the next message that it holds (sim_poison.h) */
    uint32_t held_count, next_held, held_from, held_tries;
    struct sim_held held[SIM_BATCH_MAX];
    struct history_event pending; /* of the ack or hide in flight */
    /* sim_fifo.h: the message group of a send; the attempt id and size of a receive */
    uint64_t key, asked;
    int32_t asked_count;
    bool is_asked_used, is_repeating;
    /* an answer */
    sim_message_cb on_message;
    sim_end_cb on_end;
    int code;
    uint64_t offsets[SIM_BATCH_MAX];
    uint32_t offset_count;
    uint32_t answered; /* entries of an ack: bit i is OK */
};

/* How the consumers of a group behave during an episode of sim_balance.h. */
enum sim_conduct {
    SIM_CONDUCT_USUAL,
    SIM_CONDUCT_AWAY,    /* they do not poll */
    SIM_CONDUCT_CRASHES, /* they poll, and never answer for a message */
};

struct sim_clients {
    struct sim_world *world;
    struct history history;
    struct sim_transactions *transactions; /* sim_transaction.h; NULL: none now */
    struct sim_mirror *mirror;             /* sim_mirror.h; NULL: none */
    struct sim_offsets *offsets;           /* sim_offsets.h; NULL: none */
    struct sim_outage *outage;             /* sim_outage.h; NULL: none now */
    struct sim_suffering *suffering;       /* sim_suffering.h */
    struct sim_watched watched;
    struct sim_delay_clients delay;
    /* The second half are further programs on the same machines, for sim_poison.h. */
    struct sim_machine machines[2 * SIM_MACHINES];
    struct sim_process processes[SIM_PROCESSES_MAX];
    uint32_t process_count;
    uint64_t next_value;
    uint64_t filtered_from; /* sim_filter.h: the first value for which all filters were live */
    uint64_t ordered_us;    /* sim_fifo.h: when the groups last became ordered */
    char overtaken[160];    /* sim_fifo_check_held() */
    bool only_drain;        /* no new sends; everything is acknowledged */
    bool is_noise;          /* bodies do not compress */
    enum sim_conduct conduct[SIM_GROUPS_MAX + 1];
    uint64_t think_ms; /* a producer's pause, on average; the option's at first */
    char refusal[256]; /* the sentence of the last send that was refused */
    uint64_t sends_ok, acks_ok, got, last_news_ns;
    /* by value: answered ok, or seen by somebody (bit 0), done in group g (bit 1 + g) */
    uint8_t *values;
    uint8_t
        *killed_attempts; /* by value: the last attempt that a death of its consumer has ended */
    uint64_t pending[SIM_GROUPS_MAX + 1]; /* such values that are not done there */
    uint64_t calls, calls_failed, polls_empty;
    uint64_t sends_throttled, receives_throttled; /* with --quota; such a send has not failed */
};

struct sim_clients *sim_client_create(struct sim_world *world, const char *access_key);
void sim_client_destroy(struct sim_clients *clients);
void sim_client_start(struct sim_clients *clients);             /* all but the auditors */
void sim_client_audit(struct sim_clients *clients, bool is_on); /* the auditors */
void sim_client_send_again(struct sim_clients *clients);        /* after a drain: the producers */
/* Closes connections and waits until no operation is in flight. */
void sim_client_stop(struct sim_clients *clients);
/* All that was acknowledged is done in all groups that consume now. */
bool sim_client_is_drained(const struct sim_clients *clients, bool with_auditor);

/* Sends that have waited for their answer for longer. */
uint64_t sim_client_sends_late(const struct sim_clients *clients, uint64_t ms);

struct sim_receive { /* a request with the parts that it points to */
    V2(ReceiveMessageRequest) request;
    V2(Resource) topic, group;
    V2(MessageQueue) queue;
    Google__Protobuf__Duration invisible, polling;
};

/* Fills in a receive from any queue, with an invisible time of 10 s. The names are borrowed.
 * Precondition: `poll_ms` is below 1,000. */
void sim_client_receive_init(
    struct sim_receive *receive, char *topic, char *group, uint32_t batch, int32_t poll_ms);

/* Shared by producers and consumers. */
struct sim_link *sim_client_link(struct sim_process *process);
/* To that node, whatever the route says; NULL: it is not open, the timer goes on. */
struct sim_link *sim_client_link_to(struct sim_process *process, uint32_t compute);
/* Starts a call; false: it was not sent. `on_end` is the last touch of it. */
bool sim_client_call(struct sim_process *process, const char *method,
    const struct ProtobufCMessage *request, uint64_t timeout_ms, sim_message_cb on_message,
    sim_end_cb on_end);
/* The same of QueryRoute. */
bool sim_client_route(
    struct sim_process *process, const char *topic, sim_message_cb on_message, sim_end_cb on_end);
void sim_client_add(
    struct sim_clients *clients, enum sim_kind_of_process kind, uint32_t topic, uint32_t group);
void sim_client_next(struct sim_process *process, uint64_t ms); /* the timer */
uint64_t sim_client_now_us(const struct sim_clients *clients);
/* What an answer's code means for an operation that changes something. */
enum history_outcome sim_client_outcome(int code, bool is_answered);
/* Of a message with that id and that property SIM_VALUE, or none; 0: none of ours. */
uint64_t sim_client_value_of(struct bytes message_id, struct bytes property);
uint64_t sim_client_hash(struct bytes message_id, struct bytes body);
/* `process` has done with it: in its group, or in the one whose dead letters it reads. */
void sim_client_done(struct sim_process *process, uint64_t value);
/* It is there, whatever its send was answered: it has to be done in all groups. */
void sim_client_exists(struct sim_clients *clients, uint64_t value);
/* It may have been taken back: it is waited for no more, unless somebody has seen it or sees it. */
void sim_client_unsure(struct sim_clients *clients, uint64_t value);

void sim_producer_step(struct sim_process *process);
void sim_consumer_step(struct sim_process *process);
