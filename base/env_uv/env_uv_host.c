/* See env_uv_host.h. libuv 1.44 knows only version 1 of control groups, and only their root. */
#include "base/env_uv/env_uv_host.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text.h"

#define GROUP_LINES_MAX 64
#define NO_LIMIT_BYTES  (1ull << 60) /* version 1 writes "none" as a number near 2^63 */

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

/* NO_LIMIT_BYTES for "max", and for whatever else is no number. */
static uint64_t limit_read(const char *path)
{
    char line[32];
    uint64_t limit_bytes = 0;
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return NO_LIMIT_BYTES;
    bool is_number =
        fgets(line, sizeof(line), file) != NULL &&
        text_parse_u64(bytes_make(line, strcspn(line, "\n")), &limit_bytes) == STATUS_OK;
    (void)fclose(file);
    return is_number && limit_bytes != 0 ? limit_bytes : NO_LIMIT_BYTES;
}

/* Up to the root of the mount: in a container that is the container's own group, whatever name
 * /proc gives it. `group` is cut short on the way. */
static uint64_t limit_of_group(const char *root, const char *mount, char *group, const char *file)
{
    uint64_t lowest_bytes = NO_LIMIT_BYTES;

    for (;;) {
        char path[PATH_MAX];
        char *slash = strrchr(group, '/');

        (void)text_format(path, sizeof(path), "%s%s%s/%s", root, mount, group, file);
        lowest_bytes = u64_min(lowest_bytes, limit_read(path));
        if (slash == NULL)
            return lowest_bytes;
        *slash = 0;
    }
}

uint64_t env_uv_host_memory_limit(const char *root)
{
    char line[PATH_MAX];
    uint64_t lowest_bytes = NO_LIMIT_BYTES;

    (void)text_format(line, sizeof(line), "%s/proc/self/cgroup", root);
    FILE *file = fopen(line, "re");
    if (file == NULL)
        return 0;
    for (int i = 0; i < GROUP_LINES_MAX && fgets(line, sizeof(line), file) != NULL; i++) {
        char *rest = strchr(line, ':'); /* "0::/group", or "4:memory:/group" */

        line[strcspn(line, "\n")] = 0;
        if (rest != NULL && strncmp(rest, "::", 2) == 0)
            lowest_bytes = u64_min(
                lowest_bytes, limit_of_group(root, "/sys/fs/cgroup", rest + 2, "memory.max"));
        else if (rest != NULL && strncmp(rest, ":memory:", 8) == 0)
            lowest_bytes = u64_min(lowest_bytes,
                limit_of_group(root, "/sys/fs/cgroup/memory", rest + 8, "memory.limit_in_bytes"));
    }
    (void)fclose(file);
    return lowest_bytes < NO_LIMIT_BYTES ? lowest_bytes : 0;
}
