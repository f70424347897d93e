/* The operation `message tail --cursor`: one page of a topic's new messages.
 *
 * While it waits, it only asks each shard whether the topic has news, which reads and writes no
 * block. A shard with news is searched from the cursor on. No group and no quota is touched. */

#include "base/assert.h"
#include "tools/admin/messages/admin_message_find.h"
#include "tools/admin/messages/tail_cursor.h"

#define WAIT_MS_DEFAULT 10000u
#define WAIT_MS_MAX     3600000u
#define POLL_MS         500u
#define COUNT_DEFAULT   100u
#define NS_PER_MS       UINT64_C(1000000)

struct paging {
    struct admin *admin;
    struct admin_search search;
    struct tail_cursor cursor;
    struct message_list list;
    uint32_t share_end; /* the shard that is being read may fill the list up to here */
    bool is_cut;        /* that shard has more */
    bool has_more;
    bool has_news[SHARDS_PER_INSTANCE_MAX];
    uint64_t ends[SHARDS_PER_INSTANCE_MAX]; /* of the shards with news */
};

static bool on_hit(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    struct paging *paging = (struct paging *)search->context;
    struct tail_cursor *cursor = &paging->cursor;

    if (!search_is_readable(record->message.topic) ||
        (hit->position == cursor->positions[shard] && hit->number < cursor->numbers[shard]))
        return true;
    paging->is_cut = paging->list.count >= paging->share_end;
    if (paging->is_cut)
        return false;
    (void)admin_message_list_add(&paging->list, search, shard, hit, record);
    cursor->positions[shard] = hit->position;
    cursor->numbers[shard] = hit->number + 1;
    return true;
}

static void cursor_move(struct tail_cursor *cursor, uint32_t shard, uint64_t position)
{
    cursor->positions[shard] = position;
    cursor->numbers[shard] = 0;
}

static enum status answer_take(struct paging *paging, const struct ask_answer *answer)
{
    struct reader in = { answer->bytes };
    uint8_t has_news = 0;

    paging->cursor.shard_count = u32_max(paging->cursor.shard_count, answer->shard + 1);
    paging->has_news[answer->shard] = false;
    if (answer->status == STATUS_NOT_FOUND)
        return STATUS_OK;
    TRY(reader_u8(&in, &has_news));
    TRY(reader_u64_le(&in, &paging->ends[answer->shard]));
    /* Without a position the tail starts at the end, whatever the shard says about news. */
    if (has_news != 0 && paging->cursor.positions[answer->shard] != UINT64_MAX)
        paging->has_news[answer->shard] = true;
    else
        cursor_move(&paging->cursor, answer->shard, paging->ends[answer->shard]);
    return STATUS_OK;
}

