/* The routes for messages and transactions. An id does not name its topic, so the right on the
 * topic is checked on what a search finds. A hidden message looks like one that does not exist. */
#include "base/text.h"
#include "meta/console/api_json.h"
#include "net/proto/transaction.h"
#include "tools/admin/messages/admin_message.h"
#include "tools/api/api_handlers.h"
#include "tools/api/api_view.h"

#define LISTED_BODY "1KiB"
#define SHOWN_BODY  "64KiB"
#define TAIL_WAIT   "10s"
#define SEARCH_MS   (API_REQUEST_TIMEOUT_MS - 5000u) /* leaves time to start and to answer */

static uint64_t number_of(const struct api_call *call, const char *name, uint64_t fallback)
{
    uint64_t number;

    return text_parse_u64(bytes_from_text(api_request_text(&call->request, name, "")), &number) ==
                   STATUS_OK
               ? number
               : fallback;
}

/* Cuts the answer's array to its first `limit` rows. Returns how many rows it had. */
static size_t rows_cut(struct api_call *call, const char *key, uint64_t limit)
{
    const struct json_value *rows = json_get(call->answer, key);
    struct json_value *kept = json_make_array();
    size_t count = json_count(rows);

    for (size_t i = 0; i < count && i < limit; i++)
        json_append(kept, json_share(json_at(rows, i)));
    json_put(call->answer, key, kept);
    return count;
}

/* Gives `since` and `until` to the command as --time. */
static void time_set(struct api_call *call, const char *usual_since, struct api_input *out)
{
    const char *until = api_request_text(&call->request, "until", NULL);
    const char *since =
        api_request_text(&call->request, "since", until != NULL ? "earliest" : usual_since);

    if (since != NULL)
        api_call_set(out, "time",
            until == NULL ? since : api_request_format(&call->request, "%s..%s", since, until));
}

static void timed_input(struct api_call *call, const char *usual_since, struct api_input *out)
{
    api_call_input(call, call->route->command, out);
    time_set(call, usual_since, out);
}

/* Runs a search with a time limit, so that the caller learns how to continue a long one. */
static int search_run(struct api_call *call, const struct api_input *input)
{
    struct admin *admin = call->admin;
    uint64_t end_ns = admin->end_ns;

    if (call->search_end_ns == 0)
        call->search_end_ns = env_now_ns(admin->env) + SEARCH_MS * UINT64_C(1000000);
    if (end_ns == 0)
        admin->end_ns = call->search_end_ns;
    int code = api_call_run(call, input);
    admin->end_ns = end_ns;
    return code;
}

/* The input of an operation that hides rows from a user with access rules. */
struct sifted_input {
    struct api_input input;
    struct api_call *call;        /* borrowed */
    struct admin_command command; /* the route's, with another `run` */
};

/* Precondition: `args` is in a struct sifted_input. */
static struct message_sieve sieve_of(
    const struct admin_args *args, bool (*keeps)(const void *context, const struct json_value *row))
{
    const struct sifted_input *sifted =
        CONTAINER_OF((uintptr_t)args, struct sifted_input, input.args);

    return (struct message_sieve){ sifted->call->caller.sees_all ? NULL : keeps, sifted->call };
}

static int sifted_run(struct api_call *call, struct sifted_input *sifted,
    int (*run)(struct admin *admin, const struct admin_args *args, struct json_value **out))
{
    sifted->command = *call->route->command;
    sifted->command.run = run;
    sifted->input.command = &sifted->command;
    int code = search_run(call, &sifted->input);
    call->admin->command = call->route->command; /* the copy ends with the caller */
    return code;
}

/* ---- sending --------------------------------------------------------------------------------- */

