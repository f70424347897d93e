"""The checks of tools/tidectl/tests/habits, which starts the cluster. The working directory is a scratch directory."""
import fcntl
import json
import os
import pty
import re
import select
import signal
import struct
import subprocess
import sys
import termios
import time
import unicodedata
from pathlib import Path
from typing import Any

from check import check, summarize

PATIENCE_S = 60
COLOR = re.compile(r"\x1b\[\d+m")
CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202e]")


def run(*words: str, **env: str) -> tuple[int, str]:
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=os.environ | env, check=False,
                          timeout=2 * PATIENCE_S)
    return done.returncode, done.stdout.decode(errors="replace")


def ctl(line: str, *more: str, **env: str) -> tuple[int, str]:
    return run("tidectl", *line.split(), *more, **env)


def wants(name: str, code: int, pattern: str, line: str, *more: str, **env: str) -> None:
    status, text = ctl(line, *more, **env)
    check(status == code and re.search(pattern, text, re.MULTILINE), name, f"exit {status}: {text!r}")


def rows(line: str) -> Any:
    return json.loads(subprocess.run(["tidectl", *line.split(), "-o", "json"], capture_output=True, check=True).stdout)


class Running:
    """A program whose output goes to a pseudo-terminal of `size` (rows, columns), or to a pipe if that is None."""

    def __init__(self, words: list[str], size: tuple[int, int] | None = (40, 160), **env: str) -> None:
        self.descriptor, other = pty.openpty() if size else os.pipe()
        if size:
            fcntl.ioctl(other, termios.TIOCSWINSZ, struct.pack("HHHH", *size, 0, 0))
        self.process = subprocess.Popen(["setsid", "--ctty", *words] if size else words, stdin=other if size else None,
                                        stdout=other, stderr=other, env=os.environ | {"TERM": "xterm"} | env)
        os.close(other)
        self.output = b""
        self.seen = 0

    @property
    def text(self) -> str:
        return self.output.decode(errors="replace").replace("\r\n", "\n")

    def read(self, deadline: float) -> bool:
        """Returns False at the end of the output or of the time."""
        if time.monotonic() > deadline or not select.select([self.descriptor], [], [], max(deadline - time.monotonic(), 0))[0]:
            return False
        try:
            more = os.read(self.descriptor, 65536)
        except OSError:  # A terminal reports its end so.
            return False
        self.output += more
        if b"\x1b[0c" in more:  # Newer versions of fish wait until the terminal has named its kind.
            self.type("\x1b[?62c")
        return bool(more)

    def until(self, pattern: str) -> str:
        """Returns the next match of `pattern` in the output, or "" if none comes."""
        deadline = time.monotonic() + PATIENCE_S
        while not (match := re.compile(pattern).search(self.text, self.seen)):
            if not self.read(deadline):
                return ""
        self.seen = match.end()
        return match.group()

    def type(self, keys: str) -> None:
        os.write(self.descriptor, keys.encode())

    def finish(self) -> int:
        deadline = time.monotonic() + PATIENCE_S
        while self.read(deadline):
            pass
        if time.monotonic() > deadline:
            self.process.kill()
        code = self.process.wait()
        os.close(self.descriptor)
        return code


def on_terminal(line: str, *more: str, **env: str) -> str:
    program = Running(["tidectl", *line.split(), *more], (40, 160), **env)
    program.finish()
    return program.text


def suggestions() -> None:
    wants("a noun with swapped letters", 2, "no such command.*did you mean `tidectl topic`", "tpoic list")
    wants("a verb", 2, "unknown verb.*did you mean `tidectl group create`", "group craete g")
    wants("a verb of another tool", 2, "did you mean `tidectl topic show`", "topic describe demo")
    wants("a flag", 2, "unknown flag --queus=3.*did you mean --queues", "topic create t --queus=3")
    wants("a global flag", 2, "did you mean --context", "--contxt dev topic list")
    wants("nothing is near", 2, "`tidectl help` lists", "xylophone")
    wants("help for a command without a verb", 0, "^usage: tidectl login HOST", "help login")


