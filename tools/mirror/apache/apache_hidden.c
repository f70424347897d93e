/* Counts the messages that a broker holds outside the catalog's queues. An operator switches the
 * source off on this evidence, so whatever cannot be counted becomes the note "not_checked".
 *
 *   Place                                    What has not left it yet
 *   the schedule topic, a queue per level    lies behind that level's offset
 *   the timer topic                          lies behind the timer wheel's checkpoint
 *   the timer wheel, in files or RocksDB     is in the broker's counts by topic
 *   the revive log of POP consumers          is a checkpoint behind the broker's own commit
 *   the half topic                           lies behind the broker's own commit
 *   the half topic of RocksDB                has no message in the topic of ended transactions
 *   queues above a topic's present count     everything
 *   topics that are left out                 everything
 *
 * A broker lists only the queues that its table of topics has now, and the table says 18 for any
 * number of levels. But it gives the bounds of any queue, so a *scan* asks for them one by one. */
#include "base/assert.h"
#include "base/text.h"
#include "net/remoting/remoting_message.h"
#include "tools/mirror/apache/apache_message.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_source.h"

#define SCHEDULE_TOPIC     "SCHEDULE_TOPIC_XXXX"
#define TIMER_TOPIC        "rmq_sys_wheel_timer"
#define HALF_TOPIC         "RMQ_SYS_TRANS_HALF_TOPIC"
#define ROCKSDB_HALF_TOPIC "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC"
#define ROCKSDB_END_TOPIC  "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC"
#define REVIVE_PREFIX      "rmq_sys_REVIVE_LOG_"

#define SCAN_GAP             16u /* a scan ends after so many queues that were never written */
#define SCAN_QUEUES_MAX      65536u
#define REVIVE_PULLS_MAX     64u /* for one queue */
#define CHECKPOINT_OFFSET_AT 24u /* in the timer wheel's checkpoint: its place in the timer topic */

enum place { SCHEDULE, TIMER_INPUT, REVIVE, HALF, SURPLUS, LEFT_OUT };

/* The responses that one broker has given so far. */
struct holder {
    struct census *census;
    struct apache_broker *broker;
    uint32_t level_count;
    uint64_t stranded_count; /* at levels above that count */
    bool has_rocksdb_timers;
    uint64_t wheel_offset;  /* in the timer topic */
    uint64_t check_span_ms; /* after so long, the broker has given up an open transaction */
    struct apache_bounds halves, ends; /* of RocksDB */
};

struct scan {
    struct holder *holder;
    enum place place;
    struct bytes topic;
    struct bytes offsets; /* the broker's progress: a JSON object by queue, or by level */
    uint32_t next, end;   /* of the queues that are still to be asked for */
    uint64_t count;       /* of SURPLUS and LEFT_OUT */
    struct scan *later;
};

/* A queue that has been written. */
struct probe {
    struct scan *scan;
    uint32_t id, pull_count;
    uint64_t next, end;
};

struct census {
    struct mirror_catalog *catalog;
    struct apache_round round;
    struct arena arena;
    struct scan *scans;
    uint64_t *timer_counts; /* for each topic of the catalog */
    uint64_t scheduled_count, unfiled_count, half_count, pop_count;
};

static struct census *census_of(const struct apache_question *question)
{
    return CONTAINER_OF(question->round, struct census, round);
}

static void on_refusal(const struct apache_question *question, const struct mirror_problem *problem)
{
    apache_notes_refusal(census_of(question)->catalog, question->broker, problem);
}

static void ask(struct holder *holder, struct apache_question question, struct remoting_out *fields)
{
    question.broker = holder->broker;
    if (question.on_refusal == NULL)
        question.on_refusal = on_refusal;
    if (question.context == NULL)
        question.context = holder;
    apache_cluster_ask(&holder->census->round, &question, fields);
}

/* Returns NULL, and notes that the count is incomplete, if the arena is full. */
static void *allocate(struct census *census, size_t size_bytes)
{
    void *made = arena_alloc(&census->arena, size_bytes);

    if (made == NULL)
        mirror_catalog_note(census->catalog, "not_checked", "source", BYTES_NONE,
            "The source has too many queues to check them all.");
    return made;
}

/* ---- the revive log -------------------------------------------------------------------------- */

static void revive_pull(struct probe *probe);

