/* `tidectl message send` as a gRPC client, with a window of messages in flight. See send_run.h. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/messages/send_run.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"

#define SEND_WINDOW 64

typedef Apache__Rocketmq__V2__Message pb_message;
typedef Apache__Rocketmq__V2__Message__UserPropertiesEntry pb_property;

struct slot {
    struct admin_client_call call;
    struct window *window;
    uint64_t started_ns;
    int code;
    char text[SEND_SENTENCE_BYTES];
    char id[ADMIN_MESSAGE_ID_BYTES];
    bool is_busy;
    int64_t offset;
    char handle[SEND_SENTENCE_BYTES]; /* to recall it by; empty: none */
};

struct window {
    struct send_run *sending;
    struct admin_client *client;
    struct env_timer timer;
    struct slot slots[SEND_WINDOW];
};

static void send_more(struct window *window);

static void on_send_answer(void *context, const void *message)
{
    struct slot *slot = (struct slot *)context;
    const Apache__Rocketmq__V2__SendMessageResponse *answer =
        (const Apache__Rocketmq__V2__SendMessageResponse *)message;

    if (answer->status == NULL)
        return;
    slot->code = (int)answer->status->code;
    (void)text_copy(slot->text, sizeof(slot->text), bytes_from_text(answer->status->message));
    if (answer->n_entries == 0)
        return;
    slot->offset = answer->entries[0]->offset;
    (void)text_copy(
        slot->handle, sizeof(slot->handle), bytes_from_text(answer->entries[0]->recall_handle));
}

static void on_send_end(struct admin_client_call *call)
{
    struct slot *slot = (struct slot *)call->context;
    struct send_run *sending = slot->window->sending;
    uint64_t took_ns = env_now_ns(sending->admin->env) - slot->started_ns;

    slot->is_busy = false;
    if (call->status != STATUS_OK) {
        send_run_note_failure(sending, admin_code_of(call->status), call->text);
        sending->is_stopped = sending->is_stopped || call->status == STATUS_DISCONNECTED;
    } else if (slot->code == 0) {
        send_run_note_failure(sending, ADMIN_UNCERTAIN, "cannot read the server's response");
    } else if (slot->code != CODE_OK) {
        send_run_note_failure(sending, admin_client_code(slot->code), slot->text);
    } else {
        /* The protocol's answer does not name the queue. */
        struct json_value *receipt =
            send_run_note_success(sending, took_ns, slot->id, -1, slot->offset);

        if (receipt != NULL && slot->handle[0] != 0)
            json_put_text(receipt, "recallHandle", slot->handle);
    }
    send_more(slot->window);
}

static void properties_fill(const struct send_run *sending, pb_message *message,
    pb_property *entries, pb_property **list, char (*keys)[SEND_PROPERTY_KEY_BYTES])
{
    for (unsigned i = 0; i < sending->property_count; i++) {
        (void)text_copy(keys[i], sizeof(keys[i]), sending->properties[i].key);
        apache__rocketmq__v2__message__user_properties_entry__init(&entries[i]);
        entries[i].key = keys[i];
        entries[i].value = (char *)(uintptr_t)sending->properties[i].value.base;
        list[i] = &entries[i];
    }
    message->n_user_properties = sending->property_count;
    message->user_properties = list;
}

/* A lite topic, a priority or a message group gives it its type. */
static void type_fill(const struct admin_args *args, Apache__Rocketmq__V2__SystemProperties *system)
{
    const char *group = admin_args_text(args, "message-group", NULL);
    const char *lite = admin_args_text(args, "lite", NULL);

    if (lite != NULL) {
        system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__LITE;
        system->has_lite_topic_case =
            APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_LITE_TOPIC_LITE_TOPIC;
        system->lite_topic = (char *)(uintptr_t)lite;
    }
    if (admin_args_has(args, "priority")) {
        system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__PRIORITY;
        system->has_priority_case = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_PRIORITY_PRIORITY;
        system->priority = (int32_t)admin_args_number(args, "priority", 0);
    }
    if (group == NULL)
        return;
    system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__FIFO;
    system->has_message_group_case =
        APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP;
    system->message_group = (char *)(uintptr_t)group;
}

