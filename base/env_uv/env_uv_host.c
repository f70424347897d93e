/* See env_uv_host.h. libuv 1.44 knows only version 1 of control groups, and only their root. */
#include "base/env_uv/env_uv_host.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text.h"

#define GROUP_LINES_MAX 64
#define NO_LIMIT        (1ull << 60) /* version 1 writes "none" as a number near 2^63 */

void env_uv_host_notify(const char *lines)
{
    const char *name = getenv("NOTIFY_SOCKET");
    const struct timeval patience = { .tv_sec = 1 };
    struct sockaddr_un address = { .sun_family = AF_UNIX };

    if (name == NULL || (name[0] != '/' && name[0] != '@') ||
        strlen(name) >= sizeof(address.sun_path))
        return;
    memcpy(address.sun_path, name, strlen(name));
    if (name[0] == '@') /* an abstract name */
        address.sun_path[0] = 0;
    int descriptor = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0)
        return;
    (void)setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
    (void)sendto(descriptor, lines, strlen(lines), MSG_NOSIGNAL, (struct sockaddr *)&address,
        (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name)));
    (void)close(descriptor);
}

/* NO_LIMIT for "max", and for whatever else is no number. Two numbers are so many
 * microseconds of so many: that is read as cores. */
static uint64_t limit_read(const char *path)
{
    char line[48];
    uint64_t limit = 0, period = 1;
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return NO_LIMIT;
    bool is_number = fgets(line, sizeof(line), file) != NULL &&
                     text_parse_u64(bytes_make(line, strcspn(line, " \n")), &limit) == STATUS_OK;
    (void)fclose(file);
    const char *second = is_number ? strchr(line, ' ') : NULL;
    if (second != NULL)
        is_number =
            text_parse_u64(bytes_make(second + 1, strcspn(second + 1, "\n")), &period) == STATUS_OK;
    return is_number && limit != 0 && period != 0 ? (limit - 1) / period + 1 : NO_LIMIT;
}

/* Up to the root of the mount: in a container that is the container's own group, whatever name
 * /proc gives it. `group` is cut short on the way. */
static uint64_t limit_of_group(const char *root, const char *mount, char *group, const char *file)
{
    uint64_t lowest = NO_LIMIT;

    for (;;) {
        char path[PATH_MAX];
        char *slash = strrchr(group, '/');

        (void)text_format(path, sizeof(path), "%s%s%s/%s", root, mount, group, file);
        lowest = u64_min(lowest, limit_read(path));
        if (slash == NULL)
            return lowest;
        *slash = 0;
    }
}

/* `file` of version 2; `memory_file` (may be NULL) of version 1. */
static uint64_t limit_of_process(const char *root, const char *file_name, const char *memory_file)
{
    char line[PATH_MAX];
    uint64_t lowest = NO_LIMIT;

    (void)text_format(line, sizeof(line), "%s/proc/self/cgroup", root);
    FILE *file = fopen(line, "re");
    if (file == NULL)
        return NO_LIMIT;
    for (int i = 0; i < GROUP_LINES_MAX && fgets(line, sizeof(line), file) != NULL; i++) {
        char *rest = strchr(line, ':'); /* "0::/group", or "4:memory:/group" */

        line[strcspn(line, "\n")] = 0;
        if (rest != NULL && strncmp(rest, "::", 2) == 0)
            lowest = u64_min(lowest, limit_of_group(root, "/sys/fs/cgroup", rest + 2, file_name));
        else if (rest != NULL && memory_file != NULL && strncmp(rest, ":memory:", 8) == 0)
            lowest = u64_min(
                lowest, limit_of_group(root, "/sys/fs/cgroup/memory", rest + 8, memory_file));
    }
    (void)fclose(file);
    return lowest;
}

uint64_t env_uv_host_memory_limit(const char *root)
{
    uint64_t lowest = limit_of_process(root, "memory.max", "memory.limit_in_bytes");

    return lowest < NO_LIMIT ? lowest : 0;
}

uint64_t env_uv_host_memory_bytes(void)
{
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t env_uv_host_core_count(const char *root)
{
    cpu_set_t set;
    uint64_t count = sched_getaffinity(0, sizeof(set), &set) == 0 ? (uint64_t)CPU_COUNT(&set) : 1;

    return u64_min(count, limit_of_process(root, "cpu.max", NULL));
}
