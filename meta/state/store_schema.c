/* See store_schema.h. */
#include "meta/state/store_schema.h"

#include "base/assert.h"

struct texts {
    const char *all, *get, *find, *from, *put, *remove;
};

#define TEXTS(table)                                                                               \
    {                                                                                              \
        .all = "SELECT row FROM " table " ORDER BY a, b",                                          \
        .get = "SELECT row FROM " table " WHERE a = ? AND b = ? ORDER BY a, b",                    \
        .find = "SELECT row FROM " table " WHERE scope = ? AND name = ? ORDER BY scope, name",     \
        .from = "SELECT row FROM " table " WHERE (a, b) >= (?, ?) ORDER BY a, b",                  \
        .put = "INSERT INTO " table "(a, b, scope, name, row) VALUES(?, ?, ?, ?, ?)"               \
               " ON CONFLICT(a, b) DO UPDATE SET"                                                  \
               " scope = excluded.scope, name = excluded.name, row = excluded.row",                \
        .remove = "DELETE FROM " table " WHERE a = ? AND b = ?",                                   \
    }

#define TABLE(table)                                                                               \
    "CREATE TABLE IF NOT EXISTS " table "(a INTEGER NOT NULL, b INTEGER NOT NULL, scope INTEGER,"  \
    " name BLOB, row BLOB NOT NULL, PRIMARY KEY(a, b), UNIQUE(scope, name)) STRICT, WITHOUT "      \
    "ROWID;"

static const struct texts texts[] = {
    [META_TABLE_CLUSTER] = TEXTS("cluster"),
    [META_TABLE_NODE] = TEXTS("node"),
    [META_TABLE_INSTANCE] = TEXTS("instance"),
    [META_TABLE_SHARD] = TEXTS("shard"),
    [META_TABLE_SEGMENT] = TEXTS("segment"),
    [META_TABLE_TOPIC] = TEXTS("topic"),
    [META_TABLE_GROUP] = TEXTS("consumer_group"),
    [META_TABLE_USER] = TEXTS("user"),
};

static const char schema[] = TABLE("cluster") TABLE("node") TABLE("instance") TABLE("shard")
    TABLE("segment") TABLE("topic") TABLE("consumer_group") TABLE(
        "user") "CREATE TABLE IF NOT EXISTS counter(name BLOB PRIMARY KEY, value INTEGER NOT NULL)"
                " STRICT, WITHOUT ROWID;"
                "CREATE TABLE IF NOT EXISTS request(idx INTEGER PRIMARY KEY, id BLOB NOT NULL "
                "UNIQUE,"
                " answer BLOB NOT NULL) STRICT;"
                "CREATE TABLE IF NOT EXISTS state(id INTEGER PRIMARY KEY, row BLOB NOT NULL) "
                "STRICT;";

const char *store_schema_text(void)
{
    return schema;
}

static struct store_schema_key named(uint64_t a, uint64_t scope, struct bytes name)
{
    return (struct store_schema_key){ .a = a, .has_name = true, .scope = scope, .name = name };
}

struct store_schema_key store_schema_key(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_CLUSTER:
        return (struct store_schema_key){ .a = 1 };
    case META_TABLE_NODE:
        return named(row->node.id, 0, bytes_make(row->node.uuid.bytes, sizeof(struct uuid)));
    case META_TABLE_INSTANCE:
        return named(row->instance.id.value, 0, row->instance.name);
    case META_TABLE_SHARD:
        return (struct store_schema_key){ .a = row->shard.id.value };
    case META_TABLE_SEGMENT:
        return (
            struct store_schema_key){ .a = row->segment.id.shard.value, .b = row->segment.id.seq };
    case META_TABLE_TOPIC:
        return named(row->topic.id.value, row->topic.instance.value, row->topic.name);
    case META_TABLE_GROUP:
        return named(row->group.id.value, row->group.instance.value, row->group.name);
    case META_TABLE_USER:
        return named(row->user.id.value, 0, row->user.access_key);
    }
    ASSERT(false && "no such table");
    return (struct store_schema_key){ 0 };
}

static const struct texts *texts_of(enum meta_table table)
{
    ASSERT((unsigned)table < ARRAY_COUNT(texts));
    ASSERT(texts[table].all != NULL);
    return &texts[table];
}

const char *store_schema_all(enum meta_table table)
{
    return texts_of(table)->all;
}

const char *store_schema_get(enum meta_table table)
{
    return texts_of(table)->get;
}

const char *store_schema_find(enum meta_table table)
{
    return texts_of(table)->find;
}

const char *store_schema_from(enum meta_table table)
{
    return texts_of(table)->from;
}

const char *store_schema_put(enum meta_table table)
{
    return texts_of(table)->put;
}

const char *store_schema_delete(enum meta_table table)
{
    return texts_of(table)->remove;
}
