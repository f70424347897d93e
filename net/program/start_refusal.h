/* Shared wording for a node that refuses to start. A refusal names the file or the setting, says
 * what is wrong with it, and ends with a remedy. cluster-tests/e2e/faults/test_damaged_files.py
 * tries the remedies. */
#pragma once

#include "base/status.h"

/* The last resort for a storage node. It takes the node's name. */
#define REFUSAL_STORAGE                                                                            \
    "run `tidectl storage remove %s` and join a new node with an empty directory (messages that "  \
    "have no other copy are lost)"

/* Whole sentences that end the refusal of a voter whose files cannot be used. */
#define REFUSAL_VOTER                                                                              \
    " If a majority of voters is running, remove this one with `tidectl meta remove`, and let a "  \
    "new node join with an empty directory. Otherwise put the newest copy of the whole directory " \
    "back and run `tidectl cluster health`; without a copy, run `tidectl meta recover-quorum` if " \
    "another voter survives, or else make a new cluster and use `tidectl cluster restore`"

/* Why an operation on a file failed, and the remedy. It follows the path and a colon. */
static inline const char *refusal_of_file(enum status status)
{
    if (status == STATUS_DENIED)
        return "access is denied, or the file system is read-only. Give the node's user access "
               "(chown, chmod), or mount the disk read-write";
    if (status == STATUS_FULL)
        return "the disk is full. Free some space on it";
    if (status == STATUS_NOT_FOUND)
        return "the path does not exist. Check it, and check that the disk is mounted";
    if (status == STATUS_INVALID)
        return "the path is too long, or its links form a loop. Use another path";
    if (status == STATUS_TOO_LARGE)
        return "the file is too large to be the right one. Put a good copy back";
    if (status == STATUS_OVERLOAD)
        return "the process may open no more files. Raise the limit (ulimit -n)";
    if (status == STATUS_NO_MEMORY)
        return "the process is out of memory. Give it more";
    if (status == STATUS_IN_USE)
        return "another process is using it. Stop that process";
    return "the disk reports an I/O error. Read the kernel's log, and repair or replace the disk";
}

#define REFUSAL_PORT_IN_USE "Stop that process, or choose another port"

/* Why a port could not be opened, and the remedy. It follows the address and a colon. */
static inline const char *refusal_of_port(enum status status)
{
    if (status == STATUS_IN_USE)
        return "the port is in use by another process. " REFUSAL_PORT_IN_USE;
    if (status == STATUS_DENIED)
        return "this user may not open the port. Choose a port above 1023";
    if (status == STATUS_OVERLOAD || status == STATUS_NO_MEMORY)
        return refusal_of_file(status);
    return "the address is invalid on this host. Give IP:PORT with an address of this host";
}