/* The broker commits only checkpoints, so its commit never passes the acknowledgements. */
static bool on_revive_log(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct probe *probe = (struct probe *)question->context;
    struct reader in = { answer->body };
    struct apache_message message;
    uint64_t first = probe->next;

    for (; apache_message_next(&in, &message) == STATUS_OK; probe->next++) {
        if (bytes_equal_text(remoting_property_find(message.properties, "TAGS"), "ck")) {
            census_of(question)->pop_count += probe->end - u64_min(probe->next, probe->end - 1);
            return true;
        }
    }
    if (probe->next > first && probe->next < probe->end)
        revive_pull(probe);
    return probe->next > first;
}

static void revive_pull(struct probe *probe)
{
    struct holder *holder = probe->scan->holder;
    struct remoting_out request;

    ASSERT(probe->scan->place == REVIVE);
    ASSERT(probe->pull_count <= REVIVE_PULLS_MAX);
    if (probe->pull_count++ == REVIVE_PULLS_MAX || holder->broker->lacks_reader) {
        mirror_catalog_note(holder->census->catalog, "not_checked", "POP retries at broker",
            holder->broker->name, "The broker's revive log could not be read to its end.");
        return;
    }
    apache_read_request(&request, BYTES_LITERAL(APACHE_READER_GROUP), probe->id, probe->next,
        PULL_MESSAGES_DEFAULT, 0);
    ask(holder,
        (struct apache_question){ .request = APACHE_PULL,
            .subject = probe->scan->topic,
            .on_answer = on_revive_log,
            .context = probe },
        &request);
}

/* ---- scans ----------------------------------------------------------------------------------- */

/* Returns the first offset of the queue that the broker has not finished. */
static uint64_t progress_of(const struct scan *scan, uint32_t id)
{
    char key[16];

    if (scan->place == TIMER_INPUT)
        return scan->holder->wheel_offset;
    (void)text_format(key, sizeof(key), "%u", scan->place == SCHEDULE ? id + 1 : id);
    int64_t offset = apache_json_number(scan->offsets, key, -1);
    /* The revive log's commit is the last finished offset. */
    return offset < 0 ? 0 : (uint64_t)offset + (scan->place == REVIVE);
}

static void probe_count(struct probe *probe)
{
    struct scan *scan = probe->scan;
    struct holder *holder = scan->holder;
    uint64_t count = probe->end - probe->next;

    ASSERT(probe->next < probe->end);
    if (scan->place == SCHEDULE && probe->id >= holder->level_count)
        holder->stranded_count += count;
    else if (scan->place == SCHEDULE)
        holder->census->scheduled_count += count;
    else if (scan->place == TIMER_INPUT)
        holder->census->unfiled_count += count;
    else if (scan->place == HALF)
        holder->census->half_count += count;
    else if (scan->place == REVIVE)
        revive_pull(probe);
    else
        scan->count += count;
}

/* A static topic refuses these questions for the queues of other brokers. */
static void on_left_out_refused(
    const struct apache_question *question, const struct mirror_problem *problem)
{
    mirror_catalog_note(census_of(question)->catalog, "not_copied", "topic", question->subject,
        "The topic is left out, and it is not known how many messages it has, because %s.",
        problem->why);
}

static void bound_ask(const struct scan *scan, struct apache_question question)
{
    struct remoting_out request;

    question.subject = scan->topic;
    question.on_refusal = scan->place == LEFT_OUT ? on_left_out_refused : NULL;
    remoting_out_init(&request, (int32_t)question.request);
    remoting_out_put_number(&request, "queueId", question.index);
    ask(scan->holder, question, &request);
}

static bool on_min_offset(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct probe *probe = (struct probe *)question->context;
    uint64_t offset;

    if (!apache_tables_offset(answer, &offset))
        return false;
    probe->next = u64_max(probe->next, offset);
    if (probe->next < probe->end)
        probe_count(probe);
    return true;
}

static void scan_continue(struct scan *scan);

static bool on_max_offset(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct scan *scan = (struct scan *)question->context;
    uint64_t end, next = progress_of(scan, question->index);

    ASSERT(question->index < scan->next);
    if (!apache_tables_offset(answer, &end))
        return false;
    if (end > 0 && scan->place != HALF && scan->place != TIMER_INPUT) {
        scan->end = u32_max(scan->end, question->index + 1 + SCAN_GAP);
        scan_continue(scan);
    }
    struct probe *probe =
        next < end ? (struct probe *)allocate(census_of(question), sizeof(*probe)) : NULL;
    if (probe == NULL)
        return true;
    *probe = (struct probe){ .scan = scan, .id = question->index, .next = next, .end = end };
    bound_ask(scan, (struct apache_question){ .request = APACHE_MIN_OFFSET,
                        .on_answer = on_min_offset,
                        .context = probe,
                        .index = probe->id });
    return true;
}

