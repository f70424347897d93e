"""The official Java and Go clients at work, and the verdict on what they heard."""

import json
import os
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

from lab import run, until

ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / "build/clients"
LANGUAGES = ("java", "go")


def build() -> None:
    run("bash", "-c", f'root={ROOT}; . "$root/cluster-tests/lib/lib.sh"; java_client "$clients/java" && '
        'go_client "$clients/go/load" load', seconds=1800)


def out_of_order(events: list[dict[str, int | str]]) -> int:
    """How many sends have a lower offset in their queue than one that had ended before they began (clause C7)."""
    began = {e["n"]: int(e["at"]) for e in events if e["t"] == "send"}
    ended = {e["n"]: int(e["at"]) for e in events if e["t"] == "sent"}
    queues: dict[int | str, set[tuple[int, int | str]]] = defaultdict(set)
    for e in events:
        if e["t"] == "got" and e["n"] in ended:
            queues[e["place"]].add((int(e["offset"]), e["n"]))
    count = 0
    for queue in queues.values():
        latest = 0
        for _, n in sorted(queue):
            count += ended[n] < latest
            latest = max(latest, began[n])
    return count


class Clients:
    def __init__(self, directory: Path, endpoint: str, access_key: str, secret_key: str) -> None:
        self.directory = directory
        classes = f"{BUILT}/java/classes:{(BUILT / 'java/classpath.txt').read_text()}"
        programs = {"java": ["java", "-Xmx512m", "-cp", classes, f"-Drocketmq.log.root={directory}", "Load"], "go": [f"{BUILT}/go/load"]}
        env = os.environ | {"TIDE_LOAD_ATTEMPTS": "1", "TIDE_LOAD_PAUSE_MS": "50"}
        self.processes = []
        for name in LANGUAGES:
            with (directory / f"{name}.log").open("w") as log:
                arguments = [endpoint, access_key, secret_key, name, name, f"{directory}/{name}.jsonl", f"{directory}/stop"]
                self.processes.append(subprocess.Popen(programs[name] + arguments, stdout=log, stderr=log, env=env))

    def sent_counts(self) -> list[int]:
        histories = [self.directory / f"{name}.jsonl" for name in LANGUAGES]
        return [history.read_text().count('"sent"') if history.exists() else 0 for history in histories]

    def go_on(self) -> None:
        """So that no step passes while nobody is looking."""
        before = self.sent_counts()
        until("both clients send", lambda: all(now >= then + 50 for now, then in zip(self.sent_counts(), before, strict=True)))

    def verdicts(self) -> list[tuple[bool, str]]:
        (self.directory / "stop").touch()
        until("the clients end", lambda: all(process.poll() is not None for process in self.processes), 240)
        verdicts = []
        log = "".join(path.read_text() for path in self.directory.glob("**/rocketmq_client_go*.log"))
        for name in LANGUAGES:
            history = self.directory / f"{name}.jsonl"
            events = [json.loads(line) for line in history.read_text().splitlines()]
            judged = subprocess.run([sys.executable, ROOT / "cluster-tests/lib/judge_load.py", history], capture_output=True, text=True,
                                    check=False)
            # Go's Ack hides a good answer: its history says "unknown" then.
            errors = [e for e in events if e.get("text", "unknown") != "unknown"]
            # Go's Receive cancels its context after a complete response, and can mistake that for a timeout. It logs each real failure.
            if name == "go" and "recv msg err" not in log:
                errors = [e for e in errors if (e["t"], e["text"]) != ("receive-error", "[error] CODE=DEADLINE_EXCEEDED")]
            verdicts += [(judged.returncode == 0, f"{name}: nothing is lost: {judged.stdout.strip()}"),
                         (not errors, f"{name}: {len(errors)} errors {errors[:3] or ''}"),
                         (out_of_order(events) == 0, f"{name}: each queue has the order of the sends")]
        # Java tries a send once here. Go takes the number of attempts from the server, and logs each that fails.
        retries = log.count("failed to send message")
        verdicts.append((log != "" and retries == 0, f"go: {retries} sends were tried again"))
        return verdicts