static void send_one(struct window *window, struct slot *slot)
{
    struct send_run *sending = window->sending;
    const struct admin_flag_value *keys = admin_args_value(sending->args, "key");
    const char *tag = admin_args_text(sending->args, "tag", NULL);
    uint64_t wall_ms = env_wall_ms(sending->admin->env), due_ms = send_run_delivery_ms(sending);
    Apache__Rocketmq__V2__SendMessageRequest request =
        APACHE__ROCKETMQ__V2__SEND_MESSAGE_REQUEST__INIT;
    pb_message message = APACHE__ROCKETMQ__V2__MESSAGE__INIT;
    pb_message *messages[] = { &message };
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__SystemProperties system = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__INIT;
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT, due = born;
    pb_property entries[ADMIN_REPEAT_MAX], *list[ADMIN_REPEAT_MAX];
    char names[ADMIN_REPEAT_MAX][SEND_PROPERTY_KEY_BYTES];

    admin_client_message_id(window->client, slot->id);
    topic.name = (char *)(uintptr_t)sending->topic;
    PB_TIME_SET(born, wall_ms);
    system.message_id = slot->id;
    system.message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__NORMAL;
    system.body_encoding = APACHE__ROCKETMQ__V2__ENCODING__IDENTITY;
    system.born_timestamp = &born;
    system.n_keys = keys->list_count;
    system.keys = (char **)(uintptr_t)keys->list;
    if (tag != NULL) {
        system.has_tag_case = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_TAG_TAG;
        system.tag = (char *)(uintptr_t)tag;
    }
    type_fill(sending->args, &system);
    if (due_ms != 0) {
        PB_TIME_SET(due, due_ms);
        system.delivery_timestamp = &due;
        system.message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__DELAY;
    }
    message.topic = &topic;
    message.system_properties = &system;
    message.body.data = (uint8_t *)(uintptr_t)sending->body.base;
    message.body.len = sending->body.size_bytes;
    properties_fill(sending, &message, entries, list, names);
    request.n_messages = 1;
    request.messages = messages;
    slot->window = window;
    slot->code = 0;
    slot->started_ns = env_now_ns(sending->admin->env);
    slot->call = (struct admin_client_call){ .method = "SendMessage",
        .request = &request.base,
        .timeout_ms = sending->admin->timeout_ms,
        .answer = &apache__rocketmq__v2__send_message_response__descriptor,
        .on_message = on_send_answer,
        .on_end = on_send_end,
        .context = slot };
    slot->is_busy = admin_client_start(window->client, &slot->call);
    if (!slot->is_busy) {
        send_run_note_failure(sending, ADMIN_UNREACHABLE, "the connection was lost");
        sending->is_stopped = true;
    }
}

/* Returns true if no message is in flight, and no further one will be sent. */
static bool is_over(const struct send_run *sending)
{
    return sending->started == sending->sent + sending->failed + sending->uncertain &&
           (sending->is_stopped || sending->started == sending->count);
}

static void on_rate(struct env_timer *timer)
{
    send_more(CONTAINER_OF(timer, struct window, timer));
}

/* Fills the window, unless the rate says: not yet. */
static void send_more(struct window *window)
{
    struct send_run *sending = window->sending;
    struct env *env = sending->admin->env;

    sending->is_stopped = sending->is_stopped || admin_limit_is_over(sending->admin);
    for (unsigned i = 0; i < SEND_WINDOW && sending->started < sending->count; i++) {
        if (window->slots[i].is_busy || sending->is_stopped)
            continue;
        uint64_t due_ns = send_run_due_ns(sending);
        if (due_ns > env_now_ns(env)) {
            env_timer_start(
                env, &window->timer, u64_min(due_ns, admin_limit_end_ns(sending->admin)), on_rate);
            return;
        }
        sending->started++;
        send_one(window, &window->slots[i]);
    }
    if (is_over(sending))
        admin_wake(sending->admin);
}

int send_as_client(struct send_run *sending, struct json_value **out)
{
    struct admin *admin = sending->admin;
    struct admin_client_config config;
    char subject[SEND_SUBJECT_BYTES];

    ADMIN_TRY(admin_client_load(admin, admin_args_text(sending->args, "client", NULL), &config));
    send_run_subject(sending, subject);
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, subject, "sent");
    struct window *window = (struct window *)mem_alloc(admin->mem, sizeof(*window));
    window->sending = sending;
    ADMIN_TRY(admin_client_open(admin, &config, admin_deadline_ns(admin), false, &window->client));
    send_run_begin(sending);
    send_more(window);
    while (!is_over(sending))
        (void)admin_wait(admin, 0);
    return send_run_end(sending, out);
}