static void scan_continue(struct scan *scan)
{
    if (scan->end > SCAN_QUEUES_MAX)
        mirror_catalog_note(scan->holder->census->catalog, "not_checked", "topic", scan->topic,
            "The topic has too many queues to check them all.");
    while (scan->next < scan->end && scan->end <= SCAN_QUEUES_MAX)
        bound_ask(scan, (struct apache_question){ .request = APACHE_MAX_OFFSET,
                            .on_answer = on_max_offset,
                            .context = scan,
                            .index = scan->next++ });
}

/* `wanted.topic` is borrowed until the census ends, and `wanted.offsets` is copied. */
static void scan_start(struct scan wanted)
{
    struct census *census = wanted.holder->census;
    struct scan *scan = (struct scan *)allocate(census, sizeof(*scan) + wanted.offsets.size_bytes);

    if (scan == NULL)
        return;
    *scan = wanted;
    if (wanted.offsets.size_bytes > 0)
        scan->offsets.base =
            (const uint8_t *)memcpy(scan + 1, wanted.offsets.base, wanted.offsets.size_bytes);
    scan->later = census->scans;
    census->scans = scan;
    scan_continue(scan);
}

/* ---- delay levels, commits and timers -------------------------------------------------------- */

static bool on_delay_offsets(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct holder *holder = (struct holder *)question->context;
    struct bytes offsets = apache_json_get(answer->body, "offsetTable");
    uint32_t count = u32_max(holder->level_count, DELAY_LEVELS_MAX);
    int64_t level;

    for (struct apache_json_cursor at = apache_json_enter(offsets); apache_json_next(&at);) {
        if (apache_json_parse_number(at.key, &level) && level > count && level <= INT32_MAX)
            count = (uint32_t)level;
    }
    scan_start((struct scan){
        holder, SCHEDULE, BYTES_LITERAL(SCHEDULE_TOPIC), offsets, .end = count + SCAN_GAP });
    return true;
}

static bool on_commits(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct holder *holder = (struct holder *)question->context;
    struct bytes table = apache_json_get(answer->body, "offsetTable");
    char key[2 * NAME_BYTES_MAX];

    /* The broker's own group has passed the half messages whose transactions have ended. */
    scan_start((struct scan){ holder, HALF, BYTES_LITERAL(HALF_TOPIC),
        apache_json_get(table, HALF_TOPIC "@CID_RMQ_SYS_TRANS"), .end = 1 });
    for (uint32_t i = 0; i < holder->broker->topic_count; i++) {
        const struct apache_topic_row *row = &holder->broker->topics[i];
        struct bytes rest = row->name;

        if (!apache_names_strip(&rest, REVIVE_PREFIX))
            continue;
        (void)text_format(key, sizeof(key), "%.*s@CID_RMQ_SYS_REVIVE_GROUP", ADMIN_TEXT(row->name));
        scan_start((struct scan){
            holder, REVIVE, row->name, apache_json_get(table, key), .end = row->read_count });
    }
    return true;
}

static bool is_left_out(const struct mirror_catalog *catalog, struct bytes topic)
{
    for (uint32_t i = 0; i < catalog->note_count; i++) {
        struct bytes subject = catalog->notes[i].subject;

        if (strcmp(catalog->notes[i].code, "topic_left_out") == 0 &&
            apache_names_strip(&subject, "topic ") && bytes_equal(subject, topic))
            return true;
    }
    return false;
}

/* Version 5.5 does not lower its count when RocksDB delivers a timer. So such a count is only an
 * upper limit, and has a note of its own, which the operator can accept without the others. */
static void rocksdb_timers_note(const struct holder *holder, struct bytes topic, int64_t count)
{
    char kind[MIRROR_TEXT_BYTES];

    (void)text_format(
        kind, sizeof(kind), "timers at broker %s in topic", holder->broker->name_text);
    mirror_catalog_note(holder->census->catalog, "waiting_delayed", kind, topic,
        "Timed messages that may still wait: at most %lld. The broker also counts those that it "
        "has delivered (timerRocksDBEnable), so this note may never end. After the last client "
        "has moved, wait for the longest delay or invisible time that your clients use.",
        (long long)count);
}

