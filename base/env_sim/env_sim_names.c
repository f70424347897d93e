/* Directories of the simulated disk. `entries` are the names that calls see, `durable_entries` what
 * a power cut cannot take, `ops` what happened between, in order. A sync of the directory applies
 * its ops to the durable names; a power cut applies a drawn prefix of them. A move between two
 * directories is one op in each: the name leaves the old one only when the new one has it. */
#include "base/env_sim/env_sim_private.h"

#include <stdlib.h>

#include "base/assert.h"

struct sim_entry {
    struct sim_entry *prev, *next;
    struct sim_inode *inode; /* a reference */
    char *name;
};

struct sim_dirop {
    struct sim_dirop *prev, *next;
    struct sim_inode *inode; /* a reference; NULL: the name goes */
    char *name;
    char *old_name;         /* a move within the directory: this one goes at the same moment */
    struct sim_dirop *twin; /* a move between directories: the op of the other one */
    struct sim_inode *twin_dir;
};

/* Where a path leads: its directory, and its last name in that directory. */
struct place {
    struct sim_inode *dir;
    char name[ENV_PATH_BYTES_MAX];
};

/* ---- lists of names ------------------------------------------------------------------------- */

static struct sim_entry *entry_find(struct sim_entry *entries, const char *name)
{
    struct sim_entry *entry;

    DL_FOREACH(entries, entry)
    {
        if (strcmp(entry->name, name) == 0)
            return entry;
    }
    return NULL;
}

static void entry_remove(
    struct sim_disk *disk, struct sim_entry **entries, const char *name, bool is_live)
{
    struct sim_entry *entry = entry_find(*entries, name);

    if (entry == NULL)
        return;
    DL_DELETE(*entries, entry);
    struct sim_inode *inode = entry->inode;
    mem_free(disk->mem, entry->name);
    mem_free(disk->mem, entry);
    env_sim_disk_inode_unref(disk, inode, is_live);
}

static void entry_set(struct sim_disk *disk, struct sim_entry **entries, const char *name,
    struct sim_inode *inode, bool is_live)
{
    struct sim_entry *after;

    env_sim_disk_inode_ref(disk, inode, is_live);
    entry_remove(disk, entries, name, is_live);
    struct sim_entry *entry = (struct sim_entry *)mem_alloc(disk->mem, sizeof(*entry));
    entry->inode = inode;
    entry->name = mem_copy_text(disk->mem, name);
    DL_FOREACH(*entries, after)
    {
        if (strcmp(after->name, name) > 0)
            break;
    }
    if (after == NULL)
        DL_APPEND(*entries, entry);
    else
        DL_PREPEND_ELEM(*entries, after, entry);
}

static void entries_clear(struct sim_disk *disk, struct sim_entry **entries, bool is_live)
{
    while (*entries != NULL)
        entry_remove(disk, entries, (*entries)->name, is_live);
}

/* ---- pending operations --------------------------------------------------------------------- */

static struct sim_dirop *op_add(struct sim_disk *disk, struct sim_inode *dir, const char *name,
    struct sim_inode *inode, const char *old_name)
{
    struct sim_dirop *op = (struct sim_dirop *)mem_alloc(disk->mem, sizeof(*op));

    op->name = mem_copy_text(disk->mem, name);
    op->old_name = old_name == NULL ? NULL : mem_copy_text(disk->mem, old_name);
    op->inode = inode;
    if (inode != NULL)
        env_sim_disk_inode_ref(disk, inode, false);
    DL_APPEND(dir->ops, op);
    return op;
}

static void op_free(struct sim_disk *disk, struct sim_inode *dir, struct sim_dirop *op)
{
    DL_DELETE(dir->ops, op);
    if (op->twin != NULL)
        op->twin->twin = NULL;
    if (op->inode != NULL)
        env_sim_disk_inode_unref(disk, op->inode, false);
    mem_free(disk->mem, op->name);
    mem_free(disk->mem, op->old_name);
    mem_free(disk->mem, op);
}

