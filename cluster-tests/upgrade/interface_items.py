"""Finds the items of a build's interface, and those items of a list that the build lacks. Each line of interface-*.txt is an item:

    command NOUN [VERB]                     it has help
    flag NOUN [VERB] --NAME [VALUE]         the command takes it, with such a value
    setting PROGRAM --NAME VALUE            the program takes it; smallest and largest value each have a line
    metric ROLE NAME KIND                   /metrics has it
    exit CODE COMMAND                       of a fresh cluster
    field PATH TYPE COMMAND                 of its JSON; [] is each element of a list

and, from described.py:
    route METHOD PATH                       the API has it
    parameter METHOD PATH NAME              the route takes it in its path, its query or its body
    answer PATH TYPE COMMAND|ROUTE          its recorded or described answer has this field
    documented NAME KIND                    a metric, also one that only some clusters show
"""
import json
import re
import urllib.request

from harness import processes

from upgrade.described import fields

ROLES = ("meta", "storage", "compute")
UNKNOWN = "--surely-unknown"  # A program that complains about this last word has accepted all words before it.
# The values that flags get, by their names in the help.
VALUES = {"N": "1", "ID": "1", "TPS": "1", "P": "20000", "SIZE": "64KiB", "TIME": "10s", "K=V": "k=v"}
# The items that poorer() takes away.
TAKEN = r"field \S*\.permission |flag group update --max-renew |setting \S+ --read-bytes "

# These run in this order on a cluster with one node of each role. {shard} is the first shard, and nothing listens at {closed}.
COMMANDS = """
0 dev status
0 instance create shop --replicas 1 --shards 1
0 instance create shop --replicas 1 --shards 1
5 instance create shop --replicas 1 --shards 2
0 instance list
0 instance show shop
4 instance show nobody
0 topic create orders --queues 2
0 topic create orders --queues 2
0 topic update orders --queues 3
0 topic list
0 topic show orders
4 topic show nothing
2 topic show
2 topic show orders --surely-unknown
0 group create billing
0 group update billing --max-attempts 3
0 group list
0 group show billing
0 user create shop
0 user list
0 user rotate shop
0 message send orders hello --key k --key l --tag t --property a=b
0 message send orders plain
0 message send orders \udcff
0 message tail orders --from earliest --count 3
0 message receive orders --group billing --count 3 --ack
4 message receive orders --group billing --wait 100ms
4 message send nothing hello
0 user delete shop
0 group delete billing
0 topic delete orders
0 shard list
0 shard show {shard}
0 instance update shop --mode reserved --reserved 5000
0 instance capacity shop
0 instance endpoints shop
0 bill prices
0 compute list
0 compute cordon compute-1
0 compute uncordon compute-1
5 compute drain compute-1
0 cluster region cn-beijing
2 instance delete shop
0 instance delete shop --yes
0 cluster status
0 status
0 dev add compute
0 compute drain compute-2 --yes
3 cluster status --meta {closed} --timeout 200ms
""".strip().split("\n")


def run(build, program, *words):
    return processes.attempt(build / program, *words, timeout=120)


# ---- what a build has: taken from its help and its tables, for --write ----

def command_names(build):
    names = re.findall(r"^  ([a-z]+(?: [a-z-]+)?) {2,}\S", run(build, "tidectl", "help").stdout, re.M)
    return [name for name in names if not name.startswith("help")]


def commands_of(build):
    """Commands, and the flags with the value that help names."""
    for command in command_names(build):
        yield "command " + command
        text = run(build, "tidectl", *command.split(), "-h").stdout
        flags = {}  # a command's own one hides the one of every command
        for letter, name, value in re.findall(r"^  (?:(-\w) )?(--[a-z0-9-]+)(?: ([A-Z=:]+))?", text, re.M):
            for flag in filter(None, (letter, name)):
                flags.setdefault(flag, " " + VALUES.get(value, "x") if value else "")
        for flag, value in flags.items():
            yield "flag %s %s%s" % (command, flag, value)


def settings_of(source):
    """Both ends of each range in config.def; a text that is no address of anybody."""
    for role in ROLES:
        text = (source / role / "config.def").read_text()
        entries = re.findall(r'CONFIG_(\w+)\(\s*\w+,\s*"([\w-]+)",\s*(.*?)"\)\s*$', text, re.M | re.S)
        for kind, name, rest in entries:
            unit = "ms" if kind == "DURATION" else ""
            if kind in ("U64", "DURATION"):
                ends = [" " + value.strip() + unit for value in rest.split(",")[1:3]]
            else:
                ends = ["=false"] if kind == "BOOL" else [" info" if name == "log-level" else " x"]
            for end in ends:
                yield "setting tidemq-%s --%s%s" % (role, name, end)