static bool on_timers(const struct apache_question *question, const struct remoting_frame *answer)
{
    const struct holder *holder = (const struct holder *)question->context;
    struct census *census = census_of(question);
    struct mirror_catalog *catalog = census->catalog;
    struct apache_json_cursor at = apache_json_enter(apache_json_get(answer->body, "timingCount"));

    while (apache_json_next(&at)) {
        struct bytes name = apache_json_word(at.key), rest = name;
        const struct mirror_topic *topic = apache_catalog_topic(catalog, name);
        int64_t count = apache_json_number(at.value, "count", 0);
        /* A POP consumer's offset passes a message when it is received. Until its invisible time
         * ends, only a timer of this topic remembers it. Acknowledgements wait there too. */
        bool is_pop = apache_names_strip(&rest, REVIVE_PREFIX);

        if (count == 0 || (topic == NULL && !is_pop && !is_left_out(catalog, name)))
            continue;
        if (count < 0)
            mirror_catalog_note(catalog, "not_checked", "timers of topic", name,
                "Broker %s counts %lld timed messages, which cannot be right. That happens after a "
                "crash or a repeated recall. Wait for the longest delay that your producers use.",
                question->broker->name_text, (long long)count);
        else if (holder->has_rocksdb_timers)
            rocksdb_timers_note(holder, name, count);
        else if (is_pop)
            census->pop_count += (uint64_t)count;
        else if (topic != NULL)
            census->timer_counts[topic - catalog->topics] += (uint64_t)count;
        else
            mirror_catalog_note(catalog, "waiting_delayed", "topic", name,
                "Timed messages wait at the source, and their topic is not copied.");
    }
    return true;
}

static void timer_input_scan(struct holder *holder)
{
    scan_start((struct scan){ holder, TIMER_INPUT, BYTES_LITERAL(TIMER_TOPIC), .end = 1 });
}

static bool on_timer_progress(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct holder *holder = (struct holder *)question->context;
    struct reader in = { answer->body };
    struct bytes before;

    if (reader_bytes(&in, CHECKPOINT_OFFSET_AT, &before) != STATUS_OK ||
        reader_u64_be(&in, &holder->wheel_offset) != STATUS_OK)
        return false;
    timer_input_scan(holder);
    return true;
}

static bool is_on(struct bytes settings, const char *key)
{
    return remoting_parse_bool(apache_tables_setting(settings, key));
}

static void timers_ask(struct holder *holder, struct bytes settings)
{
    /* Without a wheel, the timers from the time when the broker had one never become due. */
    if (bytes_equal_text(apache_tables_setting(settings, "timerWheelEnable"), "false")) {
        timer_input_scan(holder);
        return;
    }
    ask(holder, (struct apache_question){ .request = APACHE_TIMER_COUNTS, .on_answer = on_timers },
        NULL);
    holder->has_rocksdb_timers = is_on(settings, "timerRocksDBEnable");
    /* RocksDB does not show its place in the timer topic, but it follows within moments. */
    if (!holder->has_rocksdb_timers || is_on(settings, "timerRocksDBStopScan"))
        ask(holder,
            (struct apache_question){
                .request = APACHE_TIMER_PROGRESS, .on_answer = on_timer_progress },
            NULL);
}

/* ---- transactions in RocksDB ----------------------------------------------------------------- */

static bool on_rocksdb_bounds(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    struct apache_json_cursor at = apache_json_enter(apache_json_get(answer->body, "offsetTable"));
    struct apache_bounds bounds;

    while (apache_json_next(&at)) {
        if (!apache_tables_bounds(&at, &bounds))
            return false;
        if (bounds.queue == 0)
            *(struct apache_bounds *)question->context = bounds;
    }
    return true;
}

static void rocksdb_ask(struct holder *holder, const char *topic, struct apache_bounds *out)
{
    if (apache_cluster_topic(holder->broker, bytes_from_text(topic)) != NULL)
        ask(holder,
            (struct apache_question){ .request = APACHE_TOPIC_BOUNDS,
                .subject = bytes_from_text(topic),
                .on_answer = on_rocksdb_bounds,
                .context = out },
            NULL);
}

