/* Sends over `connections`. Closed loop: `inflight` calls outstanding on each, the next one starts
 * when one is answered. Open loop (`rate`): calls are due at equal distances and wait when all are
 * out; their latency runs from when they were due, so that a stall is seen by all who would have
 * come in it. A warm-up, then the measured time. */
#pragma once

#include "base/arena.h"
#include "base/env.h"
#include "base/prng.h"
#include "base/text.h"
#include "tools/tidebench/bench_histogram.h"

#define CONFIG_NAME bench_config
#define CONFIG_DEF  "tools/tidebench/config.def"
#include "base/config/config_table.h"

struct tls_context;

enum bench_kind {
    BENCH_SEND,
    BENCH_RECEIVE,  /* ReceiveMessage of up to `batch`, then AckMessage of what came */
    BENCH_NATS,     /* JetStream publishes */
    BENCH_PRODUCER, /* SendMessage as an SDK's producer does: bench_producer.c */
    BENCH_CLASSIC_SEND,
    BENCH_CLASSIC_PULL,
};

struct bench_load_options {
    struct env *env;
    struct env_address address;
    struct tls_context *tls; /* NULL: clear */
    enum bench_kind kind;
    const struct bench_config *config;                  /* borrowed */
    void (*on_phase)(bool is_measuring, void *context); /* begins, ends */
    void (*on_done)(void *context);
    /* Each call that ended, and the time since it began or was due. May be NULL. */
    void (*on_answer)(bool is_good, uint64_t waited_ns, void *context);
    void *context;
};

struct bench_result {
    uint64_t message_count; /* accepted within the measured time */
    uint64_t total_count;   /* accepted, the warm-up's too */
    uint64_t failed_count;  /* calls with another answer than OK, ever */
    uint64_t measured_ns;
    struct bench_histogram latency; /* one sample per call */
    struct bench_histogram late;    /* of each DELAY message that was received: behind its time */
    uint64_t early_count;
    char first_failure[160];
};

struct bench_load *bench_load_start(const struct bench_load_options *options);
void bench_load_destroy(struct bench_load *load);

/* ---- between the load and its protocols (bench_grpc.c, bench_nats.c) ------------------------- */

#define BENCH_BODIES   1024
#define BENCH_ID_BYTES 34
#define BENCH_NUMBERED "%s-%04X" /* the name of one of --topics, or of its group */
#define BENCH_CODE_OK  20000     /* of the public protocol */

/* The load's messages: 1,024 order events of about one KB of JSON each, made from a fixed seed, so
 * that every run and every peer gets the same bytes. A request is encoded once; a send patches the
 * message id. */
struct bench_corpus {
    struct mem *mem;
    uint8_t *requests[BENCH_BODIES]; /* encoded SendMessageRequest, with a placeholder id */
    size_t request_bytes[BENCH_BODIES];
    size_t id_at[BENCH_BODIES]; /* where the id's BENCH_ID_BYTES stand, of the first message */
    size_t id_stride;           /* from there to the next message's */
    uint64_t group_count;       /* in, before init: of FIFO messages; 0: they are NORMAL */
    size_t group_step;          /* from a message's id to its message group */
    uint64_t topic_count;       /* in, before init; 0: one, without a number */
    size_t topic_step;          /* from the number of a message's topic to its id */
    bool is_delayed;            /* in, before init: its messages have a delivery time */
    size_t due_at;              /* from an id to that */
    bool has_births;            /* in, before init: each send sets its messages' birth time */
    size_t born_at;             /* from an id to that */
    uint32_t batch;
    uint64_t run; /* ids of this run; nobody else has them */
    size_t body_bytes;
    const uint8_t *bodies[BENCH_BODIES]; /* in the request: the bare body, of its first message */
};

/* Fills `body` with order events in JSON. The last event is cut off. */
void bench_corpus_body(struct prng *prng, char *body, size_t size_bytes);
/* `body_bytes`: of each body; `run`: a random number; `is_noise`: random bytes, not JSON. */
void bench_corpus_init(struct bench_corpus *corpus, struct mem *mem, const char *topic,
    size_t body_bytes, uint32_t batch, uint64_t run, bool is_noise);
/* Gives each message of a request an id that was never used; `sequence` counts requests. */
void bench_corpus_stamp(struct bench_corpus *corpus, uint32_t index, uint64_t sequence);
/* Gives the i-th message of a request its delivery time. */
void bench_corpus_due(struct bench_corpus *corpus, uint32_t index, uint32_t i, uint64_t due_ms);
void bench_corpus_born(struct bench_corpus *corpus, uint32_t index, uint32_t i, uint64_t born_ms);
void bench_corpus_deinit(struct bench_corpus *corpus);

