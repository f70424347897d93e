"""Runs one file of cases from outputs.d/, and returns the transcript. masks.py lists what a transcript hides.

A line is split into words as a shell does. `<a|b>` repeats the line for each alternative, and `$NAME` is a variable.

    ARGS...                      records `tidectl ARGS...`; leading NAME=VALUE words set the environment,
                                 and a last word @FILE is the standard input
    both ARGS...                 records the command twice: as it is, and with `-o json`
    api CALLER METHOD PATH BODY  records a request; `~` is instances/shop, and the caller `all` means each of CALLERS
    quietly ARGS...              runs a command that must succeed, and does not record it
    until REGEX ARGS...          repeats a command until its output matches, and does not record it
    classic CODE BODY            sends a request of the classic protocol on a new connection, which stays open
    start NAME ARGS...           starts a command in the background
    stop NAME                    ends that command
    up NAME ARGS...              starts a cluster in the directory NAME, and sets the variables $NAME_port0 to $NAME_port9;
                                 nothing listens on the last two. Commands use the cluster `main` by default
    ports NAME                   sets these variables, and starts nothing
    s3                           starts an S3 server, and sets the variables $s3_url and $s3_credentials
    let NAME REGEX               sets a variable to the first group of REGEX in the last output; the transcript shows its name
    mask REGEX                   hides the first group of REGEX in the later cases of this file
    save FILE                    writes the last standard output to a file
    file FILE TEXT [COUNT]       writes TEXT, which can have backslash escapes, COUNT times to a file; the following
                                 lines that begin with `| ` are added
    show FILE                    records a file
    digests DIR                  records a digest of each file in a directory
    usage                        records the help and the usage errors of every command

In the transcript, `|` begins a line of standard output, and `!` a line of standard error. Indented JSON is folded into one
line that begins with `{}`, but only if the line gives back the same bytes.
"""
import contextlib
import hashlib
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path

import bucket
from classic import wire
from harness.ports import Ports
from harness.wait import wait_until

from upgrade import masks

FILES = {path.stem: path for path in sorted(Path(__file__).with_name("outputs.d").glob("*.cases"))}
CALLERS = ("operator", "admin", "limited")  # The last two are users that the cases create.
WAIT_SECONDS = 120


def commands_of(programs: Path) -> list[str]:
    text = subprocess.check_output([programs / "tidectl", "help"], text=True)
    return [name for name in re.findall(r"^  ([a-z]+(?: [a-z-]+)?) {2,}\S", text, re.M) if name not in ("help mqadmin", "version")]


def expand(line: str) -> Iterator[str]:
    match = re.search(r"<([^<>]*\|[^<>]*)>", line)
    if match is None:
        yield line
        return
    for choice in match[1].split("|"):
        yield from expand(line[:match.start()] + choice + line[match.end():])


def folded(text: str) -> str | None:
    with contextlib.suppress(ValueError):
        value = json.loads(text)
        if json.dumps(value, indent=2, ensure_ascii=False) + "\n" == text:
            return json.dumps(value, ensure_ascii=False)
    return None


def quoted(mark: str, text: str) -> str:
    """Escapes control characters, and marks trailing spaces and a missing last newline."""
    *lines, rest = re.sub(r"[\x00-\x08\x0b-\x1f\x7f]", lambda match: f"\\x{ord(match[0]):02x}", text).split("\n")
    lines += [rest + "<no newline>"] if rest else []
    return "".join(f"{mark} {line}{'<end>' if line[-1].isspace() else ''}\n" if line else mark + "\n" for line in lines)


