/* The routes that sum up or join the answers of several operations, and the bill as a download. */
#include "tools/admin/billing/admin_bill.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/tenants/admin_group.h"
#include "tools/api/api_handlers.h"

#define TOP_ROWS 10u

/* ---- the overview ---------------------------------------------------------------------------- */

static double figure(const struct json_value *row, const char *key)
{
    return json_as_number(json_get(row, key));
}

/* The sum is null if a part of it is unknown, because 0 would say that all is well. */
static void put_sum(
    struct json_value *object, const struct json_value *rows, const char *key, bool is_rate)
{
    double total = 0;

    for (size_t i = 0; i < json_count(rows); i++) {
        if (json_is_nothing(json_get(json_at(rows, i), key))) {
            json_put_text(object, key, NULL);
            return;
        }
        total += figure(json_at(rows, i), key);
    }
    if (is_rate)
        json_put_real(object, key, total);
    else
        json_put_u64(object, key, (uint64_t)total);
}

static size_t count_with(const struct json_value *rows, const char *key)
{
    size_t count = 0;

    for (size_t i = 0; i < json_count(rows); i++)
        count += json_get_text(json_at(rows, i), key, NULL) != NULL;
    return count;
}

/* Returns the rows with the largest figures above 0, the largest first. */
static struct json_value *largest(const struct json_value *rows, const char *key)
{
    struct json_value *top[TOP_ROWS + 1], *list = json_make_array();
    unsigned count = 0;

    for (size_t i = 0; i < json_count(rows); i++) {
        struct json_value *row = json_at(rows, i);
        unsigned at = count;

        if (figure(row, key) <= 0)
            continue;
        for (; at > 0 && figure(top[at - 1], key) < figure(row, key); at--)
            top[at] = top[at - 1];
        top[at] = row;
        count += count < TOP_ROWS;
    }
    for (unsigned i = 0; i < count; i++)
        json_append(list, json_share(top[i]));
    return list;
}

int api_reports_overview(struct api_call *call)
{
    struct api_input input;

    int code = api_call_forward(call);
    struct json_value *topics = api_call_take(call);
    api_call_input(call, &admin_group_list, &input);
    if (code == ADMIN_DONE)
        code = api_call_run(call, &input);
    struct json_value *groups = api_call_take(call);
    if (code == ADMIN_DONE) {
        struct json_value *object = call->answer = json_make_object();

        json_put_text(object, "instance", call->instance);
        json_put_u64(object, "topics", json_count(topics));
        json_put_u64(object, "mirroredTopics", count_with(topics, "mirror"));
        json_put_u64(object, "groups", json_count(groups));
        put_sum(object, topics, "sendRate", true);
        put_sum(object, topics, "receiveRate", true);
        put_sum(object, topics, "storedBytes", false);
        put_sum(object, groups, "lag", false);
        put_sum(object, groups, "deadLetters", false);
        put_sum(object, groups, "unhandledDeadLetters", false);
        json_put(object, "behind", largest(groups, "lag"));
        json_put(object, "busiest", largest(topics, "sendRate"));
    }
    json_release(topics);
    json_release(groups);
    return code;
}

/* ---- the cluster ----------------------------------------------------------------------------- */

static void put_storage(struct json_value *node, const struct json_value *stores)
{
    static const char *const keys[] = { "segments", "incoming", "onlyCopies", "replacedBy",
        "usedBytes", "blockBytes", "freeBytes" };

    for (size_t i = 0; i < json_count(stores); i++) {
        const struct json_value *store = json_at(stores, i);

        if (strcmp(json_get_text(store, "id", ""), json_get_text(node, "id", "")) != 0)
            continue;
        for (size_t k = 0; k < ARRAY_COUNT(keys); k++) {
            if (json_get(store, keys[k]) != NULL)
                json_put(node, keys[k], json_share(json_get(store, keys[k])));
        }
    }
}

int api_reports_nodes(struct api_call *call)
{
    struct api_input input;

    api_call_input(call, &admin_storage_list, &input);
    int code = api_call_run(call, &input);
    struct json_value *stores = api_call_take(call);

    if (code == ADMIN_DONE)
        code = api_call_forward(call);
    const struct json_value *nodes = json_get(call->answer, "nodes");
    for (size_t i = 0; i < json_count(nodes); i++)
        put_storage(json_at(nodes, i), stores);
    json_release(stores);
    return code;
}

/* ---- the bill -------------------------------------------------------------------------------- */

int api_reports_bills(struct api_call *call)
{
    const struct api_request *request = &call->request;
    const char *format = api_request_text(request, "format", "json");
    struct api_input input;

    if (strcmp(format, "json") == 0)
        return api_call_forward(call);
    if (strcmp(format, "csv") != 0)
        return api_call_fail(call, ADMIN_USAGE, "format must be json or csv");
    api_call_input(call, call->route->command, &input);
    call->type = "text/csv; charset=utf-8";
    call->filename = api_request_format(&call->request, "bill-%s-%.10s.csv", call->instance,
        api_request_text(request, "day", api_request_text(request, "month", "today")));
    return api_call_download(call, &input, admin_bill_csv);
}