# ---- what a running cluster shows ----

def answers(cluster, build, commands):
    """Yields the exit codes and the fields that the tidectl of that build gives."""
    names = {"shard": cluster.query("shard", "list")[0]["shard"], "closed": f"127.0.0.1:{cluster.port_base + 9}"}
    for line in commands:
        code, command = line.split(" ", 1)
        result = processes.attempt(build / "tidectl", *command.format(**names).split(" "), "-o", "json", env=cluster.environment())
        assert result.returncode == int(code), processes.describe(result)
        command = command.encode("unicode_escape", "surrogatepass").decode()
        yield f"exit {code} {command}"
        for text in filter(str.strip, result.stdout.splitlines() if " tail " in command else [result.stdout]):
            yield from (f"field {path} {kind} {command}" for path, kind in fields(json.loads(text)))


def shown(cluster):
    """Starts the cluster, and yields its exit codes, fields and metrics."""
    cluster.start({})
    yield from answers(cluster, cluster.programs, COMMANDS)
    for node in cluster.query("dev", "status")["nodes"]:
        with urllib.request.urlopen(f"http://{node['http']}/metrics", timeout=60) as page:
            yield from (f"metric {node['role']} {item}" for item in re.findall(r"^# TYPE (\S+ \S+)", page.read().decode(), re.M))
    for name in ("client.json", "cluster.json"):
        yield from (f"field {path} {kind} {name}" for path, kind in fields(json.loads((cluster.folder / name).read_text())))
    yield from (f"field {name} text dev env" for name in re.findall(r"^export (\w+)=", cluster.run("dev", "env"), re.M))


# ---- the check ----

def refused(build, command, items, behind=()):
    """Lines of those (line, words) that the command does not take: all at once; halves if that fails. An
    unknown word behind them is what it has to complain about, so nothing is ever done or started."""
    result = run(build, *command, *(word for _, words in items for word in words), UNKNOWN, *behind)
    if result.returncode != 0 and UNKNOWN in result.stderr:
        return []
    if len(items) <= 1:
        return [line for line, _ in items]
    half = len(items) // 2
    return refused(build, command, items[:half], behind) + refused(build, command, items[half:], behind)


def grouped(lines, kind):
    """Lines of a kind by their words before the first flag: [(line, the other words)]."""
    groups = {}
    for line in lines:
        words = line.split(" ")
        if words[0] == kind:
            end = next((at for at, word in enumerate(words) if word.startswith("-")), len(words))
            groups.setdefault(tuple(words[1:end]), []).append((line, words[end:]))
    return groups


def missing(build, wanted, found):
    """Lines of the list that this build does not keep."""
    gone = [line for line in wanted if not re.match("(command|flag|setting) ", line) and line not in found]
    for command in grouped(wanted, "command"):
        if run(build, "tidectl", *command, "-h").returncode != 0:
            gone.append(" ".join(("command", *command)))
    for command, items in grouped(wanted, "flag").items():
        names = [item for item in items if item[1][0].startswith("--")]
        letters = [item for item in items if item not in names]  # the same flags again: a call of their own
        for part in (names, letters):
            gone += refused(build, ("tidectl", *command), part, behind=["-h"])
    for program, items in grouped(wanted, "setting").items():
        firsts = {words[0]: (line, words) for line, words in items}  # a name once in a command line
        others = [item for item in items if item not in firsts.values()]
        gone += refused(build, program, list(firsts.values())) + refused(build, program, others)
    return gone


def poorer(build, folder):
    """Fills the folder with the same build, but without a field, a flag and a setting."""
    scripts = {
        "tidectl": f"""case " $*" in " group update"*" --max-renew "*) echo "a flag is unknown" >&2; exit 2;; esac
set -o pipefail; '{build}/tidectl' "$@" | sed 's/"permission":/"access":/'""",
        "tidemq-storage": f"""case "$*" in *"--read-bytes "*) echo "a setting is unknown" >&2; exit 1;; esac
exec '{build}/tidemq-storage' "$@\"""",
    }
    for name, text in scripts.items():
        (folder / name).write_text(f"#!/bin/bash\n{text}\n")
        (folder / name).chmod(0o755)
    return folder
