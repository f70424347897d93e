/* A metadata service that answers and has rows of a later version: it is there, and tidectl says
 * what to do. Method: a server of our own in clear, whose one row has a table that nobody knows. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "net/rpc/rpc_server.h"
#include "tools/tidectl/tool_meta.h"

#define INDEX 7

static void on_gone(struct rpc_request *request)
{
    rpc_request_answer(request, STATUS_CANCELLED, BYTES_NONE);
}

static void on_barrier(struct rpc_request *request, void *context)
{
    uint8_t bytes[8];
    struct writer out = writer_make(bytes, sizeof(bytes));

    (void)context;
    writer_u64_le(&out, INDEX);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static void on_watch(struct rpc_request *request, void *context)
{
    const struct meta_watch items[] = {
        { .kind = META_WATCH_SNAPSHOT_BEGIN, .index = INDEX, .time_ms = 1, .history = 2 },
        { .kind = META_WATCH_ROWS, .index = INDEX, .time_ms = 1, .history = 2, .row_count = 1 },
    };
    const struct meta_row row = { .table = META_TABLE_TOPIC };

    (void)context;
    request->on_cancel = on_gone;
    for (size_t i = 0; i < ARRAY_COUNT(items); i++) {
        uint8_t bytes[1024];
        struct writer out = writer_make(bytes, sizeof(bytes));

        meta_watch_encode_begin(&out, &items[i]);
        size_t head_bytes = out.used_bytes;
        if (items[i].row_count > 0) {
            meta_row_encode(&out, &row);
            bytes[head_bytes] = 200;
        }
        cr_assert(rpc_request_item(request, writer_slice(&out)));
    }
}

static struct rpc_server *serve(struct env *env, struct meta_client_options *client)
{
    const struct rpc_server_options options = { .env = env, .address = { .host = "127.0.0.1" } };
    struct rpc_server *server;
    uint32_t pid;

    cr_assert_eq(rpc_server_open(&options, &server, &pid), STATUS_OK);
    rpc_server_handle(server, META_BARRIER, UINT32_MAX, on_barrier, NULL);
    rpc_server_handle(server, META_WATCH, UINT32_MAX, on_watch, NULL);
    rpc_server_address(server, &client->addresses[0]);
    client->address_count = 1;
    client->env = env;
    return server;
}

static void on_closed(void *context)
{
    struct tool *tool = (struct tool *)context;

    tool_wake(tool);
}

Test(tool_meta, rows_of_a_later_version)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };
    struct meta_client_options client = { .address_count = 0 };
    struct tool tool = { .timeout_ms = 500 };
    struct tool_meta meta = { .tool = &tool };
    char said[512];
    int ends[2], before = dup(STDERR_FILENO);

    cr_assert_eq(env_uv_create(&options, &tool.env), STATUS_OK);
    tool.mem = tool.env->mem;
    arena_init(&meta.arena, tool.mem, 1 << 20);
    struct rpc_server *server = serve(tool.env, &client);
    meta.client = meta_client_create(&client);
    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
    int code = tool_meta_look(&meta, "topic");
    cr_assert_eq(dup2(before, STDERR_FILENO), STDERR_FILENO);
    ssize_t got = read(ends[0], said, sizeof(said) - 1);
    said[got > 0 ? got : 0] = 0;
    cr_expect_eq(code, TOOL_FAILED);
    cr_expect_not_null(strstr(said, "use the tidectl of that version"), "%s", said);

    meta_client_close(meta.client, on_closed, &tool);
    (void)tool_wait(&tool, 0);
    rpc_server_close(server, on_closed, &tool);
    (void)tool_wait(&tool, 0);
    mem_free(tool.mem, meta.view.rows);
    arena_deinit(&meta.arena);
    env_uv_destroy(tool.env); /* asserts that no memory is left */
}
