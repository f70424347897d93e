/* Who holds a port.
 *
 * The kernel alone decides who may listen. To say who is in the way, a listener also listens on the
 * abstract sockets "tidemq-port-N-HOST" and "tidemq-port-N", if they are free: they go with the
 * process, and who connects to one learns its pid (SO_PEERCRED). /proc would tell that of a node to
 * root alone, since nodes shut debuggers out. For other programs we look there. */
#include "base/env_uv/env_uv_private.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text.h"

#define NAME_BACKLOG     1024 /* questions a holder answers without ever accepting */
#define TCP_STATE_LISTEN 0x0A
#define LINK_BYTES       64
#define PROC_HOST_BYTES  33
#define PROC_PATH_BYTES  300

static socklen_t name_address(uint16_t port, const char *host, struct sockaddr_un *out)
{
    memset(out, 0, sizeof(*out));
    out->sun_family = AF_UNIX;
    (void)text_format(out->sun_path + 1, sizeof(out->sun_path) - 1, "tidemq-port-%u%s%s",
        (unsigned)port, host[0] == 0 ? "" : "-", host);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(out->sun_path + 1));
}

/* A descriptor, or -1. */
int env_uv_port_name_take(uint16_t port, const char *host)
{
    struct sockaddr_un address;
    socklen_t size_bytes = name_address(port, host, &address);
    int descriptor = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (descriptor < 0 || (bind(descriptor, (struct sockaddr *)&address, size_bytes) == 0 &&
                              listen(descriptor, NAME_BACKLOG) == 0))
        return descriptor;
    close(descriptor);
    return -1;
}

static uint32_t holder_by_name(uint16_t port, const char *host)
{
    struct sockaddr_un address;
    struct ucred peer = { 0, 0, 0 };
    socklen_t peer_bytes = sizeof(peer);
    int descriptor = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (descriptor < 0)
        return 0;
    socklen_t size_bytes = name_address(port, host, &address);
    if (connect(descriptor, (struct sockaddr *)&address, size_bytes) != 0 ||
        getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &peer_bytes) != 0)
        peer.pid = 0;
    close(descriptor);
    return (uint32_t)peer.pid;
}

static bool is_wildcard(const char *hex)
{
    return hex[strspn(hex, "0")] == 0;
}

/* The inode of a socket that listens on the port and is in the way of `host`, which is written as
 * the table does it; 0 if there is none. */
static uint64_t inode_of_port(const char *table, const char *host, uint16_t port)
{
    FILE *file = fopen(table, "re");
    char line[512];
    uint64_t found = 0;

    if (file == NULL)
        return 0;
    while (found == 0 && fgets(line, sizeof(line), file) != NULL) {
        char local[PROC_HOST_BYTES];
        unsigned local_port = 0;
        unsigned state = 0;
        uint64_t inode = 0;
        /* sl local:port remote:port state tx:rx tr:when retransmits uid timeout inode */
        /* NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): the kernel writes it */
        int fields = sscanf(line,
            "%*d: %32[0-9A-F]:%x %*[0-9A-Fa-f]:%*x %x %*x:%*x %*x:%*x "
            "%*x %*u %*u %" SCNu64,
            local, &local_port, &state, &inode);
        if (fields == 4 && local_port == port && state == TCP_STATE_LISTEN &&
            (is_wildcard(local) || is_wildcard(host) || strcmp(local, host) == 0))
            found = inode;
    }
    fclose(file);
    return found;
}

static bool process_has_inode(uint32_t pid, uint64_t inode)
{
    char path[PROC_PATH_BYTES];
    char wanted[LINK_BYTES];
    char link[LINK_BYTES];
    bool is_found = false;

    (void)text_format(path, sizeof(path), "/proc/%" PRIu32 "/fd", pid);
    (void)text_format(wanted, sizeof(wanted), "socket:[%" PRIu64 "]", inode);
    DIR *folder = opendir(path);
    if (folder == NULL)
        return false;
    struct dirent *entry;
    while (!is_found && (entry = readdir(folder)) != NULL) {
        ssize_t size_bytes = readlinkat(dirfd(folder), entry->d_name, link, sizeof(link) - 1);
        if (size_bytes <= 0)
            continue;
        link[size_bytes] = '\0';
        is_found = strcmp(link, wanted) == 0;
    }
    closedir(folder);
    return is_found;
}

static uint32_t holder_by_proc(const char *host, uint16_t port)
{
    uint32_t holder = 0;
    uint64_t inode = inode_of_port("/proc/net/tcp", host, port);

    if (inode == 0)
        inode = inode_of_port("/proc/net/tcp6", host, port);
    DIR *folder = inode == 0 ? NULL : opendir("/proc");
    if (folder == NULL)
        return 0;
    struct dirent *entry;
    while (holder == 0 && (entry = readdir(folder)) != NULL) {
        uint64_t pid = 0;
        if (text_parse_u64(bytes_from_text(entry->d_name), &pid) == STATUS_OK &&
            process_has_inode((uint32_t)pid, inode))
            holder = (uint32_t)pid;
    }
    closedir(folder);
    return holder;
}

uint32_t env_uv_port_holder(const struct sockaddr *wanted, const struct env_address *text)
{
    bool is_v4 = wanted->sa_family == AF_INET;
    uint32_t words[4] = { 0 };
    char hex[PROC_HOST_BYTES];
    uint32_t holder = 0;

    if (is_v4)
        memcpy(words, (const char *)wanted + offsetof(struct sockaddr_in, sin_addr), 4);
    else
        memcpy(words, (const char *)wanted + offsetof(struct sockaddr_in6, sin6_addr), 16);
    for (size_t i = 0; i < (is_v4 ? 1 : ARRAY_COUNT(words)); i++)
        (void)text_format(hex + 8 * i, sizeof(hex) - 8 * i, "%08" PRIX32, words[i]);
    const char *const hosts[] = { is_wildcard(hex) ? "" : text->host, "0.0.0.0", "::" };
    for (size_t i = 0; i < ARRAY_COUNT(hosts) && holder == 0; i++)
        holder = holder_by_name(text->port, hosts[i]);
    return holder != 0 ? holder : holder_by_proc(hex, text->port);
}
