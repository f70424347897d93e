/* Texts for the operator in a catalog: its notes and their commands. See apache_source.h. */
#include "base/text.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_source.h"

void apache_notes_refusal(struct mirror_catalog *catalog, const struct apache_broker *broker,
    const struct mirror_problem *problem)
{
    mirror_catalog_note(catalog, "not_checked", "broker", broker->name,
        "The list of clients and these notes may be incomplete, because %s. Hint: %s.",
        problem->why, problem->hint);
}

void apache_notes_silence(struct mirror_catalog *catalog, const struct apache_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->broker_count; i++) {
        if (cluster->brokers[i]->is_silent)
            mirror_catalog_note(catalog, "not_checked", "broker", cluster->brokers[i]->name,
                "The broker did not answer, so its clients and waiting messages are not listed.");
    }
}

void apache_notes_open_command(const struct apache_broker *broker,
    const struct apache_topic_row *row, char out[MIRROR_TEXT_BYTES])
{
    const struct apache_cluster *cluster =
        CONTAINER_OF(broker->pulls.client, struct apache_cluster, client);
    char name_server[ADDRESS_TEXT_BYTES], address[ADDRESS_TEXT_BYTES];

    address_format(&cluster->name_servers[0].link.address, name_server, sizeof(name_server));
    address_format(&broker->pulls.address, address, sizeof(address));
    (void)text_format(out, MIRROR_TEXT_BYTES,
        "mqadmin updateTopic -n %s -b %s -t '%.*s' -r %u -w %u -p %d", name_server, address,
        ADMIN_TEXT(row->name), u32_max(row->read_count, row->write_count), row->write_count,
        (row->permission & META_PERM_WRITE) != 0 ? 6 : 4);
}
