/* Goal: a file is read the same in every form in which users save it, and each error names its
 * line. Method: texts in memory. */
#include "tools/admin/declare/declare_file.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/admin/declare/yaml_tree.h"

static struct mem mem;
static struct declare_file file;

static void begin(void)
{
    mem_init(&mem, 0);
    declare_file_read(&mem, BYTES_LITERAL("topics: []"), &file);
}

static void end(void)
{
    declare_file_free(&file);
    mem_deinit(&mem);
}

TestSuite(declare_file, .init = begin, .fini = end);

static void read_text(struct bytes text)
{
    declare_file_free(&file);
    declare_file_read(&mem, text, &file);
}

static void expect_error(const char *text, uint32_t line, const char *part)
{
    read_text(bytes_from_text(text));
    cr_assert_gt(file.error_count, 0, "%.200s", text);
    cr_expect(file.errors[0].line == line && strstr(file.errors[0].text, part) != NULL,
        "%.200s: line %u: %s", text, file.errors[0].line, file.errors[0].text);
}

static void expect_orders(struct bytes text)
{
    read_text(text);
    cr_assert_eq(file.error_count, 0, "%s: %s", (const char *)text.base, file.errors[0].text);
    cr_assert_eq(file.topics.count, 1);
    const struct meta_topic *topic = &file.topics.rows[0].row.topic;
    cr_expect(bytes_equal_text(topic->name, "Orders") && topic->type == META_TOPIC_FIFO &&
              topic->max_send_tps == 5 && topic->permission == META_PERM_READ_WRITE);
    cr_expect(!file.groups.is_present && !file.rules.is_present);
}

Test(declare_file, every_form_gives_the_same_topic)
{
    static const char *const forms[] = {
        "topics:\n- name: Orders\n  type: fifo\n  maxSendTps: 5\n",
        "\xEF\xBB\xBF# f\xFCr uns\r\n\r\n---\r\nTopics:\r\n- Name: Orders # x\r\n  type: FIFO\r\n  "
        "max-send-tps: '5'\r\n---\r\n",
        "{\n\t\"topics\": [{\"name\":\"Orders\",\"type\":\"Fifo\",\n\t\t\"maxSendTps\":5}]\n}",
        "topics:\n- <<: {type: lite, MAX_SEND_TPS: 5, permission: READ_WRITE}\n"
        "  name: Orders\n  "
        "type: fifo",
    };
    uint8_t wide[256] = { 0xFF, 0xFE };

    for (size_t i = 0; i < ARRAY_COUNT(forms); i++)
        expect_orders(bytes_from_text(forms[i]));
    for (size_t i = 0; forms[0][i] != 0; i++)
        wide[2 + 2 * i] = (uint8_t)forms[0][i];
    expect_orders(bytes_make(wide, 2 + 2 * strlen(forms[0])));
}

#define NBSP       "\u00A0"
#define ZERO_WIDTH "\u200B"

Test(declare_file, comments_and_special_spaces_change_nothing)
{
#define FIELDS "\"name\": \"Orders\", \"type\": \"fifo\", \"maxSendTps\":5"
    static const char *const forms[] = {
        "// the shop's \u201Ctopics\u201D: all\r\n{\"topics\": [ // \"one\r\n{" FIELDS
        "// tps\r\n}]}//",
        "/* a\n * b: [ */{\"topics\"/**/: [/* {\"name\": \"old\"}, */ {" FIELDS "/* # */}]} /***/",
        "# it's JSON /*\n{\"topics\": [{" FIELDS ",},# one\n],}",
        NBSP "{\n" NBSP NBSP "\"topics\"" NBSP ":" NBSP "[{" FIELDS NBSP "}]\u3000}" NBSP "\n",
        "{\xA0\"topics\":\xA0[{" FIELDS "}]}",
        ZERO_WIDTH "{" ZERO_WIDTH "\"topics\": [\uFEFF{" FIELDS ZERO_WIDTH "}]}",
        "{\"topics\": [{\"name\": \"" ZERO_WIDTH "Orders" NBSP "\", \"type\": \"fifo\\u00a0\", "
        "\"maxSendTps\": 5}]}",
        "topics:\n" NBSP "-" NBSP "name:" NBSP "Orders" NBSP "# x\n" NBSP " " NBSP
        "type: fifo // y\n   maxSendTps: 5",
    };

    for (size_t i = 0; i < ARRAY_COUNT(forms); i++)
        expect_orders(bytes_from_text(forms[i]));
}

Test(declare_file, a_misplaced_character_is_named)
{
#define NAMED(name) "/* one\ntwo */ {\"topics\": [\n{\"name\": " name "}]}"
    expect_error(NAMED("\"my" NBSP "orders\""), 3, "non-breaking space (U+00A0)");
    expect_error(NAMED("\"my\\u00a0orders\""), 3, "non-breaking space (U+00A0)");
    expect_error(NAMED("\"my-" ZERO_WIDTH "orders\""), 3, "zero-width space (U+200B)");
    expect_error(NAMED("\"my\u2013orders\""), 3, "dash (U+2013)");
    expect_error(NAMED("\u201Corders\u201D"), 3, "curly quote (U+201C)");
    expect_error(NAMED("\"orders\u201D"), 3, "curly quote (U+201D)");
    expect_error(NAMED("\x93orders\x94"), 3, "byte 0x93 is not UTF-8");
    expect_error(NAMED("\"a\"\uFF0C\"queues\": 1"), 3, "full-width comma (U+FF0C)");
    expect_error(NAMED("\"a\" /* x"), 3, "has no */");
    expect_error(NAMED("\"a\", \"type\": \"\\\" // x\""), 3, "cannot be \"\" // x\"");
    expect_error(NAMED("\"a\", \"queues\": 4#2"), 3, "cannot be \"4#2\"");
    expect_error("rules:\n- {user: u, topic: t, actions: pub, from: 10.0.0.0//8}", 2, "networks");
}