/* The first op of the directory becomes durable; what it depends on in another one first. */
static void op_apply_first(struct sim_disk *disk, struct sim_inode *dir)
{
    struct sim_dirop *op = dir->ops;

    if (op->inode == NULL) {
        while (op->twin != NULL)
            op_apply_first(disk, op->twin_dir);
        entry_remove(disk, &dir->durable_entries, op->name, false);
    } else {
        entry_set(disk, &dir->durable_entries, op->name, op->inode, false);
        if (op->old_name != NULL)
            entry_remove(disk, &dir->durable_entries, op->old_name, false);
    }
    op_free(disk, dir, op);
}

/* ---- paths ---------------------------------------------------------------------------------- */

/* The next name of a path into `name`; false at its end. */
static bool path_next(const char **path, char *name)
{
    size_t size_bytes;

    *path += strspn(*path, "/");
    size_bytes = strcspn(*path, "/");
    if (size_bytes == 0)
        return false;
    ASSERT(size_bytes < ENV_PATH_BYTES_MAX);
    memcpy(name, *path, size_bytes);
    name[size_bytes] = '\0';
    *path += size_bytes;
    return true;
}

static bool is_dot(const char *name)
{
    return strcmp(name, ".") == 0;
}

enum status env_sim_names_find(
    const struct sim_disk *disk, const char *path, bool is_durable, struct sim_inode **out)
{
    struct sim_inode *inode = disk->root;
    char name[ENV_PATH_BYTES_MAX];

    while (path_next(&path, name)) {
        struct sim_entry *entry;
        if (!inode->is_dir)
            return STATUS_NOT_FOUND;
        if (is_dot(name))
            continue;
        entry = entry_find(is_durable ? inode->durable_entries : inode->entries, name);
        if (entry == NULL)
            return STATUS_NOT_FOUND;
        inode = entry->inode;
    }
    *out = inode;
    return STATUS_OK;
}

/* The directory of a path must be there; the last name need not. */
static enum status place_find(const struct sim_disk *disk, const char *path, struct place *out)
{
    const char *end = path + strlen(path);
    char parent[ENV_PATH_BYTES_MAX];

    while (end > path && end[-1] == '/')
        end--;
    const char *name = end;
    while (name > path && name[-1] != '/')
        name--;
    if (name == end)
        return STATUS_EXISTS; /* the root */
    ASSERT((size_t)(end - path) < ENV_PATH_BYTES_MAX);
    memcpy(parent, path, (size_t)(name - path));
    parent[name - path] = '\0';
    memcpy(out->name, name, (size_t)(end - name));
    out->name[end - name] = '\0';
    TRY(env_sim_names_find(disk, parent, false, &out->dir));
    return out->dir->is_dir ? STATUS_OK : STATUS_NOT_FOUND;
}

/* ---- operations ----------------------------------------------------------------------------- */

enum status env_sim_names_create(
    struct sim_disk *disk, const char *path, bool is_dir, struct sim_inode **out)
{
    struct place place;

    TRY(place_find(disk, path, &place));
    if (entry_find(place.dir->entries, place.name) != NULL || is_dot(place.name))
        return STATUS_EXISTS;
    struct sim_inode *inode = env_sim_disk_inode_create(disk, is_dir);
    entry_set(disk, &place.dir->entries, place.name, inode, true);
    (void)op_add(disk, place.dir, place.name, inode, NULL);
    *out = inode;
    return STATUS_OK;
}

enum status env_sim_names_unlink(struct sim_disk *disk, const char *path)
{
    struct place place;

    TRY(place_find(disk, path, &place));
    struct sim_entry *entry = entry_find(place.dir->entries, place.name);
    if (entry == NULL)
        return STATUS_NOT_FOUND;
    if (entry->inode->is_dir)
        return STATUS_DENIED;
    entry_remove(disk, &place.dir->entries, place.name, true);
    (void)op_add(disk, place.dir, place.name, NULL, NULL);
    return STATUS_OK;
}

