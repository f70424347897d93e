/* A metadata service that answers and has rows of a later version: it is there, and tidectl says
 * what to do. Method: a server of our own in clear, whose one row has a table that nobody knows. */
#include <criterion/criterion.h>

#include "base/env_uv/env_uv.h"
#include "net/rpc/rpc_server.h"
#include "tools/admin/admin_meta.h"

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
    struct admin *admin = (struct admin *)context;

    admin_wake(admin);
}

Test(admin_meta, rows_of_a_later_version)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };
    struct meta_client_options client = { .address_count = 0 };
    struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop }, .timeout_ms = 500 };
    struct admin_meta meta = { .admin = &admin };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    arena_init(&meta.arena, admin.mem, 1 << 20);
    struct rpc_server *server = serve(admin.env, &client);
    meta.client = meta_client_create(&client);
    cr_expect_eq(admin_meta_look(&meta, "topic"), ADMIN_FAILED);
    cr_expect_not_null(
        strstr(admin.error.hint, "use the tidectl of that version"), "%s", admin.error.hint);

    meta_client_close(meta.client, on_closed, &admin);
    (void)admin_wait(&admin, 0);
    rpc_server_close(server, on_closed, &admin);
    (void)admin_wait(&admin, 0);
    mem_free(admin.mem, meta.view.rows);
    arena_deinit(&meta.arena);
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}