int api_messages_send(struct api_call *call)
{
    const struct api_request *request = &call->request;
    const char *text = api_request_text(request, "body", NULL);
    const char *encoded = api_request_text(request, "bodyBase64", NULL);
    struct api_input input;

    if ((text == NULL) == (encoded == NULL))
        return api_call_fail(call, ADMIN_USAGE, "give either body or bodyBase64");
    if (text != NULL) { /* as an argument, the body "-" would mean the standard input */
        size_t size_bytes = strlen(text) / 3 * 4 + 8;
        char *made = (char *)arena_space(request->arena, size_bytes);

        if (made == NULL || text_base64_url(bytes_from_text(text), made, size_bytes) != STATUS_OK)
            return api_call_fail(call, ADMIN_USAGE, "the body is too large");
        encoded = made;
    }
    api_call_input(call, call->route->command, &input);
    api_call_set(&input, "body-base64", encoded);
    for (unsigned i = 0; i < request->value_count; i++) {
        if (request->values[i].is_pair && request->values[i].text != NULL)
            api_call_set(&input, "property", request->values[i].text);
    }
    return api_call_run(call, &input);
}

int api_messages_recall(struct api_call *call)
{
    const char *topic = api_request_text(&call->request, "topic", "");
    struct api_input input;

    ADMIN_TRY(api_access_require(call, ACCESS_TOPIC, topic, ACCESS_PUB));
    timed_input(call, NULL, &input);
    input.args.words[0] = topic;
    input.args.words[input.args.word_count++] = call->subject;
    return search_run(call, &input);
}

/* ---- lists ----------------------------------------------------------------------------------- */

static bool is_topic_known(const struct api_call *call)
{
    const struct admin_meta *meta = call->admin->service;
    struct access_question named = { .resource = ACCESS_TOPIC,
        .name = bytes_from_text(call->subject) };

    access_question_resolve(&named); /* its name stays the end of the subject's text */
    return admin_view_find(&meta->view,
               named.resource == ACCESS_TOPIC ? META_TABLE_TOPIC : META_TABLE_GROUP,
               meta->instance.id, (const char *)named.name.base) != NULL;
}

static bool keeps_readable(const void *context, const struct json_value *row)
{
    struct json_value *rows = json_make_array();

    json_append(rows, json_share((struct json_value *)(uintptr_t)row));
    struct json_value *shown = api_view_of((const struct api_call *)context, "Message", rows);
    bool is_shown = json_count(shown) > 0;
    json_release(shown);
    json_release(rows);
    return is_shown;
}

static int query_sifted(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    return admin_message_query_sifted(admin, args, sieve_of(args, keeps_readable), out);
}

/* For a user with rules, the limit applies after the filter. Otherwise hidden messages could push
 * out visible ones, and "more" would give them away. If the search itself was cut, visible messages
 * may be missing, so "more" stays true. A list of the newest applies the filter itself. */
int api_messages_search(struct api_call *call)
{
    uint64_t limit = number_of(call, "limit", MESSAGE_LIMIT_DEFAULT);
    bool has_key = api_request_text(&call->request, "key", NULL) != NULL;
    bool has_offset = api_request_text(&call->request, "offset", NULL) != NULL;
    struct sifted_input sifted = { .call = call };
    struct api_input *input = &sifted.input;

    if (limit < 1 || limit > MESSAGE_LIMIT_MAX)
        return api_call_fail(call, ADMIN_USAGE, "limit must be from 1 to %u", MESSAGE_LIMIT_MAX);
    timed_input(call, has_key || has_offset ? NULL : "earliest", input);
    bool is_sifted = call->subject == NULL && !call->caller.sees_all &&
                     !admin_message_query_is_newest(&input->args);
    api_call_set(input, "body-limit", LISTED_BODY);
    api_call_set(input, "limit",
        api_request_format(&call->request, "%u", is_sifted ? MESSAGE_LIMIT_MAX : (unsigned)limit));
    int code = sifted_run(call, &sifted, query_sifted);
    if (code == ADMIN_NOT_FOUND && !has_offset && (call->subject == NULL || is_topic_known(call))) {
        call->answer = json_make_object();
        json_put(call->answer, "messages", json_make_array());
        json_put_bool(call->answer, "more", false);
        return ADMIN_DONE;
    }
    if (call->answer != NULL && is_sifted) {
        bool is_cut = json_get_bool(call->answer, "more", false);

        api_view_apply(call, "Messages");
        json_put_bool(call->answer, "more", rows_cut(call, "messages", limit) > limit || is_cut);
    }
    return code;
}

