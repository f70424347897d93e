/* The statements of state.db, one set per kind of row, and the key of a row. */
#pragma once

#include "net/proto/meta_rpc.h"

struct store_schema_key {
    uint64_t a, b; /* unique; b only for segments: their seq */
    bool has_name;
    uint64_t scope; /* (scope, name) unique where there is a name */
    struct bytes name;
};

struct store_schema_key store_schema_key(
    const struct meta_row *row);                        /* name borrowed from the row */
const char *store_schema_text(void);                    /* CREATE TABLE IF NOT EXISTS ... */
const char *store_schema_all(enum meta_table table);    /* row, by key */
const char *store_schema_get(enum meta_table table);    /* (a, b): row */
const char *store_schema_find(enum meta_table table);   /* (scope, name): row */
const char *store_schema_from(enum meta_table table);   /* from (a, b) on: row, by key */
const char *store_schema_put(enum meta_table table);    /* (a, b, scope, name, row) */
const char *store_schema_delete(enum meta_table table); /* (a, b) */
