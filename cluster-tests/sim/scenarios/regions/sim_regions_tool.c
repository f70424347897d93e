/* tidectl for the programs of a run with two regions: its connections, its command lines and
 * `mirror run`. The commands are the shipped ones. Only what tidectl itself does is replaced:
 * finding the clusters in files, parsing flags, and printing. See sim_regions_model.h. */
#include <stdarg.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"
#include "net/proto/layout.h"
#include "net/proto/mirror_read.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/messages/admin_message.h"
#include "tools/admin/tenants/admin_acl.h"
#include "tools/admin/tenants/admin_group.h"
#include "tools/admin/tenants/admin_topic.h"
#include "tools/admin/tenants/admin_user.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run.h"
#include "tools/mirror/verbs/mirror_verbs.h"

#define LINE_BYTES 512
#define AGAIN_MS   200u

/* ---- connections ----------------------------------------------------------------------------- */

static struct admin_meta *meta_of(struct sim_actor *actor, enum sim_side side)
{
    if (actor->metas[side] == NULL)
        actor->metas[side] = sim_program_connect(&actor->program, actor->regions->worlds[side]);
    return actor->metas[side];
}

struct admin_meta *sim_regions_look(struct sim_actor *actor, enum sim_side side)
{
    struct admin_meta *meta = meta_of(actor, side);

    if (admin_meta_view(meta, admin_deadline_ns(meta->admin)) != STATUS_OK)
        return NULL;
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, "default");

    if (row == NULL) /* the view is being loaded again */
        return NULL;
    meta->instance = row->instance;
    meta->admin->service = meta;
    return meta;
}

static struct mirror_source *source_open(struct sim_actor *actor)
{
    struct mirror_problem problem;
    struct mirror_source *source =
        mirror_tidemq_open(meta_of(actor, SIM_SOURCE), "default", &problem);

    ASSERT(source != NULL);
    return source;
}

/* ---- mirror run ------------------------------------------------------------------------------ */

/* A start may fail because a cluster does not answer, or because of the lease of the previous
 * mirror. Any other end would need an operator. */
void sim_regions_mirror(struct sim_program *program)
{
    struct sim_actor *actor = sim_regions_actor(program);
    struct admin *admin = program->admin;
    struct mirror_target *target = (struct mirror_target *)mem_alloc(admin->mem, sizeof(*target));
    struct mirror_run *run = (struct mirror_run *)mem_alloc(admin->mem, sizeof(*run));
    struct admin_meta *meta = sim_regions_look(actor, SIM_STANDBY);
    struct mirror_problem problem;

    if (meta == NULL)
        return;
    ASSERT(mirror_target_open(target, meta, &problem));
    run->source = source_open(actor);
    run->source_cluster = actor->metas[SIM_SOURCE];
    run->target = target;
    mirror_run_init(run, program->name);
    int code = mirror_run_begin(run);
    bool has_begun = code == ADMIN_DONE;

    if (has_begun)
        code = mirror_run_follow(run);
    if (code != ADMIN_UNREACHABLE && (has_begun || code != ADMIN_CONFLICT))
        sim_regions_fail(
            actor->regions, "the mirror has exited with code %d: %s", code, admin->error.text);
    admin_warn(admin);
    mirror_run_deinit(run);
    run->source->ops->close(run->source);
}

/* ---- command lines --------------------------------------------------------------------------- */

static const struct admin_flag switch_flags[] = { ADMIN_FLAG(BOOL, "all", "", ""),
    ADMIN_FLAG(BOOL, "source-gone", "", ""), ADMIN_FLAG(BOOL, "force", "", ""), MIRROR_FROM_FLAGS,
    { 0 } };
static const struct admin_command switch_command =
    ADMIN_COMMAND("mirror", "switch", "", "", "", switch_flags, 0, ADMIN_WORDS_MAX);
static const struct admin_flag shared_flags[] = { ADMIN_FLAG(BOOL, "yes", "", ""), { 0 } };

static const struct admin_command *const commands[] = { &admin_topic_create, &admin_topic_update,
    &admin_topic_delete, &admin_group_create, &admin_group_update, &admin_group_pause,
    &admin_group_resume, &admin_group_reset, &admin_group_show, &admin_group_delete,
    &admin_user_create, &admin_user_update, &admin_user_rotate, &admin_user_delete,
    &admin_acl_grant, &admin_acl_revoke, &admin_message_dlq, &admin_message_recall,
    &mirror_status_command, &switch_command };