int api_messages_tail(struct api_call *call)
{
    struct api_input input;

    api_call_input(call, call->route->command, &input);
    api_call_set(&input, "cursor", api_request_text(&call->request, "cursor", "latest"));
    api_call_set(&input, "wait", api_request_is_true(&call->request, "noWait") ? "0s" : TAIL_WAIT);
    api_call_set(&input, "body-limit", LISTED_BODY);
    return api_call_run(call, &input);
}

int api_messages_dead(struct api_call *call)
{
    struct api_input input;

    timed_input(call, NULL, &input);
    api_call_set(&input, "body-limit", LISTED_BODY);
    return search_run(call, &input);
}

int api_messages_resend(struct api_call *call)
{
    int code = api_request_is_true(&call->request, "all") ? api_call_confirm(call) : ADMIN_DONE;
    struct api_input input;

    timed_input(call, NULL, &input);
    if (code == ADMIN_DONE)
        code = search_run(call, &input);
    /* The command takes a hidden topic for a deleted one, and does not resend its messages. */
    if (code == ADMIN_NOT_FOUND && !call->caller.sees_all &&
        api_request_text(&call->request, "id", NULL) != NULL)
        return api_call_fail(
            call, ADMIN_NOT_FOUND, "no dead letter that you may resend has this id");
    return code;
}

int api_messages_handle(struct api_call *call)
{
    int code = api_request_is_true(&call->request, "all") ? api_call_confirm(call) : ADMIN_DONE;
    struct api_input input;

    timed_input(call, NULL, &input);
    if (!call->caller.sees_all) /* the command takes a hidden topic for a deleted one */
        api_call_set(&input, "skip-deleted", "true");
    if (code == ADMIN_DONE)
        code = search_run(call, &input);
    if (code == ADMIN_NOT_FOUND && !call->caller.sees_all &&
        api_request_text(&call->request, "id", NULL) != NULL)
        return api_call_fail(call, ADMIN_NOT_FOUND, "no dead letter that you may mark has this id");
    return code;
}

/* ---- one message ----------------------------------------------------------------------------- */

/* Runs a search by id with an answer of this schema, whose member `key` lists what was found. */
static int find(
    struct api_call *call, const struct api_input *input, const char *schema, const char *key)
{
    int code = search_run(call, input);

    if (call->caller.is_operator)
        return code;
    api_view_apply(call, schema);
    if (json_count(json_get(call->answer, key)) > 0)
        return code;
    json_release(api_call_take(call));
    return code == ADMIN_DONE || code == ADMIN_NOT_FOUND
               ? api_call_fail(call, ADMIN_NOT_FOUND,
                     "no message that you may read has this id; it may have expired")
               : code;
}

int api_messages_show(struct api_call *call)
{
    struct api_input input;

    api_call_input(call, &admin_message_show, &input);
    time_set(call, NULL, &input);
    api_call_set(&input, "body-limit", SHOWN_BODY);
    return find(call, &input, "Messages", "messages");
}

int api_messages_story(struct api_call *call)
{
    struct api_input input;
    /* The story of a dead letter does not name the topic that its body came from. */
    int code = call->caller.sees_all ? ADMIN_DONE : api_messages_show(call);

    if (code != ADMIN_DONE && call->answer != NULL)
        call->rest.to_ms = 0; /* the range that is left may lack the message that was found */
    if (code != ADMIN_DONE)
        return code;
    timed_input(call, NULL, &input);
    return find(call, &input, "Story", "events");
}

