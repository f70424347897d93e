/* The names of the compute nodes that one unit runs with the setting `processes`. Process k, from
 * 2 on, is named after the first: "compute-1-p2". */
#pragma once

#include "base/bytes.h"

#define PROCESS_NAME_FORMAT "%s-p%u"

/* Returns the name of the first process, which is `name` itself if that has no such ending. */
static inline struct bytes process_name_first(struct bytes name)
{
    size_t at = name.size_bytes;

    while (at > 0 && name.base[at - 1] >= '0' && name.base[at - 1] <= '9')
        at--;
    if (at == name.size_bytes || at < 3 || name.base[at - 2] != '-' || name.base[at - 1] != 'p')
        return name;
    return bytes_make(name.base, at - 2);
}
