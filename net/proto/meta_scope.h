/* Limits the snapshot of a watch to one instance, so that its cost does not grow with the others.
 * The snapshot then has the rows of the cluster, the nodes and that instance. Later changes are not
 * limited. A voter that does not find the name sends all rows.
 *
 * A scope follows the request of META_WATCH as: kind u8, name blob. A voter of an earlier version
 * answers INVALID, and the client then asks for all rows. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/limits.h"

#define META_SCOPE_BYTES_MAX (NAME_BYTES_MAX + 3)

enum meta_scope_kind {
    META_SCOPE_ALL = 0,
    META_SCOPE_INSTANCE, /* the instance of that name */
    META_SCOPE_USER,     /* the instance of the user with that access key */
};

struct meta_scope {
    enum meta_scope_kind kind;
    struct bytes name; /* borrowed */
};

/* Writes nothing for META_SCOPE_ALL. */
void meta_scope_encode(struct writer *out, const struct meta_scope *scope);
/* Reads the rest of a request. Returns INVALID if that is neither empty nor exactly one scope. */
MUST_USE enum status meta_scope_decode(struct bytes rest, struct meta_scope *out);
