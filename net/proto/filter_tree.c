/* From the text of an SQL92 expression to its tree: the nodes that the grammar asks for, each
 * checked as RocketMQ checks it when it parses. */
#include <math.h>
#include <stdlib.h>

#include "base/text.h"
#include "net/proto/filter_private.h"

#define REAL_BYTES_MAX  127
#define SHOWN_BYTES_MAX 24 /* of a token, in a sentence */

/* ---- numbers --------------------------------------------------------------------------------- */

bool filter_integer(struct bytes text, int64_t *out)
{
    bool is_negative = text.size_bytes > 0 && text.base[0] == '-';
    bool has_sign = is_negative || (text.size_bytes > 0 && text.base[0] == '+');
    uint64_t size;

    if (text_parse_u64(bytes_after(text, has_sign), &size) != STATUS_OK ||
        size > (uint64_t)INT64_MAX + is_negative)
        return false;
    *out = (int64_t)(is_negative ? 0 - size : size);
    return true;
}

/* Floating point decides here because the language has it. Reading and comparing are exact by
 * IEEE 754, so every node decides alike. */
bool filter_real(struct bytes text, double *out)
{
    char copy[REAL_BYTES_MAX + 1], *end;

    /* As Java reads it: white space may stand around it, and the letter of a type behind it. */
    while (text.size_bytes > 0 && text.base[0] <= ' ')
        text = bytes_after(text, 1);
    while (text.size_bytes > 0 && text.base[text.size_bytes - 1] <= ' ')
        text.size_bytes--;
    if (text.size_bytes > 0 && strchr("dDfF", text.base[text.size_bytes - 1]) != NULL)
        text.size_bytes--;
    if (text.size_bytes == 0 || !text_copy(copy, sizeof(copy), text) ||
        strspn(copy, "+-.0123456789eE") != text.size_bytes)
        return false;
    double real = strtod(copy, &end);
    if (end != copy + text.size_bytes || !isfinite(real))
        return false;
    *out = real;
    return true;
}

/* ---- refusals -------------------------------------------------------------------------------- */

void filter_refuse(struct filter_build *build, const char *why)
{
    if (build->status != STATUS_OK)
        return;
    build->status = STATUS_INVALID;
    (void)text_format(build->sentence, FILTER_SENTENCE_BYTES, "SQL92 filter: %s", why);
}

void filter_refuse_depth(struct filter_build *build)
{
    static_assert(FILTER_SQL_DEPTH_MAX == 64, "the sentence says so");
    filter_refuse(build, "it is nested more than 64 deep: use IN, or fewer parentheses");
}