/* A transaction can be ended twice, and one that the broker gives up is never ended. So equal
 * counts prove nothing until the broker has finished its checks of the newest transaction. */
static void rocksdb_note(const struct holder *holder, uint64_t now_ms)
{
    struct mirror_catalog *catalog = holder->census->catalog;
    const struct apache_bounds *halves = &holder->halves;
    uint64_t over_ms = halves->last_time_ms + holder->check_span_ms;

    if (halves->max_offset == halves->min_offset)
        return;
    if (halves->max_offset > holder->ends.max_offset)
        mirror_catalog_note(catalog, "open_transactions", "broker", holder->broker->name,
            "Transactions that have not ended (transRocksDBEnable): %llu. %s",
            (unsigned long long)(halves->max_offset - holder->ends.max_offset),
            now_ms < over_ms ? "A message is copied when it is committed, so keep one producer of "
                               "each group at the source."
                             : "The broker has given them up, unless their producers have set "
                               "CHECK_IMMUNITY_TIME_IN_SECONDS.");
    else if (now_ms < over_ms)
        mirror_catalog_note(catalog, "not_checked", "transactions at broker", holder->broker->name,
            "The broker does not show which transactions are open (transRocksDBEnable). Its checks "
            "of the newest one end in %llu s.",
            (unsigned long long)(over_ms - now_ms) / 1000 + 1);
}

/* ---- the whole census ------------------------------------------------------------------------ */

static uint64_t setting_number(struct bytes settings, const char *key, uint64_t fallback)
{
    int64_t number;

    return remoting_parse_i64(apache_tables_setting(settings, key), &number) && number >= 0
               ? u64_min((uint64_t)number, INT32_MAX)
               : fallback;
}

static bool on_settings(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct holder *holder = (struct holder *)question->context;
    struct bytes settings = answer->body;
    struct bytes levels = apache_tables_setting(settings, "messageDelayLevel");

    holder->level_count = levels.size_bytes > 0 ? 1 : delay_levels_count(NULL);
    for (size_t i = 0; i < levels.size_bytes; i++)
        holder->level_count += levels.base[i] == ' ';
    holder->check_span_ms = setting_number(settings, "transactionTimeOut", 6000) +
                            setting_number(settings, "transactionCheckInterval", 60000) *
                                (setting_number(settings, "transactionCheckMax", 15) + 2);
    ask(holder,
        (struct apache_question){ .request = APACHE_DELAY_OFFSETS, .on_answer = on_delay_offsets },
        NULL);
    if (holder->broker->version >= APACHE_VERSION_5_0_0)
        timers_ask(holder, settings);
    if (is_on(settings, "popConsumerKVServiceEnable"))
        mirror_catalog_note(holder->census->catalog, "not_checked", "POP retries at broker",
            holder->broker->name,
            "The broker does not show them (popConsumerKVServiceEnable). After the last POP or "
            "gRPC consumer has moved, wait for the longest invisible time or retry interval.");
    return true;
}

static void holder_ask(struct holder *holder)
{
    const struct mirror_catalog *catalog = holder->census->catalog;

    ask(holder, (struct apache_question){ .request = APACHE_SETTINGS, .on_answer = on_settings },
        NULL);
    ask(holder, (struct apache_question){ .request = APACHE_COMMITS, .on_answer = on_commits },
        NULL);
    rocksdb_ask(holder, ROCKSDB_HALF_TOPIC, &holder->halves);
    rocksdb_ask(holder, ROCKSDB_END_TOPIC, &holder->ends);
    for (uint32_t i = 0; i < holder->broker->topic_count; i++) {
        const struct apache_topic_row *row = &holder->broker->topics[i];
        const struct mirror_topic *topic = apache_catalog_topic(catalog, row->name);
        uint32_t count = u32_max(row->read_count, row->write_count);

        /* Groups are many, and their topics rarely had more than one queue. */
        if (topic != NULL)
            scan_start((struct scan){ holder, SURPLUS, row->name, .next = count,
                .end = count + (topic->kind == MIRROR_TOPIC ? SCAN_GAP : 1) });
        else if (is_left_out(catalog, row->name))
            scan_start((struct scan){ holder, LEFT_OUT, row->name, .end = count + SCAN_GAP });
    }
}