def install() -> Path:
    """Writes the files as `cmake --install` does. cluster-tests/deploy/packages checks where the package puts them."""
    share = Path("share").resolve()
    (share / "man1").mkdir(parents=True)
    for shell, name in (("bash", "tidectl.bash"), ("zsh", "_tidectl"), ("fish", "tidectl.fish")):
        (share / name).write_text(ctl(f"completion {shell}")[1])
    wants("the man pages are written", 0, r"\A\Z", "dev man", str(share / "man1"))
    return share


def man_pages(share: Path) -> None:
    pages = sorted(map(str, (share / "man1").iterdir()))
    status, text = run("mandoc", "-T", "lint", "-W", "warning", *pages)
    check(status == 0 and not text, "mandoc has no warning", text)
    shown = {Path(page).stem: " ".join(re.sub(".\b", "", run("mandoc", "-T", "ascii", "-O", "width=500", page)[1]).split())
             for page in pages}
    commands = re.findall(r"^  ([a-z]+) ([a-z-]+) {2,}\S", ctl("help")[1], re.MULTILINE)
    absent = []
    for noun, verb in (command for command in commands if command[0] != "help"):
        text = ctl(f"{noun} {verb} -h")[1]
        wanted = re.findall(r"^example: (.*)", text, re.MULTILINE) + re.findall(r"^  (?:-\w )?(--[a-z-]+)", text, re.MULTILINE)
        absent += [f"{noun} {verb}: {part}" for part in wanted if part not in shown[f"tidectl-{noun}"] + shown["tidectl"]]
    check(len(commands) > 80 and not absent, "the pages have each example and flag of the help", absent)
    wants("a folder that is not there", 1, "cannot create the page", "dev man nowhere")


def completion(share: Path) -> None:
    ctl("topic create", "pipe|line")
    ctl("instance create shop --replicas 1 --shards 12")
    ctl("topic create carts --instance shop")
    Path("prices-2027.csv").touch()
    cases = [("top", "topic"), ("topic cr", "topic create"), ("-o json group li", "-o json group list"),
             ("topic create t --que", "topic create t --queues"), ("topic create t --type fi", "topic create t --type fifo"),
             ("topic list --output=j", "topic list --output=json"), ("status --wat", "status --watch"),
             ("topic show de", "topic show demo"), ("topic show pi", "topic show pipe|line"),
             ("message query --instance shop ca", "message query --instance shop carts"), ("topic show ca", "topic show ca"),
             ("message receive demo --group de", "message receive demo --group demo-group"),
             ("topic list --instance sh", "topic list --instance shop"), ("context use d", "context use dev"),
             ("compute drain c", "compute drain compute-1"), ("dev add st", "dev add storage"),
             ("group create g --retry fi", "group create g --retry fixed:10s"),
             ("bill prices --set pri", "bill prices --set prices-2027.csv"), ("topic show pri", "topic show pri")]
    shells = [(["bash", "--norc"], f"source {share}/tidectl.bash"),
              (["zsh", "-f"], f"bindkey -e; fpath=({share} $fpath); autoload compinit; compinit -uD"),
              (["fish", "--no-config"], f"source {share}/tidectl.fish")]
    for words, setup in shells:
        shell = Running(words, HOME=os.getcwd(), XDG_CONFIG_HOME=os.getcwd(), XDG_DATA_HOME=os.getcwd())
        shell.type(f"{setup}; printf 'is%s\\n' ready\n")
        shell.until("isready")
        wrong = []
        for typed, expected in cases:  # Ctrl-A and Ctrl-E turn the completed line into arguments of printf.
            shell.type(f"tidectl {typed}\t\x01printf '<%s>' \x05 end\n")
            got = shell.until(r"<tidectl>.*<end>")
            if got != "".join(f"<{word}>" for word in ["tidectl", *expected.split(), "end"]):
                wrong.append((typed, got))
        shell.type("exit\n")
        shell.finish()
        check(not wrong, f"{words[0]} completes commands, flags, values, names and files", wrong)
    check(ctl("__complete topic show --dir nowhere", "") == (0, ""), "no cluster gives no names and no error")
    check("--watch" not in ctl("__complete topic delete -")[1], "a change is not offered --watch")