Test(declare_file, names_stay_text_and_aliases_share_settings)
{
    static const char *const names[] = { "007", "1e3", "no", "null" };

    read_text(
        BYTES_LITERAL("groups:\n- &usual {name: no, maxAttempts: 3}\n- {<<: *usual, name: 1e3}\n"
                      "- {<<: *usual, name: 007}\n- {name: 'null', <<: *usual}\n"));
    cr_assert(file.error_count == 0 && file.groups.count == 4, "%s", file.errors[0].text);
    for (size_t i = 0; i < 4; i++) {
        cr_expect_str_eq(file.groups.rows[i].name, names[i]);
        cr_expect_eq(file.groups.rows[i].row.group.max_attempts, 3);
    }
}

Test(declare_file, errors_name_their_line)
{
#define TOPIC "topics:\n- name: a\n"
#define RULE  "rules:\n- user: u\n  topic: t\n"
    expect_error("# nothing\n", 0, "has no topics");
    expect_error("- a\n", 1, "must be a mapping");
    expect_error("\ntopic: []\n", 2, "did you mean topics?");
    expect_error("topics:\n  name: a\n", 1, "must be a list");
    expect_error("topics:\n- a\n", 2, "must be a mapping");
    expect_error("topics:\n- type: fifo\n", 2, "needs the field name");
    expect_error(TOPIC "  colour: red\n", 3, "its fields are name, type");
    expect_error(TOPIC "  Name: b\n", 3, "given twice");
    expect_error(TOPIC "- name: b\n- name: a\n", 4, "also in line 2");
    expect_error(TOPIC "  queues: 0\n", 3, "1 to 4096");
    expect_error(TOPIC "  queues: 4294967297\n", 3, "1 to 4096");
    expect_error(TOPIC "  queues: 1e3\n", 3, "1 to 4096, or auto");
    expect_error(TOPIC "  queues:\n", 3, "has no value");
    expect_error(TOPIC "- {\"name\": null}\n", 3, "name has no value");
    expect_error(TOPIC "  queues: [1]\n", 3, "one value");
    expect_error(TOPIC "  liteTtl: 1h\n", 3, "type LITE");
    expect_error(TOPIC "\tqueues: 1\n", 3, "not valid YAML");
    expect_error(TOPIC "  type: \x01\n", 3, "control characters");
    expect_error(TOPIC "- name: \"b\\0c\"\n", 3, "NUL");
    expect_error(TOPIC "---\ngroups: []\n", 4, "second document");
    expect_error("groups:\n- name: a\n  retry: fixed:25h\n", 3, "24 h");
    expect_error("groups:\n- name: a\n  maxRenew: 0s\n", 3, "above 0");
    expect_error(RULE, 2, "needs the field actions");
    expect_error(RULE "  actions: [pub, eat]\n", 4, "use all");
    expect_error(RULE "  actions: pub\n  effect: no\n", 5, "allow or deny");
    expect_error(RULE "  actions: pub\n  from: []\n", 5, "needs one value");
    expect_error(RULE "  actions: pub\n  from: 10.0.0/8\n", 5, "networks");
    expect_error(RULE "  actions: pub\n  group: a*b\n", 5, "may end in one *");
    expect_error(RULE "  actions: pub\n  group: *\n", 5, "in quotes");
    expect_error(RULE "  actions: pub\n- {user: u, topic: t, actions: sub}\n", 5, "in line 2");
}

#define APPEND(text, ...) cr_assert(text_format((text) + strlen(text), 128, __VA_ARGS__))

Test(declare_file, large_deep_and_exploding_files_are_refused)
{
    char *text = (char *)mem_alloc(&mem, YAML_TREE_BYTES_MAX + 2);

    memset(text, '[', YAML_TREE_BYTES_MAX + 1);
    expect_error(text, 0, "larger than 16 MiB");
    text[YAML_TREE_BYTES_MAX] = 0;
    expect_error(text, 1, "nested more than 8");
    text[0] = 0;
    APPEND(text, "a0: &a0 x\n");
    for (unsigned level = 1; level < 7; level++) {
        APPEND(text, "a%u: &a%u [", level, level);
        for (unsigned i = 0; i < 50; i++)
            APPEND(text, "*a%u,", level - 1);
        APPEND(text, "]\n");
    }
    expect_error(text, 5, "more than 1000000 values");
    expect_error("topics: &a [*a]", 1, "no earlier anchor");
    expect_error("%TAG ! x\n---\ntopics: []", 1, "not supported");
    text[0] = 0;
    APPEND(text, "rules:\n");
    for (unsigned i = 0; i < 500; i++)
        APPEND(text, "- {user: u, topic: t%05u, actions: pub}\n", i);
    expect_error(text, 411, "more than 4096 bytes");
    mem_free(&mem, text);
}
