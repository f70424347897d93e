/* How a program comes to its settings and certificates, before its node opens.
 *
 *   --tls DIR              somebody else has made its certificates: nothing happens here
 *   no DIR/tls/node.pem    it enrols with --join and --token
 *   an expired one         the same, with the old certificate as proof of who it is
 *   damaged files          program_check.c repairs them, or has the node enrol again, or refuses
 *   else                   it has joined: --join and --token are ignored
 *
 * The files are those of node_files.h. A start that was cut off has left keys alone, or files that
 * the next one writes again; with the same keys it gets the same answer. */
#include <stdio.h>
#include <stdlib.h>

#include "base/env_uv/env_uv_host.h"
#include "net/address.h"
#include "net/program/program_join.h"

#define TOKEN_FILE_BYTES   1024
#define TOKEN_FILE_LOOK_MS 200

/* As they are said at the join: what follows from them is worked out at each start. */
static const char *const remembered[] = { "advertise", "listen", "raft", "rpc", "rpc-advertise",
    "http", "https", "public-names" };

/* ---- the token ------------------------------------------------------------------------------- */

/* NULL, or what is wrong with it. */
static const char *token_read(const struct join *join, struct enrol_token *out)
{
    char text[TOKEN_FILE_BYTES];
    const char *token = text_of(join, "token");

    if (token[0] == 0) {
        if (env_uv_store_read(text_of(join, "token-file"), text, sizeof(text)) != STATUS_OK)
            return "--token-file: the file cannot be read, or contains more than a token";
        token = text;
    }
    enum status status = enrol_token_parse(bytes_from_text(token), out);
    if (status == STATUS_CORRUPT)
        return "--token: the token is truncated or mistyped; copy the whole token";
    return status == STATUS_OK
               ? NULL
               : "--token: this is not a token; create one with `tidectl token create`";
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
            "--token: the token is for the role %s; create one with `tidectl token create --role "
            "%s`",
            enrol_role_name(client->token.role), role);
    if (where[0] == 0 && program_setting_is_said(&join->settings, "meta"))
        where = text_of(join, "meta");
    if (address_parse_list(bytes_from_text(where), PROGRAM_META_PORT, client->addresses,
            META_CLIENT_ADDRESSES_MAX, &client->address_count) != STATUS_OK)
        program_die(join->program,
            "--join: specify the address of a metadata node, as HOST[:PORT][,HOST[:PORT]]");
}

/* ---- enrolment ------------------------------------------------------------------------------- */

static void remember(struct join *join, const char *name, struct bytes value)
{
    if (!node_files_set(join->conf, name, value))
        program_die(join->program, "--%s: this value cannot be saved in node.conf", name);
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
        program_die(((struct join *)context)->program,
            "stopped while joining; start the node again to continue");
}

static void ask(struct join *join, struct env *env)
{
    struct enrol_client *client = &join->client;
    const char *name = text_of(join, "name");

    if (program_setting_is_said(&join->settings, "name"))
        client->name = bytes_from_text(name);
    if (client->name.size_bytes > 0 && !enrol_name_is_good(client->name))
        program_die(join->program,
            "--name: a name can have at most %d letters, digits, '.', '-' and '_'",
            ENROL_NAME_BYTES_MAX);
    client->env = env;
    client->local_flag = program_address_settle(join->program, &join->settings);
    client->holding = node_files_holding(&join->files, join->program->hosts);
    if (!tls_certificate_fits(client->holding.certificate, client->holding.key, client->holding.ca))
        client->holding.certificate = BYTES_NONE; /* it proves nothing: the key gives the id */
    client->deadline_ns =
        env_now_ns(env) + *(uint64_t *)program_setting(&join->settings, "join-wait") * 1000000u;
    client->done = on_enrolled;
    enrol_client_start(client);
    env_uv_on_signal(env, on_signal, join);
    env_uv_run(env);
    if (client->status == STATUS_OK)
        return;
    program_die(join->program, "%s%s: %s%s", join->damage,
        join->damage[0] != 0 ? ", and the node gets no new certificate" : "the node cannot join",
        client->why,
        status_class(client->status) == STATUS_CLASS_FINAL
            ? ""
            : "; --join-wait has expired. Start the node with the same --data to continue");
}

