/* See loss.h. Rows travel as they are in memory. */
#include "net/proto/loss.h"

#include "net/proto/limits.h"

#define CAPACITY_FIRST 8u

static_assert(sizeof(struct loss_row) == 13 * sizeof(uint64_t), "a part of the format");
static_assert(sizeof(struct loss_alarm) == 14 * sizeof(uint64_t), "a part of the format");

const char *loss_cause_name(enum loss_cause cause)
{
    static const char *const names[LOSS_CAUSES] = { "retention", "purge", "reset" };

    return (unsigned)cause < LOSS_CAUSES ? names[cause] : "unknown";
}

void loss_row_add(struct loss_row *sum, const struct loss_row *row)
{
    sum->traits |= row->traits;
    sum->unread_ms = u64_max(sum->unread_ms, row->unread_ms);
    for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
        struct loss_count *to = &sum->by[cause];
        const struct loss_count *from = &row->by[cause];

        if (from->count == 0)
            continue;
        to->age_ms = to->count == 0 ? from->age_ms : u64_min(to->age_ms, from->age_ms);
        to->count += from->count;
        to->is_bound |= from->is_bound != 0;
    }
}

static uint32_t index_of(
    const struct loss_table *table, struct topic_id topic, struct group_id group)
{
    uint32_t low = 0, high = table->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const struct loss_row *row = &table->rows[middle];

        if (row->topic.value < topic.value ||
            (row->topic.value == topic.value && row->group.value < group.value))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct loss_row *loss_table_find(
    const struct loss_table *table, struct topic_id topic, struct group_id group)
{
    uint32_t i = index_of(table, topic, group);
    bool is_found = i < table->count && table->rows[i].topic.value == topic.value &&
                    table->rows[i].group.value == group.value;

    return is_found ? &table->rows[i] : NULL;
}

void loss_table_add(struct loss_table *table, struct mem *mem, const struct loss_row *row)
{
    uint32_t i = index_of(table, row->topic, row->group);

    if (loss_table_find(table, row->topic, row->group) == NULL) {
        if (table->count == table->capacity) {
            table->capacity = u32_max(CAPACITY_FIRST, 2 * table->capacity);
            table->rows =
                (struct loss_row *)mem_realloc(mem, table->rows, table->capacity * sizeof(*row));
        }
        memmove(table->rows + i + 1, table->rows + i, (table->count++ - i) * sizeof(*row));
        table->rows[i] = (struct loss_row){ .topic = row->topic, .group = row->group };
    }
    loss_row_add(&table->rows[i], row);
}

enum status loss_table_read(struct loss_table *table, struct mem *mem, struct bytes answer)
{
    struct reader in = { answer };
    struct loss_row row;

    while (reader_copy(&in, &row, sizeof(row)) == STATUS_OK)
        loss_table_add(table, mem, &row);
    return answer.size_bytes % sizeof(row) == 0 ? STATUS_OK : STATUS_CORRUPT;
}

void loss_table_free(struct loss_table *table, struct mem *mem)
{
    mem_free(mem, table->rows);
    *table = (struct loss_table){ 0 };
}
