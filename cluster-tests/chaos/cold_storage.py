"""A cluster's bucket, its faults, and the proof that the final read of a history comes from it."""

import contextlib
import random
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import faults
import hardware
from bucket import BUCKET, Proxy, Server
from cluster import Cluster
from lab import Failure, until

CATCH_UP_S = 120
FINAL_OUTAGE_S = 6  # shorter than the generator's patience
REFUSALS = ((503, "SlowDown"), (500, "InternalError"), (403, "AccessDenied"), (404, "NoSuchKey"))
DATA_KEY = re.compile(r"\w+/(?P<shard>\w+)/(?P<seq>\w+)-[-\w]+/data-(?P<number>\w+)")  # see storage/cold/core/cold_layout.h
Piece = tuple[int, ...]  # shard, segment and object number; competing uploads of a segment have the same pieces


def piece_of(key: str) -> Piece | None:
    match = DATA_KEY.fullmatch(key)
    return tuple(int(part, 16) for part in match.groups()) if match else None


class Bucket:
    """SeaweedFS behind a proxy, in the router's network namespace. Storage nodes drop their blocks as early as they may."""

    def __init__(self, cluster: Cluster, cleanup: contextlib.ExitStack) -> None:
        self.cluster = cluster
        self.server = cleanup.enter_context(Server(cluster.folder / "bucket"))
        self.proxy = cleanup.enter_context(Proxy(self.server.port, address=hardware.ROUTER))
        self.cold: dict[Piece, int] = {}  # with their sizes
        cluster.ask("bucket", "set", self.proxy.url, "--credentials-file", self.server.credentials_file, "--keep-local", "0s")

    def count(self, figure: str) -> int:
        """Returns a byte count of `bucket status`. Precondition: all storage nodes run."""
        return self.cluster.await_answer(("bucket", "status"), lambda said: all(figure in node for node in said["nodes"]))[figure]

    def states(self) -> set[str]:
        return {node["state"] for node in self.cluster.ask("bucket", "status")["nodes"]}

    def await_uploads(self) -> None:
        until("all sealed segments are uploaded", lambda: self.count("waitingBytes") == 0, CATCH_UP_S * self.cluster.gates)

    def await_drops(self, size: int) -> None:
        try:
            until(f"{size:,} bytes are dropped", lambda: self.count("droppedBytes") >= size, CATCH_UP_S * self.cluster.gates)
        except Failure as failure:
            raise Failure(f"{failure}: {self.cluster.ask('bucket', 'status')['nodes']}") from None

    # ---- faults ----

    @contextmanager
    def stopped(self) -> Iterator[str]:
        rule = f"ip daddr {hardware.ROUTER} tcp dport {self.proxy.server_port} reject with tcp reset"
        with faults.firewall("kill -9 of the bucket", [rule], "input") as title:
            self.server.stop()
            yield title
            self.server.start()

    def silent(self) -> faults.Fault:
        """Requests on open connections still take effect."""
        rule = f"ip saddr {hardware.ROUTER} tcp sport {self.proxy.server_port} drop"
        return faults.firewall("the bucket's responses are dropped", [rule], "output")

    @contextmanager
    def slow(self, seconds: float) -> Iterator[str]:
        self.proxy.latency_s = seconds
        yield f"the bucket takes {seconds:g} s for each request"
        self.proxy.latency_s = 0

    @contextmanager
    def refusing(self, status: int, code: str) -> Iterator[str]:
        self.proxy.refusal = (status, code)
        yield f"the bucket answers {status} {code}"
        self.proxy.refusal = None

    def drawn_fault(self, draw: random.Random) -> faults.Fault:
        return draw.choice((self.stopped(), self.silent(), self.slow(draw.choice((0.3, 3, 15))), self.refusing(*draw.choice(REFUSALS))))

    # ---- the final read ----

    def await_cold(self) -> None:
        """Notes what is sealed now, and waits until the disks have dropped that much."""
        self.await_uploads()
        self.cold = {piece: size for key, size in self.server.objects().items() if (piece := piece_of(key))}
        self.await_drops(self.count("uploadedBytes"))

    def begin_final_read(self) -> None:
        """The bucket first denies that it has any object, and readers must wait. Only the later requests count as reads."""
        def recover() -> None:
            time.sleep(FINAL_OUTAGE_S)
            self.proxy.requests = []
            self.proxy.refusal = None

        self.proxy.refusal = (404, "NoSuchKey")
        threading.Thread(target=recover, daemon=True).start()

    def final_read(self, history: Path) -> tuple[int, int]:
        """Returns the size of the cold objects that were read, and of all cold objects of the history's shards."""
        shards = set(map(int, re.findall(r'"shard":(\d+)', history.read_text())))
        requests = [] if self.proxy.refusal else self.proxy.requests
        read = {piece_of(path.removeprefix(f"/{BUCKET}/")) for method, path, _ in requests if method == "GET"}
        sizes = {piece: size for piece, size in self.cold.items() if piece[0] in shards}
        return sum(size for piece, size in sizes.items() if piece in read), sum(sizes.values())
