/* See classic_roster.h. */
#include "compute/broker/clients/classic_roster.h"

#include "compute/router/ask_all.h"

struct fetch {
    struct ask_all ask;
    struct request *request;
    classic_roster_next plain_next;
    void (*next)(struct request *request, const struct member_roster *roster, void *context);
    void *context;
    struct member_roster roster;
    uint8_t query[MEMBER_QUERY_BYTES_MAX];
};

static enum status decode(struct fetch *fetch)
{
    struct arena *arena = &fetch->request->arena;

    TRY(ask_all_status(&fetch->ask));
    struct bytes answer = arena_copy(arena, fetch->ask.answers[0].bytes);
    if (answer.base == NULL)
        return STATUS_OVERLOAD;
    return member_roster_decode(answer, arena, &fetch->roster);
}

static void on_answered(struct ask_all *ask)
{
    struct fetch *fetch = CONTAINER_OF(ask, struct fetch, ask);
    struct request *request = fetch->request;

    if (!request_resume(request))
        return;
    enum status status = decode(fetch);
    if (status != STATUS_OK)
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
            "the members of the group cannot be read from its shard (%s): try again",
            status_text(status));
    else if (fetch->plain_next != NULL)
        fetch->plain_next(request, &fetch->roster);
    else
        fetch->next(request, &fetch->roster, fetch->context);
}

/* Returns NULL if the request was refused. */
static struct fetch *start(struct request *request, const struct member_query *query)
{
    const struct view_instance *instance = request_instance(request);

    if (!request_has_format(request, FORMAT_CLASSIC, "classic consumer groups"))
        return NULL;
    if (instance == NULL || instance->shard_count == 0) {
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR, "the instance was deleted");
        return NULL;
    }
    struct fetch *fetch = (struct fetch *)request_alloc(request, sizeof(*fetch));
    if (fetch == NULL)
        return NULL;
    struct writer out = writer_make(fetch->query, sizeof(fetch->query));
    member_query_encode(&out, query); /* the shard refuses a query that was cut off */
    fetch->request = request;
    fetch->ask.request = (struct ask_request){ .instance = instance->id,
        .shard = layout_member_shard(query->group, instance->initial_shard_count),
        .verb = ASK_MEMBER_LIST,
        .bytes = writer_slice(&out) };
    fetch->ask.until_ns = request->until_ns;
    fetch->ask.done = on_answered;
    request_hold(request);
    ask_all_submit(request->broker->asker, &fetch->ask);
    return fetch;
}

void classic_roster_fetch(struct request *request, struct group_id group, classic_roster_next next)
{
    struct fetch *fetch =
        start(request, &(struct member_query){ .group = group, .detail = MEMBER_DETAIL_ALL });

    if (fetch != NULL)
        fetch->plain_next = next;
}

void classic_roster_query(struct request *request, const struct member_query *query,
    void (*next)(struct request *request, const struct member_roster *roster, void *context),
    void *context)
{
    struct fetch *fetch = start(request, query);

    if (fetch == NULL)
        return;
    fetch->next = next;
    fetch->context = context;
}