static int news_ask(struct paging *paging)
{
    struct admin_meta *meta = paging->admin->service;
    const char *what = paging->search.what;
    uint8_t bytes[(1 + SHARDS_PER_INSTANCE_MAX) * sizeof(uint64_t)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct admin_asked asked;

    writer_u64_le(&out, paging->cursor.topic.value);
    for (uint32_t i = 0; i < SHARDS_PER_INSTANCE_MAX; i++)
        writer_u64_le(&out, paging->cursor.positions[i]);
    ASSERT(!out.failed);
    const struct ask_request request = {
        .shard = ASK_EVERY_SHARD, .verb = ASK_TOPIC_NEWS, .bytes = writer_slice(&out)
    };
    ADMIN_TRY(admin_message_ask(meta, request, STATUS_NOT_FOUND, what, &asked));
    int code = ADMIN_DONE;
    for (uint32_t i = 0; code == ADMIN_DONE && i < asked.count; i++) {
        if (answer_take(paging, &asked.answers[i]) != STATUS_OK)
            code = admin_fail(paging->admin, ADMIN_FAILED, what,
                "use the tidectl of the cluster's version", "the answer of shard %u cannot be read",
                asked.answers[i].shard);
    }
    admin_ask_free(meta, &asked);
    for (uint32_t i = paging->cursor.shard_count; i < SHARDS_PER_INSTANCE_MAX; i++)
        paging->cursor.positions[i] = 0;
    return code;
}

/* Each shard with news gets an equal share of the page, so that a busy one hides no other. */
static int news_read(struct paging *paging)
{
    struct tail_cursor *cursor = &paging->cursor;
    uint32_t left_count = 0;

    for (uint32_t i = 0; i < cursor->shard_count; i++)
        left_count += paging->has_news[i];
    for (uint32_t i = 0; i < cursor->shard_count && left_count > 0; i++) {
        if (!paging->has_news[i])
            continue;
        uint32_t share = (paging->list.limit - paging->list.count + left_count - 1) / left_count;

        left_count--;
        paging->share_end = paging->list.count + share;
        paging->is_cut = false;
        paging->search.shard = i;
        paging->search.query.floor = cursor->positions[i];
        paging->search.query.hit_max =
            (uint32_t)u64_min((uint64_t)share + 1 + cursor->numbers[i], SEARCH_HITS_MAX);
        ADMIN_TRY(admin_search_run(&paging->search));
        paging->has_more |= paging->is_cut;
        if (!paging->is_cut && cursor->positions[i] < paging->ends[i])
            cursor_move(cursor, i, paging->ends[i]);
    }
    return ADMIN_DONE;
}

static int cursor_take(struct paging *paging, const char *text)
{
    struct tail_cursor *cursor = &paging->cursor;
    struct topic_id topic = paging->search.query.topic;

    cursor->topic = topic;
    if (strcmp(text, "earliest") == 0)
        return ADMIN_DONE;
    if (text[0] == 0 || strcmp(text, "latest") == 0) {
        memset(cursor->positions, 0xff, sizeof(cursor->positions));
        return ADMIN_DONE;
    }
    if (tail_cursor_parse(bytes_from_text(text), cursor) != STATUS_OK || cursor->is_backward)
        return admin_fail(paging->admin, ADMIN_USAGE, "--cursor",
            "use latest, earliest, or the cursor that the last call printed",
            "the cursor is not valid");
    if (cursor->topic.value != topic.value)
        return admin_fail(paging->admin, ADMIN_USAGE, "--cursor",
            "start again with --cursor latest",
            "the cursor belongs to another topic, or the topic was deleted and created again");
    return ADMIN_DONE;
}

static int flags_check(struct admin *admin, const struct admin_args *args)
{
    static const char *const others[] = { "from", "tag", "sql", "client" };

    if (!admin_args_has(args, "cursor"))
        return admin_fail(admin, ADMIN_USAGE, "message tail", "add --cursor latest",
            "--instance and --body-limit need --cursor");
    for (size_t i = 0; i < ARRAY_COUNT(others); i++) {
        if (admin_args_has(args, others[i]))
            return admin_fail(admin, ADMIN_USAGE, "--cursor", "remove one of them",
                "it cannot be combined with --%s", others[i]);
    }
    if (admin_args_number(args, "count", 1) - 1 >= MESSAGE_LIMIT_MAX)
        return admin_fail(admin, ADMIN_USAGE, "--count", NULL,
            "with --cursor the value must be from 1 to %u", MESSAGE_LIMIT_MAX);
    return ADMIN_DONE;
}

static int page_fill(struct paging *paging, const struct admin_args *args)
{
    struct admin *admin = paging->admin;
    uint64_t wait_ms = u64_min(admin_args_number(args, "wait", WAIT_MS_DEFAULT), WAIT_MS_MAX);
    uint64_t until_ns = env_now_ns(admin->env) + wait_ms * NS_PER_MS;

    ADMIN_TRY(admin_search_topic(admin->service, args->words[0], &paging->search.query.topic));
    ADMIN_TRY(admin_message_check_format(admin->service, paging->search.what));
    ADMIN_TRY(cursor_take(paging, admin_args_text(args, "cursor", "")));
    for (;;) {
        ADMIN_TRY(news_ask(paging));
        ADMIN_TRY(news_read(paging));
        uint64_t now_ns = env_now_ns(admin->env);
        if (paging->list.count > 0 || now_ns >= until_ns)
            return ADMIN_DONE;
        (void)admin_wait(admin, u64_min(until_ns, now_ns + POLL_MS * NS_PER_MS));
    }
}

static int page(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    char cursor[TAIL_CURSOR_TEXT_BYTES];

    ADMIN_TRY(flags_check(admin, args));
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_search_kind));
    struct paging paging = { .admin = admin,
        .search = { .meta = admin->service,
            .what = args->words[0],
            .query = { .by = SEARCH_BY_TIME, .body_bytes_max = MESSAGE_LISTED_BYTES },
            .on_hit = on_hit,
            .context = &paging },
        .list.mem = admin->mem,
        .list.limit = (uint32_t)admin_args_number(args, "count", COUNT_DEFAULT) };
    admin_search_limit_bodies(&paging.search, args);
    ADMIN_TRY(admin_message_list_end(&paging.list, page_fill(&paging, args), out));
    tail_cursor_format(&paging.cursor, cursor);
    json_put_bool(*out, "more", paging.has_more);
    json_put_text(*out, "cursor", cursor);
    return admin_search_check(&paging.search, ADMIN_DONE);
}

static const struct admin_flag tail_flags[] = {
    ADMIN_FLAG(TEXT, "from", "WHERE",
        "where to start: latest (default), earliest, -10 (the last 10 of each queue), -15m (15 "
        "minutes ago), a time, or an offset",
        .choices = "earliest|latest"),
    ADMIN_FLAG(
        NUMBER, "count", "N", "stop after N messages (default: 0, no limit)", .is_http = true),
    ADMIN_FLAG(
        DURATION, "wait", "TIME", "stop when no message arrives for this long (default: no limit)"),
    ADMIN_FLAG(TEXT, "tag", "EXPR", "only messages with this tag; write several tags as 'a || b'"),
    ADMIN_FLAG(TEXT, "sql", "EXPR", "only messages that match this SQL92 expression"),
    ADMIN_FLAG(TEXT, "cursor", "CURSOR",
        "print one page as an operator, from latest, earliest or the cursor of the last page"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG(TEXT, "instance", "NAME", "with --cursor: the instance (default: default)"),
    ADMIN_FLAG_CLIENT(),
    { 0 },
};

const struct admin_command admin_message_tail =
    ADMIN_COMMAND("message", "tail", "TOPIC [--from WHERE] [--count N]",
        "Print a topic's messages as they arrive, without a consumer group",
        "tidectl message tail demo --from -15m --tag greeting", tail_flags, 1, 1,
        .is_unlimited = true, .run = page);