enum status env_sim_names_rename(struct sim_disk *disk, const char *from, const char *to)
{
    struct place old, fresh;

    TRY(place_find(disk, from, &old));
    TRY(place_find(disk, to, &fresh));
    struct sim_entry *source = entry_find(old.dir->entries, old.name);
    struct sim_entry *target = entry_find(fresh.dir->entries, fresh.name);
    if (source == NULL)
        return STATUS_NOT_FOUND;
    struct sim_inode *inode = source->inode;
    if (target != NULL && target->inode == inode)
        return STATUS_OK;
    if (target != NULL && (target->inode->is_dir || inode->is_dir))
        return STATUS_EXISTS;
    entry_set(disk, &fresh.dir->entries, fresh.name, inode, true);
    entry_remove(disk, &old.dir->entries, old.name, true);
    if (old.dir == fresh.dir) {
        (void)op_add(disk, fresh.dir, fresh.name, inode, old.name);
        return STATUS_OK;
    }
    struct sim_dirop *add = op_add(disk, fresh.dir, fresh.name, inode, NULL);
    struct sim_dirop *remove = op_add(disk, old.dir, old.name, NULL, NULL);
    add->twin = remove;
    add->twin_dir = old.dir;
    remove->twin = add;
    remove->twin_dir = fresh.dir;
    return STATUS_OK;
}

enum status env_sim_names_list(
    const struct sim_disk *disk, const char *path, struct mem *mem, struct env_dir_list *out)
{
    struct sim_inode *dir;
    struct sim_entry *entry;
    uint32_t count = 0;

    TRY(env_sim_names_find(disk, path, false, &dir));
    if (!dir->is_dir)
        return STATUS_NOT_FOUND;
    DL_FOREACH(dir->entries, entry)
    count++;
    out->names = count == 0 ? NULL : (char **)mem_alloc(mem, count * sizeof(char *));
    out->count = 0;
    DL_FOREACH(dir->entries, entry)
    out->names[out->count++] = mem_copy_text(mem, entry->name);
    return STATUS_OK;
}

enum status env_sim_names_sync(struct sim_disk *disk, const char *path)
{
    struct sim_inode *dir;

    TRY(env_sim_names_find(disk, path, false, &dir));
    if (!dir->is_dir)
        return STATUS_NOT_FOUND;
    if (env_sim_disk_fails(disk))
        return STATUS_IO;
    while (dir->ops != NULL)
        op_apply_first(disk, dir);
    return STATUS_OK;
}

/* ---- the end -------------------------------------------------------------------------------- */

void env_sim_names_cut(struct sim_disk *disk, enum sim_cut cut)
{
    struct sim_inode *dir;
    struct sim_dirop *op;
    struct sim_entry *entry;

    DL_FOREACH(disk->inodes, dir)
    {
        uint64_t count = 0;
        DL_FOREACH(dir->ops, op)
        count++;
        if (cut == SIM_CUT_MIXED)
            count = prng_below(&disk->prng, count + 1);
        else if (cut == SIM_CUT_DROP)
            count = 0;
        for (; count > 0 && dir->ops != NULL; count--)
            op_apply_first(disk, dir);
    }
    DL_FOREACH(disk->inodes, dir)
    {
        if (!dir->is_dir)
            continue;
        while (dir->ops != NULL)
            op_free(disk, dir, dir->ops);
        entries_clear(disk, &dir->entries, true);
        DL_FOREACH(dir->durable_entries, entry)
        entry_set(disk, &dir->entries, entry->name, entry->inode, true);
    }
}

void env_sim_names_release(struct sim_disk *disk, struct sim_inode *dir)
{
    while (dir->ops != NULL)
        op_free(disk, dir, dir->ops);
    entries_clear(disk, &dir->entries, true);
    entries_clear(disk, &dir->durable_entries, false);
}
