/* See sim_admin.h. */
#include "cluster-tests/sim/scenarios/messages/sim_admin.h"

#include <stdarg.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/tests/classic_client.h"
#include "meta/state/audit.h"
#include "net/conn.h"

#define MS        UINT64_C(1000000)
#define PAUSE_MS  40u
#define CALL_MS   6000u
#define NAMES_MAX 256u /* even numbers are topics, odd ones groups */
#define ACTORS    3u

enum wish { NOT_ASKED, REFUSED, UNCERTAIN, MADE };

static const struct {
    const char *key, *instance, *foreign;
    uint32_t tenant;
    bool is_admin;
    const char *attributes, *queues, *orderly;
    uint32_t step; /* between its names: it leaves some to the other instance */
} casts[ACTORS] = {
    { "eastAdmin", "east", "west", 0, true, "+message.type=FIFO", "3", "true", 1 },
    { "westAdmin", "west", "east", 1, true, "+message.type=DELAY", "5", "false", 3 },
    { "eastUser", "east", "west", 0, false, "", "1", "false", 1 },
};

struct actor {
    struct env_req connect;
    struct env_timer timer;
    struct sim_admin *admin;
    struct env *env;
    struct env_stream *stream;
    struct conn *conn;
    size_t got_bytes;
    uint32_t cast;
    int code;
    uint32_t number, next; /* of the name that it asks about, and that it makes next */
    struct env_address address;
    bool is_busy;
    uint8_t wishes[NAMES_MAX];
    uint8_t got[4096];
};

struct sim_admin {
    struct sim_operator *op;
    struct prng prng;
    struct instance_id instances[2];
    struct actor actors[ACTORS];
    bool is_stopped;
    uint32_t made_count, found_count;
    char why[META_TEXT_BYTES_MAX];
};

PRINTF_LIKE(2, 3)
static void object(struct sim_admin *admin, const char *format, ...)
{
    va_list arguments;

    if (admin->why[0] != 0)
        return;
    va_start(arguments, format);
    (void)vsnprintf(admin->why, sizeof(admin->why), format, arguments);
    va_end(arguments);
}

static const char *name_of(uint32_t cast, uint32_t number, char out[16])
{
    (void)text_format(out, 16, "%s%u", casts[cast].is_admin ? "n" : "denied", number);
    return out;
}

/* ---- the programs ---------------------------------------------------------------------------- */

static void actor_begin(struct env_timer *timer);

static void actor_rest(struct actor *actor)
{
    actor->is_busy = false;
    env_timer_stop(actor->env, &actor->timer);
    if (!actor->admin->is_stopped)
        env_timer_after_ms(actor->env, &actor->timer, PAUSE_MS, actor_begin);
}

static void actor_hear(struct actor *actor, const struct classic_answer *answer)
{
    struct sim_admin *admin = actor->admin;
    const char *key = casts[actor->cast].key;
    bool is_change = actor->code == 17 || actor->code == 200;
    uint8_t *wish = &actor->wishes[actor->number];

    sim_world_say(admin->op->world, "%s: %d of %u: %d %s", key, actor->code, actor->number,
        answer->code, answer->remark);
    if (classic_has(answer, casts[actor->cast].foreign))
        object(admin, "C18: %s was told of instance %s", key, casts[actor->cast].foreign);
    if (casts[actor->cast].is_admin && (answer->code == 16 || answer->code == 29))
        object(admin, "%s is refused: %s", key, answer->remark);
    if (is_change && answer->code == 0)
        *wish = MADE;
    else if (is_change && answer->code != 1)
        *wish = REFUSED;
    if (is_change)
        return;
    if (answer->code == 0 && *wish < UNCERTAIN)
        object(admin, "C18: %s finds topic %u, which its instance never made", key, actor->number);
    if (answer->code == 0 && !classic_has(answer, casts[actor->cast].instance))
        object(admin, "C18: %s is told of brokers that are not its own", key);
    /* A node that was paused or cut off may be a moment behind. */
    if (answer->code == 17 && *wish == MADE && admin->op->world->options.faults == 0)
        object(admin, "%s does not find topic %u, which it has made", key, actor->number);
    admin->found_count += answer->code == 0;
}

static void on_data(struct conn *conn, struct bytes data, void *context)
{
    struct actor *actor = (struct actor *)context;
    struct classic_answer answer;

    ASSERT(actor->got_bytes + data.size_bytes <= sizeof(actor->got));
    memcpy(actor->got + actor->got_bytes, data.base, data.size_bytes);
    actor->got_bytes += data.size_bytes;
    if (!classic_decode(bytes_make(actor->got, actor->got_bytes), &answer))
        return;
    actor_hear(actor, &answer);
    conn_close(conn, 0);
}