static void scans_note(const struct census *census)
{
    for (const struct scan *scan = census->scans; scan != NULL; scan = scan->later) {
        uint64_t count = 0;

        for (const struct scan *same = scan; scan->count > 0 && same != NULL; same = same->later)
            count += bytes_equal(same->topic, scan->topic) ? same->count : 0;
        if (count > 0 && scan->place == LEFT_OUT)
            mirror_catalog_note(census->catalog, "not_copied", "topic", scan->topic,
                "The topic is left out, and has %llu messages. Let its consumers finish at the "
                "source.",
                (unsigned long long)count);
        else if (count > 0)
            mirror_catalog_note(census->catalog, "removed_queues", "topic", scan->topic,
                "Messages in queues above the topic's present number of queues, such as at broker "
                "%s: %llu. They are not copied. If a group still needs them, raise the topic's "
                "read queues with mqadmin updateTopic before the copy begins.",
                scan->holder->broker->name_text, (unsigned long long)count);
    }
}

static void totals_note(const struct census *census)
{
    struct mirror_catalog *catalog = census->catalog;

    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        if (census->timer_counts[i] > 0)
            mirror_catalog_note(catalog, "waiting_delayed", "topic", catalog->topics[i].name,
                "Timed messages that wait at the source: %llu. Each is copied when it is due, so "
                "keep the source and the mirror running until then.",
                (unsigned long long)census->timer_counts[i]);
    }
    if (census->scheduled_count > 0)
        mirror_catalog_note(catalog, "waiting_delayed", "source", BYTES_NONE,
            "Messages with a delay level and retries that wait at the source, in all its topics: "
            "%llu. Each is copied when it is due, so keep the source and the mirror running until "
            "then.",
            (unsigned long long)census->scheduled_count);
    if (census->unfiled_count > 0)
        mirror_catalog_note(catalog, "waiting_delayed", "timer wheel", BYTES_NONE,
            "Timed messages that have not reached a broker's timer wheel: %llu. If they stay, "
            "check the settings timerWheelEnable and timerStopEnqueue.",
            (unsigned long long)census->unfiled_count);
    if (census->pop_count > 0)
        mirror_catalog_note(catalog, "waiting_delayed", "POP and gRPC consumers", BYTES_NONE,
            "Messages that they have received at the source, and that may return as retries, at "
            "most: %llu. Each is copied when its invisible time ends, so keep the source and the "
            "mirror running until then.",
            (unsigned long long)census->pop_count);
    if (census->half_count > 0)
        mirror_catalog_note(catalog, "open_transactions", "source", BYTES_NONE,
            "Transactions that may still be open at the source, in all its topics: at most %llu. "
            "A message is copied when it is committed, so keep one producer of each group at the "
            "source until this note is gone.",
            (unsigned long long)census->half_count);
}

bool apache_hidden_count(
    struct apache_cluster *cluster, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct admin *admin = cluster->client.admin;
    struct census census = { .catalog = catalog };
    uint32_t count = cluster->broker_count;
    struct holder *holders = (struct holder *)mem_alloc(admin->mem, count * sizeof(*holders));

    census.timer_counts =
        (uint64_t *)mem_alloc(admin->mem, (catalog->topic_count + 1) * sizeof(uint64_t));
    arena_init(&census.arena, admin->mem, APACHE_TABLE_BYTES_MAX);
    apache_cluster_begin(cluster, &census.round);
    for (uint32_t i = 0; i < count; i++) {
        holders[i] = (struct holder){ .census = &census, .broker = cluster->brokers[i] };
        holder_ask(&holders[i]);
    }
    bool is_answered = apache_cluster_wait(&census.round, problem);
    apache_notes_silence(catalog, cluster);
    totals_note(&census);
    scans_note(&census);
    for (const struct holder *holder = holders; holder < holders + count; holder++) {
        rocksdb_note(holder, env_wall_ms(admin->env));
        if (holder->stranded_count > 0)
            mirror_catalog_note(catalog, "waiting_delayed", "broker", holder->broker->name,
                "Messages at delay levels that the broker no longer has: %llu. They become due "
                "only if you add those levels to messageDelayLevel and restart the broker.",
                (unsigned long long)holder->stranded_count);
    }
    ASSERT(census.round.open_count == 0); /* open questions would point into the arena */
    arena_deinit(&census.arena);
    mem_free(admin->mem, census.timer_counts);
    mem_free(admin->mem, holders);
    return is_answered;
}
