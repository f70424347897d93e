/* A whole rpc server in the simulated backend, and a peer that sends what it likes: the input is a
 * list of steps (a frame with right checksums, raw bytes, an answer to a request that waits, a
 * pause, a new connection). The server must take it, and must be able to close at the end with
 * nothing left. */
#include "base/assert.h"
#include "base/checksum.h"
#include "base/env_sim/env_sim.h"
#include "base/reader.h"
#include "net/rpc/frame.h"
#include "net/rpc/rpc_server.h"

#define HELD_MAX      64
#define STEPS_MAX     64
#define PAUSE_NS      2000000
#define CLOSE_NS      5000000000u
#define METHOD_ECHO   1
#define METHOD_HOLD   2
#define METHOD_STREAM 3

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

struct fuzz {
    struct env_sim_world *world;
    struct env *server_env, *client_env;
    struct rpc_server *server;
    struct env_address address;
    struct rpc_request *held[HELD_MAX];
    unsigned held_count;
    struct conn *conn; /* NULL: none */
    struct env_req connect_req;
    struct env_stream *stream;
    bool is_connected;
    bool is_closed;
};

static void on_echo(struct rpc_request *request, void *context)
{
    (void)context;
    rpc_request_answer(request, STATUS_OK, request->payload);
}

static void on_hold(struct rpc_request *request, void *context)
{
    struct fuzz *fuzz = (struct fuzz *)context;

    if (fuzz->held_count == HELD_MAX)
        rpc_request_answer(request, STATUS_OVERLOAD, BYTES_NONE);
    else
        fuzz->held[fuzz->held_count++] = request;
}

static void on_stream(struct rpc_request *request, void *context)
{
    (void)context;
    (void)rpc_request_item(request, request->payload);
    rpc_request_answer(request, STATUS_END, BYTES_NONE);
}

static void answer_held(struct fuzz *fuzz)
{
    while (fuzz->held_count > 0)
        rpc_request_answer(fuzz->held[--fuzz->held_count], STATUS_OK, BYTES_LITERAL("held"));
}

static void client_on_data(struct conn *conn, struct bytes data, void *context)
{
    (void)conn;
    (void)data;
    (void)context;
}

static void client_on_close(struct conn *conn, enum status reason, void *context)
{
    struct fuzz *fuzz = (struct fuzz *)context;

    (void)reason;
    if (fuzz->conn == conn)
        fuzz->conn = NULL;
}

static const struct conn_handlers client_handlers = {
    .on_data = client_on_data,
    .on_close = client_on_close,
};

static void on_connected(struct env_req *req)
{
    struct fuzz *fuzz = CONTAINER_OF(req, struct fuzz, connect_req);

    ASSERT(req->status == STATUS_OK);
    fuzz->is_connected = true;
}

static void connect(struct fuzz *fuzz)
{
    struct conn_options options = {
        .env = fuzz->client_env,
        .handlers = &client_handlers,
        .context = fuzz,
    };

    if (fuzz->conn != NULL)
        conn_close(fuzz->conn, 0);
    fuzz->is_connected = false;
    env_connect(fuzz->client_env, &fuzz->connect_req, &fuzz->address, &fuzz->stream, on_connected);
    ASSERT(env_sim_run_while_not(fuzz->world, &fuzz->is_connected, CLOSE_NS));
    options.stream = fuzz->stream;
    fuzz->conn = conn_create(&options);
}

/* kind, method, call id, cluster, a payload of that many zeros. */
static void send_frame(struct fuzz *fuzz, struct reader *in)
{
    static const uint8_t zeros[255] = { 0 };
    uint8_t fields[5], head[FRAME_HEADER_BYTES];
    struct frame_header header = { .kind = FRAME_REQUEST };

    if (reader_copy(in, fields, sizeof(fields)) != STATUS_OK)
        return;
    header.kind = fields[0];
    header.method = fields[1];
    header.call_id = fields[2];
    memset(header.cluster_uuid, fields[3], sizeof(header.cluster_uuid));
    header.payload_bytes = fields[4];
    header.payload_crc = crc32c(0, zeros, fields[4]);
    frame_header_encode(&header, head);
    conn_write(fuzz->conn, bytes_make(head, sizeof(head)));
    conn_write(fuzz->conn, bytes_make(zeros, fields[4]));
}

static void send_raw(struct fuzz *fuzz, struct reader *in)
{
    struct bytes raw;

    if (reader_blob(in, 4096, &raw) == STATUS_OK)
        conn_write(fuzz->conn, raw);
}

static void run(struct fuzz *fuzz, struct reader *in)
{
    uint8_t step;

    for (unsigned i = 0; i < STEPS_MAX && reader_u8(in, &step) == STATUS_OK; i++) {
        if (fuzz->conn == NULL)
            connect(fuzz);
        switch (step % 5) {
        case 0:
            send_frame(fuzz, in);
            break;
        case 1:
            send_raw(fuzz, in);
            break;
        case 2:
            answer_held(fuzz);
            break;
        case 3:
            env_sim_run_until(fuzz->world, env_sim_now_ns(fuzz->world) + PAUSE_NS);
            break;
        default:
            connect(fuzz);
            break;
        }
    }
}

static void on_closed(void *context)
{
    ((struct fuzz *)context)->is_closed = true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct fuzz fuzz = { .is_closed = false };
    struct env_sim_options options;
    struct rpc_server_options server = { .inflight_limit = 16 };
    struct reader in = { bytes_make(data, size_bytes) };
    uint32_t holder_pid;

    env_sim_options_default(&options, size_bytes);
    options.log_level = LOG_ERROR;
    fuzz.world = env_sim_create(&options);
    fuzz.server_env = env_sim_node_start(env_sim_node_add(fuzz.world, "n1"));
    fuzz.client_env = env_sim_node_start(env_sim_node_add(fuzz.world, "n2"));
    server.env = fuzz.server_env;
    memcpy(server.address.host, "n1", 3);
    memset(server.cluster_uuid, 1, sizeof(server.cluster_uuid));
    uint64_t before_bytes = fuzz.server_env->mem->used_bytes;
    enum status status = rpc_server_open(&server, &fuzz.server, &holder_pid);
    ASSERT(status == STATUS_OK);
    rpc_server_address(fuzz.server, &fuzz.address);
    rpc_server_handle(fuzz.server, METHOD_ECHO, UINT32_MAX, on_echo, &fuzz);
    rpc_server_handle(fuzz.server, METHOD_HOLD, UINT32_MAX, on_hold, &fuzz);
    rpc_server_handle(fuzz.server, METHOD_STREAM, UINT32_MAX, on_stream, &fuzz);
    run(&fuzz, &in);
    rpc_server_close(fuzz.server, on_closed, &fuzz);
    answer_held(&fuzz);
    ASSERT(env_sim_run_while_not(fuzz.world, &fuzz.is_closed, CLOSE_NS));
    if (fuzz.conn != NULL)
        conn_close(fuzz.conn, 0);
    env_sim_run_until(fuzz.world, env_sim_now_ns(fuzz.world) + CLOSE_NS);
    ASSERT(fuzz.conn == NULL);
    ASSERT(fuzz.server_env->mem->used_bytes == before_bytes);
    env_sim_destroy(fuzz.world);
    return 0;
}
