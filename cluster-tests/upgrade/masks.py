"""Replaces the parts of an output that differ between two runs of the same programs. Everything else is compared.

The first item of each entry is a pattern for the cases to which the entry applies.
"""
import re

NUMBER = r"-?\d+(?:\.\d+)?(?:e-?\d+)?"
DURATIONS = "LAG AGE|IN FLIGHT AGE|READY AGE|SILENT|IDLE|EXPIRES IN"  # These columns show a duration of 0 as `-`.
SAMPLED = "storage|topics-and-groups|clients"

# The numbers in these columns of a table become `#`, with their units. The other columns keep their alignment.
COLUMNS = [
    ("", "PID|POSITION|MEMBER|CLIENT|SENT/S|RECEIVED/S|" + DURATIONS),
    ("storage list", "USED|FREE"),
    ("group show|mirror", "ADDRESS"),
    ("mirror status", "LAG"),
    ("bill lines", "TO"),
    ("cluster (backup|restore)", "BYTES"),
]

# The numbers in these JSON members become `#`. A null stays, and so does the type.
MEMBERS = [
    ("", "seconds|perSecond|p50Ms|p99Ms|sendRate|receiveRate"),
    ("", "elapsedMs|tookMs|lagMs|inflightMs|readyMs|silentMs|idleMs|expiresMs|liveMs|clocksAheadMs"),
    ("", "pid|supervisor|index|commit|commitIndex|appliedIndex|position|usedBytes|blockBytes|freeBytes|peakTps"),
    ("bill", "topicsAndGroups|clients|storedBytes"),
    (r"GET instances/\w+$", "storedBytes|storageLimitBytes|deletedBytes"),
    ("cluster (backup|restore)", "blocks|bytes|copiedBytes"),
]

# The first group of each pattern is replaced.
TEXTS = [
    # Years from 2090 on and before 2020 come from the cases.
    ("", r"\b(20[2-8]\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z)", "<time>"),
    ("", r"\b(?!2026-12-18|2027-01-31T09:00)(20[2-8]\d-\d\d-\d\dT\d\d:\d\d:\d\dZ)", "<second>"),
    ("bill", r"""(?<=[ "])(?!2026-12-18)(20[2-8]\d-\d\d-\d\d)(?: \(UTC|")""", "<day>"),
    ("man", r" 1 (\d{4}-\d\d-\d\d) \"TideMQ", "<day>"),
    ("", r"\b(tidectl@\d+@0@[0-9a-f]+)", "<client>"),
    ("", r"\b(01[0-9A-F]{32})\b", "<id>"),
    ("", r"\b(?!0f0{30})([0-9a-f]{32})\b", "<hex32>"),
    ("mirror|meta|token|storage join", r"\b(?!1f0c9a2e7b3d4c55)([0-9a-f]{16})\b", "<hex16>"),
    ("", r"""(?:secret key +|(?:secretKey"|SECRET_KEY"?)[:=] ?["'])([A-Za-z0-9]{32})\b""", "<secret>"),
    ("", r"\b(tide1\.[\w-]{92})", "<token>"),
    ("", r"\btmq_\w+?_([A-Za-z0-9]{20,})", "<secret>"),
    ("", r'(?:recallHandle": ?"|recall handle: )([\w-]+)', "<handle>"),
    ("", r'"transactionId": ?"[0-9A-F]{36}([0-9A-F]{24})"', "<random>"),
    ("", r'(?:"bornHost": ?"|^bornHost +|"address": ?"|"addresses": ?\[")127\.0\.0\.1:(\d+)', "<port>"),
    ("", r'(?:"place": ?"|^place +)\d+\.(\d+\.\d+)', "#.#"),
    ("message show", r"^position +(\d+)", "#"),
    ("tail", r'(?:"cursor": ?"|^cursor: )([\w-]+)', "<cursor>"),
    ("endpoints", r"BEGIN CERTIFICATE-----([^-]+)", "<base64>"),
    ("", r"delivery time is (\d+) s ahead", "#"),
    ("bill", r"peak (\d+) TPS", "#"),
    ("bill", r'"epoch": ?\d+, ?"from": ?0, ?"to": ?(\d+)', "#"),
    # These items are sampled once a minute. Their amounts stay 0.
    ("bill", rf'"item": ?"(?:{SAMPLED})",[^{{}}]*?"quantity": ?(\d+)', "#"),
    ("bill", rf'"(?:{SAMPLED})","[\w-]+","USD",(\d+)', "#"),
    ("bill", rf"^(?:{SAMPLED}) +(\d+ +)", "#  "),
    ("group show", r"active for another (\d+) s", "#"),
    ("compute drain", r" moved in (\d+) ms", "#"),
    ("version", r"^commit +(.*(?:\n.+)*)", "<commit and libraries>"),
    ("message send", rf" in ({NUMBER} s \({NUMBER}/s, p50 {NUMBER} ms, p99 {NUMBER} ms\))", "# s (#/s, p50 # ms, p99 # ms)"),
    ("mirror run", rf" in ({NUMBER}) s", "#"),
    ("mirror switch", r"The lag is ([^:]+):", "#"),
    ("tidectl dev", r"( +\d+) ms$", " #"),
    ("", r"\bprocess (\d+)", "#"),
    ("status|meta snapshot", r"\bindex (\d+)", "#"),
    ("cluster time", r"within (-?\d+) ms", "#"),
    ("cluster backup", r"\b([1-9]\d*) bytes copied", "#"),
]


def names_for(case: str, entries: list[tuple[str, str]]) -> str:
    return "|".join(names for scope, names in entries if re.search(scope, case))


def mask_columns(text: str, names: str) -> str:
    lines = []
    columns: list[tuple[str, int, int | None]] = []  # The masked columns of the current table: name, start and end.
    for line in text.split("\n"):
        if re.fullmatch(r"[A-Z][A-Z/ -]*  [A-Z/ -]+", line):
            cells = list(re.finditer(r"\S+(?: \S+)*", line))
            ends = [cell.start() for cell in cells[1:]]
            columns = [(cell[0], cell.start(), end) for cell, end in zip(cells, [*ends, None], strict=True) if re.fullmatch(names, cell[0])]
        elif not all(start == 0 or line[start - 2:start] == "  " for _, start, _ in columns) or "  " not in line:
            columns = []
        for name, start, end in reversed(columns):
            cell = line[start:end].rstrip()
            varies = re.search(r"\d", cell) or (cell == "-" and re.fullmatch(DURATIONS, name))
            line = line[:start] + ("#" if varies else cell) + ("  " + line[end:] if end else "")
        lines.append(line)
    return "\n".join(lines)


def replace_group(pattern: str, replacement: str, text: str) -> str:
    return re.sub(pattern, lambda match: text[match.start():match.start(1)] + replacement + text[match.end(1):match.end()],
                  text, flags=re.M)


def apply(case: str, text: str, variables: dict[str, str]) -> str:
    text = mask_columns(text, names_for(case, COLUMNS))
    text = replace_group(rf'"(?:{names_for(case, MEMBERS)})": ?({NUMBER})', "#", text)
    for name, value in sorted(variables.items(), key=lambda item: -len(item[1])):
        if value in text:
            text = re.sub(rf"(?:(?<=:)|(?<=port )){value}\b" if "_port" in name else re.escape(value), "$" + name, text)
    for scope, pattern, replacement in TEXTS:
        if re.search(scope, case):
            text = replace_group(pattern, replacement, text)
    return text
