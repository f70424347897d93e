/* See api_view.h. The schemas have the names that they have in tools/console/openapi.json. */
#include "tools/api/api_view.h"

#include "base/text.h"
#include "tools/api/api_access.h"

/* ---- visible rows ---------------------------------------------------------------------------- */

static bool has_visible_topic(const struct api_call *call, const struct json_value *row)
{
    return api_access_allows(call, ACCESS_TOPIC, json_get_text(row, "topic", NULL), API_SEE_TOPIC);
}

static bool has_visible_group(const struct api_call *call, const struct json_value *row)
{
    return api_access_allows(call, ACCESS_GROUP, json_get_text(row, "group", NULL), API_SEE_GROUP);
}

/* A dead letter or a retry has the body of a message in another topic. */
static bool is_readable(const struct api_call *call, const struct json_value *row)
{
    const char *origin = json_get_text(row, "originTopic", NULL);

    return api_access_allows(call, ACCESS_TOPIC, json_get_text(row, "topic", NULL), ACCESS_SUB) &&
           (origin == NULL || api_access_allows(call, ACCESS_TOPIC, origin, ACCESS_SUB));
}

static bool is_told(const struct api_call *call, const struct json_value *row)
{
    const char *event = json_get_text(row, "event", "");

    if (strcmp(event, "moved") == 0 || strcmp(event, "reopened") == 0)
        return false; /* these events are about nodes */
    return is_readable(call, row) &&
           (json_get_text(row, "group", NULL) == NULL || has_visible_group(call, row));
}

/* The audit names an instance, and an earlier instance of that name was another tenant's. */
static bool is_of_tenant(const struct api_call *call, const struct json_value *row)
{
    char created[TEXT_TIME_BYTES];

    text_time(call->admin->service->instance.created_ms, created);
    return strcmp(json_get_text(row, "at", ""), created) >= 0;
}

/* The fields are required, so they stay, but they do not say which operator it was. */
static void put_anonymous_operator(struct json_value *entry)
{
    json_put_text(entry, "operator", NULL);
    json_put_text(entry, "operatorName", NULL);
    const char *user = json_get_text(entry, "user", NULL);
    if (user == NULL || (user[0] == '@' && strchr(user, ':') != NULL)) /* a key or a person */
        json_put_text(entry, "user", "@operator");
}

/* ---- fields ---------------------------------------------------------------------------------- */

struct view {
    const char *schema;
    /* Names, each followed by a space. A field that holds objects is NAME:SCHEMA, or NAME:* if all
     * of its content is the user's own. */
    const char *fields;
    bool (*is_visible)(const struct api_call *call, const struct json_value *row); /* in an array */
    void (*finish)(struct json_value *copy);
};

#define CHANGE "outcome dryRun subject wouldBe warning removes removesComplete "
#define COUNTS "inflight ready lag lagMs inflightMs readyMs "

