/* See admin_removal.h. The shards count a topic's messages as for the dry run of a purge. */
#include "tools/admin/tenants/admin_removal.h"

#include <inttypes.h>

#include "base/config/config.h"
#include "base/text.h"
#include "net/proto/purge.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/tenants/admin_instance.h"
#include "tools/admin/tenants/list_figures.h"

#define COUNT_MS       5000u /* for all counts of one command */
#define SENTENCE_BYTES (NAME_BYTES_MAX + 256)

/* Returns the time that is left for counting, and marks the sum if there is none. */
static uint64_t left_ms(struct admin *admin, struct admin_removal *sum)
{
    uint64_t now_ns = env_now_ns(admin->env);

    if (sum->end_ns == 0)
        sum->end_ns = now_ns + u64_min(COUNT_MS, admin->timeout_ms / 2) * 1000000u;
    sum->is_partial |=
        now_ns + 1000000u > sum->end_ns || admin_ask_node(&admin->service->view, 0) == NULL;
    return sum->is_partial ? 0 : (sum->end_ns - now_ns) / 1000000u;
}

/* Returns the sum of the shards' counts, with the earliest of their times. */
static struct purge_counts ask(
    struct admin *admin, struct purge_request wanted, struct admin_removal *sum)
{
    const struct ask_request request = { .instance = admin->service->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_PURGE_PLAN,
        .bytes = bytes_make(&wanted, sizeof(wanted)) };
    struct purge_counts total = { .now_ms = UINT64_MAX }, counts;
    uint64_t usual_ms = admin->timeout_ms;
    struct admin_asked asked;

    admin->timeout_ms = left_ms(admin, sum);
    sum->is_partial =
        sum->is_partial || admin_ask(admin->service, &request, "count", &asked) != ADMIN_DONE;
    admin->timeout_ms = usual_ms;
    admin->error = (struct admin_error){ .code = ADMIN_DONE };
    if (sum->is_partial)
        return total;
    for (uint32_t i = 0; i < asked.count; i++) {
        struct reader in = { asked.answers[i].bytes };

        if (asked.answers[i].status != STATUS_OK ||
            reader_copy(&in, &counts, sizeof(counts)) != STATUS_OK) {
            sum->is_partial = true;
            continue;
        }
        total.now_ms = u64_min(total.now_ms, counts.now_ms);
        total.removed_count += counts.removed_count;
        total.newer_count += counts.newer_count + counts.timer_count + counts.transaction_count;
    }
    admin_ask_free(admin->service, &asked);
    return total;
}

void admin_removal_add_topic(
    struct admin *admin, struct topic_id topic, uint64_t keep_ms, struct admin_removal *sum)
{
    struct purge_request request = { .topic = topic };
    struct purge_counts counts = ask(admin, request, sum);

    if (keep_ms == 0) {
        sum->count += counts.removed_count + counts.newer_count;
    } else if (!sum->is_partial && counts.newer_count > 0 && counts.now_ms > keep_ms) {
        request.before_ms = counts.now_ms - keep_ms;
        sum->count += ask(admin, request, sum).removed_count;
    }
}

void admin_removal_add_group(struct admin *admin, struct group_id group, struct admin_removal *sum)
{
    struct admin_meta *meta = admin->service;
    struct list_figures figures;

    if (left_ms(admin, sum) == 0)
        return;
    if (meta->instance.is_asleep)
        sum->is_partial |= admin_instance_wake(meta, meta->instance.id, sum->end_ns) != STATUS_OK;
    list_figures_ask(meta, (struct topic_id){ 0 }, &figures);
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_GROUP, meta->instance.id) {
        if (group.value != 0 && row->group.id.value != group.value)
            continue;
        struct json_value *object = json_make_object();
        list_figures_put_group(&figures, row->group.id, object);
        sum->is_partial |= json_is_nothing(json_get(object, "deadLetters"));
        sum->count += json_get_u64(object, "deadLetters", 0);
        json_release(object);
    }
    list_figures_free(&figures);
}

