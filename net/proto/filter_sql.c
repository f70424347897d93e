/* What an SQL92 expression says of a message. Properties are strings, and become what they are
 * compared with. One that is missing is NULL. One that cannot be converted fails the whole
 * expression, unless an AND or an OR was decided before it. The recursion is as deep as the tree,
 * which FILTER_SQL_DEPTH_MAX bounds.
 *
 * An evaluation that runs out of budget unwinds like one that failed. The next one walks the tree
 * from its root again, and takes the results of finished comparisons from the memo. */
#include <strings.h>

#include "net/proto/filter_private.h"

#define KEYS_BYTES_MAX (CLASSIC_PROPERTIES_BYTES_MAX + RECORD_KEYS_MAX) /* with their blanks */

/* Costs, in the units of filter_test(). */
#define NODE_COST     10
#define ENTRY_COST    8 /* of passing one key or property of a message */
#define CONTAINS_COST 4 /* for each byte of the text: memmem() is slow on repetitive texts */

enum memo_result { MEMO_NONE, MEMO_NULL, MEMO_FALSE, MEMO_TRUE };

enum value_kind {
    VALUE_FAILED,
    VALUE_NULL,
    VALUE_BOOLEAN,
    VALUE_INTEGER,
    VALUE_REAL,
    VALUE_STRING
};

struct value {
    enum value_kind kind;
    union {
        int64_t integer; /* also of BOOLEAN */
        double real;
        struct bytes text;
    };
};

struct subject {
    const struct record_message *message;
    int64_t budget;
    struct filter_memo *memo; /* NULL: the evaluation cannot be continued */
    bool may_pause;           /* false until the memo has one more result */
    bool is_paused;
    struct value keys; /* FAILED: not put together yet */
    uint8_t space[KEYS_BYTES_MAX];
};

#define FAILED  ((struct value){ .kind = VALUE_FAILED })
#define UNKNOWN ((struct value){ .kind = VALUE_NULL })

static struct value boolean(bool is_true)
{
    return (struct value){ .kind = VALUE_BOOLEAN, .integer = is_true };
}

static struct value string(struct bytes text)
{
    return (struct value){ .kind = VALUE_STRING, .text = text };
}

/* ---- what a message has ---------------------------------------------------------------------- */

/* These read lists that record_message_decode() has checked. */
static struct bytes next_text(struct reader *in)
{
    struct bytes text;

    return reader_blob(in, RECORD_TEXT_BYTES_MAX, &text) == STATUS_OK ? text : BYTES_NONE;
}

static void skip_count(struct reader *in)
{
    uint64_t count;

    if (reader_varint(in, &count) != STATUS_OK)
        in->rest = BYTES_NONE;
}

/* Classic clients see these fields as properties. */
static struct value field_of(const struct record_message *message, struct bytes name)
{
    if (bytes_equal(name, BYTES_LITERAL("UNIQ_KEY")))
        return string(message->message_id);
    if (message->has_message_group && bytes_equal(name, BYTES_LITERAL("__SHARDINGKEY")))
        return string(message->message_group);
    return UNKNOWN;
}

static struct value property_of(const struct record_message *message, struct bytes name)
{
    struct reader in = { message->lists };

    if (message->properties != NULL) {
        for (uint32_t i = 0; i < message->property_count; i++) {
            if (bytes_equal(message->properties[i].key, name))
                return string(message->properties[i].value);
        }
        return field_of(message, name);
    }
    skip_count(&in);
    for (uint32_t i = 0; i < message->key_count; i++)
        (void)next_text(&in);
    skip_count(&in);
    for (uint32_t i = 0; i < message->property_count; i++) {
        struct bytes key = next_text(&in);
        struct bytes text = next_text(&in);

        if (bytes_equal(key, name))
            return string(text);
    }
    return field_of(message, name);
}

/* One string, with a blank between two keys. */
static struct value keys_of(struct subject *subject)
{
    const struct record_message *message = subject->message;
    struct writer out = writer_make(subject->space, sizeof(subject->space));
    struct reader in = { message->lists };
    size_t size_bytes = 0;

    if (message->key_count == 0)
        return UNKNOWN;
    if (subject->keys.kind != VALUE_FAILED)
        return subject->keys;
    skip_count(&in);
    for (uint32_t i = 0; i < message->key_count; i++) {
        struct bytes key = message->keys != NULL ? message->keys[i] : next_text(&in);

        if (i > 0)
            writer_u8(&out, ' ');
        writer_bytes(&out, key);
        size_bytes += (i > 0) + key.size_bytes;
    }
    subject->budget -= (int64_t)(size_bytes + (size_t)message->key_count * ENTRY_COST);
    subject->keys = out.failed ? FAILED : string(bytes_make(subject->space, size_bytes));
    return subject->keys;
}

/* ---- comparing ------------------------------------------------------------------------------- */

/* A string as a value of `kind`; other values stay. */
static struct value convert(struct value value, enum value_kind kind)
{
    struct value out = { .kind = kind };

