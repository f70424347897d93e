/* See seal_keeper.h. It looks at the state and does one thing at a time: reads or writes the file,
 * asks the other voters, or proposes a command. Then it looks again. */
#include "meta/security/seal_keeper.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/security/seal_disk.h"
#include "meta/state/fsm_seal.h"
#include "meta/state/fsm_user.h"
#include "meta/state/store/store_instance.h"

#define SOON_MS       20u
#define IDLE_MS       500u
#define ASK_NS        1000000000ull
#define PATIENCE      16u /* attempts in vain, until it is logged and tried more slowly */
#define ARENA_BYTES   (64u << 10)
#define BATCH_RESERVE (16 + META_SEALED_BYTES_MAX)

struct ask {
    struct rpc_call call;
    struct seal_keeper *keeper;
};

struct seal_keeper {
    struct seal_keeper_options options;
    struct env *env;
    struct seal_disk disk;
    struct env_timer timer;

    /* the leader's command */
    struct propose_command op;
    uint8_t payload[META_PAYLOAD_BYTES_MAX];
    uint64_t next_user; /* users below this id are sealed */

    uint8_t permits[META_PAYLOAD_BYTES_MAX]; /* of a USERS_MOVE, until it is encoded */

    /* a round of asking */
    uint64_t wanted;
    struct ask asks[RAFT_VOTERS_MAX];
    struct seal_key given;
    uint32_t voter_count, asking_count, holder_count;

    struct seal_file file; /* what is durable */
    struct arena arena;    /* not the store's: callers may hold a row of that */
    uint32_t vain_count;   /* attempts in a row that led to nothing */
    uint32_t damaged_count;
    bool is_read, is_busy, is_awaited;
};

static void on_look(struct env_timer *timer);

static struct fsm_seal state_of(struct seal_keeper *keeper)
{
    struct arena *arena = &keeper->arena;
    struct fsm_seal seal;

    arena_reset(arena);
    /* A state that cannot be read stops the node where commands are applied. */
    return fsm_seal_read(keeper->options.store, arena, &seal) == STATUS_OK ? seal
                                                                           : (struct fsm_seal){ 0 };
}

/* Only then is the state known to be the newest. */
static bool leads(const struct seal_keeper *keeper)
{
    return keeper->options.reconcile->is_leading || keeper->is_awaited;
}

static void look_after(struct seal_keeper *keeper, uint64_t ms)
{
    keeper->is_busy = false;
    if (lifecycle_is(keeper->options.life, NODE_CLOSING))
        lifecycle_on_idle(keeper->options.life);
    else
        env_timer_after_ms(keeper->env, &keeper->timer, ms, on_look);
}

static void go_on(struct seal_keeper *keeper)
{
    keeper->vain_count = 0;
    look_after(keeper, 0);
}

static void try_again(struct seal_keeper *keeper)
{
    look_after(keeper, ++keeper->vain_count < PATIENCE ? SOON_MS : IDLE_MS);
}

/* A line for each doubling. */
static bool is_time_to_log(const struct seal_keeper *keeper)
{
    return keeper->vain_count >= PATIENCE && (keeper->vain_count & (keeper->vain_count - 1)) == 0;
}

/* ---- the file -------------------------------------------------------------------------------- */

static void on_disk(struct seal_disk *disk, enum status status)
{
    struct seal_keeper *keeper = CONTAINER_OF(disk, struct seal_keeper, disk);
    bool was_read = keeper->is_read;

    if (status == STATUS_OK)
        keeper->file = disk->file;
    keeper->is_read = true;
    if (status == STATUS_OK && was_read)
        LOG_EVENT(keeper->env, LOG_INFO, "secrets.key_stored", "file=%s fingerprint=%016llx",
            disk->path,
            (unsigned long long)seal_key_fingerprint(&disk->file.keys[disk->file.count - 1]));
    if (status == STATUS_OK || (status == STATUS_NOT_FOUND && !was_read)) {
        go_on(keeper);
        return;
    }
    if (was_read && is_time_to_log(keeper))
        LOG_EVENT(keeper->env, LOG_ERROR, "secrets.key_not_stored", "file=%s reason=\"%s\"",
            disk->path, status_text(status));
    if (was_read) {
        try_again(keeper);
        return;
    }
    /* Closing, which the failure may begin at once, must find us idle. */
    bool is_closing = lifecycle_is(keeper->options.life, NODE_CLOSING);
    look_after(keeper, IDLE_MS);
    if (!is_closing)
        lifecycle_fail(keeper->options.life, status,
            "%s: the key file %s: %s. Put a copy of it there, or move it away so that this node "
            "fetches the key from the other voters",
            keeper->options.config->data, disk->path,
            status == STATUS_CORRUPT ? "it holds no keys" : status_text(status));
}