def colors() -> None:
    plain, colored = ctl("compute list")[1], on_terminal("compute list")
    check("\x1b[1mNODE\x1b[0m" in colored and "\x1b[32mserving\x1b[0m" in colored, "headings and states have colour", repr(colored))
    check("\x1b" not in plain and COLOR.sub("", colored) == plain, "a pipe has none, and the same columns", repr(plain))
    check(on_terminal("topic show none").startswith("\x1b[31mtidectl:\x1b[0m "), "an error has colour")
    for name, line, env in (("NO_COLOR", "", {"NO_COLOR": "1"}), ("--no-color", "--no-color", {}), ("TERM=dumb", "", {"TERM": "dumb"})):
        text = "".join(on_terminal(f"{command} {line}", **env) for command in ("compute list", "topic show none", "tpoic"))
        check("serving" in text and "\x1b" not in text, f"{name} turns it off", repr(text))
    check(json.loads(on_terminal("compute list -o json")), "JSON on a terminal has none")


def width(text: str) -> int:
    return sum(2 if unicodedata.east_asian_width(character) == "W" else 1 for character in text)


def users_text() -> None:
    hostile = "a\x1b[2J\x07\r\u009b31m\u202eb"
    ctl("topic create texts --queues 1")
    # The broker refuses the control characters of ASCII and Latin-1 outside the body, but not those that reorder a line.
    status, sent = ctl("message send texts --tag", "t\u202e", "--key", "k\u202e", "--property", "p=\u202e", hostile)
    check(status == 0, "a message with control characters is sent", sent)
    ctl("message send texts wide --tag 订单已支付 --key 钥匙")
    for line in ("message query texts --time -1h", f"message show {sent.split()[0]}", "message tail texts --from earliest --wait 0s",
                 "message receive texts --group readers --count 2"):
        status, text = ctl(line)
        check(status == 0 and "[2J" in text and not CONTROL.search(text), f"{' '.join(line.split()[:2])} shows them as text", repr(text))
    for line in ("topic show", "topic list --instance", "topic", "context use"):
        text = ctl(line, hostile)[1]
        check(r"\x1b[2J" in text and not CONTROL.search(text), f"so does the error of {line}", repr(text))
    Path("wide.toml").write_text('[contexts.生产]\nmeta = "a:1"\n[contexts.plain]\nmeta = "b:1"\n')
    lines = ctl("context list", TIDEMQ_CONFIG="wide.toml", LC_ALL="C")[1].splitlines()[:3]
    check(len({width(re.split("META|[ab]:1", line)[0]) for line in lines}) == 1, "wide characters keep the columns", lines)


def contexts() -> None:
    config = Path(os.environ["TIDEMQ_CONFIG"])
    before = "# mine\n" + config.read_text() + '[ contexts."also-dev" ] # a copy\n' + config.read_text().split("[contexts.dev]\n")[1]
    config.write_text(before)
    check([(row["context"], row["current"]) for row in rows("context list")] == [("also-dev", False), ("dev", True)], "contexts are listed")
    wants("an unknown context", 4, "did you mean also-dev", "context use also-dve")
    wants("a dry run", 0, "would be: context also-dev selected", "context use also-dev --dry-run")
    check(config.read_text() == before, "both change nothing")
    wants("a context is selected, with a note on what overrides it", 0, "selected\nnote: .*TIDEMQ_DIR", "context use also-dev")
    check(config.read_text() == before.replace('current = "dev"', 'current = "also-dev"'), "only that line changes")
    wants("commands use it", 0, "^demo ", "topic list", TIDEMQ_DIR="")
    wants("again", 0, "unchanged\n\\Z", "context use also-dev", TIDEMQ_DIR="")
    wants("no file is an empty list", 0, r"\A\[\]$", "context list -o json", TIDEMQ_CONFIG="none.toml")


