/* The settings that say where a metadata node and the others are reached. */
#include "base/text.h"
#include "meta/node/metadata_node_private.h"

#define ELECTION_MS          1000u /* as etcd's and libraft's */
#define ELECTION_LOOPBACK_MS 250u
#define ELECTION_MS_MIN      100u

/* `listen` with the host of --advertise. What is no address is refused where it is listened at. */
static bool reached_at(struct metadata_node *node, const char *listen, char out[NAME_BYTES_MAX + 1])
{
    const char *host = node->config->advertise, *port = strrchr(listen, ':');
    bool is_v6 = host[0] != '[' && strchr(host, ':') != NULL;

    if (host[0] == 0 || port == NULL) {
        (void)text_copy(out, NAME_BYTES_MAX + 1, bytes_from_text(listen));
        return true;
    }
    if (strchr(host, ':') == strrchr(host, ':') && is_v6) /* host:port */
        return false;
    return text_format(out, NAME_BYTES_MAX + 1, "%s%s%s%s", is_v6 ? "[" : "", host,
               is_v6 ? "]" : "", port) &&
           voters_reach(bytes_from_text(out)) != VOTERS_REACH_NOBODY;
}

bool metadata_node_address_read(struct metadata_node *node)
{
    const struct meta_config *config = node->config;
    bool founds = config->bootstrap && config->join[0] == 0;

    if (raft_voters_parse(bytes_from_text(config->voters), &node->places) != STATUS_OK ||
        (founds && node->places.count > 0 &&
            raft_voters_find(&node->places, config->voter) == NULL))
        metadata_node_fail(node, STATUS_INVALID,
            "--voters: %s must be id@host:port[,id@host:port], and must include --voter %llu",
            config->voters, (unsigned long long)config->voter);
    else if (!reached_at(node, config->listen, node->reached.rpc) ||
             !reached_at(node, config->raft, node->reached.raft))
        metadata_node_fail(node, STATUS_INVALID,
            "--advertise: %s is not a host that other nodes can reach. Give it without a port: the "
            "ports come from --listen and --raft",
            config->advertise);
    else if (config->election_ms != 0 && config->election_ms < ELECTION_MS_MIN)
        metadata_node_fail(
            node, STATUS_INVALID, "--election-timeout: must be at least %ums", ELECTION_MS_MIN);
    if (voters_reach(bytes_from_text(config->http)) != VOTERS_REACH_NOBODY ||
        !reached_at(node, config->http, node->reached.http))
        (void)text_copy(
            node->reached.http, sizeof(node->reached.http), bytes_from_text(config->http));
    return node->sm.now != NODE_FAILED;
}

bool metadata_node_address_join(struct metadata_node *node, struct meta_client_options *out)
{
    if (meta_client_parse(node->config->join, out) != STATUS_OK)
        metadata_node_fail(
            node, STATUS_INVALID, "--join: %s is not host:port[,host:port]", node->config->join);
    else if (voters_reach(bytes_from_text(node->reached.rpc)) == VOTERS_REACH_NOBODY ||
             voters_reach(bytes_from_text(node->reached.raft)) == VOTERS_REACH_NOBODY)
        metadata_node_fail(node, STATUS_INVALID,
            "other nodes cannot reach %s and %s: give this node's address with --advertise HOST",
            node->reached.rpc, node->reached.raft);
    return node->sm.now != NODE_FAILED;
}

uint32_t metadata_node_election_ms(const struct metadata_node *node)
{
    if (node->config->election_ms != 0)
        return (uint32_t)node->config->election_ms;
    return voters_reach(bytes_from_text(node->reached.raft)) == VOTERS_REACH_LOOPBACK
               ? ELECTION_LOOPBACK_MS
               : ELECTION_MS;
}
