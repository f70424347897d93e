/* One setting, --advertise, says where others reach a node. From it follow the addresses that are
 * not said: the node listens so that it can be reached, at the default ports. */
#include "base/assert.h"
#include "net/address.h"
#include "net/rpc/meta_client.h"
#include "net/program/program_private.h"

static char *text_of(const struct program_settings *settings, const char *name)
{
    char *text = (char *)program_setting(settings, name);

    ASSERT(text != NULL);
    return text;
}

static struct env_address get(
    const struct program_settings *settings, const char *name, uint16_t port)
{
    struct env_address address;

    if (address_parse(bytes_from_text(text_of(settings, name)), port, &address) != STATUS_OK)
        program_die(
            settings->program, "--%s: %s is not HOST or HOST:PORT", name, text_of(settings, name));
    return address;
}

static void set(struct program_settings *settings, const char *name, struct env_address address)
{
    address_format(&address, text_of(settings, name), CONFIG_TEXT_BYTES_MAX);
}

/* `flag` has said where it is reached; `other` would say where it listens. */
static struct env_address listen_for(const struct program_settings *settings,
    const struct env_address *reached, const char *flag, const char *other)
{
    if (!settings->has_ipv6 && strchr(reached->host, ':') != NULL)
        program_die(settings->program,
            "%s: %s is an IPv6 address, and this host has no IPv6: use another address, or set the "
            "listening address with %s",
            flag, reached->host, other);
    return address_to_listen(reached, settings->has_ipv6);
}

static void hosts_make(
    struct program *program, const struct program_settings *settings, const char *host)
{
    const char *more = (const char *)program_setting(settings, "public-names");
    struct env_address names[ENROL_HOSTS_MAX];
    uint32_t count = 0;

    if (more != NULL && more[0] != 0 &&
        address_parse_list(bytes_from_text(more), 1, names, ENROL_HOSTS_MAX, &count) != STATUS_OK)
        program_die(program,
            "--public-names: specify at most %d names or addresses, separated by commas",
            ENROL_HOSTS_MAX);
    (void)text_format(program->hosts, sizeof(program->hosts), "%s", host);
    for (uint32_t i = 0; i < count; i++) {
        size_t used = strlen(program->hosts);

        (void)text_format(program->hosts + used, sizeof(program->hosts) - used, "%s%s",
            used > 0 ? "," : "", names[i].host);
    }
}

/* Compute nodes also call each other. */
static const char *settle_rpc(
    struct program_settings *settings, const struct env_address *advertised)
{
    struct env_address rpc = get(settings, "rpc", 0), reached = *advertised;

    reached.port = rpc.port;
    bool is_told = program_setting_is_said(settings, "rpc-advertise");
    if (is_told)
        reached = get(settings, "rpc-advertise", rpc.port);
    if (address_is_wildcard(reached.host))
        program_die(settings->program,
            "--rpc-advertise: other nodes cannot connect to %s; use a name or an address of this "
            "host",
            reached.host);
    if (!program_setting_is_said(settings, "rpc"))
        set(settings, "rpc",
            rpc = listen_for(
                settings, &reached, is_told ? "--rpc-advertise" : "--advertise", "--rpc"));
    else if (!is_told && !address_is_wildcard(rpc.host))
        reached = rpc;
    if (reached.port != 0)
        set(settings, "rpc-advertise", reached);
    if (address_is_loopback(reached.host) && is_told)
        return "--rpc-advertise";
    return address_is_loopback(rpc.host) ? "--rpc" : NULL;
}

/* A voter is advertised by its host alone, and its peers call it one port below the others. */
static const char *settle_raft(struct program_settings *settings,
    const struct env_address *advertised, struct env_address listen)
{
    if (advertised->port != listen.port)
        program_die(
            settings->program, "--advertise: its port must be the same as the port of --listen");
    (void)text_format(
        text_of(settings, "advertise"), CONFIG_TEXT_BYTES_MAX, "%s", advertised->host);
    if (!program_setting_is_said(settings, "raft") && listen.port > 1) {
        listen.port--;
        set(settings, "raft", listen);
    }
    return address_is_loopback(get(settings, "raft", 0).host) ? "--raft" : NULL;
}

const char *program_address_settle(struct program *program, struct program_settings *settings)
{
    struct env_address listen = get(settings, "listen", 0), advertised = listen;
    const char *local = NULL;

    if (program_setting_is_said(settings, "advertise"))
        advertised = get(settings, "advertise", listen.port);
    if (address_is_wildcard(advertised.host))
        program_die(program,
            "--advertise: other hosts cannot connect to %s; use a name or an address of this host",
            advertised.host);
    if (!program_setting_is_said(settings, "listen"))
        set(settings, "listen",
            listen = listen_for(settings, &advertised, "--advertise", "--listen"));
    if (advertised.port != 0) /* else whatever is bound */
        set(settings, "advertise", advertised);
    else
        text_of(settings, "advertise")[0] = 0;
    if (program->role == TLS_ROLE_COMPUTE)
        local = settle_rpc(settings, &advertised);
    else if (program->role == TLS_ROLE_META)
        local = settle_raft(settings, &advertised, listen);
    hosts_make(program, settings, advertised.host);
    if (program->role == TLS_ROLE_COMPUTE && local == NULL)
        return NULL; /* its clients may well be on this host alone */
    if (address_is_loopback(advertised.host))
        return "--advertise";
    return address_is_loopback(listen.host) ? "--listen" : local;
}

/* Such a cluster may work, all on one host under its name: so this is no refusal. */
static const char *unreachable_flag(
    const struct program *program, struct program_settings *settings)
{
    bool is_compute = program->role == TLS_ROLE_COMPUTE;
    const char *told = is_compute ? "rpc-advertise" : "advertise";
    const char *name = program_setting_is_said(settings, told) ? told
                       : is_compute                            ? "rpc"
                                                               : "listen";
    struct env_address metas[META_CLIENT_ADDRESSES_MAX], own;
    uint32_t count;

    if (program->role == TLS_ROLE_META ||
        address_parse_list(bytes_from_text(text_of(settings, "meta")), PROGRAM_META_PORT, metas,
            META_CLIENT_ADDRESSES_MAX, &count) != STATUS_OK ||
        address_is_loopback(metas[0].host) ||
        address_parse(bytes_from_text(text_of(settings, name)), 0, &own) != STATUS_OK)
        return NULL;
    return address_is_loopback(own.host) || address_is_wildcard(own.host) ? name : NULL;
}

void program_address_complete(struct program *program, struct program_settings *settings)
{
    struct env_address listen, advertised = { .port = 0 };

    if (program->role != TLS_ROLE_META &&
        address_parse(bytes_from_text(text_of(settings, "listen")), 0, &listen) == STATUS_OK &&
        address_parse(bytes_from_text(text_of(settings, "advertise")), listen.port, &advertised) ==
            STATUS_OK)
        set(settings, "advertise", advertised);
    hosts_make(program, settings, advertised.host);
    program->unreachable = unreachable_flag(program, settings);
}
