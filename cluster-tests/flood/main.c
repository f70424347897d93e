/* tideflood: keeps connections of one kind of attack open against a public port, for some seconds,
 * and says what became of them. It takes no more than its rate: the processor is shared with those
 * whom it attacks. */
#include <stdio.h>
#include <stdlib.h>

#include "base/env_uv/env_uv.h"
#include "base/list.h"
#include "base/text.h"
#include "cluster-tests/flood/flood_bytes.h"
#include "net/conn.h"
#include "net/tls_context.h"

#define CONFIG_NAME flood_config
#define CONFIG_DEF  "cluster-tests/flood/config.def"
#include "base/config/config_table.h"
#define CONFIG_IMPLEMENT
#define CONFIG_NAME flood_config
#define CONFIG_DEF  "cluster-tests/flood/config.def"
#include "base/config/config_table.h"

#define TICK_MS           10
#define TICKS_IN_A_SECOND 100
#define PENDING_BYTES_MAX (256u << 10)
#define CONNECTING_MAX    256

struct attacker {
    struct program *program;
    struct env_stream *stream;
    struct conn *conn; /* NULL: connecting */
    struct env_req req;
    uint32_t next_stream;
    bool is_open;
    struct attacker *prev, *next;
};

struct program {
    struct env *env;
    struct flood_config config;
    enum flood flood;
    struct env_address address;
    struct tls_context *tls;
    struct env_timer timer;
    uint64_t end_ns;
    struct attacker *attackers;
    uint64_t count, connecting, open, open_max, made, closed, failed, sent_bytes;
    uint64_t opening_left;
    bool is_over;
};

NO_RETURN static void die(const char *what, const char *why)
{
    (void)fprintf(stderr, "tideflood: %s: %s\n", what, why);
    exit(2);
}

static void attacker_gone(struct attacker *attacker)
{
    struct program *program = attacker->program;

    DL_DELETE(program->attackers, attacker);
    program->count--;
    program->open -= attacker->is_open;
    mem_free(program->env->mem, attacker);
    if (program->is_over && program->count == 0)
        env_uv_stop(program->env);
}

static void attacker_write(struct attacker *attacker, const struct writer *out)
{
    conn_write(attacker->conn, writer_slice(out));
    attacker->program->sent_bytes += out->used_bytes;
}

static void attacker_begin(struct attacker *attacker)
{
    uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct program *program = attacker->program;

    attacker->is_open = true;
    if (++program->open > program->open_max)
        program->open_max = program->open;
    flood_begin(program->flood, &out);
    attacker_write(attacker, &out);
    if (program->flood == FLOOD_SLOW_READER)
        conn_read_pause(attacker->conn);
}

static void on_secured(UNUSED struct conn *conn, void *context)
{
    attacker_begin((struct attacker *)context);
}

static void on_data(UNUSED struct conn *conn, UNUSED struct bytes data, UNUSED void *context)
{
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct attacker *attacker = (struct attacker *)context;

    attacker->program->closed += !attacker->program->is_over;
    attacker_gone(attacker);
}

static const struct conn_handlers handlers = { on_secured, on_data, NULL, on_close };

static void on_connected(struct env_req *req)
{
    struct attacker *attacker = CONTAINER_OF(req, struct attacker, req);
    struct program *program = attacker->program;

    program->connecting--;
    if (req->status != STATUS_OK) {
        program->failed++;
        attacker_gone(attacker);
        return;
    }
    struct conn_options options = { .env = program->env,
        .stream = attacker->stream,
        .tls = program->tls,
        .is_client = true,
        .handlers = &handlers,
        .handshake_ms = 60000,
        .context = attacker };
    program->made++;
    attacker->conn = conn_create(&options);
    if (program->is_over)
        conn_close(attacker->conn, 0);
    else if (program->tls == NULL)
        attacker_begin(attacker);
}

