/* How a program comes to its settings and certificates, before its node opens.
 *
 *   --tls DIR              somebody else has made its certificates: nothing happens here
 *   no DIR/tls/node.pem    it enrols with --join and --token
 *   an expired one         the same, with the old certificate as proof of who it is
 *   else                   it has joined: --join and --token are ignored
 *
 * The files are those of node_files.h. A start that was cut off has left keys alone, or files that
 * the next one writes again; with the same keys it gets the same answer. */
#include <stdio.h>
#include <stdlib.h>

#include "net/address.h"
#include "net/node_files.h"
#include "net/program_private.h"
#include "net/tls_certificate.h"

#define TOKEN_FILE_BYTES 1024
#define TOKEN_FILE_LOOK_MS 200

struct join {
    struct program *program;
    struct program_settings settings;
    struct program_sources sources;
    char data[CONFIG_TEXT_BYTES_MAX];
    char conf[NODE_FILES_CONF_BYTES];
    struct node_files files;
    struct enrol_client client;
    struct env_timer timer;
};

/* As they are said at the join: what follows from them is worked out at each start. */
static const char *const remembered[] = { "advertise", "listen", "raft", "rpc", "rpc-advertise",
    "http", "https", "public-names" };

static char *text_of(const struct join *join, const char *name)
{
    return (char *)program_setting(&join->settings, name);
}

static const char *path_of(const struct join *join, const char *name, char out[PROGRAM_PATH_BYTES])
{
    (void)text_format(out, PROGRAM_PATH_BYTES, "%s/%s", join->data, name);
    return out;
}

static bool has_file(const struct join *join, const char *name)
{
    char path[PROGRAM_PATH_BYTES];

    return env_uv_store_exists(path_of(join, name, path));
}

static void check_disk(const struct join *join, enum status status, const char *path)
{
    if (status != STATUS_OK)
        program_die(join->program, "%s: %s", path,
            status == STATUS_IN_USE ? "another process is joining with this directory"
                                    : status_text(status));
}

static bool has_token(const struct join *join)
{
    return text_of(join, "token")[0] != 0 || text_of(join, "token-file")[0] != 0;
}

/* ---- the token ------------------------------------------------------------------------------- */

/* NULL, or what is wrong with it. */
static const char *token_read(const struct join *join, struct enrol_token *out)
{
    char text[TOKEN_FILE_BYTES];
    const char *token = text_of(join, "token");

    if (token[0] == 0) {
        if (env_uv_store_read(text_of(join, "token-file"), text, sizeof(text)) != STATUS_OK)
            return "--token-file: it cannot be read, or holds more than a token";
        token = text;
    }
    enum status status = enrol_token_parse(bytes_from_text(token), out);
    if (status == STATUS_CORRUPT)
        return "--token: it is cut off or mistyped; copy all of it";
    return status == STATUS_OK ? NULL
                               : "--token: this is no token; `tidectl token create` makes one";
}

static void token_take(struct join *join)
{
    const char *role = enrol_role_name((uint8_t)join->program->role);
    struct enrol_client *client = &join->client;
    const char *why = token_read(join, &client->token);
    const char *where = text_of(join, "join");

    if (why != NULL)
        program_die(join->program, "%s", why);
    if (client->token.role != (uint8_t)join->program->role)
        program_die(join->program,
            "--token: it is for the role %s; make one with `tidectl token create --role %s`",
            enrol_role_name(client->token.role), role);
    if (where[0] == 0 && program_setting_is_said(&join->settings, "meta"))
        where = text_of(join, "meta");
    if (address_parse_list(bytes_from_text(where), PROGRAM_META_PORT, client->addresses,
            META_CLIENT_ADDRESSES_MAX, &client->address_count) != STATUS_OK)
        program_die(
            join->program, "--join: say where a metadata node is, HOST[:PORT][,HOST[:PORT]]");
}

/* ---- enrolment ------------------------------------------------------------------------------- */

static void remember(struct join *join, const char *name, struct bytes value)
{
    if (!node_files_set(join->conf, name, value))
        program_die(join->program, "--%s: node.conf cannot hold this value", name);
}

static void remember_said(struct join *join)
{
    if (join->conf[0] == 0)
        (void)text_format(join->conf, sizeof(join->conf), NODE_FILES_CONF_HEAD);
    for (size_t i = 0; i < ARRAY_COUNT(remembered); i++) {
        if (program_setting_is_said(&join->settings, remembered[i]))
            remember(join, remembered[i], bytes_from_text(text_of(join, remembered[i])));
    }
    if (text_of(join, "zone") != NULL) { /* also the default: a host's name may change */
        program_zone(join->program, text_of(join, "zone"));
        remember(join, "zone", bytes_from_text(text_of(join, "zone")));
    }
    remember(join, "certificate-renewal", BYTES_LITERAL("true"));
}

static void on_enrolled(struct enrol_client *client)
{
    env_uv_stop(client->env);
}

static void on_signal(void *context, int signal)
{
    if (signal != SIGHUP)
        program_die(((struct join *)context)->program, "stopped while it joins; a start goes on");
}