static void key_add(struct seal_keeper *keeper, const struct seal_key *key)
{
    struct seal_file *file = &keeper->disk.file;

    keeper->is_busy = true;
    *file = keeper->file;
    if (file->count == SEAL_FILE_KEYS_MAX) {
        on_disk(&keeper->disk, STATUS_TOO_LARGE);
        return;
    }
    file->keys[file->count++] = *key;
    seal_disk_write(&keeper->disk);
}

/* ---- the leader's commands ------------------------------------------------------------------- */

static void on_command(struct propose_command *op)
{
    struct seal_keeper *keeper = CONTAINER_OF(op, struct seal_keeper, op);

    if (op->status != STATUS_OK) {
        keeper->next_user = 0;
        try_again(keeper);
        return;
    }
    if (op->command.type == META_SEAL_STEP && keeper->payload[0] == FSM_SEAL_COMPLETE)
        LOG_EVENT(keeper->env, LOG_INFO, "secrets.sealed", "fingerprint=%016llx index=%llu",
            (unsigned long long)state_of(keeper).fingerprint, (unsigned long long)op->index);
    go_on(keeper);
}

static void submit(struct seal_keeper *keeper, enum meta_command_type type, struct bytes payload)
{
    keeper->is_busy = true;
    keeper->op = (struct propose_command){ .command = { .type = type, .payload = payload },
        .done = on_command };
    propose_submit(keeper->options.propose, NULL, &keeper->op);
}

static void submit_step(struct seal_keeper *keeper, enum fsm_seal_phase phase, uint64_t fingerprint)
{
    struct writer out = writer_make(keeper->payload, sizeof(keeper->payload));

    keeper->next_user = 0;
    writer_u8(&out, (uint8_t)phase);
    writer_u64_le(&out, fingerprint);
    writer_u64_le(&out, state_of(keeper).fingerprint);
    submit(keeper, META_SEAL_STEP, writer_slice(&out));
}

static void announce(struct seal_keeper *keeper)
{
    struct seal_key key;

    if (keeper->file.count > 0) {
        submit_step(keeper, FSM_SEAL_ANNOUNCED, seal_key_fingerprint(&keeper->file.keys[0]));
        return;
    }
    seal_key_draw(keeper->env, &key);
    key_add(keeper, &key);
    explicit_bzero(&key, sizeof(key));
}

struct batch {
    struct seal_keeper *keeper;
    const struct seal_key *key;
    uint64_t fingerprint;
    struct writer out;
};

/* What was sealed under a key that is lost is replaced by secrets that nobody knows. */
static bool batch_visit(void *context, const struct meta_row *found, UNUSED struct bytes encoded)
{
    struct batch *batch = (struct batch *)context;
    struct env *env = batch->keeper->env;
    struct meta_row row = *found;
    struct seal_row_scratch open, sealed;
    char secret[COMMAND_KEY_BYTES_MAX];

    if (!fsm_seal_is_due(&row, batch->fingerprint))
        return true;
    if (seal_row_unwrap(&batch->keeper->file, &row, &open) != STATUS_OK ||
        !meta_row_has_secrets(&row))
        command_draw_secrets(env, &row, secret);
    seal_row_wrap(env, batch->key, &row, &sealed);
    explicit_bzero(&open, sizeof(open));
    writer_u8(&batch->out, (uint8_t)row.table);
    writer_u64_le(
        &batch->out, row.table == META_TABLE_USER ? row.user.id.value : row.instance.id.value);
    writer_blob(&batch->out, meta_row_sealed(&row));
    return batch->out.used_bytes + BATCH_RESERVE <= batch->out.size_bytes;
}