def retentions() -> None:
    wants("emptying a topic is a purge", 2, "did you mean `tidectl topic purge`", "topic empty demo")
    for command in ("topic update demo", "instance update default"):
        wants(f"{command} warns of a shorter retention", 0, r"would shrink from \w+ to 30m", f"{command} --retention 30m --dry-run")


def lists() -> None:
    ctl("instance create alpha --replicas 1 --shards 1")
    check([row["shard"] for row in rows("shard list shop-*")] == [f"shop-s{i}" for i in range(12)], "shards are in the order of numbers")
    check(rows("shard list")[0]["shard"] == "alpha-s0", "and of names")
    for noun in ("compute", "storage", "meta"):
        wants(f"{noun} list takes a pattern", 0, f"^{noun}-1 ", f"{noun} list *-?")
        check(f"{noun}-1 " not in ctl(f"{noun} list other*")[1], "and leaves out what does not match")
    check(rows("operator list *") and not rows("operator list nobody"), "so does operator list")
    ctl("cluster adopt-ca --ca-key", os.environ["TIDEMQ_DIR"] + "/ca.key")
    made = [rows("token create --role compute")["id"] for _ in range(4)]
    listed = [row for row in rows("token list") if row["id"] in made]
    check(len(listed) == 4 and listed == sorted(listed, key=lambda row: row["created"]), "tokens are in the order of their creation")