static void enrol(struct join *join, struct env *env)
{
    const struct enrol_grant *grant = &join->client.grant;
    char path[PROGRAM_PATH_BYTES];
    int lock = -1;

    token_take(join);
    remember_said(join);
    program_check_disk(join, env_uv_store_directory(join->files.directory), join->files.directory);
    enum status status = env_uv_store_lock(join->files.directory, &lock);
    if (status == STATUS_IN_USE)
        program_die(join->program,
            "%s: another process is joining with this directory. Stop it, or use another directory",
            join->data);
    program_check_disk(join, status, join->files.directory);
    program_check_disk(join, node_files_prepare(&join->files, env->mem), join->files.failed);
    ask(join, env);
    remember(join, "name", grant->name);
    remember(join, join->program->role == TLS_ROLE_META ? "join" : "meta", grant->voters);
    program_check_sign_conf(join, grant->certificate);
    program_check_disk(join,
        env_uv_store_replace(path_of(join, "node.conf", path), bytes_from_text(join->conf)), path);
    program_check_disk(join, node_files_store(&join->files, grant), join->files.failed);
    program_check_disk(join, node_files_load(&join->files), join->files.failed);
    env_uv_store_unlock(lock);
    LOG_EVENT(env, LOG_INFO, "enrolment.done", "name=%.*s directory=%s",
        (int)grant->name.size_bytes, (const char *)grant->name.base, join->data);
}

/* ---- what the directory says ----------------------------------------------------------------- */

/* Damage in node.id is for the role to deal with, when it opens its data. */
static void identity_load(struct join *join, struct env *env)
{
    char path[PROGRAM_PATH_BYTES], *bytes = NULL;
    size_t size_bytes = 0;

    if (env_uv_load_file(env, path_of(join, "node.id", path), NODE_IDENTITY_BYTES, &bytes,
            &size_bytes) == STATUS_OK)
        (void)!node_identity_decode(bytes_make(bytes, size_bytes), &join->identity);
    mem_free(env->mem, bytes);
}

/* `file` says that the directory belongs to this role and cluster. */
static void check_owner(
    const struct join *join, const char *file, uint8_t role, const uint8_t *cluster)
{
    char ours[TEXT_UUID_BYTES], theirs[TEXT_UUID_BYTES];
    const char *name = enrol_role_name(role);
    struct enrol_token token;

    if (role != (uint8_t)join->program->role)
        program_die(join->program,
            "%s/%s: this directory belongs to the role %s. Check --data: each node needs a "
            "directory of its own",
            join->data, file, name == NULL ? "(none)" : name);
    if (!has_token(join) || token_read(join, &token) != NULL ||
        memcmp(token.cluster.bytes, cluster, sizeof(token.cluster.bytes)) == 0)
        return;
    text_hex(cluster, sizeof(token.cluster.bytes), false, ours);
    text_hex(token.cluster.bytes, sizeof(token.cluster.bytes), false, theirs);
    program_die(join->program,
        "%s/%s: this directory belongs to cluster %s, but the token is for cluster %s. To join "
        "that cluster, use an empty directory. Otherwise remove the token",
        join->data, file, ours, theirs);
}

/* This comes before node.conf is parsed, because another role's settings would look like damage. */
static enum tls_flaw check_files(const struct join *join)
{
    struct bytes certificate = bytes_from_text(join->files.certificate);
    struct tls_certificate own;
    enum tls_flaw flaw = tls_certificate_flaw(
        certificate, bytes_from_text(join->files.key), bytes_from_text(join->files.ca));

    if (flaw == TLS_FLAW_NONE && tls_certificate_read(certificate, &own) == STATUS_OK)
        check_owner(join, "tls/node.pem", (uint8_t)own.peer.role, own.peer.cluster_uuid);
    else if (join->identity.role != 0)
        check_owner(join, "node.id", join->identity.role, join->identity.cluster.bytes);
    return flaw;
}

/* The directory has neither node.conf nor node.pem. Returns only if the node can join. */
static void check_newcomer(const struct join *join, enum tls_flaw flaw)
{
    if (has_file(join, "node.id"))
        program_die(join->program,
            "%s: the directory has the data of a node, but no tls/node.pem and no node.conf. Start "
            "that node with its --tls DIR, put those files back, or join with an empty directory",
            join->data);
    if (!has_token(join))
        program_die(join->program,
            "%s: no node has joined here: give --join HOST and --token TOKEN%s, or --tls DIR. If "
            "a node ran here before, check that its disk is mounted",
            join->data,
            join->program->role == TLS_ROLE_META ? ", create a cluster with `tidectl cluster init`"
                                                 : "");
    if (flaw == TLS_FLAW_KEY && has_file(join, "tls/node.key"))
        program_die(join->program,
            "%s/tls/node.key is damaged. The node has not joined yet: delete the file", join->data);
}

