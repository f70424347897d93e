/* DIR/control.sock: a line to the supervisor, a line of JSON back. The directory is 0700, so
 * whoever reaches the socket may do everything. */
#pragma once

#include "base/base.h"

/* Reached by /proc/self/fd/N/control.sock: the path of a socket is short, a directory's need not
 * be. */
int dev_control_listen(const char *dir);  /* a listening descriptor, or -1 and errno */
int dev_control_connect(const char *dir); /* -1: nobody listens */
void dev_control_unlink(const char *dir);
/* Without its newline. False: none came in time, or it is too long. */
bool dev_control_read_line(int connection, uint64_t timeout_ms, char *out, size_t out_bytes);
/* Writes the line and closes. */
void dev_control_answer(int connection, const char *line);
bool dev_control_write(int connection, const char *line);
/* KILL TERM STOP CONT; 0: none of these. */
int dev_control_signal(const char *name);
