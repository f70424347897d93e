/* See remoting_mapped.h. */
#include "compute/gateway/remoting/remoting_mapped.h"

#include <strings.h>

#include "base/text.h"
#include "compute/gateway/port_refuse.h"
#include "net/address.h"

#define DISCOVERY   "GET /rocketmq/nsaddr" /* clients may append a unit name or a query */
#define HOST_HEADER "\r\nHost:"
#define HTTP_PORT   80

struct remoting_mapped {
    struct access_source source;
    uint64_t asked_ns;
    char address[ADDRESS_TEXT_BYTES]; /* empty: the entry is free */
};

static struct remoting_mapped *find(
    const struct remoting *remoting, const struct access_source *source)
{
    for (uint32_t i = 0; remoting->mapped != NULL && i < REMOTING_MAPPED_HOSTS_MAX; i++) {
        struct remoting_mapped *entry = &remoting->mapped[i];
        bool is_same = memcmp(entry->source.address, source->address, sizeof(source->address)) == 0;

        if (entry->address[0] != 0 && (is_same || BUG(remoting->env, mapped_for_all_hosts)))
            return entry;
    }
    return NULL;
}

const char *remoting_mapped_address(const struct remoting_peer *peer)
{
    const struct remoting_mapped *entry = find(peer->remoting, &peer->source);

    return entry == NULL ? NULL : entry->address;
}

static struct remoting_mapped *oldest(struct remoting *remoting)
{
    if (remoting->mapped == NULL)
        remoting->mapped = (struct remoting_mapped *)mem_alloc(
            remoting->env->mem, REMOTING_MAPPED_HOSTS_MAX * sizeof(*remoting->mapped));
    struct remoting_mapped *entry = remoting->mapped;
    for (uint32_t i = 1; i < REMOTING_MAPPED_HOSTS_MAX; i++) {
        if (remoting->mapped[i].asked_ns < entry->asked_ns)
            entry = &remoting->mapped[i];
    }
    return entry;
}

/* Returns the address as routes will name it. */
static const char *remember(struct remoting *remoting, struct conn *conn, struct env_address asked)
{
    struct access_source source = { 0 };
    struct env_address peer;

    conn_peer_address(conn, &peer);
    access_source_parse(peer.host, &source);
    struct remoting_mapped *entry = find(remoting, &source);
    if (entry == NULL)
        entry = oldest(remoting);
    entry->source = source;
    entry->asked_ns = env_now_ns(remoting->env);
    if (strcasecmp(asked.host, "localhost") == 0) /* A store host must be an IPv4 address. */
        (void)text_copy(asked.host, sizeof(asked.host), BYTES_LITERAL("127.0.0.1"));
    address_format(&asked, entry->address, sizeof(entry->address));
    return entry->address;
}

/* Refuses public names, with which a web page could direct the clients to a server of its own. */
static bool parse_host(const char *head, struct env_address *out)
{
    const char *value = strcasestr(head, HOST_HEADER);

    if (value == NULL)
        return false;
    value += strlen(HOST_HEADER);
    return address_parse(bytes_make(value, strcspn(value, "\r")), HTTP_PORT, out) == STATUS_OK &&
           out->port != 0 && address_is_outside_public_dns(out->host);
}

static bool is_ready(const struct broker *broker)
{
    return broker->self->is_registered &&
           cluster_view_instance_by_name(broker->view, BYTES_LITERAL("default")) != NULL;
}

static void respond(struct conn *conn, const char *status, const char *body)
{
    char text[ADDRESS_TEXT_BYTES + 256];

    (void)text_format(text, sizeof(text),
        "HTTP/1.1 %s\r\nContent-Type: text/plain\r\nContent-Length: %zu\r\n"
        "Connection: close\r\n\r\n%s",
        status, strlen(body), body);
    conn_write(conn, bytes_from_text(text));
}

bool remoting_mapped_serve(struct remoting *remoting, struct conn *conn, struct bytes received)
{
    char head[REMOTING_MAPPED_HEAD_BYTES_MAX + 1] = "";
    size_t size_bytes = u64_min(received.size_bytes, REMOTING_MAPPED_HEAD_BYTES_MAX);
    const uint8_t *end = (const uint8_t *)memmem(received.base, size_bytes, "\r\n\r\n", 4);
    struct env_address asked;

    if (end == NULL && size_bytes < REMOTING_MAPPED_HEAD_BYTES_MAX)
        return false;
    if (end != NULL)
        memcpy(head, received.base, (size_t)(end - received.base));
    if (strncmp(head, DISCOVERY, strlen(DISCOVERY)) != 0)
        conn_write(conn, port_refuse_http());
    else if (!parse_host(head, &asked))
        respond(conn, "400 Bad Request", "The header Host must be " ADDRESS_OUTSIDE_DNS ".\n");
    else if (!is_ready(remoting->broker))
        respond(conn, "503 Service Unavailable", "The instance `default` is not ready yet.\n");
    else
        respond(conn, "200 OK", remember(remoting, conn, asked));
    return true;
}
