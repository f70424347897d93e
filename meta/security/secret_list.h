/* The secrets of a backup or a restore point, in the open: (user id u64, blob) by rising id, and
 * then the instances' recall keys alike, with BACKUP_KEY_BIT in their ids. */
#pragma once

#include "meta/security/seal_keeper.h"
#include "net/proto/backup.h"

#define SECRET_LIST_PAGE_BYTES (64u << 10) /* A page ends with the entry that passes this size. */

struct secret_list {
    struct seal_keeper *keeper; /* in, borrowed */
    struct store *store;        /* in, borrowed */
    struct backup_ask ask;      /* in; out: `after_user` is the last id that was written */
    struct writer out;          /* in: with space for a page and a row; the caller wipes it */
    uint32_t user_count;        /* out */

    /* private */
    enum status status;
};

/* Appends the next page. UNAVAILABLE: this voter lacks the key that seals the secrets. */
MUST_USE enum status secret_list_page(struct secret_list *list);