static void ask(struct join *join, struct env *env)
{
    struct enrol_client *client = &join->client;
    const char *name = text_of(join, "name");

    if (program_setting_is_said(&join->settings, "name"))
        client->name = bytes_from_text(name);
    if (client->name.size_bytes > 0 && !enrol_name_is_good(client->name))
        program_die(join->program, "--name: at most %d letters, digits, '.', '-' and '_'",
            ENROL_NAME_BYTES_MAX);
    client->env = env;
    client->local_flag = program_address_settle(join->program, &join->settings);
    client->holding = node_files_holding(&join->files, join->program->hosts);
    client->deadline_ns =
        env_now_ns(env) + *(uint64_t *)program_setting(&join->settings, "join-wait") * 1000000u;
    client->done = on_enrolled;
    enrol_client_start(client);
    env_uv_on_signal(env, on_signal, join);
    env_uv_run(env);
    if (client->status == STATUS_OK)
        return;
    program_die(join->program, "%s: %s%s",
        client->holding.certificate.size_bytes > 0 ? "its certificate has expired, and it gets none"
                                                   : "it cannot join",
        client->why,
        status_class(client->status) == STATUS_CLASS_FINAL
            ? ""
            : "; --join-wait is over, and a start with the same --data goes on");
}

static void enrol(struct join *join, struct env *env)
{
    const struct enrol_grant *grant = &join->client.grant;
    char path[PROGRAM_PATH_BYTES];
    int lock = -1;

    token_take(join);
    if (has_file(join, "node.id") && !has_file(join, "tls/node.key"))
        program_die(join->program,
            "%s: it has the data of a node and not its key: start that node with its --tls DIR, or "
            "join with an empty directory",
            join->data);
    remember_said(join);
    check_disk(join, env_uv_store_directory(join->files.directory), join->files.directory);
    check_disk(join, env_uv_store_lock(join->files.directory, &lock), join->data);
    check_disk(join, node_files_prepare(&join->files, env->mem), join->files.failed);
    ask(join, env);
    remember(join, "name", grant->name);
    remember(join, join->program->role == TLS_ROLE_META ? "join" : "meta", grant->voters);
    check_disk(join,
        env_uv_store_replace(path_of(join, "node.conf", path), bytes_from_text(join->conf)), path);
    check_disk(join, node_files_store(&join->files, grant), join->files.failed);
    env_uv_store_unlock(lock);
    LOG_EVENT(env, LOG_INFO, "enrolment.done", "name=%.*s directory=%s",
        (int)grant->name.size_bytes, (const char *)grant->name.base, join->data);
}

/* ---- what the directory says ----------------------------------------------------------------- */

static void check_owner(const struct join *join, const struct tls_certificate *own)
{
    char ours[TEXT_UUID_BYTES], theirs[TEXT_UUID_BYTES];
    const char *role = enrol_role_name((uint8_t)own->peer.role);
    struct enrol_token token;

    if (own->peer.role != join->program->role)
        program_die(join->program, "%s: this directory belongs to the role %s", join->data,
            role == NULL ? "of nobody" : role);
    if (!has_token(join) || token_read(join, &token) != NULL ||
        memcmp(token.cluster.bytes, own->peer.cluster_uuid, sizeof(token.cluster.bytes)) == 0)
        return;
    text_hex(own->peer.cluster_uuid, sizeof(token.cluster.bytes), false, ours);
    text_hex(token.cluster.bytes, sizeof(token.cluster.bytes), false, theirs);
    program_die(join->program,
        "%s: this directory belongs to cluster %s, and the token is of %s: join that one with an "
        "empty directory, or leave the token out",
        join->data, ours, theirs);
}

/* Returns only if it has a certificate that will do, or a token to get one. */
static bool needs_enrolment(struct join *join, uint64_t wall_ms)
{
    const char *role = enrol_role_name((uint8_t)join->program->role);
    bool is_meta = join->program->role == TLS_ROLE_META;
    struct tls_certificate own;
    char date[TEXT_TIME_BYTES];

    if (join->conf[0] == 0 && has_file(join, "tls/ca.key"))
        program_die(join->program, "%s: `tidectl cluster init` has not finished here: run it again",
            join->data);
    if (tls_certificate_read(bytes_from_text(join->files.certificate), &own) != STATUS_OK) {
        if (has_token(join))
            return true;
        program_die(join->program,
            "%s: no node has joined here: give --join HOST and --token TOKEN%s, or --tls DIR",
            join->data, is_meta ? ", make a cluster with `tidectl cluster init`" : "");
    }
    check_owner(join, &own);
    /* A voter that has the state issues its own. */
    if (wall_ms < own.ends_ms ||
        (is_meta && (has_file(join, "node.id") || has_file(join, "tls/ca.key"))))
        return false;
    text_time(own.ends_ms, date);
    if (!has_token(join))
        program_die(join->program,
            "%s: its certificate expired on %s. If this host's clock is right, start it with "
            "--token and one from `tidectl token create --role %s`: it keeps its name and its data",
            join->data, date, role);
    return true;
}

