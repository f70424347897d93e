"""Runs the programs against each server and judges their observations. The script `run` builds them and passes the arguments.

A run is a program with one client: `Messages` has the newest client, and `Messages-4.9.8` an older one.
"""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from check import check, results, summarize
from classic.agent import BUILT, JAVA_PROPERTIES
from harness.cluster import Cluster
from differences import HERE, PAGE, Allowed, Observations, compare, fresh_page, parse, read_allowed, unparse
from servers import ApacheWithProxy, Server, prepare_apache, start_tidemq

PROGRAM_SECONDS = 600  # This only ends a program that hangs.
JVMS_MAX = 6
RUNNING_APACHE = "TIDE_DIFFERENTIAL_APACHE"


def recording(run: str) -> Path:
    return HERE / f"recorded/{run}.txt"


def listing(lines: list[str]) -> str:
    return f"{len(lines)} differences" + "".join(f"\n    {line}" for line in lines)


class Test(contextlib.ExitStack):
    def __init__(self, port_bases: list[int]) -> None:
        super().__init__()
        self.folder, self.port_bases = Path(tempfile.mkdtemp(prefix="tidemq-differential-")), port_bases

    def apache(self) -> Server:
        if RUNNING_APACHE in os.environ:
            return ApacheWithProxy(os.environ[RUNNING_APACHE]).server()
        apache = prepare_apache(self.folder / "apache", self.port_bases[0])
        self.callback(apache.kill)
        apache.start_with_proxy()
        return apache.server()

    def tidemq(self, node_count: int) -> Server:
        cluster = Cluster(self.folder / f"cluster-{node_count}", self.port_bases[node_count])
        self.callback(cluster.stop)
        return start_tidemq(cluster, node_count)

    def observe(self, run: str, server: Server) -> Observations | None:
        """Returns None if the program has failed. Its output and its client's logs stay in a folder of their own."""
        home = self.folder / f"{run}-{server.name}"
        (home / "conf").mkdir(parents=True)
        (home / "conf/logback_tools.xml").write_text('<configuration><root level="OFF"/></configuration>')  # mqadmin 4 needs it.
        *runtime, program = (BUILT / f"differential-{run}.command").read_text().splitlines()
        suffix = f"-r{uuid.uuid4().hex[:7]}"
        properties = (*JAVA_PROPERTIES, f"rocketmq.namesrv.addr={server.name_server}", f"probe.grpc={server.grpc}",
                      f"probe.suffix={suffix}", f"user.home={home}", f"rocketmq.home.dir={home}", "user.language=en",
                      "file.encoding=UTF-8", "rocketmq.client.rebalance.waitInterval=1000")
        words = [program, server.name_server, suffix] if program.endswith(".py") else [*(f"-D{text}" for text in properties), program]
        with open(home / "stdout", "w") as output, open(home / "stderr", "w") as log:
            process = subprocess.Popen([*runtime, *words], stdin=subprocess.DEVNULL, stdout=output, stderr=log, cwd=home,
                                       env={**os.environ, "HOME": str(home)})
        self.callback(process.kill)
        status = process.wait(PROGRAM_SECONDS)
        observations = parse((home / "stdout").read_text())
        errors = (home / "stderr").read_text()[-3000:]
        is_whole = check(status == 0 and observations, f"{run} runs to its end against {server.name}", errors)
        return observations if is_whole else None

    def observe_all(self, runs: list[str], servers: list[Server]) -> dict[tuple[str, str], Observations]:
        pairs = [(run, server) for run in runs for server in servers]
        pool = ThreadPoolExecutor(JVMS_MAX)
        try:
            outcomes = list(pool.map(lambda pair: self.observe(*pair), pairs))
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
        return {(run, server.name): seen for (run, server), seen in zip(pairs, outcomes, strict=True) if seen}


def check_comparison(run: str, apache: Observations, tidemq: Observations, allowed: list[Allowed]) -> None:
    """Spoils each observation of a recording in which both servers agree. The list must not hide any of them."""
    equal = [key for key in apache if apache[key] == tidemq.get(key)]
    found = len(compare(run, apache, tidemq, allowed)[0])
    spoiled = {**apache, **dict.fromkeys(equal, "spoiled")}
    shortened = {key: value for key, value in apache.items() if key not in equal[:1]}
    counts = [len(compare(run, wrong, tidemq, allowed)[0]) - found for wrong in (spoiled, shortened, {**apache, "invented": "1"})]
    check(equal and counts == [len(equal), 1, 1], f"a spoiled recording of {run} fails", f"found {counts} of {[len(equal), 1, 1]}")


def judge(runs: list[str], servers: list[Server], seen: dict[tuple[str, str], Observations], has_both_sizes: bool) -> None:
    allowed = read_allowed()
    used: dict[str, set[Allowed]] = {run: set() for run in runs}
    for run in runs:
        apache = parse(recording(run).read_text())
        if (run, "apache") in seen:
            changed, _ = compare(run, apache, seen[run, "apache"], [])
            check(not changed, f"the recording of {run} is still true", listing(changed))
            apache = seen[run, "apache"]
        names = [server.name for server in servers if server.name != "apache" and (run, server.name) in seen]
        for name in names:
            unlisted, needed = compare(run, apache, seen[run, name], allowed)
            used[run] |= needed
            check(not unlisted, f"{run} observes the same at apache <> {name}, in {len(apache)} observations", listing(unlisted))
        if names:
            check_comparison(run, apache, seen[run, names[0]], allowed)
    if has_both_sizes and len(seen) == len(runs) * len(servers):
        recorded = [path.stem for path in (HERE / "recorded").glob("*.txt")]
        stale = [f"{entry.key} in {run}" for run in runs for entry in allowed if entry.is_about(run) and entry not in used[run]]
        stale += [entry.key for entry in allowed if not any(map(entry.is_about, recorded))]
        check(not stale, "each listed difference still occurs", listing(stale))
    check(PAGE.read_text() == fresh_page(allowed), "docs/compatibility.md shows the list", "run cluster-tests/e2e/differential/run page")


def perform(test: Test, mode: str, sizes: list[int], runs: list[str]) -> None:
    if mode == "page":
        check(PAGE.write_text(fresh_page(read_allowed())), "docs/compatibility.md is written")
    elif mode == "apache":
        test.apache()
        print(f"export {RUNNING_APACHE}={test.folder / 'apache'}", flush=True)
        signal.pause()
    elif mode == "record":
        for (run, _), observations in test.observe_all(runs, [test.apache()]).items():
            recording(run).write_text(unparse(observations))
    else:
        servers = [*([test.apache()] if mode == "live" else []), *map(test.tidemq, sizes)]
        judge(runs, servers, test.observe_all(runs, servers), len(sizes) == 2)


def main(mode: str, sizes: str, port_bases: str, *runs: str) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Test([int(base) for base in port_bases.split()]) as test:
        try:
            perform(test, mode, [int(size) for size in sizes.split(",")], list(runs))
        except Exception:
            check(False, "the script runs to its end", traceback.format_exc())
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)  # A second signal must not interrupt the cleaning.
    if all(results):
        shutil.rmtree(test.folder)
    else:
        print(f"logs are kept in {test.folder}")
    return summarize()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