    if (value.kind != VALUE_STRING || kind == VALUE_STRING)
        return value;
    if (kind == VALUE_BOOLEAN)
        return boolean(value.text.size_bytes == 4 &&
                       strncasecmp((const char *)value.text.base, "true", 4) == 0);
    bool is_number = kind == VALUE_INTEGER ? filter_integer(value.text, &out.integer)
                                           : filter_real(value.text, &out.real);
    return is_number ? out : FAILED;
}

static double real_of(struct value value)
{
    return value.kind == VALUE_REAL ? value.real : (double)value.integer;
}

/* Of two values that are neither NULL nor FAILED. */
static struct value compare(enum filter_operator what, struct value a, struct value b)
{
    if (a.kind == VALUE_STRING && b.kind == VALUE_STRING) {
        if (what == FILTER_EQUAL)
            return boolean(bytes_equal(a.text, b.text));
        b = convert(b, VALUE_REAL);
    }
    if (b.kind == VALUE_FAILED || (a.kind == VALUE_BOOLEAN && b.kind == VALUE_STRING))
        return FAILED; /* also NOT a = 'x', by which nobody means what it says */
    a = convert(a, b.kind);
    if (a.kind != VALUE_FAILED)
        b = convert(b, a.kind);
    if (a.kind == VALUE_FAILED || b.kind == VALUE_FAILED)
        return FAILED;
    if ((a.kind == VALUE_BOOLEAN) != (b.kind == VALUE_BOOLEAN))
        return boolean(false);
    bool are_whole = a.kind != VALUE_REAL && b.kind != VALUE_REAL;
    bool is_less = are_whole ? a.integer < b.integer : real_of(a) < real_of(b);
    bool is_greater = are_whole ? a.integer > b.integer : real_of(a) > real_of(b);
    if (is_less)
        return boolean(what == FILTER_LESS || what == FILTER_LESS_EQUAL);
    if (is_greater)
        return boolean(what == FILTER_GREATER || what == FILTER_GREATER_EQUAL);
    return boolean(what != FILTER_LESS && what != FILTER_GREATER);
}

/* ---- operators ------------------------------------------------------------------------------- */

static struct value evaluate(const struct filter_node *node, struct subject *subject);

static struct value not_if(bool is_negated, struct value value)
{
    return is_negated && value.kind == VALUE_BOOLEAN ? boolean(value.integer == 0) : value;
}

static bool is(struct value value, bool truth)
{
    return value.kind == VALUE_BOOLEAN && value.integer == truth;
}

/* `deciding` is the truth that ends it: false for AND. */
static struct value chain(const struct filter_node *node, struct subject *subject, bool deciding)
{
    struct value result = boolean(!deciding);

    for (const struct filter_node *operand = node->first; operand; operand = operand->next) {
        struct value value = evaluate(operand, subject);

        if (value.kind == VALUE_FAILED || is(value, deciding))
            return value;
        if (value.kind == VALUE_NULL)
            result = value;
    }
    return result;
}

/* As in RocketMQ, a NULL on the right is a value: equal to NULL, and to nothing else. */
static struct value equal(struct value a, struct value b)
{
    if (b.kind == VALUE_FAILED)
        return b;
    if (b.kind == VALUE_NULL)
        return boolean(a.kind == VALUE_NULL);
    return a.kind == VALUE_NULL ? a : compare(FILTER_EQUAL, a, b);
}

static struct value order(enum filter_operator what, struct value a, struct value b)
{
    if (a.kind == VALUE_NULL)
        return a;
    return b.kind <= VALUE_NULL ? b : compare(what, a, b);
}

static struct value between(struct value value, struct value low, struct value high)
{
    struct value above = order(FILTER_GREATER_EQUAL, value, low);

    if (above.kind == VALUE_FAILED || is(above, false))
        return above;
    struct value below = order(FILTER_LESS_EQUAL, value, high);
    return is(below, true) ? above : below;
}

static struct value among(
    struct subject *subject, struct value value, const struct filter_node *strings)
{
    if (value.kind != VALUE_STRING)
        return UNKNOWN;
    for (; strings != NULL && !bytes_equal(strings->text, value.text); strings = strings->next)
        subject->budget -= NODE_COST;
    return boolean(strings != NULL);
}

/* As in RocketMQ, without a text or something to look for it is false, and its NOT form too. */
static struct value search(const struct filter_node *node, struct value value)
{
    struct bytes part = node->last->text;
    bool is_found;

    if (value.kind != VALUE_STRING || part.size_bytes == 0)
        return boolean(false);
    if (value.text.size_bytes < part.size_bytes)
        is_found = false;
    else if (node->what == FILTER_CONTAINS)
        is_found = memmem(value.text.base, value.text.size_bytes, part.base, part.size_bytes);
    else if (node->what == FILTER_STARTS)
        is_found = bytes_equal(bytes_make(value.text.base, part.size_bytes), part);
    else
        is_found =
            bytes_equal(bytes_after(value.text, value.text.size_bytes - part.size_bytes), part);
    return boolean(is_found != node->is_negated);
}