static void on_looked(struct env_timer *timer)
{
    env_uv_stop(CONTAINER_OF(timer, struct join, timer)->client.env);
}

/* Containers start all at once, and another one brings the token, or makes the directory. Without
 * a --join-wait that is said, a missing file is taken for a slip. */
static void token_file_wait(struct join *join, struct env *env)
{
    const char *path = text_of(join, "token-file");
    uint64_t until_ms =
        env_now_ms(env) + *(uint64_t *)program_setting(&join->settings, "join-wait");

    if (path[0] == 0 || !program_setting_is_said(&join->settings, "join-wait"))
        return;
    join->client.env = env;
    for (bool is_said = false;
         !env_uv_store_exists(path) && !has_file(join, "node.conf") && env_now_ms(env) < until_ms;
         is_said = true) {
        if (!is_said) {
            LOG_EVENT(env, LOG_INFO, "enrolment.no_token_yet", "file=%s", path);
            env_uv_on_signal(env, on_signal, join);
        }
        env_timer_after_ms(env, &join->timer, TOKEN_FILE_LOOK_MS, on_looked);
        env_uv_run(env);
    }
}

static void join_directory(struct join *join)
{
    struct program *program = join->program;
    const struct env_uv_options options = { .log_level = program_log_level(
                                                program, text_of(join, "log-level")) };
    char path[PROGRAM_PATH_BYTES];
    struct env *env;

    if (!*(bool *)program_setting(&join->settings, "core-dumps"))
        env_uv_process_seal();
    tls_process_init();
    if (env_uv_create(&options, &env) != STATUS_OK)
        program_die(program, PROGRAM_NO_LOOP);
    token_file_wait(join, env);
    enum status status =
        env_uv_store_read(path_of(join, "node.conf", path), join->conf, sizeof(join->conf));
    check_disk(join, status == STATUS_NOT_FOUND ? STATUS_OK : status, path);
    if (!text_format(
            join->files.directory, sizeof(join->files.directory) - 32, "%s/tls", join->data))
        program_die(program, "--data: the path is too long");
    join->files.has_public = program->role != TLS_ROLE_STORAGE;
    check_disk(join, node_files_load(&join->files), join->files.failed);
    if (needs_enrolment(join, env_wall_ms(env))) {
        program_sources_apply(&join->settings, &join->sources, join->conf);
        enrol(join, env);
    }
    node_files_wipe(&join->files);
    env_uv_destroy(env);
    env_uv_process_begin(); /* the loop has given SIGHUP back */
    program_sources_apply(&join->settings, &join->sources, join->conf);
    (void)program_address_settle(program, &join->settings);
    (void)text_format(text_of(join, "tls"), CONFIG_TEXT_BYTES_MAX, "%s", join->files.directory);
    if (join->conf[0] != 0)
        program->data = text_of(join, "data");
}

/* Ports may be left out of --join; a voter reads the setting itself. */
static void join_complete(struct join *join)
{
    struct env_address addresses[META_CLIENT_ADDRESSES_MAX];
    char *list = text_of(join, "join");
    uint32_t count;

    if (address_parse_list(bytes_from_text(list), PROGRAM_META_PORT, addresses,
            META_CLIENT_ADDRESSES_MAX, &count) != STATUS_OK)
        return;
    if (join->program->role != TLS_ROLE_META && !program_setting_is_said(&join->settings, "meta"))
        list = text_of(join, "meta");
    for (size_t i = 0, used = 0; i < count && used + 2 < CONFIG_TEXT_BYTES_MAX; i++) {
        if (i > 0)
            list[used++] = ',';
        address_format(&addresses[i], list + used, CONFIG_TEXT_BYTES_MAX - used);
        used = strlen(list);
    }
}

void program_parse(
    struct program *program, const struct config_table *table, void *config, int argc, char **argv)
{
    struct join join = { .program = program,
        .settings = { program, table, config, { false }, env_uv_process_has_ipv6() } };

    program_sources_read(program, table, argc, argv, &join.sources);
    program_sources_apply(&join.settings, &join.sources, "");
    if (program->role == TLS_ROLE_NONE) /* no node: it joins nothing */
        return;
    (void)text_format(join.data, sizeof(join.data), "%s", text_of(&join, "data"));
    bool has_tls = text_of(&join, "tls")[0] != 0;
    bool is_only = *(bool *)program_setting(&join.settings, "enrol-only");
    if (has_tls && (has_token(&join) || is_only))
        program_die(program, "--tls: a node that enrols keeps its certificates in --data; leave "
                             "out --tls, or --token and --enrol-only");
    if (!has_tls && join.data[0] == 0 && (has_token(&join) || is_only))
        program_die(program, "--data: names no directory to keep the node's keys in; see --help");
    if (!has_tls && join.data[0] != 0)
        join_directory(&join);
    else
        program_address_complete(program, &join.settings);
    join_complete(&join);
    explicit_bzero(text_of(&join, "token"), CONFIG_TEXT_BYTES_MAX);
    program->renews = *(bool *)program_setting(&join.settings, "certificate-renewal");
    program->meta = text_of(&join, "meta");
    if (is_only)
        exit(0);
}