struct bench_connection;
struct bench_method;

/* One message, or batch, on its way. */
struct bench_call {
    struct bench_connection *connection;
    uint32_t index;      /* of the connection's calls */
    uint64_t started_ns; /* open loop: when it was due */
    struct env_timer timer;
    uint32_t message_count; /* that its answer stands for */
    bool is_good;
    const struct bench_method *method; /* of gRPC */
    void *state;                       /* the protocol's, its own memory */
    struct bench_call *next_idle;      /* open loop */
};

struct bench_protocol {
    /* bench_load_on_open() or bench_load_on_closed() follows. */
    void *(*open)(struct bench_connection *connection);
    /* False: not now, the load tries again a little later. Else bench_load_on_answer() follows. */
    bool (*start)(struct bench_call *call, uint32_t body);
    /* bench_load_on_closed() follows. */
    void (*close)(struct bench_connection *connection);
};

struct bench_connection {
    struct bench_load *load;
    void *link; /* the protocol's; NULL: closed */
    uint32_t number;
    struct bench_call *calls, *idle;
    uint32_t running;
};

/* A user's credentials, and the signature of gRPC calls in the current second. */
struct bench_signer {
    struct env *env;        /* borrowed */
    const char *access_key; /* borrowed */
    const char *language;   /* of the SDK that the calls claim to come from */
    struct hmac_key *key;
    uint64_t signed_s; /* the second that `authorization` signs, as the SDKs do */
    char date[TEXT_TIME_BYTES], authorization[256];
};

struct bench_load {
    struct bench_load_options options;
    const struct bench_config *config; /* that of the options */
    const struct bench_protocol *protocol;
    struct bench_corpus corpus;
    struct bench_connection *connections;
    struct bench_signer signer;
    struct arena arena;
    struct env_timer timer, tick;
    struct bench_result result;
    uint64_t sequence, begun_ns, due_ns, gap_ns;
    uint32_t open_count, closed_count, next_connection;
    bool is_measuring, is_over;
};

extern const struct bench_protocol bench_grpc, bench_nats, bench_receive, bench_producer;
extern const struct bench_protocol bench_classic_send, bench_classic_pull;

struct grpc_client;
struct grpc_client_request;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;

#define BENCH_SERVICE "/apache.rocketmq.v2.MessagingService/"

struct bench_method {
    const char *path;
    uint64_t timeout_ms;
    const struct ProtobufCMessageDescriptor *answer;
    /* Each message of the answer, of that type and borrowed; NULL: it cannot be read. */
    void (*on_message)(struct bench_call *call, const void *message);
    void (*on_end)(struct bench_call *call, int grpc_code, struct bytes text);
};

/* Starts a call with the metadata that an SDK sends. Returns NULL if no stream is free. */
struct grpc_client_call *bench_grpc_start(struct bench_signer *signer, struct grpc_client *grpc,
    const char *client_id, struct grpc_client_request request);
/* One signed call on `grpc`; false: no stream now. */
bool bench_grpc_call(struct grpc_client *grpc, struct bench_call *call,
    const struct bench_method *method, const struct ProtobufCMessage *request);
/* The same with a send of `body`, which has the ids of `sequence`. */
bool bench_grpc_send(struct grpc_client *grpc, struct bench_call *call,
    const struct bench_method *method, uint32_t body, uint64_t sequence);
/* What a send's answer says: a code, 0 for none that can be read. */
int bench_grpc_sent_code(const void *message, struct bytes *text);
void *bench_grpc_open(struct bench_connection *connection);
void bench_grpc_close(struct bench_connection *connection);

void bench_load_on_open(struct bench_connection *connection);
/* `is_alive`: the connection takes more calls. */
void bench_load_on_answer(struct bench_call *call, bool is_alive);
void bench_load_on_closed(struct bench_connection *connection, enum status reason);
void bench_load_fail(struct bench_load *load, struct bytes text, int code);

/* Returns when the call's message was born. In an open loop that is when it was due, as in an SDK
 * whose asynchronous sends wait for the connection. */
static inline uint64_t bench_born_ms(const struct bench_call *call)
{
    struct env *env = call->connection->load->options.env;

    return env_wall_ms(env) - (env_now_ns(env) - call->started_ns) / 1000000;
}
