/* Core. The verbs that list a shard's accounts, and that end a subscription (net/proto/loss.h). */
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_loss.h"

static enum status request_read(const struct shard_core *core, const struct ask_work *work,
    struct group_id *group, struct topic_id *topic)
{
    struct reader in = { work->request };

    if (!core_loss_is_counted(core))
        return STATUS_VERSION;
    TRY(reader_u64_le(&in, &group->value));
    return reader_u64_le(&in, &topic->value);
}

enum status core_ask_group_losses(struct shard_core *core, struct ask_work *work)
{
    const struct accounts *accounts = &core->state.accounts;
    struct group_id group;
    struct topic_id topic;

    TRY(request_read(core, work, &group, &topic));
    for (uint32_t i = account_index(accounts, topic, (struct group_id){ 0 }); i < accounts->count;
        i++) {
        const struct account *account = &accounts->at[i];

        if (topic.value != 0 && account->topic.value != topic.value)
            break;
        if (group.value != 0 && account->group.value != group.value)
            continue;
        const struct loss_row row = account_row(account, core->now_ms);
        writer_copy(core_ask_answer(work, sizeof(row)), &row, sizeof(row));
    }
    return STATUS_OK;
}

enum status core_ask_group_unsubscribe(struct shard_core *core, struct ask_work *work)
{
    struct record record = { .type = RECORD_FORGET };
    struct record_forget *forget = &record.forget;

    TRY(request_read(core, work, &forget->group, &forget->topic));
    if (forget->group.value == 0 || forget->group.value >= TOPIC_RETRY_BIT ||
        forget->topic.value == 0 || topic_is_retry(forget->topic))
        return STATUS_INVALID;
    (void)shard_core_write(core, &record);
    return STATUS_OK;
}