static void actor_ask(struct actor *actor)
{
    struct prng *prng = &actor->admin->prng;
    char name[16], body[96];
    uint8_t bytes[CLASSIC_REQUEST_BYTES];
    const char *queues = casts[actor->cast].queues;
    bool is_change = actor->next < NAMES_MAX && (actor->next == 0 || prng_below(prng, 2) == 0);
    struct classic_request request = { .code = prng_below(prng, 2) == 0 ? 105 : 202,
        .fields = { "topic", name } };

    actor->number =
        is_change ? actor->next : (uint32_t)prng_below(prng, u64_min(actor->next, NAMES_MAX)) & ~1u;
    (void)name_of(actor->cast, actor->number, name);
    (void)text_format(body, sizeof(body), "{\"groupName\":\"%s\",\"consumeMessageOrderly\":%s}",
        name, casts[actor->cast].orderly);
    if (is_change && actor->number % 2 == 0)
        request = (struct classic_request){ .code = 17,
            .fields = { "attributes", casts[actor->cast].attributes, "perm", "6", "readQueueNums",
                queues, "topic", name, "writeQueueNums", queues } };
    else if (is_change)
        request = (struct classic_request){ .code = 200, .body = body };
    if (is_change) {
        actor->wishes[actor->number] = UNCERTAIN;
        actor->next += casts[actor->cast].step;
    }
    request.is_binary = prng_below(prng, 2) == 0;
    request.access_key = casts[actor->cast].key;
    request.secret_key = SIM_SECRET_KEY;
    actor->code = request.code;
    actor->got_bytes = 0;
    conn_write(actor->conn, classic_encode(actor->env->mem, &request, bytes));
}

static void on_secured(UNUSED struct conn *conn, void *context)
{
    actor_ask((struct actor *)context);
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct actor *actor = (struct actor *)context;

    actor->conn = NULL;
    actor_rest(actor);
}

static void on_late(struct env_timer *timer)
{
    conn_close(CONTAINER_OF(timer, struct actor, timer)->conn, 0);
}

static void on_connect(struct env_req *connect)
{
    static const struct conn_handlers handlers = {
        .on_secured = on_secured, .on_data = on_data, .on_close = on_close
    };
    struct actor *actor = CONTAINER_OF(connect, struct actor, connect);
    const struct conn_options options = { .env = actor->env,
        .stream = actor->stream,
        .tls = actor->admin->op->world->client_tls[actor->cast % SIM_MACHINES],
        .is_client = true,
        .handlers = &handlers,
        .context = actor };

    if (connect->status != STATUS_OK) {
        actor_rest(actor);
        return;
    }
    actor->conn = conn_create(&options);
    env_timer_after_ms(actor->env, &actor->timer, CALL_MS, on_late);
    if (options.tls == NULL)
        actor_ask(actor);
}

static void actor_begin(struct env_timer *timer)
{
    static const uint16_t ports[] = { 8081, 9876, 8080 };
    struct actor *actor = CONTAINER_OF(timer, struct actor, timer);
    struct prng *prng = &actor->admin->prng;

    actor->address.port = ports[prng_below(prng, ARRAY_COUNT(ports))];
    (void)text_format(actor->address.host, sizeof(actor->address.host), "c%u",
        1 + (unsigned)prng_below(prng, actor->admin->op->world->options.compute));
    actor->is_busy = true;
    env_connect(actor->env, &actor->connect, &actor->address, &actor->stream, on_connect);
}

static bool make(struct sim_admin *admin, uint32_t cast)
{
    struct sim_operator *op = admin->op;
    struct instance_id first = op->instance, *id = &admin->instances[casts[cast].tenant];
    struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = bytes_from_text(casts[cast].instance), .shard_count = 2 } };

    if (id->value == 0) {
        if (sim_operator_command(op, &row, META_INSTANCE_CREATE) != STATUS_OK)
            return false;
        *id = op->instance;
        op->instance = first;
    }
    row = (struct meta_row){ .table = META_TABLE_USER,
        .user = { .instance = *id,
            .access_key = bytes_from_text(casts[cast].key),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
            .is_admin = casts[cast].is_admin } };
    return sim_operator_command(op, &row, META_USER_CREATE) == STATUS_OK;
}

struct sim_admin *sim_admin_start(struct sim_operator *op)
{
    struct sim_world *world = op->world;

    if (world->options.admin == 0)
        return NULL;
    struct sim_admin *admin =
        (struct sim_admin *)mem_alloc(world->operator_env->mem, sizeof(*admin));
    admin->op = op;
    prng_init(&admin->prng, world->options.seed ^ 0xAD317);
    for (uint32_t i = 0; i < ACTORS; i++) {
        admin->actors[i] = (struct actor){
            .admin = admin, .cast = i, .env = world->machine_env[i % SIM_MACHINES]
        };
        if (!make(admin, i))
            object(admin, "%s could not be made: %.200s", casts[i].key, op->text);
    }
    for (uint32_t i = 0; i < ACTORS; i++)
        actor_rest(&admin->actors[i]);
    return admin;
}