/* Returns NULL if the line is no valid command. `args` borrows from `line`, which is changed. */
static const struct admin_command *parse(char *line, struct admin_args *args)
{
    const char *noun = strsep(&line, " "), *verb = strsep(&line, " ");
    const struct admin_command *command = NULL;
    char error[ADMIN_ARGS_ERROR_BYTES];

    for (size_t i = 0; verb != NULL && i < ARRAY_COUNT(commands); i++) {
        if (strcmp(commands[i]->noun, noun) == 0 && strcmp(commands[i]->verb, verb) == 0)
            command = commands[i];
    }
    if (command == NULL)
        return NULL;
    admin_args_init(args, command->flags, shared_flags);
    for (const char *word; (word = strsep(&line, " ")) != NULL;) {
        if (strncmp(word, "--", 2) != 0 && args->word_count < ADMIN_WORDS_MAX) {
            args->words[args->word_count++] = word;
            continue;
        }
        unsigned index = admin_args_index(args, word + 2);

        if (index == args->flag_count)
            return NULL;
        word = args->flags[index]->kind == ADMIN_FLAG_BOOL ? "true" : strsep(&line, " ");
        if (word == NULL || admin_args_set_at(args, index, word, error) != STATUS_OK)
            return NULL;
    }
    return command;
}

static int confirm(UNUSED const struct admin_args *args)
{
    return ADMIN_DONE;
}

static int verb_run(struct sim_actor *actor, const struct admin_command *command,
    const struct admin_args *args, struct json_value **out)
{
    struct admin *admin = actor->program.admin;
    struct mirror_source *source = mirror_from_is_named(args) ? source_open(actor) : NULL;

    admin->command = command;
    /* The source is not closed, because its connections point into it until the program exits. */
    return command == &switch_command ? mirror_switch(admin, args, source, confirm, out)
                                      : mirror_status(admin, args, source, out);
}

static int line_run(
    struct sim_actor *actor, enum sim_side side, const char *line, struct json_value **out)
{
    struct admin *admin = actor->program.admin;
    struct json_value *result = NULL;
    char words[LINE_BYTES];
    struct admin_args args;
    int code = ADMIN_USAGE;

    ASSERT(text_copy(words, sizeof(words), bytes_from_text(line)));
    const struct admin_command *command = parse(words, &args);

    sim_world_say(actor->program.world, "%s@%s: tidectl %s", actor->program.name,
        side == SIM_SOURCE ? "source" : "standby", line);
    if (command == NULL)
        sim_regions_fail(actor->regions, "`tidectl %s` is no command", line);
    else if (sim_regions_look(actor, side) == NULL)
        code = ADMIN_UNREACHABLE;
    else if (command == &switch_command || command == &mirror_status_command)
        code = verb_run(actor, command, &args, &result);
    else
        code = admin_command_run(admin, command, &args, &result);
    admin_warn(admin);
    admin->advice[0] = 0;
    sim_world_say(actor->program.world, "%s: exit code %d", actor->program.name, code);
    if (out != NULL)
        *out = result;
    else
        json_release(result);
    return code;
}

int sim_regions_tool(
    struct sim_actor *actor, enum sim_side side, struct json_value **out, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    return line_run(actor, side, line, out);
}

void sim_regions_show(const struct sim_actor *actor, const struct json_value *result)
{
    if (!actor->program.world->is_verbose || result == NULL)
        return;
    char *text = json_print(actor->program.admin->mem, result, JSON_STYLE_WIRE);

    sim_world_say(actor->program.world, "%s", text);
    mem_free(actor->program.admin->mem, text);
}

static bool is_certain(int code)
{
    return code != ADMIN_UNREACHABLE && code != ADMIN_UNCERTAIN && code != ADMIN_REFUSED;
}

int sim_regions_insist(
    struct sim_actor *actor, enum sim_side side, struct json_value **out, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list values;
    int code;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    while (!is_certain(code = line_run(actor, side, line, out))) {
        json_release(out != NULL ? *out : NULL);
        sim_program_sleep(&actor->program, AGAIN_MS);
    }
    return code;
}