/* The state machine refuses the last step if a row was missed; then all are looked at again. */
static void seal_older(struct seal_keeper *keeper, const struct seal_key *key)
{
    struct batch batch = { keeper, key, seal_key_fingerprint(key),
        writer_make(keeper->payload, sizeof(keeper->payload)) };
    struct store *store = keeper->options.store;
    enum status status = STATUS_OK;
    uint64_t a = 0, b = 0;
    bool is_done;

    if (keeper->next_user == 0)
        status = store_each(store, META_TABLE_INSTANCE, &a, &b, batch_visit, &batch, &is_done);
    b = 0;
    if (status == STATUS_OK && batch.out.used_bytes == 0) {
        a = keeper->next_user;
        status = store_each(store, META_TABLE_USER, &a, &b, batch_visit, &batch, &is_done);
        keeper->next_user = a;
    }
    if (status != STATUS_OK)
        try_again(keeper);
    else if (batch.out.used_bytes > 0)
        submit(keeper, META_SEAL_ROWS, writer_slice(&batch.out));
    else
        submit_step(keeper, FSM_SEAL_COMPLETE, batch.fingerprint);
}

/* ---- asking the other voters ----------------------------------------------------------------- */

static bool is_given_up(const struct seal_keeper *keeper)
{
    char text[20];

    (void)text_format(text, sizeof(text), "%016llx", (unsigned long long)keeper->wanted);
    return strcmp(keeper->options.config->seal_key_lost, text) == 0;
}

static void on_nobody_has_it(struct seal_keeper *keeper, struct fsm_seal seal)
{
    unsigned long long fingerprint = seal.fingerprint;
    const char *path = keeper->disk.path;

    if (leads(keeper) && (seal.phase == FSM_SEAL_ANNOUNCED || is_given_up(keeper))) {
        if (seal.phase != FSM_SEAL_ANNOUNCED &&
            keeper->file.count > 0) /* else it draws one first */
            LOG_EVENT(
                keeper->env, LOG_WARN, "secrets.key_given_up", "fingerprint=%016llx", fingerprint);
        announce(keeper);
    } else if (keeper->is_awaited) {
        look_after(keeper, IDLE_MS);
        lifecycle_fail(keeper->options.life, STATUS_CONFLICT,
            "%s %s: the cluster's secrets are sealed under the key %016llx. Put its file back. If "
            "the key is permanently lost, start once with --seal-key-lost %016llx: messages stay, "
            "and "
            "every "
            "user needs `tidectl user rotate`",
            path, keeper->file.count == 0 ? "is missing" : "has another key", fingerprint,
            fingerprint);
    } else {
        if (seal.phase != FSM_SEAL_ANNOUNCED && is_time_to_log(keeper))
            LOG_EVENT(keeper->env, LOG_WARN, "secrets.key_missing", "file=%s fingerprint=%016llx",
                path, fingerprint);
        try_again(keeper);
    }
}

static void round_end(struct seal_keeper *keeper)
{
    struct fsm_seal seal = state_of(keeper);
    bool has_key = seal_file_find(&keeper->file, keeper->wanted) != NULL;
    bool is_majority = 2 * (keeper->holder_count + 1) > keeper->voter_count ||
                       BUG(keeper->env, sealed_without_majority);

    if (lifecycle_is(keeper->options.life, NODE_CLOSING) || seal.fingerprint != keeper->wanted)
        go_on(keeper);
    else if (!has_key && keeper->holder_count > 0)
        key_add(keeper, &keeper->given);
    else if (!has_key)
        on_nobody_has_it(keeper, seal);
    else if (is_majority && leads(keeper))
        submit_step(keeper, FSM_SEAL_IN_FORCE, keeper->wanted);
    else
        try_again(keeper);
}

static void on_answer(struct rpc_call *call)
{
    struct seal_keeper *keeper = CONTAINER_OF(call, struct ask, call)->keeper;
    struct seal_key key;

    if (call->status == STATUS_OK && call->answer.size_bytes == sizeof(key.bytes)) {
        memcpy(key.bytes, call->answer.base, sizeof(key.bytes));
        if (seal_key_fingerprint(&key) == keeper->wanted) {
            keeper->given = key;
            keeper->holder_count++;
        }
        explicit_bzero(&key, sizeof(key));
    }
    if (--keeper->asking_count == 0)
        round_end(keeper);
}