static struct value negate(struct value value)
{
    if (value.kind == VALUE_INTEGER)
        value.integer = -value.integer; /* of a literal, so never the lowest */
    else if (value.kind == VALUE_REAL)
        value.real = -value.real;
    else
        value = UNKNOWN;
    return value;
}

/* False: the evaluation pauses here. */
static bool spend(struct subject *subject, size_t cost)
{
    subject->is_paused |= subject->may_pause && subject->budget < (int64_t)cost;
    if (subject->is_paused)
        return false;
    subject->budget -= (int64_t)cost;
    return true;
}

/* An operand of a comparison, which may read all of a string to convert it. */
static struct value operand_of(const struct filter_node *node, struct subject *subject)
{
    struct value value = evaluate(node, subject);

    return value.kind != VALUE_STRING || spend(subject, value.text.size_bytes) ? value : FAILED;
}

/* An operator, once its first operand is known. */
static struct value apply(const struct filter_node *node, struct subject *subject)
{
    enum filter_operator what = node->what;
    bool is_comparison = what >= FILTER_EQUAL && what <= FILTER_BETWEEN;
    struct value first =
        is_comparison ? operand_of(node->first, subject) : evaluate(node->first, subject);

    if (first.kind == VALUE_FAILED)
        return first;
    if (what == FILTER_CONTAINS && first.kind == VALUE_STRING &&
        !spend(subject, first.text.size_bytes * CONTAINS_COST))
        return FAILED;
    if (what == FILTER_EQUAL)
        return not_if(node->is_negated, equal(first, operand_of(node->last, subject)));
    if (what >= FILTER_LESS && what <= FILTER_GREATER_EQUAL)
        return order(what, first, operand_of(node->last, subject));
    if (what == FILTER_BETWEEN)
        return not_if(node->is_negated, between(first, operand_of(node->first->next, subject),
                                            operand_of(node->last, subject)));
    if (what == FILTER_IN)
        return not_if(node->is_negated, among(subject, first, node->first->next));
    if (what >= FILTER_CONTAINS)
        return search(node, first);
    if (what == FILTER_IS_NULL)
        return boolean((first.kind == VALUE_NULL) != node->is_negated);
    if (what == FILTER_CAST) /* a string is no Boolean */
        return first.kind == VALUE_NULL ? first : boolean(false);
    return what == FILTER_NOT ? not_if(true, first) : negate(first);
}

/* A condition's result goes into the memo, so that it is computed only once. */
static struct value apply_once(const struct filter_node *node, struct subject *subject)
{
    uint8_t *result = subject->memo == NULL ? NULL : &subject->memo->results[node->number];

    if (result != NULL && *result != MEMO_NONE)
        return *result == MEMO_NULL ? UNKNOWN : boolean(*result == MEMO_TRUE);
    if (!spend(subject, 3 * NODE_COST))
        return FAILED;
    struct value value = apply(node, subject);
    if (subject->is_paused)
        return FAILED;
    if (result == NULL || (value.kind != VALUE_NULL && value.kind != VALUE_BOOLEAN))
        return value;
    *result = value.kind == VALUE_NULL ? MEMO_NULL : value.integer != 0 ? MEMO_TRUE : MEMO_FALSE;
    subject->may_pause = true;
    return value;
}

static struct value evaluate(const struct filter_node *node, struct subject *subject)
{
    const struct record_message *message = subject->message;
    enum filter_operator what = node->what;

    if (what == FILTER_PROPERTY)
        return spend(subject, ((size_t)message->key_count + message->property_count) * ENTRY_COST)
                   ? property_of(message, node->text)
                   : FAILED;
    if (what == FILTER_STRING)
        return string(node->text);
    if (what == FILTER_INTEGER)
        return (struct value){ .kind = VALUE_INTEGER, .integer = node->integer };
    if (what == FILTER_AND || what == FILTER_OR)
        return chain(node, subject, what == FILTER_OR);
    if (what == FILTER_REAL)
        return (struct value){ .kind = VALUE_REAL, .real = node->real };
    if (what == FILTER_TAGS)
        return message->has_tag ? string(message->tag) : UNKNOWN;
    if (what == FILTER_KEYS)
        return keys_of(subject);
    if (what == FILTER_BOOLEAN)
        return boolean(node->integer != 0);
    return what == FILTER_NULL ? UNKNOWN : apply_once(node, subject);
}

enum filter_verdict filter_sql_test(const struct filter_sql *sql,
    const struct record_message *message, int64_t *budget, struct filter_memo *memo)
{
    struct subject subject; /* its space is not zeroed */

    subject.message = message;
    subject.budget = *budget;
    subject.memo = memo;
    subject.may_pause = memo == NULL;
    subject.is_paused = false;
    subject.keys = FAILED;
    struct value value = evaluate(sql->root, &subject);
    *budget = subject.budget - sql->term_count; /* constants and the memo are not free either */
    if (subject.is_paused)
        return FILTER_PAUSED;
    return is(value, true) ? FILTER_MATCH : FILTER_MISS;
}
