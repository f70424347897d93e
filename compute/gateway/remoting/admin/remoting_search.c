/* Finds messages by key or by id: call 12, QUERY_MESSAGE. Tools also read traces this way. The
 * protocol has one answer, so this call reads pages until it has enough.
 *
 * The Java client takes every answer but SUCCESS for "no message", and only logs its code and
 * remark. So a search that runs out of time answers SUCCESS if it has found anything. */
#include <inttypes.h>

#include "base/text.h"
#include "compute/admin/message_search.h"
#include "compute/broker/origin.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/admin/remoting_spare.h"
#include "compute/gateway/remoting/remoting_route.h"

#define REMARK_BYTES 192
#define MESSAGES_MAX 64         /* as at Apache's broker */
#define BODY_BYTES   (8u << 20) /* no message is added above it, so the answer fits a frame */

struct query {
    struct remoting_op *op;
    struct message_search search;
    char scroll[MESSAGE_SEARCH_SCROLL_BYTES];
    struct remoting_body body;
};

static void refuse_search(struct remoting_op *op, enum status status)
{
    if (status == STATUS_THROTTLED)
        op->base.ceiling = CEILING_NONE;
    if (status == STATUS_THROTTLED)
        remoting_op_refuse(op, REMOTING_FLOW_CONTROL,
            "the instance's receive quota does not allow the messages that were found: try again");
    else if (status == STATUS_IN_USE)
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY,
            "this instance has %u searches running at this node: try again",
            MESSAGE_SEARCH_OPEN_MAX);
    else
        (void)!remoting_admin_check(op, status);
}

static void late_remark(const struct message_search *search, char out[REMARK_BYTES])
{
    char how[64] = "use a shorter time range";

    if (search->reach_ms != 0 && (search->to_ms == 0 || search->reach_ms < search->to_ms))
        (void)text_format(how, sizeof(how), "to continue, repeat it with the end time %" PRIu64,
            search->reach_ms);
    (void)text_format(out, REMARK_BYTES,
        "the search ran out of time, so messages may be missing: %s, or use tidectl message query",
        how);
}

static void answer(
    struct remoting_op *op, const struct message_search *search, struct remoting_body *body)
{
    char remark[REMARK_BYTES] = "";
    struct remoting_out out;

    if (search->is_late)
        late_remark(search, remark);
    if (body->size_bytes == 0 && search->is_late) {
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, "%s", remark);
        return;
    }
    if (body->size_bytes == 0) {
        remoting_op_refuse(op, REMOTING_QUERY_NOT_FOUND, "no message has this key in that time");
        return;
    }
    remoting_out_init(&out, REMOTING_SUCCESS);
    out.remark = arena_copy(&op->base.arena, bytes_from_text(remark)); /* it may be sent later */
    remoting_out_put_number(
        &out, "indexLastUpdateTimestamp", (int64_t)cluster_view_time_ms(op->base.broker->view));
    remoting_out_put_number(&out, "indexLastUpdatePhyoffset", 0);
    remoting_deliver(op, &out, body);
}

static void submit(struct query *query)
{
    request_hold(&query->op->base);
    message_search_submit(query->op->base.broker->searcher, &query->search);
}

/* Adds the page to `body`. Returns false if the op has ended. */
static bool take_page(struct query *query, struct remoting_body *body)
{
    struct remoting_op *op = query->op;
    struct message_search *search = &query->search;
    size_t before_bytes = body->size_bytes;

    if (!request_resume(&op->base))
        return false;
    if (search->status != STATUS_OK) {
        refuse_search(op, search->status);
        return false;
    }
    const struct view_topic *topic = cluster_view_topic_by_id(op->base.broker->view, search->topic);
    if (topic == NULL)
        return remoting_op_refuse(op, REMOTING_TOPIC_NOT_EXIST, "the topic was deleted");
    const struct remoting_delivery delivery = remoting_deliver_from(op->origin, topic);
    for (uint32_t i = 0; i < search->message_count && body->size_bytes < BODY_BYTES; i++) {
        if (origin_is_denied(&op->base, &search->messages[i]))
            continue;
        remoting_deliver_add(op->remoting, body, &delivery, &search->messages[i], 1);
        search->message_max--;
    }
    return remoting_op_reserve(op, body->size_bytes - before_bytes);
}

static void on_page(struct message_search *search)
{
    struct query *query = CONTAINER_OF(search, struct query, search);
    struct mem *mem = query->op->base.broker->env->mem;
    struct remoting_body body = query->body; /* it has to outlive the op */

    if (!take_page(query, &body)) {
        mem_free(mem, body.base);
    } else if (search->next[0] == 0 || search->is_late || search->message_max == 0 ||
               body.size_bytes >= BODY_BYTES) {
        answer(query->op, search, &body);
    } else {
        query->body = body;
        memcpy(query->scroll, search->next, sizeof(query->scroll));
        search->scroll = bytes_from_text(query->scroll);
        submit(query);
    }
}

static bool read_query(struct remoting_op *op, struct message_search *out)
{
    struct bytes index = remoting_op_field(op, "indexType");
    int64_t message_max, from_ms, to_ms;

    out->text = remoting_op_field(op, "key");
    if (out->text.size_bytes == 0 || out->text.size_bytes > RECORD_TEXT_BYTES_MAX)
        return remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "a key has 1 to %u bytes",
            (unsigned)RECORD_TEXT_BYTES_MAX);
    if (bytes_equal_text(index, "T") || remoting_op_field(op, "lastKey").size_bytes > 0)
        return remoting_op_refuse(op, REMOTING_NOT_SUPPORTED,
            "a search by tag, or from a last key on, is not supported: use tidectl message query");
    if (!remoting_op_number(op, "maxNum", 1, INT32_MAX, &message_max) ||
        !remoting_op_number(op, "beginTimestamp", INT64_MIN, INT64_MAX, &from_ms) ||
        !remoting_op_number(op, "endTimestamp", 0, INT64_MAX, &to_ms))
        return false;
    bool is_id =
        remoting_frame_bool(&op->frame, "_UNIQUE_KEY_QUERY") || bytes_equal_text(index, "U");
    out->by = is_id ? SEARCH_BY_ID : SEARCH_BY_KEY;
    out->message_max = (uint32_t)u64_min((uint64_t)message_max, MESSAGES_MAX);
    out->from_ms = from_ms < 0 ? 0 : (uint64_t)from_ms;
    out->to_ms = to_ms == INT64_MAX ? 0 : u64_max((uint64_t)to_ms, 1);
    return true;
}

void remoting_search(struct remoting_op *op)
{
    const struct view_topic *topic =
        remoting_admin_topic_of(op, "topic", ACCESS_SUB, remoting_search);

    if (topic == NULL || !request_may_read(&op->base, topic))
        return;
    if (remoting_spare_is_meant(op, topic)) {
        remoting_op_refuse(op, REMOTING_QUERY_NOT_FOUND,
            "this node is the spare broker: the other broker of the route has the answer");
        return;
    }
    struct query *query = (struct query *)request_alloc(&op->base, sizeof(*query));
    if (query == NULL || !read_query(op, &query->search))
        return;
    query->op = op;
    query->search.instance = op->base.grant.instance;
    query->search.topic = topic->id;
    query->search.until_ns = op->base.until_ns;
    query->search.is_one_answer = true;
    query->search.done = on_page;
    submit(query);
}
