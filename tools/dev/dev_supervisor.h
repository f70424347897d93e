/* The process that keeps the nodes of one machine: `tidectl dev supervise`, started by `dev up`,
 * alone with its directory by DIR/tidemq.lock. It takes orders on DIR/control.sock, one line each,
 * and answers one line of JSON. The directory is 0700: whoever reaches the socket may do anything.
 *
 *   status            {"ok","supervisor","nodes":[{"name","role","pid","state","exits","exit"}]}
 *   kill NODE SIGNAL  KILL and TERM are answered when the process is gone, and hold it there
 *   start NODE        the same node on the same data, once it is gone; also ends a wait
 *   add ROLE UUID     one more node; its certificate is there
 *   ids NODE=ID ...   what the metadata service calls them, for cluster.json
 *   down              compute, storage, meta: SIGTERM, SIGKILL after 10 s; answered at the end
 *
 * A node that dies by itself is started again after 100 ms, then 200 ms ... 5 s; one that was
 * killed by name waits for `start`, and so does one that ended as surplus: the provisioner
 * (dev_elastic.h) gives that order. States: running, starting-again, held, stopped. Certificates
 * are renewed at two thirds of their life; the nodes take them up by themselves. */
#pragma once

#include <signal.h>

#include "net/json.h"
#include "tools/dev/dev_cluster.h"

#define DEV_CONTROL_BYTES 16384

/* Runs until `down` or SIGTERM. `lock`: the descriptor that holds DIR/tidemq.lock. The log's
 * lines are notes of the session. */
int dev_supervisor_run(
    struct admin *admin, const char *program_dir, const char *dir, int lock, bool dies_with_parent);
/* Returns the signals that the supervisor waits for, and so does `dev up` in the foreground. */
sigset_t dev_supervisor_signals(void);

/* Takes DIR/tidemq.lock. False: somebody has it, *pid says who (0: unknown). */
bool dev_supervisor_lock(const char *dir, int *lock, int *pid);
/* An order and its answer (DEV_CONTROL_BYTES). UNAVAILABLE: no supervisor listens. */
MUST_USE enum status dev_supervisor_ask(
    const char *dir, const char *order, uint64_t timeout_ms, char *answer);
/* The same, parsed and the caller's. NULL: none came, and *status (may be NULL) says why. */
struct json_value *dev_supervisor_answer(
    const char *dir, const char *order, uint64_t timeout_ms, enum status *status);

/* ---- the supervisor's side of the socket ----------------------------------------------------- */

/* Reached by /proc/self/fd/N/control.sock: the path of a socket is short, a directory's need not
 * be. */
int dev_control_listen(const char *dir); /* a listening descriptor, or -1 and errno */
void dev_control_unlink(const char *dir);
/* Without its newline. False: none came in time, or it is too long. */
bool dev_control_read_line(int connection, uint64_t timeout_ms, char *out, size_t out_bytes);
/* Writes the line and closes. */
void dev_control_answer(int connection, const char *line);
/* KILL TERM STOP CONT; 0: none of these. */
int dev_control_signal(const char *name);