def footprint(pid: int) -> tuple[str, int]:
    return re.findall(r"VmData:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0], len(os.listdir(f"/proc/{pid}/fd"))


def watch() -> None:
    wants("a change cannot be watched", 2, "only commands that show a state", "topic delete demo --yes --watch")
    wants("nor the changing form of a command", 2, "only `tidectl cluster upgrade status`", "cluster upgrade finalize -w")
    wants("--interval needs --watch", 2, "add --watch", "status --interval 1s")
    wants("and has a range", 2, "100ms to 24h", "status -w --interval 0s")
    wants("a wrong name ends the watch", 4, "no topic|no such topic", "topic show none -w")
    status, text = ctl("context list -w")
    check(status == 2, "a command that is no view refuses -w", text)
    check(ctl("status -w --timeout 300ms")[0] in (0, 3), "--timeout ends a watch")

    screen = Running(["tidectl", "topic", "list", "--watch", "--interval", "100ms"], (40, 160))
    screen.until(r"demo[\s\S]*?\x1b\[J")
    ctl("topic create arrival")
    check(screen.until(r"\x1b\[H[^J]*arrival"), "a terminal shows a change", repr(screen.text[-500:]))
    fcntl.ioctl(screen.descriptor, termios.TIOCSWINSZ, struct.pack("HHHH", 7, 30, 0, 0))
    screen.until(r"more lines\)\x1b\[K\n\x1b\[J")
    frame = re.sub(r"\x1b\[\d*[A-Za-z]", "", screen.until(r"\x1b\[H[\s\S]*?\x1b\[J")).splitlines()
    check(0 < len(frame) < 7 and max(map(len, frame)) < 30, "a frame fits a window that has shrunk", frame)
    screen.type("\x03")
    check(screen.finish() == 0 and "\x1b[2J" not in screen.text, "Ctrl-C ends it with 0, and the screen was never cleared")

    tables = Running(["tidectl", "compute", "list", "-w", "--interval", "100ms"], None)
    check(tables.until(r"(Z  tidectl compute list\nNODE.*\ncompute-1 .*\n\n.*){2}") and "\x1b" not in tables.text, "a pipe gets tables")
    sizes = []
    for _ in range(12):
        tables.until("compute-1 ")
        sizes.append(footprint(tables.process.pid))
    check(sizes[0][0] == sizes[-1][0] and max(size[1] for size in sizes) <= min(size[1] for size in sizes) + 2,
          "memory and descriptors do not grow", sizes)
    tables.process.terminate()
    check(tables.finish() == 0, "SIGTERM ends it with 0")
    status, text = run("bash", "-c", "set -o pipefail; tidectl status -w --interval 100ms | head -n 1")
    check(status == 0 and text.count("\n") == 1, "so does a reader that leaves", text)

    documents = Running(["tidectl", "instance", "list", "-w", "--interval", "100ms", "-o", "json"], None)
    documents.until(r"(.*\n){3}")
    documents.process.send_signal(signal.SIGINT)
    check(documents.finish() == 0 and [len(json.loads(line)) for line in documents.text.splitlines()][:3] == [3, 3, 3],
          "JSON is one line for each refresh", documents.text)


def outage() -> None:
    screen = Running(["tidectl", "status", "-w", "--interval", "100ms"])
    screen.until("leader meta-1")
    ctl("dev kill meta-1 --signal STOP")
    check(ctl("__complete topic show", "") == (0, ""), "completion gives up on a cluster that does not answer")
    check(screen.until(r"tidectl:.*"), "a watch shows that the cluster is away", repr(screen.text[-500:]))
    check("\x1b[31mcritical\x1b[0m" in on_terminal("cluster health --timeout 2s"), "a critical finding has colour")
    ctl("dev kill meta-1 --signal CONT")
    check(screen.until("leader meta-1"), "and goes on when it is back", repr(screen.text[-500:]))
    screen.type("\x03")
    screen.finish()


def shows_progress(name: str, text: str, line: str, result: str) -> None:
    check(re.search(rf"\r{line}\x1b\[K[\s\S]*\r\x1b\[K[^\r]*{result}", text), f"{name} shows its progress and erases it", repr(text))


def progress(is_full: bool) -> None:
    Path("body").write_bytes(os.urandom(100_000))
    for _ in range(10):
        ctl("message send demo --file body")
    blocks = r"copying: \d+ of \d+ blocks \(\d+%\), [\d.]+/s, \w+ left"
    shows_progress("a backup", on_terminal("cluster backup saved --rate 400KiB"), blocks, "backup of")
    status, text = ctl("cluster backup piped")
    check(status == 0 and not CONTROL.search(text), "a pipe gets no updating line", repr(text))
    if not is_full:
        return
    moves()
    for instance in rows("instance list"):
        ctl(f"instance delete {instance['instance']} --yes")
    shows_progress("a restore", on_terminal("cluster restore saved --rate 400KiB"), blocks, "restored")


def moves() -> None:
    Path("body").write_bytes(os.urandom(1_000_000))
    ctl("message send demo --file body --count 12")
    wants("a second compute node", 0, "added", "dev add compute")
    ctl("dev kill compute-1 --signal STOP")  # The drain waits for the node until the line has appeared.
    drain = Running(["tidectl", "compute", "drain", "compute-1", "--timeout", "60s"])
    drain.until(r"\rnode compute-1: ")
    ctl("dev kill compute-1 --signal CONT")
    drain.finish()
    shows_progress("a compute drain", drain.text, r"node compute-1: \d+ of \d+ shards [^\r]*", "drained")
    # The new owner has sealed the segments, so they can move.
    wants("a second storage node", 0, "added", "dev add storage")
    shows_progress("a rebalance", on_terminal("storage rebalance"), r"rebalance: [\d.]+ \w+ of [\d.]+ MiB[^\r]*", "no more segments")
    shows_progress("a storage drain", on_terminal("storage drain storage-1"), r"node storage-1: \d+ of \d+ segments [^\r]* left", "drained")


def main() -> int:
    is_full = sys.argv[1:] == ["full"]
    suggestions()
    share = install()
    man_pages(share)
    completion(share)
    colors()
    users_text()
    contexts()
    retentions()
    lists()
    watch()
    progress(is_full)
    if is_full:
        outage()
    return summarize()


if __name__ == "__main__":
    sys.exit(main())