static void round_begin(struct seal_keeper *keeper, uint64_t fingerprint)
{
    struct rpc_client *clients[RAFT_VOTERS_MAX];
    uint32_t other_count = raft_node_others(keeper->options.raft, clients);

    keeper->is_busy = true;
    keeper->wanted = fingerprint;
    keeper->voter_count = other_count + 1;
    keeper->holder_count = 0;
    for (uint32_t i = 0; i < other_count; i++) {
        if (clients[i] == NULL || !rpc_client_is_up(clients[i]))
            continue;
        keeper->asks[i] = (struct ask){ .keeper = keeper,
            .call = { .method = META_SEAL_KEY,
                .payload = bytes_make(&keeper->wanted, sizeof(keeper->wanted)),
                .deadline_ns = env_now_ns(keeper->env) + ASK_NS,
                .done = on_answer } };
        keeper->asking_count++;
        rpc_client_call(clients[i], &keeper->asks[i].call);
    }
    if (keeper->asking_count == 0)
        round_end(keeper);
}

void seal_keeper_on_request(struct rpc_request *request, void *context)
{
    const struct seal_keeper *keeper = (const struct seal_keeper *)context;
    struct reader in = { request->payload };
    uint64_t fingerprint;

    if (reader_u64_le(&in, &fingerprint) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    const struct seal_key *key = seal_file_find(&keeper->file, fingerprint);
    rpc_request_answer(request, key == NULL ? STATUS_NOT_FOUND : STATUS_OK,
        key == NULL ? BYTES_NONE : bytes_make(key->bytes, sizeof(key->bytes)));
}

/* ---- looking --------------------------------------------------------------------------------- */

static void on_look(struct env_timer *timer)
{
    struct seal_keeper *keeper = CONTAINER_OF(timer, struct seal_keeper, timer);

    if (lifecycle_is(keeper->options.life, NODE_FAILED) ||
        lifecycle_is(keeper->options.life, NODE_CLOSING))
        return;
    struct fsm_seal seal = state_of(keeper);
    const struct seal_key *key = seal_file_find(&keeper->file, seal.fingerprint);
    bool has_format = store_format(keeper->options.store) >= FSM_SEAL_FORMAT;
    bool is_done = !has_format || (key != NULL && seal.phase == FSM_SEAL_COMPLETE);
    bool lacks_key = seal.phase != FSM_SEAL_NONE && key == NULL;
    bool is_up = lifecycle_is(keeper->options.life, NODE_SERVING) || keeper->is_awaited;

    if (keeper->is_awaited && (is_done || keeper->vain_count > PATIENCE)) {
        keeper->is_awaited = false; /* a disk that takes no key keeps no data path down */
        look_after(keeper, IDLE_MS);
        keeper->options.on_awaited(keeper->options.context);
    } else if (is_up && is_done) {
        look_after(keeper, IDLE_MS);
    } else if (!is_up ||
               (!lacks_key && (!leads(keeper) || keeper->options.reconcile->is_disk_full))) {
        look_after(keeper, SOON_MS);
    } else if (seal.phase == FSM_SEAL_NONE) {
        announce(keeper);
    } else if (lacks_key || seal.phase == FSM_SEAL_ANNOUNCED) {
        round_begin(keeper, seal.fingerprint);
    } else {
        seal_older(keeper, key);
    }
}

struct seal_keeper *seal_keeper_create(const struct seal_keeper_options *options)
{
    struct seal_keeper *keeper =
        (struct seal_keeper *)mem_alloc(options->env->mem, sizeof(*keeper));
    struct seal_disk *disk = &keeper->disk;

    keeper->options = *options;
    keeper->env = disk->env = options->env;
    keeper->is_busy = true;
    arena_init(&keeper->arena, options->env->mem, ARENA_BYTES);
    disk->done = on_disk;
    if (options->config->seal_key[0] != 0)
        (void)text_format(disk->path, sizeof(disk->path), "%s", options->config->seal_key);
    else
        (void)text_format(
            disk->path, sizeof(disk->path), "%s/" SEAL_FILE_NAME, options->config->data);
    seal_disk_read(disk);
    return keeper;
}

void seal_keeper_await(struct seal_keeper *keeper)
{
    keeper->is_awaited = true;
    if (!keeper->is_busy)
        go_on(keeper);
}

bool seal_keeper_is_busy(const struct seal_keeper *keeper)
{
    return keeper != NULL && keeper->is_busy;
}

void seal_keeper_destroy(struct seal_keeper *keeper)
{
    struct mem *mem = keeper->env->mem;

    ASSERT(!keeper->is_busy);
    env_timer_stop(keeper->env, &keeper->timer);
    arena_deinit(&keeper->arena);
    explicit_bzero(keeper, sizeof(*keeper));
    mem_free(mem, keeper);
}

/* ---- using the key --------------------------------------------------------------------------- */

const struct seal_key *seal_keeper_key(struct seal_keeper *keeper)
{
    struct fsm_seal seal = state_of(keeper);

    return seal.phase < FSM_SEAL_IN_FORCE ? NULL : seal_file_find(&keeper->file, seal.fingerprint);
}

bool seal_keeper_is_missing(struct seal_keeper *keeper)
{
    return state_of(keeper).phase >= FSM_SEAL_IN_FORCE && seal_keeper_key(keeper) == NULL;
}

enum status seal_keeper_open(
    struct seal_keeper *keeper, struct meta_row *row, struct seal_row_scratch *scratch)
{
    enum status status = seal_row_unwrap(&keeper->file, row, scratch);
    bool is_user = row->table == META_TABLE_USER;

    if (status == STATUS_OK)
        return STATUS_OK;
    if (status == STATUS_DENIED && !row->deleted)
        return STATUS_UNAVAILABLE;
    meta_row_hide_secrets(row);
    if (is_user)
        row->user.enabled = false;
    keeper->damaged_count += !row->deleted;
    if (!row->deleted && (keeper->damaged_count & (keeper->damaged_count - 1)) == 0)
        LOG_EVENT(keeper->env, LOG_ERROR, "secrets.damaged", "table=%s id=%llu",
            meta_row_table_name(row->table),
            (unsigned long long)(is_user ? row->user.id.value : row->instance.id.value));
    return STATUS_OK;
}

#define POINT_KEY_PURPOSE BYTES_LITERAL("points")

enum status seal_keeper_point_key(struct seal_keeper *keeper, struct seal_salted *out)
{
    struct writer open = writer_make(out, sizeof(*out));
    struct store *store = keeper->options.store;
    struct bytes sealed;

    TRY(store_item_get(store, store_scratch(store), STORE_KIND_POINT_KEY, 0, &sealed));
    const struct seal_key *key = seal_file_find(&keeper->file, seal_fingerprint(sealed));
    return key == NULL ? STATUS_UNAVAILABLE : seal_unwrap(key, POINT_KEY_PURPOSE, sealed, &open);
}

struct permits {
    const struct seal_key *key;
    uint64_t target;
    struct writer out;
};

static bool permit_visit(void *context, const struct meta_row *row)
{
    struct permits *permits = (struct permits *)context;
    uint64_t origin = seal_origin(row->user.sealed, row->user.instance.value);

    if (seal_permit_find(writer_slice(&permits->out), origin).size_bytes == 0)
        seal_permit_make(permits->key, origin, permits->target, &permits->out);
    return !permits->out.failed;
}

/* Gives a USERS_MOVE one permit for each instance in which its users got their secrets. */
static MUST_USE enum status add_permits(struct seal_keeper *keeper, const struct seal_key *key,
    struct meta_command *command, const char **why)
{
    struct permits permits = { key, command->row.instance.id.value,
        writer_make(keeper->permits, sizeof(keeper->permits)) };

    *why = "the users cannot be read";
    TRY(store_instance_all(keeper->options.store, META_TABLE_USER,
        (struct instance_id){ command->position }, permit_visit, &permits));
    *why = "the users got their secrets in too many different instances: rotate some secrets first";
    if (permits.out.failed)
        return STATUS_TOO_LARGE;
    command->payload = writer_slice(&permits.out);
    meta_row_hide_secrets(&command->row);
    *why = NULL;
    return STATUS_OK;
}

/* Seals the new secret of a rotation together with the one that it replaces. If the two are equal,
 * the command is a retry, and must not end the secret that the first attempt has kept. */
static MUST_USE enum status wrap_with_old(struct seal_keeper *keeper, const struct seal_key *key,
    struct meta_row *row, struct seal_row_scratch *scratch, const char **why)
{
    struct store *store = keeper->options.store;
    struct meta_user *user = &row->user;
    struct seal_row_scratch open;
    struct meta_row stored;
    enum status status =
        store_find(store, store_scratch(store), META_TABLE_USER, 0, user->access_key, &stored);

    user->old_secret_key = BYTES_NONE;
    /* The state machine refuses a missing user, and a secret that is too short. */
    if (status == STATUS_OK && stored.user.instance.value == user->instance.value &&
        !fsm_user_is_too_short(user) &&
        seal_row_unwrap(&keeper->file, &stored, &open) == STATUS_OK) {
        bool is_retry = bytes_equal(stored.user.secret_key, user->secret_key);

        if (!is_retry || stored.user.old_until_ms > store_time_ms(store))
            user->old_secret_key = is_retry ? stored.user.old_secret_key : stored.user.secret_key;
        user->id = stored.user.id;
        user->rotated_ms = stored.user.rotated_ms;
    }
    bool has_space = user->old_secret_key.size_bytes == 0 || seal_row_has_space(user);
    seal_row_wrap(keeper->env, key, row, scratch);
    explicit_bzero(&open, sizeof(open));
    *why = has_space ? NULL : "the old and the new secret key together have over 254 characters";
    return has_space ? STATUS_OK : STATUS_INVALID;
}

enum status seal_keeper_prepare(
    void *context, struct meta_command *command, struct seal_row_scratch *scratch, const char **why)
{
    struct seal_keeper *keeper = (struct seal_keeper *)context;
    struct meta_row *row = &command->row;
    bool has_point_key = command->type == META_BUCKET_SET && command->payload.size_bytes > 0;

    if (has_point_key && command->payload.size_bytes != sizeof(struct seal_salted)) {
        *why = "the key of the restore points is invalid";
        return STATUS_INVALID;
    }
    if (!meta_row_has_secrets(row) && command->type != META_USERS_MOVE && !has_point_key) {
        meta_row_hide_secrets(row); /* sealed bytes are no caller's to bring */
        return STATUS_OK;
    }
    if (!leads(keeper)) /* our format may be an old one */
        return STATUS_NOT_LEADER;
    if (store_format(keeper->options.store) < FSM_SEAL_FORMAT)
        return STATUS_OK;
    const struct seal_key *key = seal_keeper_key(keeper);
    if (key != NULL && command->type == META_USERS_MOVE)
        return add_permits(keeper, key, command, why);
    if (key != NULL && command->type == META_USER_ROTATE && command->position != 0)
        return wrap_with_old(keeper, key, row, scratch, why);
    if (key != NULL && has_point_key) {
        struct writer out = writer_make(scratch->bytes, sizeof(scratch->bytes));

        seal_wrap(keeper->env, key, POINT_KEY_PURPOSE, command->payload, &out);
        command->payload = writer_slice(&out);
    } else if (key != NULL) {
        seal_row_wrap(keeper->env, key, row, scratch);
    }
    if (key != NULL || BUG(keeper->env, plain_until_key))
        return STATUS_OK;
    *why =
        seal_keeper_is_missing(keeper)
            ? "the metadata leader lacks the key that encrypts secrets: see secrets.key_missing in "
              "its log"
            : "a majority of voters has not stored the key that encrypts secrets yet";
    return STATUS_AGAIN;
}

void seal_keeper_answer(
    struct seal_keeper *keeper, struct rpc_request *rpc, enum status status, struct bytes answer)
{
    struct meta_answer head;
    struct meta_row row;
    struct seal_row_scratch scratch;
    uint8_t bytes[META_TEXT_BYTES_MAX + 32 + META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (meta_answer_decode(answer, &head) != STATUS_OK || head.row_count != 1 ||
        meta_row_decode(&head.rows, &row) != STATUS_OK || meta_row_sealed(&row).size_bytes == 0) {
        rpc_request_answer(rpc, status, answer);
        return;
    }
    if (row.table != META_TABLE_USER || seal_keeper_open(keeper, &row, &scratch) != STATUS_OK)
        meta_row_hide_secrets(&row);
    meta_answer_encode_begin(&out, head.index, head.text, 1);
    meta_row_encode(&out, &row);
    ASSERT(!out.failed);
    rpc_request_answer(rpc, status, writer_slice(&out));
    explicit_bzero(&scratch, sizeof(scratch));
    explicit_bzero(bytes, out.used_bytes);
}