void admin_removal_add_instance(struct admin *admin, uint64_t keep_ms, struct admin_removal *sum)
{
    struct admin_meta *meta = admin->service;
    /* The view changes while the shards are asked. */
    struct topic_id *topics =
        (struct topic_id *)mem_alloc(admin->mem, (meta->view.count + 1) * sizeof(*topics));
    size_t count = 0;

    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, meta->instance.id)
        topics[count++] = row->topic.id;
    if (keep_ms == 0 &&
        admin_view_next_of(&meta->view, META_TABLE_GROUP, meta->instance.id, NULL) != NULL)
        admin_removal_add_group(admin, (struct group_id){ 0 }, sum);
    for (size_t i = 0; i < count && !sum->is_partial; i++)
        admin_removal_add_topic(admin, topics[i], keep_ms, sum);
    mem_free(admin->mem, topics);
}

/* ---- results --------------------------------------------------------------------------------- */

const char *admin_removal_text(const struct admin_removal *sum, char *out)
{
    if (sum->is_partial && sum->count == 0)
        return "an unknown number of";
    (void)text_format(out, ADMIN_REMOVAL_TEXT_BYTES, "%s%" PRIu64,
        sum->is_partial ? "at least " : "", sum->count);
    return out;
}

int admin_removal_check_none(struct admin *admin, const struct admin_removal *sum, const char *what)
{
    char text[ADMIN_REMOVAL_TEXT_BYTES];

    if (sum->count > 0)
        return admin_fail(admin, ADMIN_CONFLICT, what, NULL,
            "it has %s message%s, so it was not deleted", admin_removal_text(sum, text),
            sum->count == 1 ? "" : "s");
    if (sum->is_partial)
        return admin_fail(admin, ADMIN_UNREACHABLE, what,
            "run `tidectl cluster health` to find the cause",
            "its messages could not be counted, so it was not deleted");
    return ADMIN_DONE;
}

static void put(const struct admin *admin, const struct admin_removal *sum, const char *sentence,
    struct json_value *result)
{
    json_put_text(result, "warning", sentence);
    if (!admin->is_dry_run)
        return;
    json_put_u64(result, "removes", sum->count);
    json_put_bool(result, "removesComplete", !sum->is_partial);
}

void admin_removal_put_deletion(const struct admin *admin, const struct admin_removal *sum,
    const char *things, struct json_value *result)
{
    char sentence[SENTENCE_BYTES], text[ADMIN_REMOVAL_TEXT_BYTES];

    if (admin->is_dry_run)
        (void)text_format(sentence, sizeof(sentence), "this permanently removes %s %s",
            admin_removal_text(sum, text), things);
    else
        (void)text_format(sentence, sizeof(sentence), "all %s were removed permanently", things);
    put(admin, sum, sentence, result);
}

void admin_removal_put_shrinking(const struct admin *admin, const struct admin_removal *sum,
    const char *setting, uint64_t before_ms, uint64_t wanted_ms, struct json_value *result)
{
    char before[CONFIG_NUMBER_BYTES] = "unlimited", wanted[CONFIG_NUMBER_BYTES];
    char sentence[SENTENCE_BYTES], text[ADMIN_REMOVAL_TEXT_BYTES];

    if (before_ms != 0)
        config_format_duration_ms(before_ms, before);
    config_format_duration_ms(wanted_ms, wanted);
    (void)text_format(sentence, sizeof(sentence),
        "the %s %s from %s to %s, which removes older messages permanently", setting,
        admin->is_dry_run ? "would shrink" : "shrinks", before, wanted);
    size_t used = strlen(sentence);
    if (admin->is_dry_run)
        (void)text_format(sentence + used, sizeof(sentence) - used, ": %s messages at once",
            admin_removal_text(sum, text));
    else
        (void)text_format(sentence + used, sizeof(sentence) - used,
            ". If that is a mistake, raise it again at once");
    put(admin, sum, sentence, result);
}