static void attackers_open(struct program *program)
{
    program->opening_left += program->config.opening;
    while (program->count < program->config.connections && program->connecting < CONNECTING_MAX &&
           program->opening_left >= TICKS_IN_A_SECOND) {
        struct attacker *attacker =
            (struct attacker *)mem_alloc(program->env->mem, sizeof(*attacker));

        program->opening_left -= TICKS_IN_A_SECOND;
        attacker->program = program;
        attacker->next_stream = 1;
        DL_APPEND(program->attackers, attacker);
        program->count++;
        program->connecting++;
        env_connect(
            program->env, &attacker->req, &program->address, &attacker->stream, on_connected);
    }
    program->opening_left =
        u64_min(program->opening_left, u64_max(program->config.opening, TICKS_IN_A_SECOND));
}

/* Its part of this tick's bytes. */
static void attacker_flood(struct attacker *attacker, uint64_t share_bytes)
{
    static uint8_t bytes[FLOOD_PIECE_BYTES_MAX];

    while (conn_pending_bytes(attacker->conn) < PENDING_BYTES_MAX) {
        struct writer out = writer_make(bytes, sizeof(bytes));

        flood_piece(attacker->program->flood, &attacker->next_stream, &out);
        if (out.failed || out.used_bytes == 0)
            return;
        attacker_write(attacker, &out);
        if (out.used_bytes >= share_bytes)
            return;
        share_bytes -= out.used_bytes;
    }
}

static void on_tick(struct env_timer *timer)
{
    struct program *program = CONTAINER_OF(timer, struct program, timer);
    struct attacker *attacker, *next;

    if (env_now_ns(program->env) >= program->end_ns) {
        program->is_over = true;
        if (program->count == 0)
            env_uv_stop(program->env);
        DL_FOREACH_SAFE(program->attackers, attacker, next)
        {
            if (attacker->conn != NULL)
                conn_close(attacker->conn, 0);
        }
        return;
    }
    attackers_open(program);
    uint64_t tick_bytes = program->config.rate / TICKS_IN_A_SECOND;
    DL_FOREACH_SAFE(program->attackers, attacker, next)
    {
        if (attacker->is_open && conn_is_open(attacker->conn))
            attacker_flood(attacker, tick_bytes / program->config.connections + 1);
    }
    env_timer_after_ms(program->env, &program->timer, TICK_MS, on_tick);
}

int main(int argc, char **argv)
{
    static struct program program;
    const struct tls_context_options any = { .wants_h2 = true };
    struct config_error error;
    char text[256];

    config_defaults(&flood_config_table, &program.config);
    if (config_parse_args(&flood_config_table, &program.config, argc, argv, &error) != STATUS_OK)
        die("arguments", error.text);
    program.flood = flood_parse(program.config.attack);
    if (program.flood == FLOOD_COUNT)
        die("--attack: no such attack", program.config.attack);
    const struct env_uv_options env_options = { .log_level = LOG_ERROR };
    tls_process_init();
    if (env_uv_create(&env_options, &program.env) != STATUS_OK)
        die("event loop", "cannot be made");
    if (text_parse_address(bytes_from_text(program.config.endpoint), program.address.host,
            sizeof(program.address.host), &program.address.port) != STATUS_OK)
        die("--endpoint", "is not host:port");
    if (program.config.tls &&
        tls_context_create(program.env, &any, &program.tls, text) != STATUS_OK)
        die("--tls", text);
    program.end_ns = env_now_ns(program.env) + program.config.seconds * 1000000u;
    on_tick(&program.timer);
    env_uv_run(program.env);
    printf("{ \"attack\": \"%s\", \"made\": %llu, \"openAtOnce\": %llu, \"closedByServer\": %llu, "
           "\"failed\": %llu, \"sentBytes\": %llu }\n",
        program.config.attack, (unsigned long long)program.made,
        (unsigned long long)program.open_max, (unsigned long long)program.closed,
        (unsigned long long)program.failed, (unsigned long long)program.sent_bytes);
    tls_context_destroy(program.tls);
    env_uv_destroy(program.env);
    return 0;
}
