/* Sockets, /proc and HTTP; see dev_probe.h. */
#include "tools/dev/dev_probe.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/text.h"
#include "base/writer.h"
#include "tools/admin/admin_http.h"

#define REASON_BYTES 256

struct place {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address;
    socklen_t bytes;
    uint16_t port;
};

static bool place_parse(const char *address, struct place *out)
{
    char host[64];

    memset(out, 0, sizeof(*out));
    if (text_parse_address(bytes_from_text(address), host, sizeof(host), &out->port) != STATUS_OK)
        return false;
    if (inet_pton(AF_INET6, host, &out->address.v6.sin6_addr) == 1) {
        out->address.v6.sin6_family = AF_INET6;
        out->address.v6.sin6_port = htons(out->port);
        out->bytes = sizeof(out->address.v6);
        return true;
    }
    memset(&out->address, 0, sizeof(out->address));
    out->address.v4.sin_family = AF_INET;
    out->address.v4.sin_port = htons(out->port);
    out->bytes = sizeof(out->address.v4);
    return inet_pton(AF_INET, strcmp(host, "localhost") == 0 ? "127.0.0.1" : host,
               &out->address.v4.sin_addr) == 1;
}

/* ---- who has a port -------------------------------------------------------------------------- */

/* Inode of the socket that listens on `port` by one of the kernel's tables; 0: none. */
static unsigned long inode_of(const char *table, uint16_t port)
{
    char line[512];
    unsigned long found = 0;
    FILE *file = fopen(table, "re");

    while (file != NULL && found == 0 && fgets(line, sizeof(line), file) != NULL) {
        unsigned local = 0, state = 0;
        unsigned long inode = 0;

        if (sscanf(line, " %*d: %*[0-9A-Fa-f]:%x %*[0-9A-Fa-f]:%*x %x %*s %*s %*s %*s %*s %lu",
                &local, &state, &inode) == 3 &&
            local == port && state == 0x0A) /* LISTEN */
            found = inode;
    }
    if (file != NULL)
        (void)fclose(file);
    return found;
}

static bool process_has(const char *pid, const char *wanted)
{
    char path[300], link[64];
    bool is_found = false;

    (void)text_format(path, sizeof(path), "/proc/%s/fd", pid);
    DIR *folder = opendir(path);
    const struct dirent *entry;
    while (folder != NULL && !is_found && (entry = readdir(folder)) != NULL) {
        ssize_t length = readlinkat(dirfd(folder), entry->d_name, link, sizeof(link) - 1);

        is_found = length > 0 && (link[length] = 0, strcmp(link, wanted) == 0);
    }
    if (folder != NULL)
        (void)closedir(folder);
    return is_found;
}

static int holder_of(uint16_t port)
{
    char wanted[64];
    int pid = 0;
    unsigned long inode = inode_of("/proc/net/tcp", port);

    if (inode == 0)
        inode = inode_of("/proc/net/tcp6", port);
    if (inode == 0)
        return 0;
    (void)text_format(wanted, sizeof(wanted), "socket:[%lu]", inode);
    DIR *processes = opendir("/proc");
    const struct dirent *entry;
    while (processes != NULL && pid == 0 && (entry = readdir(processes)) != NULL) {
        if (entry->d_name[0] >= '1' && entry->d_name[0] <= '9' &&
            process_has(entry->d_name, wanted))
            pid = (int)strtol(entry->d_name, NULL, 10);
    }
    if (processes != NULL)
        (void)closedir(processes);
    return pid;
}

bool dev_probe_port_is_free(const char *address, int *pid)
{
    struct place wanted;
    int yes = 1;

    *pid = 0;
    if (!place_parse(address, &wanted))
        return true; /* the node itself will say what is wrong with it */
    int descriptor = socket(wanted.address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0)
        return true;
    (void)setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    bool is_free = bind(descriptor, &wanted.address.any, wanted.bytes) == 0 || errno != EADDRINUSE;
    (void)close(descriptor);
    if (!is_free)
        *pid = holder_of(wanted.port);
    return is_free;
}

/* ---- ready ----------------------------------------------------------------------------------- */

static bool on_page(struct bytes part, void *context)
{
    struct writer *page = (struct writer *)context;

    writer_copy(page, part.base, part.size_bytes);
    return !page->failed;
}

bool dev_probe_ready(const char *address, uint64_t timeout_ms, char *reason)
{
    char url[128], page[2048] = "", error[ADMIN_HTTP_ERROR_BYTES];
    struct writer out = writer_make((uint8_t *)page, sizeof(page) - 1);
    const struct admin_http_request request = {
        .method = "GET", .url = url, .timeout_ms = timeout_ms, .on_body = on_page, .context = &out
    };
    struct place to;
    uint64_t http_status = 0;

    (void)text_format(reason, REASON_BYTES, "no response from %.200s", address);
    if (!place_parse(address, &to) || !text_format(url, sizeof(url), "http://%s/readyz", address))
        return false;
    enum status status = admin_http_call(&request, &http_status, error);
    if (status == STATUS_OK)
        (void)text_format(reason, REASON_BYTES, "%.*s", (int)strcspn(page, "\r\n"), page);
    else if (status != STATUS_UNAVAILABLE)
        (void)text_copy(reason, REASON_BYTES, bytes_from_text(error));
    return http_status == 200;
}
