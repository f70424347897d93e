/* A compute node as it is, over a metadata service and shards of the test's own (fake_meta.h,
 * fake_shard.h), in the simulated backend; and clients that speak gRPC to it.
 *
 * What is there: instance `default` (id 1) with four shards 11..14, instance `other` (id 2) with
 * shard 21; topics of `default`: orders (id 101, 8 queues, base 1), fifo, delay, tx, reads (may not
 * be written), writes (may not be read), one (a single queue); groups g, gfifo, gfixed (retry 7 s);
 * users AK/SK, OFF/SK (disabled), AK2/SK2 (of `other`). */
#pragma once

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/arena.h"
#include "compute/compute_node.h"
#include "compute/tests/fake_meta.h"
#include "compute/tests/fake_shard.h"
#include "net/grpc/grpc_client.h"
#include "net/tests/net_fixture.h"

#define CR_FRAMES_MAX 64
#define CR_SHARDS     4

#define CR_NODE   7 /* uuid bytes of the fixture's node, and of the second one */
#define CR_SECOND 8

struct env_sim_node;

/* A second compute node beside the fixture's, on a machine of its own. */
struct compute_second {
    struct env_sim_node *machine;
    struct env *env; /* NULL: the machine is down */
    struct compute_config config;
    struct compute_node *node;
    bool is_stopped;
};

struct compute_fixture {
    struct fixture fixture;
    struct net_pki pki;
    struct tls_context *client_tls;
    struct compute_config config;
    struct compute_node *node;
    struct env_address address;
    struct arena arena; /* of what calls got; reset by the test if it likes */
    struct grpc_client *client;
    bool is_open, is_closed;
    bool is_serving, is_stopped;
    enum status stop_reason;
    char stop_text[256];
    uint64_t block_count; /* of the node's memory before it was made */
    struct compute_second second;
};

/* The node is made and its rows are put; nothing has run. config may be changed before. */
void compute_fixture_config(struct compute_fixture *r);
void compute_fixture_make(struct compute_fixture *r, uint64_t seed);
/* ... and serves, and a client is connected. */
void compute_fixture_open(struct compute_fixture *r, uint64_t seed);
void compute_fixture_connect(struct compute_fixture *r, struct tls_context *tls);
void compute_fixture_disconnect(struct compute_fixture *r);
/* Stops the node if it still runs; leaves nothing behind. */
void compute_fixture_close(struct compute_fixture *r);
/* The second node serves (no shard of its own yet); gone with compute_fixture_close(). */
void compute_fixture_second(struct compute_fixture *r);
/* Shard `id` of `default` gets this owner (CR_NODE, CR_SECOND, 0: none) and desired owner. */
void compute_fixture_shard(struct compute_fixture *r, uint64_t id, uint8_t owner, uint8_t desired);
void compute_fixture_format(uint32_t format); /* the cluster's */
void compute_fixture_run_ms(struct compute_fixture *r, uint64_t ms);
uint64_t compute_fixture_now_ms(struct compute_fixture *r);

void compute_fixture_topic(const char *name, uint64_t id, enum meta_topic_type type,
    enum meta_permission permission, uint32_t queues);

/* Who asks, and how the request is signed; the zero value is AK/SK with client id "client-1". */
struct caller {
    const char *access_key, *secret_key, *client_id;
    const char *scope;    /* behind the access key: "//Rocketmq" */
    const char *language; /* x-mq-language; NULL: none */
    const char *version;  /* x-mq-client-version; NULL: none */
    const char *date_time;
    bool is_proxied; /* it has the header x-forwarded-for */
    bool is_lower, is_unsigned, has_no_id, has_no_date;
    const char *authorization; /* instead of a made one */
};

struct asked {
    struct compute_fixture *r;
    struct grpc_client_call *call;
    struct bytes frames[CR_FRAMES_MAX];
    unsigned frame_count;
    bool is_done;
    bool has_frame;
    int grpc_code;
    char text[1200];
};

/* rpc without the service: "SendMessage"; or "Admin/QueryMessage"; or a whole path. Waits for the end. */
void ask(struct compute_fixture *r, struct asked *asked, const char *rpc,
    const struct ProtobufCMessage *request);
void ask_start(struct compute_fixture *r, struct asked *asked, const char *rpc,
    const struct ProtobufCMessage *request, const struct caller *caller, uint64_t timeout_ms);
void ask_stream(
    struct compute_fixture *r, struct asked *asked, const char *rpc, const struct caller *caller);
void ask_wait(struct asked *asked);
/* Of frame `i`: every answer has its status in field 1. */
int asked_code(const struct asked *asked, unsigned i);
const char *asked_message(const struct asked *asked, unsigned i);
/* Frame i as a message of this kind, in the fixture's arena. */
struct ProtobufCMessage *asked_unpack(
    const struct asked *asked, unsigned i, const ProtobufCMessageDescriptor *descriptor);

/* ---- requests, ready to be changed ----------------------------------------------------------- */

#define V2(name)      Apache__Rocketmq__V2__##name
#define V2_INIT(name) APACHE__ROCKETMQ__V2__##name##__INIT
#define V2_ENUM(name) APACHE__ROCKETMQ__V2__##name

/* A NORMAL message to `topic` with a body; a fresh id. In the fixture's arena. */
V2(Message) * make_message(struct compute_fixture *r, const char *topic, const char *body);
V2(SendMessageRequest) * make_send(struct compute_fixture *r, V2(Message) * message);
V2(ReceiveMessageRequest) *
    make_receive(struct compute_fixture *r, const char *topic, const char *group, int batch);
V2(Resource) * make_resource(struct compute_fixture *r, const char *name);
Google__Protobuf__Duration *make_duration(struct compute_fixture *r, int64_t ms);
/* Sends one; its offset. */
int64_t send_one(struct compute_fixture *r, const char *topic, const char *body);

/* The metric whose line begins with `name` and whose labels end so; UINT64_MAX: there is none. */
uint64_t compute_fixture_scrape(struct compute_fixture *fixture, const char *name, const char *end);
