/* Brings the files of a backup up to a cut: what they lack is read from any replica, checked and
 * appended. Only committed blocks are ever written, so what a killed run has left is checked and
 * used. */
#pragma once

#include "tools/backup/backup_cut.h"
#include "tools/backup/backup_dir.h"
#include "tools/backup/backup_pace.h"

struct backup_copy {
    struct admin_meta *meta;
    struct backup_dir *dir;
    struct backup_pace pace;
    /* Out: the cluster has trimmed or deleted what the cut needs. The rest was copied, and a new
     * cut has to be taken. */
    bool is_overtaken;

    /* private: what files are known to hold, by segment */
    struct catalog_piece *known;
    size_t known_count;
    uint8_t replica;
};

/* Fills in the cut's pieces. An enum admin_code. */
int backup_copy_run(struct backup_copy *copy, struct backup_cut *cut);
void backup_copy_deinit(struct backup_copy *copy);
