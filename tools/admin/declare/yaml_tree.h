/* Reads a YAML or JSON document into a tree whose nodes know their lines. It is the adapter of
 * libyaml. Every scalar stays text, so `no`, `1e3` and `007` are what they look like. Only a
 * `null` or `~` without quotes is the empty text. */
#pragma once

#include "base/arena.h"
#include "base/status.h"

#define YAML_TREE_BYTES_MAX      (16u << 20)
#define YAML_TREE_DEPTH_MAX      8u       /* of lists and mappings, with aliases expanded */
#define YAML_TREE_NODES_MAX      1000000u /* likewise */
#define YAML_TREE_TEXT_BYTES_MAX 2048u    /* of one scalar */
#define YAML_TREE_ERROR_BYTES    256

enum yaml_tree_kind { YAML_TREE_TEXT, YAML_TREE_LIST, YAML_TREE_MAP };

struct yaml_tree {
    enum yaml_tree_kind kind;
    uint32_t line;                 /* from 1 */
    const char *text;              /* without blanks at its ends; empty for a list or a mapping */
    const struct yaml_tree *first; /* a list's items, or a mapping's keys and values in turn */
    const struct yaml_tree *next;

    /* private: with aliases expanded */
    uint32_t node_count, depth;
};

struct yaml_tree_error {
    uint32_t line; /* 0: it concerns the whole file */
    char text[YAML_TREE_ERROR_BYTES];
};

/* `file` may be in any form that text_decode() reads. The tree lives in `arena`, and is NULL for a
 * file without a document. INVALID: `error` says why. */
MUST_USE enum status yaml_tree_parse(struct mem *mem, struct arena *arena, struct bytes file,
    const struct yaml_tree **out, struct yaml_tree_error *error);