/* Several messages may have the id, so the download names the record that was checked and shown. */
int api_messages_body(struct api_call *call)
{
    int code = api_messages_show(call);
    const struct json_value *first = json_at(json_get(call->answer, "messages"), 0);
    struct api_input input;

    if (first == NULL)
        return code;
    timed_input(call, NULL, &input);
    api_call_set(&input, "place",
        api_request_format(&call->request, "%s", json_get_text(first, "place", "")));
    call->type = "application/octet-stream";
    call->filename = api_request_format(&call->request, "%.100s.bin", call->subject);
    return api_call_download(call, &input, admin_message_body);
}

/* ---- transactions ---------------------------------------------------------------------------- */

/* Returns the name of the transaction's topic, or NULL if the view lacks it. The row's "topic" is
 * "-" then, which is also a valid name. */
static const char *topic_of(const struct api_call *call, const struct json_value *row)
{
    const struct admin_meta *meta = call->admin->service;
    const char *name = json_get_text(row, "topic", "");
    const struct meta_row *topic =
        admin_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name);
    struct transaction_id id;

    if (topic == NULL ||
        transaction_id_parse(bytes_from_text(json_get_text(row, "transactionId", "")), &id) !=
            STATUS_OK)
        return NULL;
    return id.topic.value == topic->topic.id.value ? name : NULL;
}

static bool is_visible(const struct api_call *call, const struct json_value *row)
{
    return api_access_allows(call, ACCESS_TOPIC, topic_of(call, row), API_SEE_TOPIC);
}

static bool keeps_visible(const void *context, const struct json_value *row)
{
    return is_visible((const struct api_call *)context, row);
}

static int transactions_sifted(
    struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    return admin_message_transactions_sifted(admin, args, sieve_of(args, keeps_visible), out);
}

int api_messages_transactions(struct api_call *call)
{
    struct sifted_input sifted = { .call = call };

    api_call_input(call, call->route->command, &sifted.input);
    api_call_set(&sifted.input, "count", api_request_text(&call->request, "count", "100"));
    return sifted_run(call, &sifted, transactions_sifted);
}

/* Ends those of the found transactions that the user may see, each by its own id. */
static int resolve_visible(struct api_call *call, const struct json_value *found, const char *flag)
{
    struct json_value *ended = json_make_array();
    int code = ADMIN_DONE;

    for (size_t i = 0; i < json_count(found) && code == ADMIN_DONE; i++) {
        struct json_value *row = json_at(found, i);
        struct api_input input;

        if (!is_visible(call, row))
            continue;
        api_call_input(call, call->route->command, &input);
        api_call_set(&input, flag, "true");
        input.args.words[0] = json_get_text(row, "transactionId", "");
        code = api_access_require(call, ACCESS_TOPIC, topic_of(call, row), ACCESS_PUB);
        if (code == ADMIN_DONE)
            code = api_call_run(call, &input);
        if (json_count(call->answer) > 0 && code == ADMIN_DONE)
            json_append(ended, json_share(json_at(call->answer, 0)));
    }
    if (code == ADMIN_DONE && json_count(ended) == 0)
        code = api_call_fail(call, ADMIN_NOT_FOUND,
            "no open transaction that you may see has this id; it may have ended");
    json_release(api_call_take(call));
    if (json_count(ended) > 0)
        call->answer = json_share(ended);
    json_release(ended);
    return code;
}

int api_messages_resolve(struct api_call *call)
{
    const char *outcome = api_request_text(&call->request, "outcome", "");
    struct api_input input;

    if (strcmp(outcome, "commit") != 0 && strcmp(outcome, "rollback") != 0)
        return api_call_fail(call, ADMIN_USAGE, "outcome must be commit or rollback");
    api_call_input(call, call->route->command, &input);
    api_call_set(&input, outcome, "true");
    if (call->caller.sees_all)
        return api_call_run(call, &input);
    input.is_dry_run = true;
    int code = api_call_run(call, &input);
    struct json_value *found = api_call_take(call);
    if (code == ADMIN_DONE || code == ADMIN_NOT_FOUND)
        code = resolve_visible(call, found, outcome);
    json_release(found);
    return code;
}