class Session(contextlib.ExitStack):
    def __init__(self, programs: Path, folder: Path) -> None:
        super().__init__()
        self.programs, self.folder = programs, folder
        folder.mkdir()
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "TZ": "UTC",
                            "TIDEMQ_DIR": str(self.folder / "main"), "TIDEMQ_CONFIG": str(self.folder / "config.toml")}
        version = subprocess.check_output([programs / "tidectl", "version"], text=True).split()[1]
        self.variables = {"dir": str(self.folder), "bin": str(programs), "version": version}
        self.background: dict[str, subprocess.Popen[bytes]] = {}
        self.hidden: list[str] = []
        self.transcript: list[str] = []
        self.out = self.err = ""

    def run_cases(self, path: Path) -> str:
        steps: dict[str, Callable[..., None]] = {
            "both": self.both, "api": self.api, "quietly": self.quietly, "until": self.until, "start": self.start,
            "stop": self.stop, "up": self.up, "ports": self.ports, "let": self.let, "save": self.save, "s3": self.s3,
            "mask": self.hidden.append, "classic": self.classic, "show": self.show, "digests": self.digests, "usage": self.usage}
        for entry in re.finditer(r"^([^#|\n].*)\n((?:\|.*\n)*)", path.read_text("utf-8"), re.M):
            for line in expand(entry[1]):
                words = shlex.split(line)
                try:
                    if words[0] == "file":
                        self.file(re.sub(r"^\| ?", "", entry[2], flags=re.M), *words[1:])
                    elif words[0] in steps:
                        steps[words[0]](*words[1:])
                    else:
                        self.record(*words)
                except Exception as error:
                    error.add_note(f"The cases of {path.name} stopped at: {line}")
                    raise
        return "".join(self.transcript)

    # ---- running tidectl ----

    def fill(self, text: str) -> str:
        return re.sub(r"\$(\w+)", lambda match: self.variables.get(match[1], match[0]), text)

    def run(self, *words: str, given: bytes | None = None) -> int:
        arguments, environment = [self.fill(word) for word in words], dict(self.environment)
        while arguments and re.match(r"[A-Z_]+=", arguments[0]):
            name, _, environment[name] = arguments.pop(0).partition("=")
        if arguments and arguments[-1].startswith("@"):
            given = (self.folder / arguments.pop()[1:]).read_bytes()
        # A session of its own has no terminal, so tidectl cannot ask for a confirmation or a passphrase.
        result = subprocess.run([self.programs / "tidectl", *arguments], cwd=self.folder, env=environment, input=given,
                                stdin=subprocess.DEVNULL if given is None else None, capture_output=True,
                                timeout=WAIT_SECONDS, start_new_session=True, check=False)
        self.out, self.err = (stream.decode("utf-8", "backslashreplace") for stream in (result.stdout, result.stderr))
        return result.returncode

    def quietly(self, *words: str) -> None:
        assert self.run(*words) == 0, self.err

    def until(self, pattern: str, *words: str) -> None:
        wait_until(lambda: self.run(*words) >= 0 and re.search(self.fill(pattern), self.out + self.err, re.M | re.S),
                   lambda: self.out + self.err, WAIT_SECONDS)

    def start(self, name: str, *words: str) -> None:
        self.background[name] = subprocess.Popen(
            [self.programs / "tidectl", *map(self.fill, words)], cwd=self.folder, env=self.environment,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.callback(self.background[name].wait)
        self.callback(self.background[name].kill)

    def stop(self, name: str) -> None:
        self.background[name].terminate()
        self.background[name].wait(WAIT_SECONDS)

    def classic(self, code: str, body: str) -> None:
        connection = self.enter_context(wire.Connection(self.fill("127.0.0.1:$main_port0"), None))
        answer = connection.call(int(code), body.encode())
        assert answer["code"] == 0, answer

    def ports(self, name: str) -> None:
        base = self.enter_context(contextlib.closing(Ports())).base
        self.variables |= {f"{name}_port{index}": str(base + index) for index in range(10)}
        self.variables |= {f"{name}_port{node + index}": str(base + node + index) for node in (100, 200, 300) for index in range(8)}
        self.callback(self.run, "dev", "down", "--dir", name)

    def up(self, name: str, *words: str) -> None:
        self.ports(name)
        self.quietly("dev", "up", "--detach", "--dir", name, "--port-base", f"${name}_port0", "--timeout", "90s", *words)

    def s3(self) -> None:
        server = self.enter_context(bucket.Server(self.folder / "s3"))
        self.variables |= {"s3_url": server.url, "s3_credentials": str(server.credentials_file)}

    # ---- variables and files ----

    def let(self, name: str, pattern: str) -> None:
        match = re.search(pattern, self.out + self.err, re.M | re.S)
        assert match, self.out + self.err
        self.variables[name] = match[1]

    def save(self, name: str) -> None:
        (self.folder / name).write_text(self.out, encoding="utf-8")

    def file(self, lines: str, name: str, escaped: str = "", count: str = "1") -> None:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(self.fill(escaped).encode().decode("unicode_escape").encode("latin-1") * int(count) + self.fill(lines).encode())

    # ---- recording ----

    def note(self, case: str, head: str, out: str, err: str = "") -> None:
        line = folded(out)
        out, err = (masks.apply(case, text, self.variables) for text in (line or out, err))
        for pattern in self.hidden:
            out, err = (masks.replace_group(pattern, "<varies>", text) for text in (out, err))
        self.transcript.append(f"$ {case}\n{head}\n" + (f"{{}} {out}\n" if line else quoted("|", out)) + quoted("!", err))

    def record(self, *words: str) -> None:
        code = self.run(*words)
        case = " ".join(word if re.fullmatch(r"[^\s'\"*]+", word) else shlex.quote(word) for word in ("tidectl", *words))
        self.note(case, f"exit {code}", self.out, self.err)

    def both(self, *words: str) -> None:
        self.record(*words)
        self.record(*words, "-o", "json")

    def api(self, caller: str, method: str, target: str, body: str = "") -> None:
        if caller == "all":
            for each in CALLERS:
                self.api(each, method, target, body)
            return
        path, _, query = self.fill(target).replace("~", "instances/shop").partition("?")
        user = "" if caller in ("operator", "administrator") else caller
        head = {"method": method, "path": "/api/v1/" + path, "query": dict(urllib.parse.parse_qsl(query, True)),
                "user": user, "actor": user or "@operator", "peer": "127.0.0.1", "role": None if user else caller}
        # The metadata node starts this command with its own keys, because only it may name the user of a change.
        code = self.run("dev", "console-api", "--meta", "127.0.0.1:$main_port6", "--tls", "main/meta-1/tls",
                        given=f"{json.dumps(head)}\n{self.fill(body)}".encode())
        first, _, answer = self.out.partition("\n")
        status = re.sub(r'^\{"status":(\d+),"type":"([^"]*)"\}$', r"status \1 \2", masks.apply("", first, self.variables))
        self.note(f"{caller} {method} {target} {body}".strip(), status + (f", exit {code}" if code else ""), answer, self.err)

    def show(self, name: str) -> None:
        self.note(f"cat {name}", "exit 0", (self.folder / name).read_text("utf-8", "backslashreplace"))

    def digests(self, name: str) -> None:
        for path in sorted((self.folder / name).iterdir()):
            text = masks.apply("man", path.read_text("utf-8"), self.variables)
            self.transcript.append(f"$ digest {name}/{path.name}\n{hashlib.sha256(text.encode()).hexdigest()[:16]}\n")

    def usage(self) -> None:
        commands = commands_of(self.programs)
        for noun in dict.fromkeys(command.split()[0] for command in commands if " " in command):
            self.record(noun)
        seen: set[str] = set()
        for command in commands:
            self.record(*command.split(), "-h")
            needs_argument = re.match(rf"usage: tidectl {command} [A-Za-z]", self.out)
            # Most commands end their help alike, so the transcript has each ending only once.
            own, heading, ending = self.transcript[-1].partition("| global flags:\n")
            digest = hashlib.sha256(ending.encode()).hexdigest()[:8]
            self.transcript[-1] = own + (f"global flags {digest}\n" if heading else "") + ("" if digest in seen else ending)
            seen.add(digest)
            self.record(*command.split(), *"abcd")
            if needs_argument:
                self.record(*command.split())


def order_nodes(programs: Path, folder: Path) -> Path:
    """Fills the folder with programs whose storage nodes start only after the first compute node has registered.

    `dev up` starts both at once, and nodes get their ids in the order in which they register. Many outputs show that order.
    """
    shutil.copy(programs / "tidectl", folder)  # It starts the programs that stand beside its own file.
    for name in ("meta", "compute", "provisioner"):
        (folder / f"tidemq-{name}").symlink_to(programs / f"tidemq-{name}")
    (folder / "tidemq-storage").write_text(f"""#!/bin/sh
for word in "$@"; do
    case $word in */storage-1/data)
        until grep -qs node.serving "${{word%/storage-1/data}}/compute-1/log"; do sleep 0.02; done ;;
    esac
done
exec {shlex.quote(str(programs / "tidemq-storage"))} "$@"
""")
    (folder / "tidemq-storage").chmod(0o755)
    return folder


def transcript_of(programs: Path, name: str, folder: Path) -> str:
    """The cases are repeated if a billing hour has closed meanwhile, because bills and the audit log then get more rows."""
    with tempfile.TemporaryDirectory(prefix="tidemq-programs-") as copies:
        ordered = order_nodes(programs, Path(copies))
        for attempt in itertools.count(1):
            hour = time.time() // 3600
            with Session(ordered, folder / f"{name}-{attempt}") as session:
                transcript = session.run_cases(FILES[name])
            if time.time() // 3600 == hour:
                return transcript
