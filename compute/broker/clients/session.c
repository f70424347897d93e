/* A map by (instance, client id). Sessions die by silence, or when their client says goodbye. */
#define uthash_malloc(size)    mem_alloc(table->env->mem, size)
#define uthash_free(ptr, size) mem_free(table->env->mem, ptr)

#include "compute/broker/clients/session.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/text.h"

#define PROXIED_SILENCE_NS (UINT64_C(35) * 1000000000u) /* Rust sends a heartbeat every 30 s */
#define SESSION_SILENCE_NS 120000000000u

/* A session's key is what it begins with: its instance, and its client's id padded with zeros. */
#define KEY_BYTES (offsetof(struct session, client_id) + NAME_BYTES_MAX + 1)

static_assert(offsetof(struct session, client_id) == sizeof(struct instance_id), "no padding");

struct session_entry {
    struct session session; /* first: the caller's pointer is the entry's */
    UT_hash_handle hh;
};

/* There while its instance has sessions. */
struct session_tally {
    struct instance_id instance;
    uint32_t count;
    UT_hash_handle hh;
};

struct session_table {
    uint64_t search_ns; /* session_drop_idle() finds nothing before this time */
    struct env *env;
    uint32_t limit;
    uint64_t number;
    struct session_entry *entries;
    struct session_tally *tallies;
};

struct session_table *session_table_create(struct env *env, uint32_t limit)
{
    struct session_table *table = (struct session_table *)mem_alloc(env->mem, sizeof(*table));

    table->env = env;
    table->limit = limit;
    return table;
}

void session_table_destroy(struct session_table *table)
{
    struct session_entry *entry, *next;

    HASH_ITER(hh, table->entries, entry, next)
    {
        session_remove(table, &entry->session);
    }
    mem_free(table->env->mem, table);
}

static struct session_tally *tally_find(struct session_table *table, struct instance_id instance)
{
    struct session_tally *tally;

    HASH_FIND(hh, table->tallies, &instance, sizeof(instance), tally);
    return tally;
}

static void tally_add(struct session_table *table, struct instance_id instance)
{
    struct session_tally *tally = tally_find(table, instance);

    if (tally == NULL) {
        tally = (struct session_tally *)mem_alloc(table->env->mem, sizeof(*tally));
        tally->instance = instance;
        HASH_ADD(hh, table->tallies, instance, sizeof(tally->instance), tally);
    }
    tally->count++;
}

static void tally_remove(struct session_table *table, struct instance_id instance)
{
    struct session_tally *tally = tally_find(table, instance);

    ASSERT(tally != NULL);
    if (--tally->count > 0)
        return;
    HASH_DELETE(hh, table->tallies, tally);
    mem_free(table->env->mem, tally);
}

struct session *session_find(
    struct session_table *table, struct instance_id instance, struct bytes client_id)
{
    struct session key = { .instance = instance };
    struct session_entry *entry;

    if (!text_copy(key.client_id, sizeof(key.client_id), client_id))
        return NULL;
    HASH_FIND(hh, table->entries, &key, KEY_BYTES, entry);
    return entry == NULL ? NULL : &entry->session;
}

struct session *session_touch(
    struct session_table *table, struct instance_id instance, struct bytes client_id)
{
    struct session *session = session_find(table, instance, client_id);

    if (session == NULL) {
        struct session made = {
            .instance = instance, .number = table->number + 1, .request_timeout_ms = 3000
        };

        if (session_count(table) >= table->limit || client_id.size_bytes == 0 ||
            !text_copy(made.client_id, sizeof(made.client_id), client_id))
            return NULL;
        struct session_entry *entry =
            (struct session_entry *)mem_alloc(table->env->mem, sizeof(*entry));
        session = &entry->session;
        *session = made;
        table->number++;
        HASH_ADD(hh, table->entries, session, KEY_BYTES, entry);
        tally_add(table, instance);
    }
    session->seen_ns = env_now_ns(table->env);
    return session;
}

static void session_detach(struct session *session)
{
    if (session->open != NULL)
        DL_DELETE2(session->open->sessions, session, open_prev, open_next);
    session->open = NULL;
}

void session_attach(struct session *session, struct session_connection *connection)
{
    session_detach(session);
    session->open = connection;
    DL_APPEND2(connection->sessions, session, open_prev, open_next);
}

void session_connection_close(struct session_connection *connection)
{
    for (struct session *session = connection->sessions; session != NULL;
         session = session->open_next)
        session->open = NULL;
    connection->sessions = NULL;
}

void session_remove(struct session_table *table, struct session *session)
{
    struct session_entry *entry = CONTAINER_OF(session, struct session_entry, session);

    session_detach(session);
    session_filters_clear(&session->filters, table->env->mem);
    HASH_DELETE(hh, table->entries, entry);
    tally_remove(table, session->instance);
    mem_free(table->env->mem, entry);
}

void session_sweep(struct session_table *table)
{
    uint64_t now_ns = env_now_ns(table->env);
    struct session_entry *entry, *next;

    HASH_ITER(hh, table->entries, entry, next)
    {
        struct session *session = &entry->session;
        uint64_t silence_ns = now_ns - session->seen_ns;

        if (session->telemetry == NULL && silence_ns >= SESSION_SILENCE_NS) {
            session_remove(table, session);
        } else if (session->open != NULL && session->open->is_proxied &&
                   silence_ns >= PROXIED_SILENCE_NS) {
            session_detach(session);
            session->connection = 0; /* so that its next call attaches it again */
        }
    }
}

bool session_drop_idle(struct session_table *table, struct instance_id taker)
{
    const uint64_t now_ns = env_turn_ns(table->env), pause_ns = 100000000;
    uint32_t own_count = session_count_of(table, taker);

    if (now_ns < table->search_ns)
        return false;
    for (struct session_entry *entry = table->entries; entry != NULL;
        entry = (struct session_entry *)entry->hh.next) {
        struct session *session = &entry->session;

        if (session_is_connected(session) || session->held_count > 0 || session->has_sent_half ||
            (session->instance.value != taker.value &&
                session_count_of(table, session->instance) <= own_count))
            continue;
        session_remove(table, session);
        return true;
    }
    table->search_ns = now_ns + pause_ns; /* a flood of clients must not repeat the search */
    return false;
}

void session_each(struct session_table *table,
    void (*visit)(struct session *session, void *context), void *context)
{
    struct session_entry *entry, *next;

    HASH_ITER(hh, table->entries, entry, next)
    {
        visit(&entry->session, context);
    }
}

uint32_t session_count(const struct session_table *table)
{
    return HASH_COUNT(table->entries);
}

uint32_t session_count_of(struct session_table *table, struct instance_id instance)
{
    const struct session_tally *tally = tally_find(table, instance);

    return tally == NULL ? 0 : tally->count;
}
