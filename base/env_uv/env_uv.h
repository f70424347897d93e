/* The production backend: libuv. Linked by programs (and the contract test) only. */
#pragma once

#include <signal.h>

#include "base/config/config.h"
#include "base/env.h"

struct env_uv_options {
    enum log_level log_level;
};

/* One loop. Also raises RLIMIT_NOFILE to its hard limit and ignores SIGPIPE. */
MUST_USE enum status env_uv_create(const struct env_uv_options *options, struct env **out);
/* Gives the heap's free pages back to Linux regularly, instead of asking for huge pages. This suits
 * a process whose large buffers come in bursts. Call it before the first turn. */
void env_uv_heap_keep_small(struct env *env);
/* Runs until env_uv_stop(). */
void env_uv_run(struct env *env);
/* From the loop: env_uv_run() returns after this turn. */
void env_uv_stop(struct env *env);
/* `on_signal` runs from the loop for SIGTERM and SIGINT, which stop a node, and for SIGHUP, which
 * means: look at your files again. NULL: they are ignored from now on. */
void env_uv_on_signal(struct env *env, void (*on_signal)(void *context, int signal), void *context);
/* After the loop ended: closes what is left; asserts that no request is in flight. */
void env_uv_destroy(struct env *env);
/* Before the loop runs, for certificates and configuration: the whole file, NUL-terminated, from
 * env->mem. NOT_FOUND, DENIED, TOO_LARGE above `limit_bytes`, IO. */
MUST_USE enum status env_uv_load_file(
    struct env *env, const char *path, size_t limit_bytes, char **out, size_t *out_bytes);
/* Soft limit of descriptors that this process has now. */
uint64_t env_uv_descriptor_limit(void);

/* A node's files hold every tenant's secrets, and so does its memory. */

/* First in main: files that are made are the owner's alone, and a SIGHUP before the node listens
 * for it ends nothing. */
void env_uv_process_begin(void);
/* Neither a core file nor a debugger of the same user sees the memory from now on. */
void env_uv_process_seal(void);
/* Takes the rights of group and others from `path` and, if it is a directory, from what stands
 * right in it. Where that cannot be done it says so with a WARN. A missing path is fine. */
void env_uv_process_own(struct env *env, const char *path);
/* The name of the host; empty if it has none that fits. */
void env_uv_process_host(char *out, size_t out_bytes);
bool env_uv_process_has_ipv6(void); /* it can listen on "::" */

/* Small files, whole. These calls block and need no env: for a start, a tool, or env_work(). What
 * they change is durable when they return. Files and the last directory are their maker's alone;
 * made by root, they belong to the owner of the directory that they are in. */

/* Written beside and renamed: the old text or the new one, never half. */
MUST_USE enum status env_uv_store_replace(const char *path, struct bytes text);
MUST_USE enum status env_uv_store_remove(const char *path); /* a missing one is fine */
/* NUL-terminated; empty after a failure. NOT_FOUND, DENIED, TOO_LARGE, IO. */
MUST_USE enum status env_uv_store_read(const char *path, char *out, size_t out_bytes);
bool env_uv_store_exists(const char *path);
MUST_USE enum status env_uv_store_directory(const char *path); /* and those above it */
/* IN_USE: another process has it. */
MUST_USE enum status env_uv_store_lock(const char *directory, int *out);
void env_uv_store_unlock(int lock);
