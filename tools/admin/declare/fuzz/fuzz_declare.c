/* The file of `tidectl apply`. What is accepted has only rows and rules that the metadata service
 * accepts too. */
#include "base/assert.h"
#include "meta/state/rules/row_rule.h"
#include "tools/admin/declare/declare_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void check_accepted(const struct declare_file *file)
{
    for (uint32_t i = 0; i < file->topics.count; i++) {
        struct meta_topic topic = file->topics.rows[i].row.topic;

        topic.queue_count += topic.queue_count == 0;
        ASSERT(row_rule_topic(&topic) == NULL);
    }
    for (uint32_t i = 0; i < file->groups.count; i++)
        ASSERT(row_rule_group(&file->groups.rows[i].row.group) == NULL);
    for (uint32_t i = 0; i < file->rules.count; i++) {
        uint8_t encoded[ACCESS_RULE_BYTES_MAX];
        size_t size_bytes = access_rule_encode(&file->rules.rules[i].rule, encoded);

        ASSERT(access_rules_are_valid(bytes_make(encoded, size_bytes)));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct declare_file file;
    struct mem mem;

    mem_init(&mem, 0);
    declare_file_read(&mem, bytes_make(data, size_bytes), &file);
    if (file.error_count == 0)
        check_accepted(&file);
    declare_file_free(&file);
    mem_deinit(&mem);
    return 0;
}
