/* Core. The verb ASK_MIRROR_FORGET (net/proto/mirror_retries.h). One record does all of it. */
#include "compute/shard/core/ops/core_ask.h"

enum status core_ask_mirror_forget(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct group_id group;

    if (shard_core_format(core) < FORMAT_SETTINGS)
        return STATUS_VERSION;
    TRY(reader_u64_le(&in, &group.value));
    if (reader_left(&in) > 0 || group.value == 0 || group.value >= TOPIC_RETRY_BIT)
        return STATUS_INVALID;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_FORGET, .forget = { topic_retry(group), group } });
    return STATUS_OK;
}