bool sim_regions_add_shards(struct sim_actor *actor, enum sim_side side)
{
    struct admin_meta *meta = sim_regions_look(actor, side);
    struct meta_command command = { .type = META_INSTANCE_UPDATE,
        .position = META_SETS_SHARDS,
        .row = { .table = META_TABLE_INSTANCE, .instance.name = BYTES_LITERAL("default") } };
    struct admin_answer answer;

    if (meta == NULL)
        return false;
    uint64_t count = u64_min(meta->instance.shard_count + prng_between(&actor->prng, 1, 2),
        sim_regions_max_shards(&actor->regions->worlds[side]->options));

    if (count <= meta->instance.shard_count)
        return false;
    command.row.instance.shard_count = (uint32_t)count;
    sim_world_say(actor->program.world, "the %s grows to %u shards",
        side == SIM_SOURCE ? "source" : "standby", (uint32_t)count);
    admin_meta_command(meta, &command, admin_deadline_ns(meta->admin), &answer);
    return answer.status == STATUS_OK;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Returns true if the slice has reached the end of its queue. */
static bool slice_take(
    struct sim_regions *regions, struct reader in, uint32_t *values, uint32_t *count)
{
    struct record_message message;
    struct mirror_slice slice;
    struct bytes body;

    ASSERT(reader_copy(&in, &slice, sizeof(slice)) == STATUS_OK);
    while (reader_blob(&in, BLOCK_RAW_BYTES_MAX, &body) == STATUS_OK) {
        ASSERT(record_message_peek(body, &message) == STATUS_OK);
        ASSERT(*count < SIM_REGIONS_VALUES_MAX);
        if (!bytes_equal(message.message_id, message.body))
            sim_regions_fail(regions, "message %.*s has changed", ADMIN_TEXT(message.message_id));
        if (!sim_regions_value(regions, message.body, &values[(*count)++]))
            return false;
    }
    return slice.status == STATUS_OK && *count == slice.max_offset;
}

/* No message expires in these runs, so each queue begins at offset 0. */
bool sim_regions_read(struct sim_actor *actor, enum sim_side side, const struct meta_topic *topic,
    uint32_t queue, uint32_t *values, uint32_t *out_count)
{
    struct admin_meta *meta = actor->metas[side];
    struct mirror_wish wish = { .topic = topic->id,
        .queue = queue,
        .message_max = SIM_REGIONS_VALUES_MAX,
        .bytes_max = MIRROR_READ_BYTES };
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = layout_shard(
            layout_of_topic(topic, meta_instance_initial_shards(&meta->instance)), queue),
        .verb = ASK_MIRROR_READ,
        .bytes = bytes_make(&wish, sizeof(wish)) };
    bool is_whole = false;

    *out_count = 0;
    do {
        struct admin_asked asked;

        wish.offset = *out_count;
        if (admin_ask(meta, &request, "read", &asked) != ADMIN_DONE)
            return false;
        is_whole = asked.answers[0].status == STATUS_OK &&
                   slice_take(actor->regions, (struct reader){ asked.answers[0].bytes }, values,
                       out_count);
        admin_ask_free(meta, &asked);
    } while (!is_whole && *out_count > wish.offset && actor->regions->why[0] == 0);
    return is_whole;
}

bool sim_regions_letters(
    struct sim_actor *actor, enum sim_side side, uint32_t group, bool is_resent, uint32_t *counts)
{
    struct json_value *result;
    int code = sim_regions_tool(actor, side, &result, "message dlq list g%u --limit 1000", group);
    const struct json_value *letters = json_get(result, "messages");

    memset(counts, 0, SIM_REGIONS_VALUES_MAX * sizeof(*counts));
    ASSERT(!json_get_bool(result, "more", false) || code != ADMIN_DONE);
    for (size_t i = 0; i < json_count(letters); i++) {
        const struct json_value *letter = json_at(letters, i);
        const char *id = json_get_text(letter, "messageId", "");
        uint32_t value;

        if (sim_regions_value(actor->regions, bytes_from_text(id), &value))
            counts[value] += !is_resent || json_get_bool(letter, "resent", false);
    }
    json_release(result);
    return code == ADMIN_DONE || code == ADMIN_NOT_FOUND;
}

bool sim_regions_secret(struct admin_meta *meta, const char *access_key, char *out)
{
    const struct meta_command command = { .type = META_USER_SECRET,
        .row = { .table = META_TABLE_USER,
            .user = {
                .instance = meta->instance.id, .access_key = bytes_from_text(access_key) } } };
    struct admin_answer answer;

    admin_meta_command(meta, &command, admin_deadline_ns(meta->admin), &answer);
    return answer.status == STATUS_OK &&
           text_copy(out, ADMIN_SECRET_BYTES, answer.row.user.secret_key);
}
