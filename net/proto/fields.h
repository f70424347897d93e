/* A layout as a table of a struct's members, in the order of their bytes. Encoder and decoder go by
 * the same table, so they cannot disagree. Numbers are little endian. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"

enum fields_kind {
    FIELDS_FIXED,   /* a number or bytes; a wider member has zeros above */
    FIELDS_FLAG,    /* a bool as 0 or 1; anything else is INVALID */
    FIELDS_NONZERO, /* a bool for which all but 0 is true */
    FIELDS_BLOB,    /* struct bytes, as a varint length and the bytes; borrowed when decoded */
    FIELDS_LATER,   /* no member: an earlier version's bytes end here */
};

struct fields_entry {
    enum fields_kind kind;
    size_t offset, member_bytes;
    size_t wire_bytes; /* of a blob: at most */
};

#define FIELDS_ENTRY(kind, type, member, wire_bytes)                                               \
    { kind, offsetof(struct type, member), sizeof(((struct type *)NULL)->member), wire_bytes }
#define FIXED_FIELD(type, member, wire_bytes) FIELDS_ENTRY(FIELDS_FIXED, type, member, wire_bytes)
#define FLAG_FIELD(type, member)              FIELDS_ENTRY(FIELDS_FLAG, type, member, 1)
#define NONZERO_FIELD(type, member)           FIELDS_ENTRY(FIELDS_NONZERO, type, member, 1)
#define BLOB_FIELD(type, member, bytes_max)   FIELDS_ENTRY(FIELDS_BLOB, type, member, bytes_max)
#define LATER_FIELDS                          { FIELDS_LATER, 0, 0, 0 }
#define FIELDS(table)                         (table), ARRAY_COUNT(table) /* two arguments */

void fields_encode(
    struct writer *out, const struct fields_entry *table, size_t count, const void *value);
/* INVALID; *in has not moved then, and *out is of no use. Members that are not read stay. */
MUST_USE enum status fields_decode(
    struct reader *in, const struct fields_entry *table, size_t count, void *out);