/* ---- the judge ------------------------------------------------------------------------------- */

struct search {
    struct bytes user, subject;
    uint32_t count;
};

static bool search_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    struct search *search = (struct search *)context;
    struct events_record record;
    enum status status = events_record_decode(row, &record);

    ASSERT(status == STATUS_OK);
    search->count += record.status == STATUS_OK && bytes_equal(record.user, search->user) &&
                     bytes_equal(record.subject, search->subject);
    return true;
}

static bool is_as_wished(uint32_t cast, const struct meta_row *row)
{
    bool is_east = casts[cast].tenant == 0;

    if (row->table == META_TABLE_GROUP)
        return row->group.fifo == is_east;
    return row->topic.type == (is_east ? META_TOPIC_FIFO : META_TOPIC_DELAY) &&
           row->topic.queue_count == (is_east ? 3 : 5);
}

static void judge_name(struct sim_admin *admin, struct store *store, uint32_t cast, uint32_t number)
{
    const struct bill_keys keys = { audit_ring_kind(EVENTS_USERS), 0, UINT64_MAX };
    enum wish wish = (enum wish)admin->actors[cast].wishes[number];
    const char *key = casts[cast].key;
    char name[16];
    struct search search = { bytes_from_text(key), bytes_from_text(name_of(cast, number, name)),
        0 };
    struct meta_row row;
    enum status status = store_item_each(store, &keys, search_visit, &search);
    bool is_there =
        store_find(store, store_scratch(store),
            number % 2 == 0 ? META_TABLE_TOPIC : META_TABLE_GROUP,
            admin->instances[casts[cast].tenant].value, search.subject, &row) == STATUS_OK;

    ASSERT(status == STATUS_OK);
    admin->made_count += is_there;
    if (is_there && !casts[cast].is_admin)
        object(admin, "%s, who is no admin, has made %s", key, name);
    if (is_there ? wish < UNCERTAIN : wish == MADE)
        object(admin, "%s of %s is %s", name, key,
            is_there ? "there, and was refused or never asked for" : "missing, and was answered");
    if (is_there && !is_as_wished(cast, &row))
        object(admin, "%s of %s has other settings than it asked for", name, key);
    if (search.count != is_there)
        object(admin, "%s of %s is %sthere, and %u times in the audit", name, key,
            is_there ? "" : "not ", search.count);
}

static struct store *newest_store(const struct sim_world *world)
{
    struct store *newest = NULL;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];
        struct store *store =
            node->role == SIM_META && node->voter != NULL ? metadata_node_store(node->voter) : NULL;

        if (store != NULL &&
            (newest == NULL || store_applied_index(store) > store_applied_index(newest)))
            newest = store;
    }
    return newest;
}

/* A command that is answered has everything before it applied at the leader. */
static void judge(struct sim_admin *admin)
{
    struct sim_operator *op = admin->op;
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .instance = admin->instances[0], .access_key = bytes_from_text(casts[0].key) } };

    if (sim_operator_command(op, &row, META_USER_UPDATE) != STATUS_OK) {
        object(admin, "an admin cannot be made a plain user: %.200s", op->text);
        return;
    }
    for (uint32_t i = 0; i < ACTORS * NAMES_MAX; i++)
        judge_name(admin, newest_store(op->world), i / NAMES_MAX, i % NAMES_MAX);
    sim_world_say(op->world, "admins made %u topics and groups, and found %u", admin->made_count,
        admin->found_count);
    if (op->world->options.faults == 0 && (admin->made_count == 0 || admin->found_count == 0))
        object(admin, "without a fault admins made or found nothing");
}

const char *sim_admin_end(struct sim_admin *admin)
{
    if (admin == NULL)
        return NULL;
    struct sim_operator *op = admin->op;
    struct sim_world *world = op->world;

    admin->is_stopped = true;
    for (uint32_t i = 0; i < ACTORS; i++) {
        while (admin->actors[i].is_busy)
            sim_world_run_until(world, env_sim_now_ns(world->sim) + 10 * MS);
        env_timer_stop(admin->actors[i].env, &admin->actors[i].timer);
    }
    judge(admin);
    for (uint32_t i = 0; i < 2; i++) {
        const struct meta_row row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = admin->instances[i], .name = bytes_from_text(casts[i].instance) } };
        struct instance_id first = op->instance;
        enum status status = sim_operator_command(op, &row, META_INSTANCE_DELETE);

        op->instance = first;
        if (status != STATUS_OK && status != STATUS_NOT_FOUND)
            object(admin, "instance %s is not deleted: %.200s", casts[i].instance, op->text);
    }
    (void)text_copy(op->text, sizeof(op->text), bytes_from_text(admin->why));
    mem_free(world->operator_env->mem, admin);
    return op->text[0] != 0 ? op->text : NULL;
}
