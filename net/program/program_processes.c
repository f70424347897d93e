/* The setting `processes`: one program runs several nodes on its host.
 *
 * The program first joins as a single node does, which settles the first node's name and addresses.
 * It then becomes a supervisor. Each child gets the same settings, and from the second on also
 * lines that override them with a directory, a name and ports of its own. */
#include <stdio.h>
#include <stdlib.h>

#include "base/env_uv/env_uv_host.h"
#include "base/env_uv/env_uv_supervise.h"
#include "net/address.h"
#include "net/program/program_join.h"
#include "net/proto/process_name.h"

#define CORES_PER_PROCESS 2u
#define PORT_STEP         100u
#define DIRECTORY_FORMAT  "%s/process-%u"

struct brief {
    uint64_t memory_bytes;
    char text[TEXT_DECODED_BYTES(PROGRAM_CONFIG_BYTES_MAX)];
    char overrides[NODE_FILES_CONF_BYTES];
};

struct plan {
    const struct join *join;
    struct brief brief;
};

uint32_t program_processes_parse(const char *text, uint64_t core_count)
{
    uint64_t count;

    if (strcmp(text, "auto") == 0)
        return (uint32_t)u64_min(u64_max(core_count / CORES_PER_PROCESS, 1), ENV_UV_SUPERVISE_MAX);
    if (text_parse_u64(bytes_from_text(text), &count) != STATUS_OK || count > ENV_UV_SUPERVISE_MAX)
        return 0;
    return (uint32_t)count;
}

void program_processes_attach(struct join *join)
{
    struct brief brief;

    if (text_of(join, "processes") == NULL ||
        !env_uv_supervise_attach(join->program->name, &brief, sizeof(brief)))
        return;
    join->program->is_supervised = true;
    join->program->memory_bytes = brief.memory_bytes;
    memcpy(join->sources.text, brief.text, sizeof(brief.text));
    memcpy(join->sources.overrides, brief.overrides, sizeof(brief.overrides));
    explicit_bzero(&brief, sizeof(brief));
}

uint32_t program_processes_count(const struct join *join)
{
    const char *text = text_of(join, "processes");

    if (text == NULL || join->program->is_supervised)
        return 1;
    uint32_t count = program_processes_parse(text, env_uv_host_core_count(""));
    if (count == 0)
        program_die(join->program, "--processes: specify auto, or a number from 1 to %u, not %s",
            ENV_UV_SUPERVISE_MAX, text);
    if (count > 1 && (text_of(join, "tls")[0] != 0 || join->data[0] == 0))
        program_die(join->program,
            "--processes: each process needs its own certificate. Use --data with --join and "
            "--token instead of --tls, or start each node yourself");
    return count;
}

static void override(struct plan *plan, const char *name, const char *value)
{
    if (!node_files_set(plan->brief.overrides, name, bytes_from_text(value)))
        program_die(plan->join->program, "--%s: this value cannot be passed to a process", name);
}

/* Port 0 stays, because it means any port, or none. The child reports an invalid address. */
static void override_address(struct plan *plan, const char *name, uint32_t index)
{
    char text[CONFIG_TEXT_BYTES_MAX];
    struct env_address address;

    if (address_parse(bytes_from_text(text_of(plan->join, name)), 0, &address) != STATUS_OK)
        return;
    uint32_t port = address.port == 0 ? 0 : address.port + index * PORT_STEP;
    if (port > UINT16_MAX)
        program_die(plan->join->program,
            "--%s: process %u would get port %u. Use a lower port, or fewer --processes", name,
            index + 1, port);
    address.port = (uint16_t)port;
    address_format(&address, text, sizeof(text));
    override(plan, name, text);
}

static struct bytes brief_of(void *context, uint32_t index)
{
    static const char *const addresses[] = { "listen", "advertise", "rpc", "rpc-advertise",
        "http" };
    struct plan *plan = (struct plan *)context;
    const struct join *join = plan->join;
    char text[PROGRAM_PATH_BYTES];

    plan->brief.overrides[0] = 0;
    if (index == 0)
        return bytes_make(&plan->brief, sizeof(plan->brief));
    (void)text_format(text, sizeof(text), DIRECTORY_FORMAT, join->data, index + 1);
    override(plan, "data", text);
    (void)text_format(text, sizeof(text), PROCESS_NAME_FORMAT, text_of(join, "name"), index + 1);
    override(plan, "name", text);
    for (size_t i = 0; i < ARRAY_COUNT(addresses); i++)
        override_address(plan, addresses[i], index);
    override(plan, "remoting-ports", "none");
    /* These two may come from the first node's node.conf, which a child does not read. */
    override(plan, "public-names", text_of(join, "public-names"));
    override(plan, "join", text_of(join, "meta"));
    return bytes_make(&plan->brief, sizeof(plan->brief));
}

static void say_unused(const struct join *join, uint32_t count)
{
    char path[PROGRAM_PATH_BYTES];

    for (uint32_t number = count + 1; number <= ENV_UV_SUPERVISE_MAX; number++) {
        (void)text_format(path, sizeof(path), DIRECTORY_FORMAT, join->data, number);
        if (env_uv_store_exists(path))
            (void)fprintf(stderr,
                "%s: %s is not used with --processes %u. To give its node up, run `tidectl compute "
                "remove " PROCESS_NAME_FORMAT "`, and delete the directory\n",
                join->program->name, path, count, text_of(join, "name"), number);
    }
}

void program_processes_run(const struct join *join, uint32_t count)
{
    if (text_of(join, "processes") == NULL || join->program->is_supervised || join->data[0] == 0)
        return;
    say_unused(join, count);
    if (count == 1)
        return;
    bool is_once = *(bool *)program_setting(&join->settings, "enrol-only");
    uint64_t memory_bytes = env_uv_host_memory_bytes();
    char *argv[PROGRAM_ARGUMENTS_MAX + 1] = { NULL };
    struct plan plan = { .join = join };

    if (join->program->memory_bytes != 0)
        memory_bytes = u64_min(memory_bytes, join->program->memory_bytes);
    plan.brief.memory_bytes = memory_bytes / count;
    memcpy(plan.brief.text, join->sources.text, sizeof(plan.brief.text));
    for (int i = 0; i < join->sources.argument_count; i++)
        argv[i] = join->sources.arguments[i];
    (void)brief_of(&plan, count - 1); /* refuses bad settings before any child runs */
    exit(env_uv_supervise_run(&(struct env_uv_supervise_options){ .name = join->program->name,
        .argv = argv,
        .count = count,
        .final_codes = is_once ? UINT32_MAX : 1u << META_DRAINED_EXIT | 1u << META_SURPLUS_EXIT,
        .brief = brief_of,
        .context = &plan }));
}
