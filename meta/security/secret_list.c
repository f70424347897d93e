/* See secret_list.h. */
#include "meta/security/secret_list.h"

static bool visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct secret_list *list = (struct secret_list *)context;
    struct seal_row_scratch scratch;
    struct meta_row open = *row;
    struct bytes secret;

    list->status = seal_keeper_open(list->keeper, &open, &scratch);
    if (row->table == META_TABLE_USER) {
        list->ask.after_user = open.user.id.value;
        list->user_count++;
        secret = open.user.secret_key;
    } else {
        const struct meta_receipt_key *key = backup_recall_key(open.instance.receipt_keys);

        list->ask.after_user = open.instance.id.value | BACKUP_KEY_BIT;
        secret = bytes_make(key->key, key->id == 0 ? 0 : sizeof(key->key));
    }
    writer_u64_le(&list->out, list->ask.after_user);
    writer_blob(&list->out, secret);
    explicit_bzero(&scratch, sizeof(scratch));
    explicit_bzero(&open, sizeof(open));
    return list->status == STATUS_OK && list->out.used_bytes < SECRET_LIST_PAGE_BYTES;
}

enum status secret_list_page(struct secret_list *list)
{
    uint64_t after = list->ask.after_user, a = after + 1, b = 0;
    bool is_done;

    list->status = STATUS_OK;
    if (list->ask.with_secrets != BACKUP_NO_SECRETS)
        TRY(store_each(list->store, META_TABLE_USER, &a, &b, visit, list, &is_done));
    TRY(list->status);
    a = after < BACKUP_KEY_BIT ? 1 : after - BACKUP_KEY_BIT + 1;
    b = 0;
    if (list->ask.with_secrets == BACKUP_ALL_SECRETS &&
        list->out.used_bytes < SECRET_LIST_PAGE_BYTES)
        TRY(store_each(list->store, META_TABLE_INSTANCE, &a, &b, visit, list, &is_done));
    TRY(list->status);
    return writer_done(&list->out);
}