/* Returns only if it has certificates that will do, or a token to get them. */
static bool needs_enrolment(struct join *join, struct env *env, enum tls_flaw flaw)
{
    const struct node_files *files = &join->files;
    const char *role = enrol_role_name((uint8_t)join->program->role);
    bool is_meta = join->program->role == TLS_ROLE_META;
    struct tls_certificate own = { .ends_ms = 0 };
    char date[TEXT_TIME_BYTES];

    if (join->conf[0] == 0 && has_file(join, "tls/ca.key"))
        program_die(join->program, "%s: `tidectl cluster init` has not finished here: run it again",
            join->data);
    if (join->conf[0] == 0 && !has_file(join, "tls/node.pem")) {
        check_newcomer(join, flaw);
        return true;
    }
    if (flaw != TLS_FLAW_NONE && program_check_node(join, env, flaw))
        return true;
    (void)!tls_certificate_read(bytes_from_text(files->certificate), &own);
    if (files->has_public && program_check_public(join, env))
        return true;
    /* A voter that has the state issues its own. */
    if (env_wall_ms(env) < own.ends_ms ||
        (is_meta && (has_file(join, "node.id") || has_file(join, "tls/ca.key"))))
        return false;
    text_time(own.ends_ms, date);
    (void)text_format(join->damage, sizeof(join->damage),
        "%s/node.pem: its certificate expired on %s", files->directory, date);
    if (!has_token(join))
        program_die(join->program,
            "%s. If this host's clock is right, start the node with a new --token from `tidectl "
            "token create --role %s`: it keeps its name and its data",
            join->damage, role);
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
    program_check_disk(join, status == STATUS_NOT_FOUND ? STATUS_OK : status, path);
    if (!text_format(
            join->files.directory, sizeof(join->files.directory) - 32, "%s/tls", join->data))
        program_die(program, "--data: the path is too long. Use a shorter one");
    join->files.has_public = program->role != TLS_ROLE_STORAGE;
    program_check_disk(join, node_files_load(&join->files), join->files.failed);
    identity_load(join, env);
    enum tls_flaw flaw = check_files(join);
    program_sources_apply(&join->settings, &join->sources, join->conf);
    if (needs_enrolment(join, env, flaw))
        enrol(join, env);
    env_uv_destroy(env);
    env_uv_process_begin(); /* the loop has given SIGHUP back */
    program_sources_apply(&join->settings, &join->sources, join->conf);
    program_check_conf(join);
    node_files_wipe(&join->files);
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
        .settings = { program, table, config, { false }, env_uv_process_has_ipv6(), join.data } };

    program_sources_read(program, table, argc, argv, &join.sources);
    program->memory_bytes = env_uv_host_memory_limit("");
    program_processes_attach(&join);
    program_sources_apply(&join.settings, &join.sources, "");
    if (program->role == TLS_ROLE_NONE) /* no node: it joins nothing */
        return;
    (void)text_format(join.data, sizeof(join.data), "%s", text_of(&join, "data"));
    bool has_tls = text_of(&join, "tls")[0] != 0;
    bool is_only = *(bool *)program_setting(&join.settings, "enrol-only");
    if (has_tls && (has_token(&join) || is_only))
        program_die(program, "--tls: a node that joins with a token keeps its certificates in "
                             "--data. Remove either --tls, or --token and --enrol-only");
    if (!has_tls && join.data[0] == 0 && (has_token(&join) || is_only))
        program_die(program, "--data: specify a directory for the node's keys; see --help");
    uint32_t process_count = program_processes_count(&join);
    if (!has_tls && join.data[0] != 0)
        join_directory(&join);
    else
        program_address_complete(program, &join.settings);
    join_complete(&join);
    program_processes_run(&join, process_count);
    explicit_bzero(text_of(&join, "token"), CONFIG_TEXT_BYTES_MAX);
    program->renews = *(bool *)program_setting(&join.settings, "certificate-renewal");
    program->meta = text_of(&join, "meta");
    if (is_only)
        exit(0);
}