void filter_refuse_token(struct filter_build *build, const char *why)
{
    char where[FILTER_SENTENCE_BYTES];
    struct bytes token = build->token;
    int shown = 0;

    /* An answer has to be UTF-8, wherever the token is cut. */
    while (shown < SHOWN_BYTES_MAX && (size_t)shown < token.size_bytes &&
           token.base[shown] >= ' ' && token.base[shown] < 0x7F)
        shown++;
    (void)text_format(where, sizeof(where), "at byte %zu%s%.*s%s: %s",
        (size_t)(token.base - build->text.base) + 1, shown > 0 ? " (" : "", shown,
        (const char *)token.base, shown > 0 ? ")" : "", why);
    filter_refuse(build, where);
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static void *take(struct filter_build *build, size_t size_bytes)
{
    void *space = build->status == STATUS_OK ? arena_alloc(build->arena, size_bytes) : NULL;

    if (space == NULL && build->status == STATUS_OK)
        build->status = STATUS_OVERLOAD;
    return space;
}

static struct filter_node *node_make(struct filter_build *build, enum filter_operator what)
{
    static_assert(FILTER_SQL_TERMS_MAX == 2048, "the sentence says so");
    if (++build->term_count > FILTER_SQL_TERMS_MAX)
        filter_refuse(build, "it has more than 2048 names, values and operators: shorten it");
    struct filter_node *node = (struct filter_node *)take(build, sizeof(*node));

    if (node != NULL) {
        node->what = what;
        node->number = (uint16_t)(build->term_count - 1);
    }
    return node;
}

/* Without its quotes, and with one for each two inside. */
static struct bytes unquote(struct filter_build *build, struct bytes token)
{
    struct bytes inside = bytes_make(token.base + 1, token.size_bytes - 2);
    size_t used = 0;

    if (memchr(inside.base, '\'', inside.size_bytes) == NULL)
        return inside;
    uint8_t *copy = (uint8_t *)take(build, inside.size_bytes);
    for (size_t i = 0; copy != NULL && i < inside.size_bytes; i += inside.base[i] == '\'' ? 2 : 1)
        copy[used++] = inside.base[i];
    return bytes_make(copy, used);
}

struct filter_node *filter_leaf(
    struct filter_build *build, enum filter_operator what, struct bytes token)
{
    struct filter_node *node = node_make(build, what);

    if (node == NULL)
        return NULL;
    if (what == FILTER_STRING) {
        node->text = unquote(build, token);
    } else if (what == FILTER_INTEGER) {
        token.size_bytes -= token.base[token.size_bytes - 1] > '9'; /* an L */
        if (!filter_integer(token, &node->integer))
            filter_refuse(build, "an integer does not fit into 64 bits: write it as 1.0E20");
    } else if (what == FILTER_REAL) {
        if (!filter_real(token, &node->real))
            filter_refuse(build, "a number is too large or too long for a double");
    } else if (what == FILTER_BOOLEAN) {
        node->integer = token.size_bytes == strlen("TRUE");
    } else if (what == FILTER_PROPERTY) {
        node->text = token;
        if (bytes_equal_text(token, "TAGS"))
            node->what = FILTER_TAGS;
        if (bytes_equal_text(token, "KEYS"))
            node->what = FILTER_KEYS;
    }
    return build->status == STATUS_OK ? node : NULL;
}

struct filter_node *filter_append(
    struct filter_build *build, struct filter_node *node, struct filter_node *operand)
{
    if (node == NULL || operand == NULL)
        return NULL;
    if (operand->depth >= FILTER_SQL_DEPTH_MAX) {
        filter_refuse_depth(build);
        return NULL;
    }
    node->depth = (uint8_t)u32_max(node->depth, operand->depth + 1u);
    *(node->last == NULL ? &node->first : &node->last->next) = operand;
    node->last = operand;
    return node;
}

struct filter_node *filter_negated(struct filter_node *node, bool is_negated)
{
    if (node != NULL)
        node->is_negated = is_negated;
    return node;
}

static bool is_name(const struct filter_node *node)
{
    return node->what == FILTER_PROPERTY || node->what == FILTER_TAGS || node->what == FILTER_KEYS;
}

static bool is_number(const struct filter_node *node)
{
    return node->what == FILTER_INTEGER || node->what == FILTER_REAL;
}

struct filter_node *filter_condition(struct filter_build *build, struct filter_node *node)
{
    if (node == NULL || node->what >= FILTER_BOOLEAN)
        return node;
    if (is_name(node))
        return filter_append(build, node_make(build, FILTER_CAST), node);
    filter_refuse(build, "a value is used where a condition is needed, such as a = 'x'");
    return NULL;
}

static void check_ordered(struct filter_build *build, const struct filter_node *node)
{
    if (node->what == FILTER_STRING || node->what >= FILTER_BOOLEAN)
        filter_refuse(build, "<, <=, >, >= and BETWEEN compare numbers: write one without quotes");
}

static void check_operands(struct filter_build *build, enum filter_operator what,
    const struct filter_node *left, const struct filter_node *right)
{
    if (what >= FILTER_LESS && what <= FILTER_BETWEEN) {
        check_ordered(build, left);
        check_ordered(build, right);
    }
    if (what == FILTER_IN && !is_name(left))
        filter_refuse(build, "IN must follow the name of a property");
    if (what != FILTER_EQUAL)
        return;
    if (left->what == FILTER_NULL || right->what == FILTER_NULL)
        filter_refuse(build, "nothing is equal to NULL: write IS NULL or IS NOT NULL");
    if (left->what == FILTER_BOOLEAN && (right->what == FILTER_STRING || is_number(right)))
        filter_refuse(build, "TRUE and FALSE cannot be compared with a string or a number");
}

struct filter_node *filter_join(struct filter_build *build, enum filter_operator what,
    struct filter_node *left, struct filter_node *right)
{
    bool is_chain = what == FILTER_AND || what == FILTER_OR;

    if (is_chain || what == FILTER_NOT) {
        left = filter_condition(build, left);
        right = filter_condition(build, right);
    }
    if (left == NULL || build->status != STATUS_OK)
        return NULL;
    if (right == NULL)
        return filter_append(build, node_make(build, what), left);
    if (is_chain && left->what == what)
        return filter_append(build, left, right);
    check_operands(build, what, left, right);
    /* TRUE = a reads a as a Boolean, as a = TRUE does. */
    bool is_turned = what == FILTER_EQUAL && left->what == FILTER_BOOLEAN;
    struct filter_node *node =
        filter_append(build, node_make(build, what), is_turned ? right : left);
    return filter_append(build, node, is_turned ? left : right);
}

static bool is_above(const struct filter_node *a, const struct filter_node *b)
{
    if (a->what == FILTER_INTEGER && b->what == FILTER_INTEGER)
        return a->integer > b->integer;
    return (a->what == FILTER_REAL ? a->real : (double)a->integer) >
           (b->what == FILTER_REAL ? b->real : (double)b->integer);
}

struct filter_node *filter_between(struct filter_build *build, struct filter_node *value,
    struct filter_node *low, struct filter_node *high, bool is_negated)
{
    if (low == NULL || high == NULL)
        return NULL;
    check_ordered(build, high);
    if (!is_negated && is_number(low) && is_number(high) && is_above(low, high))
        filter_refuse(build, "BETWEEN takes the lower number first");
    struct filter_node *node = filter_join(build, FILTER_BETWEEN, value, low);
    return filter_negated(filter_append(build, node, high), is_negated);
}

/* ---- the whole ------------------------------------------------------------------------------- */

enum status filter_sql_compile(struct bytes text, struct arena *arena,
    const struct filter_sql **out, char sentence[FILTER_SENTENCE_BYTES])
{
    struct filter_build build = {
        .arena = arena, .text = text, .token = { text.base, 0 }, .sentence = sentence
    };

    static_assert(FILTER_SQL_BYTES_MAX == 16384, "the sentence says so");
    sentence[0] = 0;
    if (text.size_bytes > FILTER_SQL_BYTES_MAX)
        filter_refuse(&build, "it is longer than 16384 bytes: shorten it");
    else if (text.size_bytes == 0)
        filter_refuse(&build, "it is empty: write TRUE for all messages");
    else
        filter_parse(&build);
    struct filter_sql *sql = (struct filter_sql *)take(&build, sizeof(*sql));
    if (sql == NULL)
        return build.status;
    *sql = (struct filter_sql){ text, build.root, build.term_count };
    *out = sql;
    return STATUS_OK;
}

struct bytes filter_sql_text(const struct filter_sql *sql)
{
    return sql->text;
}
