/* See grpc_admin_route.h. */
#include "compute/gateway/grpc/admin/grpc_admin_route.h"

#include "base/text.h"
#include "compute/membership.h"
#include "net/json.h"

#define BROKER_NAME_BYTES (NAME_BYTES_MAX + 16)

/* A node that leaves names another. */
static const char *route_address(struct broker *broker)
{
    const struct view_node *other = NULL;

    if (broker->config->remoting_advertise[0] != 0)
        return broker->config->remoting_advertise;
    if (membership_is_leaving(broker->membership) || membership_is_surplus(broker->membership))
        other = cluster_view_live_compute(broker->view, broker->self->uuid);
    return other != NULL && other->advertise[0] != 0 ? other->advertise : broker->self->advertise;
}

static struct json_value *broker_json(const char *name, const char *address)
{
    struct json_value *broker = json_make_object(), *addresses = json_make_object();

    json_put_text(addresses, "0", address); /* 0 is the master */
    json_put(broker, "brokerAddrs", addresses);
    json_put_text(broker, "brokerName", name);
    json_put_text(broker, "cluster", "DefaultCluster");
    return broker;
}

static struct json_value *queues_json(uint8_t permission, uint32_t count, uint32_t write_count)
{
    struct json_value *queues = json_make_object();

    json_put_u64(queues, "perm",
        ((permission & META_PERM_READ) != 0 ? 4u : 0) |
            ((permission & META_PERM_WRITE) != 0 ? 2u : 0));
    json_put_u64(queues, "readQueueNums", count);
    json_put_u64(queues, "topicSysFlag", 0);
    json_put_u64(queues, "writeQueueNums", write_count);
    return queues;
}

char *grpc_admin_route(
    struct broker *broker, const struct view_instance *instance, const struct view_topic *topic)
{
    struct json_value *route = json_make_object();
    struct json_value *brokers = json_make_array(), *queues = json_make_array();
    const char *address = route_address(broker);
    const struct layout layout = view_topic_layout(topic, instance);
    char name[BROKER_NAME_BYTES];
    struct layout_shards used;

    layout_used_shards(layout, &used);
    for (uint32_t i = 0; i < used.count; i++) {
        uint32_t shard = used.numbers[i];
        uint32_t count = layout_count_queues(layout, shard, topic->queue_count);
        uint32_t write_count = layout_count_queues(layout, shard, view_topic_write_queues(topic));
        struct json_value *of_broker = queues_json(topic->permission, count, write_count);

        (void)text_format(name, sizeof(name), "%s-s%u", instance->name, shard);
        json_append(brokers, broker_json(name, address));
        json_put_text(of_broker, "brokerName", name);
        json_append(queues, of_broker);
    }
    json_put(route, "brokerDatas", brokers);
    json_put(route, "filterServerTable", json_make_object());
    json_put(route, "queueDatas", queues);
    char *text = json_print(broker->env->mem, route, JSON_STYLE_WIRE);
    json_release(route);
    return text;
}