/* clang-format off */
static const struct view views[] = {
    { "Outcome", .fields = CHANGE "user restricted keptDenyRules " },
    { "Overview", .fields = "instance topics mirroredTopics groups sendRate receiveRate storedBytes lag "
        "deadLetters unhandledDeadLetters behind:Group busiest:Topic " },
    { "Instance", .fields = CHANGE "instance id shards initialShards replicas ackQuorum route retentionMs "
        "maxDelayMs created state mode policy reserved ratio maxTps maxStorageBytes storageFull "
        "storageReserveUsed brokerName autoCreateTopics spareBroker delayLevels maxPullMessages "
        "openRoutes autoQueues storedBytes storageLimitBytes deletedBytes " },
    { "Endpoints", .fields = "instance region endpoints ca " },
    { "Mirror", .fields = "topic state mirror source queues copied left skipped lagMs lastMessage hasGap " },

    { "Topic", .fields = CHANGE "topic id type queues writeQueues permission created maxSendTps number "
        "capOwner operatorCap "
        "growth grown canGrow canGrowForClassic growthStoppedBy openQueues classicQueues retentionMs "
        "liteTtlMs orderedQueues mirror mirrorSource sendRate receiveRate storedBytes messages "
        "groupCount owners:TopicQueue groups:TopicGroup producers:Producer producersComplete may " },
    { "TopicQueue", .fields = "queue broker brokerQueue minOffset maxOffset lastMessage " },
    { "Purge", .fields = "topic before dryRun complete removed newer sparedDeliveries sparedDelayed "
        "sparedTransactions instanceRetentionMs " },
    { "Producer", .fields = "clientId protocol address language version idleMs " },
    { "TopicGroup", .fields = "group lag lagMs ", has_visible_group },

    { "Group", .fields = CHANGE COUNTS "group id order maxAttempts retry orderedRetryMs maxRenewMs created "
        "maxReceiveTps capOwner operatorCap "
        "lite paused deadLetters unhandledDeadLetters receiveRate complete topics:GroupTopic "
        "members:Member subscriptionsDiffer namespacesDiffer differingFilters:Filters locks:Lock "
        "assignments:Assignment assignmentsComplete lost losses:Loss staleBatches topic may " },
    { "Loss", .fields = "topic cause count upperBound lastAgeMs ", has_visible_topic },
    { "GroupTopic", .fields = COUNTS "topic queues:GroupQueue " },
    { "GroupQueue", .fields = COUNTS "queue shard minOffset maxOffset consumed delivered " },
    { "Member", .fields = "clientId protocol type language version address hostname connected silentMs "
        "subscriptions:Subscription namespace broadcasting duplicate addresses staleBatches " },
    { "Subscription", .fields = "topic filterType filter ", has_visible_topic },
    { "Filters", .fields = "topic filters:Filter " },
    { "Filter", .fields = "filterType filter liveMs " },
    { "Lock", .fields = "topic queue clientId expiresMs " },
    { "Assignment", .fields = "topic queue state shared consumers:QueueConsumer ", has_visible_topic },
    { "QueueConsumer", .fields = "clientId address idleMs locked " },
    { "Reset", .fields = "group to dryRun complete topics:ResetTopic " },
    { "ResetTopic", .fields = "topic queueCount lagBefore lag queues:ResetQueue " },
    { "ResetQueue", .fields = "queue from to maxOffset lagBefore lag " },

    { "Sent", .fields = CHANGE "sent failed uncertain inDoubt seconds perSecond p50Ms p99Ms "
        "receipts:Receipt " },
    { "Receipt", .fields = "messageId queue offset " },
    { "Messages", .fields = "messages:Message more cursor older searchedTo " },
    { "Message", .fields = "messageId topic queue offset shard position type state stored born bornHost tag "
        "keys properties:* messageGroup originTopic deliveryTime priority liteTopic bodyBytes "
        "plainBytes bodyEncoding body bodyBase64Url bodyBegin bodyBeginBase64Url attempts resent "
        "handled place ", is_readable },
    { "Story", .fields = "messageId events:StoryEvent groups:Standing more " },
    { "StoryEvent", .fields = "at event shard position group topic queue offset attempt until from detail ",
        is_told },
    { "Standing", .fields = "group topic queue offset state detail ", is_told },
    { "Resent", .fields = CHANGE "group resent resentBefore expired topicDeleted ofLiteTopics pending "
        "duplicates handledBefore " },
    { "Handled", .fields = CHANGE "group handled handledBefore " },
    { "Recalled", .fields = "messageId recalled dryRun " },
    { "Transactions", .fields = "open parked transactions:Transaction more older " },
    { "Transaction", .fields = "messageId transactionId topic queue stored checks nextCheck parked expires outcome dryRun " },

    { "User", .fields = CHANGE "accessKey enabled admin restricted role from created rotated "
        "oldSecretUntil oldSecretLastUsed " },
    { "Secret", .fields = CHANGE "accessKey secretKey oldSecretUntil " },
    { "Rule", .fields = "user effect resource pattern actions from " },
    { "AuditEntry", .fields = "id at index operator operatorName user command object instance arguments "
        "outcome details ", is_of_tenant, put_anonymous_operator },

    { "Bills", .fields = "instance period from to total currency totals:BillItem closed examplePrices "
        "items:BillItem hours:Bill " },
    { "BillItem", .fields = "item currency unit quantity amount total " },
    { "Bill", .fields = "instance hour lines:Line total currency closed examplePrices silentShards "
        "usage:BillUsage " },
    { "BillUsage", .fields = "sent received peakTps " },
    { "Line", .fields = "item quantity unit unitPrice per amount from to " },
};
/* clang-format on */

static const struct view *view_find(struct bytes schema)
{
    static const struct view nothing = { "", .fields = "" };

    for (size_t i = 0; i < ARRAY_COUNT(views); i++) {
        if (bytes_equal_text(schema, views[i].schema))
            return &views[i];
    }
    return &nothing;
}

/* Takes the next field from *rest. *schema is empty for a field without one. */
static bool field_next(const char **rest, struct bytes *name, struct bytes *schema)
{
    *name = bytes_make(*rest, strcspn(*rest, ": "));
    *rest += name->size_bytes + ((*rest)[name->size_bytes] == ':');
    *schema = bytes_make(*rest, strcspn(*rest, " "));
    *rest += schema->size_bytes + ((*rest)[schema->size_bytes] == ' ');
    return name->size_bytes > 0;
}

/* ---- copying --------------------------------------------------------------------------------- */

struct copying {
    const struct api_call *call;
    const struct view *view;
    struct json_value *copy;
};

static struct json_value *copy_of(
    const struct api_call *call, const struct view *view, const struct json_value *value);

static void on_member(const char *key, const struct json_value *child, void *context)
{
    const struct copying *copying = (const struct copying *)context;
    struct bytes name, schema;

    for (const char *rest = copying->view->fields; field_next(&rest, &name, &schema);) {
        if (!bytes_equal_text(name, key))
            continue;
        json_put(copying->copy, key,
            bytes_equal_text(schema, "*") ? json_share((struct json_value *)(uintptr_t)child)
                                          : copy_of(copying->call, view_find(schema), child));
        return;
    }
}

static struct json_value *copy_of(
    const struct api_call *call, const struct view *view, const struct json_value *value)
{
    if (json_is_map(value)) {
        struct copying copying = { call, view, json_make_object() };

        json_each_member(value, on_member, &copying);
        if (view->finish != NULL)
            view->finish(copying.copy);
        return copying.copy;
    }
    if (!json_is_list(value))
        return json_share((struct json_value *)(uintptr_t)value);
    struct json_value *rows = json_make_array();
    for (size_t i = 0; i < json_count(value); i++) {
        if (view->is_visible == NULL || view->is_visible(call, json_at(value, i)))
            json_append(rows, copy_of(call, view, json_at(value, i)));
    }
    return rows;
}

struct json_value *api_view_of(
    const struct api_call *call, const char *schema, const struct json_value *value)
{
    return copy_of(call, view_find(bytes_from_text(schema + strspn(schema, "[]"))), value);
}

void api_view_apply(struct api_call *call, const char *schema)
{
    if (call->answer == NULL || call->caller.is_operator)
        return;
    struct json_value *whole = api_call_take(call);
    call->answer = api_view_of(call, schema, whole);
    json_release(whole);
}
