/* The process that keeps the nodes of one machine: `tidectl dev supervise`, started by `dev up`,
 * alone with its directory by DIR/tidemq.lock. It takes orders on DIR/control.sock, one line each,
 * and answers one line of JSON:    status
 * {"ok","supervisor","nodes":[{"name","role","pid","state","exits","exit"}]}   kill NODE SIGNAL
 * KILL and TERM are answered when the process is gone and hold it there   start NODE       the same
 * node on the same data, once it is gone; also ends a wait before the                    next
 * attempt   add ROLE UUID    one more node; its certificate is there   ids NODE=ID ...  what the
 * metadata service calls them, for cluster.json   down             compute, storage, meta: SIGTERM,
 * SIGKILL after 10 s; answered when all are                    gone  A node that dies by itself is
 * started again after 100 ms, then 200 ms ... 5 s; one that was killed by name waits for `start`,
 * and so does one that ended as surplus: the provisioner (dev_elastic.h) gives that order.
 * Certificates are renewed at two thirds of their life; the nodes take them up by themselves.
 * States: running, starting-again, held, stopped. */
#pragma once

#include "tools/tidectl/dev/dev_cluster.h"

#define DEV_CONTROL_BYTES 16384

/* Runs until `down` or SIGTERM. `lock`: the descriptor that holds DIR/tidemq.lock. */
int dev_supervisor_run(struct tool *tool, const char *dir, int lock, bool dies_with_parent);

/* Takes DIR/tidemq.lock. False: somebody has it, *pid says who (0: unknown). */
bool dev_supervisor_lock(const char *dir, int *lock, int *pid);
/* An order and its answer (DEV_CONTROL_BYTES). UNAVAILABLE: no supervisor listens. */
MUST_USE enum status dev_supervisor_ask(
    const char *dir, const char *order, uint64_t timeout_ms, char *answer);
