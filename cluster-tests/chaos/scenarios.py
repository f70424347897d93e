"""The named scenarios. Each belongs to one of the fault families that README.md lists, and its first line is shown by --list."""

import contextlib
import inspect
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any

import abuse
import faults as f
import hardware
import operations
import spoil
from classic_load import Classic
from cluster import Node, Shape
from lab import until
from loads import CHURN, CLASSIC, ROOT
from trial import Scenario, Trial, Window
from verdicts import ANY_NODE_S, GENERATOR, Says, longest_gap, percentile

Story = Callable[[Trial], None]
SCENARIOS: list[Scenario] = []
KILL_S, PAUSE_S = 3, 6  # the tighter bounds for a single kill or pause
# If Java tries a silent address first, its connect timeout uses up one refresh of routes. The next refresh comes 30 s later.
JAVA_AFTER_SILENCE = {"java": 75.0}
# While a node does not answer, classic Java can lose a refresh too, and classic Go waits 6 s at that node for each topic's route.
CLASSIC_AFTER_SILENCE = dict.fromkeys(CLASSIC, 75.0)
CLASSIC_CONSUMERS_S = 75  # for a refresh of routes (30 s), a pull that times out (30 s), and a message in each queue
NO_CHANGE = (0, 0)
FEW_CHANGES = (3, 16)  # a fault may move a role, but roles must not flap


def scenario(family: int, **settings: Any) -> Callable[[Story], Story]:
    def add(story: Story) -> Story:
        SCENARIOS.append(Scenario(story.__name__.replace("_", "-"), inspect.getdoc(story) or "", story, family, **settings))
        return story

    return add


# ---- processes ----


@scenario(1, needs=(), short=("java",), has_push=True)
def kill(t: Trial) -> None:
    """SIGKILL of one node of each role, of the owner with the leader, of a majority, and of all nodes."""
    c = t.cluster
    storage, owner = t.draw.choice(c.of("storage")), c.owner()
    t.suffer(f.kill(storage), bound_s=KILL_S, seconds=3, health=Says({"storage.lost": [storage]}))
    t.suffer(f.kill(owner), bound_s=KILL_S, seconds=3, health=Says({"compute.lost": [owner]}))
    with t.fault(f.kill(leader := c.leader()), bound_s=KILL_S, seconds=3, health=Says({"meta.voter_lost|meta.no_tolerance": [leader]})):
        done = c.tidectl("topic", "create", "after-the-kill", "--timeout", f"{10 * t.gates:.0f}s")
        t.check(done.returncode == 0, "a metadata command is answered after the leader's death", done.stderr)
    t.suffer(f.kill(c.owner(), c.leader()), serves=False, seconds=0.2)
    t.suffer(f.kill(*c.of("meta")[:2], *c.of("storage")[:2]), serves=False, seconds=3, health=Says(status="critical"))
    t.suffer(f.kill(*c.nodes), serves=False, seconds=1)


@scenario(1, needs=(), short=("java", "node"), shape=Shape(1, 1, 1), clients=("java", "node", *CLASSIC))
def single_nodes(t: Trial) -> None:
    """A cluster with one node of each role, and one copy. Each node is killed alone, and then all together."""
    for nodes in [*([node] for node in t.cluster.nodes), t.cluster.nodes]:
        t.suffer(f.kill(*nodes), serves=False, seconds=t.draw.uniform(0.1, 0.8))


@scenario(1, needs=(), clients=tuple(CLASSIC))
def classic_home(t: Trial) -> None:
    """Each compute node in turn is killed, so one is the home node of the classic clients. Their consumers must move to the other."""
    clients = [load for load in t.loads.values() if isinstance(load, Classic)]
    for number, node in enumerate(t.cluster.of("compute")):
        time.sleep(32 if number else 0)  # every client refreshes its routes, and so uses the restarted node again
        with t.fault(f.kill(node), bound_s=KILL_S) as window:
            for client in clients:
                left_s = CLASSIC_CONSUMERS_S - (time.time() - window.start) / t.gates
                is_resumed = t.happens(lambda c=client, w=window: not c.silent_queues(w.start + 1), left_s)
                t.check(is_resumed, f"{window.title}: every queue of {client.name} delivers ({time.time() - window.start:.0f} s of "
                        f"{CLASSIC_CONSUMERS_S * t.gates:g})", client.silent_queues(window.start + 1))


@scenario(2, operator_period_s=0.7)
def crash_points(t: Trial) -> None:
    """A storage node and a voter are killed at their first write or sync, then at their second, and so on."""
    for node, sweeps in ((t.cluster.of("storage")[0], {"pwrite64": 16}), (t.cluster.leader(), {"pwrite64": 16, "fsync,fdatasync": 8})):
        with t.fault(f.steps(f"{node} is killed at {sum(sweeps.values())} different system calls"), seconds=0):
            for calls, last in sweeps.items():
                for number in range(1, last + 1):
                    node.kill()
                    node.start("strace", "-Dfqq", "-o/dev/null", f"-etrace={calls}", f"-einject={calls}:signal=KILL:when={number}")
                    until(f"{node} makes call {number} of {calls}", lambda n=node: n.process.returncode is not None, 60 * t.gates)
                    if node.process.returncode != -signal.SIGKILL:
                        t.check(False, f"{node} starts again before call {number} of {calls}", node.log.read_text()[-400:])
            node.kill()
            node.start()


@scenario(3, needs=(), short=())
def pause(t: Trial) -> None:
    """SIGSTOP of the owner, of the leader and of a storage node. Then the owner is paused again and again."""
    c = t.cluster
    t.official_s = CLASSIC_AFTER_SILENCE
    # The kernel of a paused node still accepts connections, and Java waits on such a connection without a limit
    # (docs/using/client-languages.md).
    t.suffer(f.pause(owner := c.owner()), serves=tuple(name for name in t.clients if name != "java"), bound_s=PAUSE_S, seconds=5,
             health=Says({"compute.lost": [owner]}))
    t.suffer(f.pause(c.leader(), t.draw.choice(c.of("storage"))), bound_s=PAUSE_S, seconds=5, health=Says())
    t.suffer(f.flap(c.owner()))


@scenario(4)
def pause_and_power_cut(t: Trial) -> None:
    """One zone is paused and misses writes. Then a second zone loses power, the third is paused, and the first resumes."""
    a, b, c = ([node for node in t.cluster.nodes if node.zone == f"zone-{k}" and node.role != "compute"] for k in (1, 2, 3))
    with t.fault(f.steps("zone 1 is paused, zone 2 loses power, zone 3 is paused, zone 1 resumes"), serves=False, seconds=0):
        with contextlib.ExitStack() as third:
            with f.pause(*a):
                time.sleep(5)
                with f.power_cut(*b):
                    third.enter_context(f.pause(*c))
            with f.kill(t.cluster.of("compute")[0]):
                time.sleep(1)
            time.sleep(8)


# ---- the network ----


@scenario(5, operator_period_s=0.7)
def partition_leader(t: Trial) -> None:
    """The leader is isolated, then cannot send, then reaches only one of the other voters."""
    c = t.cluster
    t.suffer(f.cut([leader := c.leader()], c.but(leader)), changes=FEW_CHANGES, health=Says())
    t.suffer(f.cut_one_way([leader := c.leader()], c.but(leader)), changes=FEW_CHANGES)
    t.suffer(f.cut([c.leader()], c.followers()[:1]), changes=FEW_CHANGES)


@scenario(5)
def partition_owner(t: Trial) -> None:
    """The owner is cut from the voters, then from its clients, then from the other compute node."""
    c = t.cluster
    t.suffer(f.cut([c.owner()], c.of("meta")), changes=FEW_CHANGES, health=Says())
    t.official_s = CLASSIC_AFTER_SILENCE  # one of the two nodes refuses its clients
    t.suffer(f.cut(c.of("compute")[:1], c.of("compute")[1:]), changes=FEW_CHANGES)
    # The cluster cannot see this cut, so its routes keep naming the node. Only a client that may use any node gets around it.
    t.suffer(f.cut_clients(c.owner()), serves=(GENERATOR,))


@scenario(5, has_push=True)
def vanished_compute(t: Trial) -> None:
    """Each compute node in turn vanishes without closing its connections. Clients that asked it for routes must ask the other one."""
    t.official_s = JAVA_AFTER_SILENCE | CLASSIC_AFTER_SILENCE
    for node in t.cluster.of("compute"):
        until(f"{node} owns a shard", lambda n=node: any(s["owner"] == n.name for s in t.cluster.ask("shard", "list")), 60 * t.gates)
        time.sleep(32)  # every client refreshes its routes, and so uses the node
        t.suffer(f.vanish(node), health=Says({"compute.lost": [node]}))


@scenario(5, operator_period_s=0.7)
def partition_all(t: Trial) -> None:
    """A ring of majorities, a bridge, and then every link between nodes is cut."""
    c = t.cluster
    t.suffer(f.ring(t.draw.sample(c.nodes, len(c.nodes))), serves=False)
    zones = [[node for node in c.nodes if node.zone == f"zone-{k}"] for k in (1, 2, 3)]
    t.suffer(f.cut(zones[0], zones[2]), changes=FEW_CHANGES)
    t.suffer(f.cut(c.nodes, c.nodes), serves=False, seconds=20, health=Says(status="critical"))


@scenario(5, short=())
def owner_without_storage(t: Trial) -> None:
    """The owner is cut from all storage nodes. Then only its large packets are dropped. It must give up its shards."""
    c = t.cluster
    t.suffer(f.cut([owner := c.owner()], c.of("storage")), changes=FEW_CHANGES, health=Says({"link.cut": [owner]}))
    t.suffer(f.cut_large_packets([c.owner()], c.of("storage")), changes=FEW_CHANGES)


@scenario(5)
def isolated_compute(t: Trial) -> None:
    """A compute node reaches only its clients, alone and then with its whole zone. It must send them elsewhere."""
    c = t.cluster
    t.official_s = CLASSIC_AFTER_SILENCE
    for choose in (lambda: [c.owner()], lambda: [c.owner(), c.leader(), c.of("storage")[0]]):
        nodes = choose()
        with t.fault(f.cut(nodes, c.but(*nodes)), health=Says()):
            t.check(t.happens(lambda n=nodes[0]: not n.is_ready(), 10), f"{nodes[0]} fails /readyz while it is isolated")


@scenario(5, short=())
def leader_without_compute(t: Trial) -> None:
    """The leader is cut from both compute nodes, and later one of them dies. The leader must hand over."""
    c = t.cluster
    leader, owner = c.leader(), c.owner()
    with t.fault(f.cut([leader], c.of("compute")), changes=FEW_CHANGES):
        time.sleep(8)
        t.add(f.kill(owner))  # served shards may survive the cut for a while, but a failover needs a leader
        time.sleep(4)


@scenario(5)
def health_of_links(t: Trial) -> None:
    """Health must name a single cut link, and storage nodes that are cut from the voters while sends work."""
    c = t.cluster
    owner, storage = c.owner(), c.of("storage")[0]
    t.suffer(f.cut([owner], [storage]), health=Says({"link.cut": [owner, storage]}))
    t.suffer(f.cut(c.of("storage"), c.of("meta")), changes=FEW_CHANGES,
             health=Says({"link.cut": [storage]}, never=("storage.no_quorum", "storage.lost")))


@scenario(6)
def slow_network(t: Trial) -> None:
    """Delay, jitter, duplicates, reordering, a narrow link, and the loss of 10 % and of 30 % of all packets."""
    c = t.cluster
    t.suffer(f.switch(c.nodes, t.seed, delay="20ms", jitter="10ms", duplicate=5, reorder=5), changes=NO_CHANGE)
    t.suffer(f.switch(c.nodes, t.seed, jitter="190ms"), changes=NO_CHANGE)
    t.suffer(f.narrow_link(c.of("storage")[0], "256kbit"))
    t.suffer(f.switch(c.nodes, t.seed, loss=10))
    t.suffer(f.switch(c.nodes, t.seed, loss=30), serves=False)


@scenario(7)
def resets(t: Trial) -> None:
    """A storm of TCP resets, and a node whose death leaves half-open connections. No descriptor may leak."""
    c = t.cluster

    def own_descriptors(node: Node) -> int:
        # Clients that fail over keep their further connections to the surviving node, and that is no leak.
        return abuse.descriptors(node) - abuse.client_connections(node)

    before = {node: own_descriptors(node) for node in c.nodes}
    t.expect_resets()
    t.suffer(f.resets(2))
    t.official_s = JAVA_AFTER_SILENCE | CLASSIC_AFTER_SILENCE
    t.suffer(f.hide_closes(owner := c.owner()), f.kill(owner))
    # A node's TCP keepalive ends a half-open connection after 90 s.
    t.check(t.happens(lambda: all(own_descriptors(node) <= count + 8 for node, count in before.items()), 90), "no descriptors leak",
            {node.name: (count, own_descriptors(node)) for node, count in before.items()})


# ---- clocks ----


@scenario(8, needs=(), shape=Shape(has_clocks=True))
def clocks(t: Trial) -> None:
    """Wall clocks are an hour off, jump back and forth, stand still, and run 5 % fast and slow."""
    c = t.cluster
    t.suffer(f.clock("+3600", c.leader()), f.clock("-3600", c.owner()), serves=False, health=Says({"clock.apart": []}))
    t.suffer(f.strobe(c.leader()), f.strobe(c.owner()), serves=False)
    t.suffer(f.clock(time.strftime("%Y-%m-%d %H:%M:%S"), c.leader()), f.clock("+0 x1.05", c.of("compute")[0]),
             f.clock("+0 x0.95", c.of("compute")[1]), serves=False)
    t.suffer(f.clock("+3600", c.of("compute")[1]), f.kill(c.of("compute")[0]), serves=False)


@scenario(8, needs=(), shape=Shape(has_clocks=True))
def health_of_clocks(t: Trial) -> None:
    """The clock of a compute node, and then of the leader, is 40 days ahead. Health must name that clock."""
    for choose in (t.cluster.owner, t.cluster.leader):
        t.suffer(f.clock("+40d", node := choose()), serves=False, seconds=3, health=Says({"clock.apart": [node]}))


# ---- disks ----


@scenario(9)
def disk_full(t: Trial) -> None:
    """The disk of one storage node is full, and then those of all three. See also e2e/faults/test_full_disk_*.py."""
    nodes = t.cluster.of("storage")
    t.tolerated = "storage.full"  # it lingers for a minute, and waiting once is enough
    t.suffer(f.disk_full(nodes[0]))
    t.tolerated = ""
    t.cluster.ask("topic", "create", "ballast")
    with t.fault(f.disk_full(*nodes), serves=False, health=Says({"storage.full|storage.no_quorum": []})):
        with abuse.bench(t.cluster.owner(), "ballast", "--size=262144", "--noise", "--connections=1", "--messages=600") as ballast:
            ballast.wait()  # it uses up the volumes that the nodes have already allocated


@scenario(9)
def leader_disk_full(t: Trial) -> None:
    """The leader's disk is full, and then the owner dies. The leader must hand over so that the shards can move."""
    c = t.cluster
    leader, owner = c.leader(), c.owner()
    # The little space that is left keeps the leader running. Its writes would fail otherwise, and it would stop by itself.
    with t.fault(f.disk_full(leader, spare_bytes=4 << 20), seconds=0, health=Says({"meta.disk_full": [leader]})):
        time.sleep(2)
        t.add(f.kill(owner))
        time.sleep(6)
    t.suffer(f.disk_full(c.leader()), f.kill(c.owner()))


@scenario(10)
def disk_errors(t: Trial) -> None:
    """Every disk operation of a storage node fails with EIO, and then every one of the leader."""
    t.suffer(f.disk_errors(node := t.cluster.of("storage")[1]), health=Says({"storage.failed|storage.lost": [node]}))
    t.suffer(f.disk_errors(t.cluster.leader()), health=Says())


@scenario(11, operator_period_s=0.7)
def sync_fails(t: Trial) -> None:
    """One sync fails, and later ones would succeed. The node must not trust its disk again, and the owner dies meanwhile."""
    c = t.cluster
    node = c.of("storage")[2]
    t.suffer(f.sync_fails_once(node), f.kill(c.owner()), health=Says({"storage.failed|storage.lost": [node]}))
    t.suffer(f.sync_fails_once(c.leader()))
    t.suffer(f.device_loses_writes(c.leader()))


def cut_power(t: Trial, flush: int) -> None:
    c = t.cluster
    t.suffer(f.power_cut(c.of("storage")[0], c.leader(), flush=flush), seconds=3)
    for _ in range(2):
        time.sleep(t.draw.uniform(0, 1))
        t.suffer(f.power_cut(*c.nodes, flush=flush), serves=False, seconds=0.5)


@scenario(12, short=("classic-java",), operator_period_s=0.7)
def power_cut(t: Trial) -> None:
    """Some nodes, and then all, lose power and everything that they had not synced. The file system is ext4."""
    cut_power(t, hardware.FLUSH_NOTHING)


@scenario(12, shape=Shape(file_system="xfs"), operator_period_s=0.7)
def power_cut_xfs(t: Trial) -> None:
    """The same power cuts on xfs."""
    cut_power(t, hardware.FLUSH_NOTHING)


@scenario(13, shape=Shape(mount_options="data=writeback"), operator_period_s=0.7)
def torn_writes(t: Trial) -> None:
    """Power cuts that keep the file system's journal but not the data. `storage_cuts` then tears and reorders single sectors."""
    cut_power(t, hardware.FLUSH_JOURNAL)
    done = subprocess.run([ROOT / "build/bin/storage_cuts", "--seeds", str(t.seed), "10"], capture_output=True, text=True, check=False)
    t.check(done.returncode == 0, "the journal survives 500 simulated power cuts with torn sectors", done.stdout + done.stderr)


def scrub(t: Trial) -> None:
    nodes = t.cluster.ask("storage", "scrub", "--all", "--timeout", "60s")["nodes"]
    t.check(sum(node["lostBlocks"] for node in nodes) == 0 and all(node["state"] == "clean" for node in nodes),
            f"the scrub leaves no damage (it mended {sum(node['mendedBlocks'] for node in nodes)} blocks)", nodes)


@scenario(14)
def bit_rot(t: Trial) -> None:
    """Bits flip in different blocks of all three replicas, and then in one replica just before both owners die."""
    c = t.cluster
    time.sleep(5)
    with t.fault(f.steps("bits flip in different blocks of every storage node"), seconds=0):
        for part, node in enumerate(c.of("storage")):
            f.flip_bits(node, part, 3, t.draw)
        scrub(t)
        unaware = [node.name for node in c.of("storage") if not re.search(r" (WARN|ERROR) \S*(scrub|corrupt)", node.log.read_text())]
        t.check(not unaware, "every node has detected its damage", unaware)
    f.flip_bits(node := c.of("storage")[0], 3, 4, t.draw)
    t.suffer(f.steps(f"bits flip in {node}"), f.kill(node, *c.of("compute")), serves=False, seconds=0.5, repair=lambda: scrub(t))


def p99(t: Trial, start: float, end: float) -> float:
    return percentile((send.t1 - send.t0 for send in t.sends if send.client == GENERATOR and start <= send.t0 < end), 0.99)


def judge_latency(t: Trial, window: Window) -> None:
    calm_s, now_s = p99(t, 0, t.windows[0].start), p99(t, window.start, window.end)
    t.check(now_s <= (2 * calm_s + 0.1) * t.gates, f"{window.title}: p99 is {now_s * 1000:.0f} ms, and was {calm_s * 1000:.0f} ms before")


@scenario(15, needs=("isolation", "blkio"))
def slow_disk(t: Trial) -> None:
    """One storage node gets five writes a second, which sends must not notice. Then the leader gets twenty."""
    judge_latency(t, t.suffer(f.disk_slow(t.cluster.of("storage")[0], 5)))
    t.suffer(f.disk_slow(t.cluster.leader(), 20))


@scenario(16)
def hung_disk(t: Trial) -> None:
    """The disk of one storage node hangs, then those of two, then the leader's while the owner dies. Health must say so."""
    c = t.cluster
    # A node whose event loop is caught in the write is reported as lost. That finding has to name the disk, too.
    nodes, hung, wrong = c.of("storage"), "storage.disk_hung|storage.lost", ("storage.full",)
    t.suffer(f.disk_hangs(nodes[0]), bound_s=PAUSE_S, health=Says({hung: [nodes[0], "hangs"]}, never=wrong))
    t.suffer(f.disk_hangs(*nodes[1:]), serves=False, health=Says({hung: [*nodes[1:], "hangs"]}, never=wrong, status="critical"))
    owner = c.owner()
    t.suffer(f.disk_hangs(leader := c.leader()), f.kill(owner), health=Says({"meta.disk_hung|meta.voter_lost": [leader, "hangs"]}))


def refusal(t: Trial, node: Node) -> str | None:
    """Starts a stopped node. Returns what it says if it refuses, and None if it serves."""
    known = node.log.stat().st_size
    node.start()
    process = node.process
    until(f"{node} refuses or serves", lambda: process.returncode is not None or node.is_ready(), 70 * t.gates)
    is_refused = process.returncode is not None
    node.kill()
    return node.log.read_bytes()[known:].decode(errors="replace") if is_refused else None


@scenario(17)
def wiped_node(t: Trial) -> None:
    """A storage node loses its journal, and then its whole directory. It is replaced, and another one then dies."""
    c = t.cluster
    node = c.of("storage")[0]
    with t.fault(f.steps(f"{node} is wiped and replaced"), seconds=0):
        node.kill()
        shutil.rmtree(node.data / "journal")
        is_refused = refusal(t, node) is not None
        t.check(is_refused or "disk.restored" in node.log.read_text(), f"{node} notices that its journal is gone")
        shutil.rmtree(node.data)
        t.check(refusal(t, node) is not None, f"{node} refuses to serve with an empty directory")
        operations.replace_storage(c, node)
    t.suffer(f.kill(c.of("storage")[0], c.owner()), seconds=4)


@scenario(17)
def damaged_directory(t: Trial) -> None:
    """Single files of a storage node are damaged. It must repair itself, or refuse with the file's name and a remedy."""
    node = t.cluster.of("storage")[0]
    cases = (("node.id", "corrupt", lambda data: data[:24] + bytes([data[24] ^ 1]) + data[25:]), ("node.id", "deleted", None),
             ("tls/node.pem", "truncated", lambda data: data[:300]))
    with t.fault(f.kill(node), seconds=0):
        for name, what, damage in cases:
            path = node.data / name
            whole = path.read_bytes()
            path.write_bytes(damage(whole)) if damage else path.unlink()
            said = refusal(t, node)
            is_helpful = said is None or (path.name in said and "tidectl " in said and not re.search("copied here|has expired", said))
            t.check(is_helpful, f"with {name} {what}, {node} repairs itself or names the file and a remedy", said)
            if said is not None:
                path.write_bytes(whole)


@scenario(17)
def restored_storage(t: Trial) -> None:
    """A storage node comes back with an old snapshot of its disk, and soon afterwards another one stops."""
    c = t.cluster
    restored, other = c.of("storage")[:2]
    restored.disk.snapshot()
    time.sleep(3)
    with t.fault(f.steps(f"{restored} is restored from a snapshot"), seconds=0):
        with f.kill(restored):
            c.await_state(restored, "lost")
            restored.disk.restore()
        c.await_state(restored, "serving")
        time.sleep(2)
        t.add(f.kill(other))
        time.sleep(8)


@scenario(17)
def restored_voter(t: Trial) -> None:
    """One voter comes back with an old snapshot of its disk. It must catch up, or health must name it as restored."""
    c = t.cluster
    node = c.followers()[0]
    node.disk.snapshot()
    with t.fault(f.steps(f"{node} is restored from a snapshot"), seconds=0):
        for number in range(2):
            c.ask("topic", "create", f"after-the-snapshot-{number}")
            with f.kill(node):
                if number == 1:
                    node.disk.restore()
            if number == 0:
                node.await_ready()
                c.await_voters()
        since, says = time.time() + 3, Says({"meta.voter_restored": [node]}, never=("meta.no_leader",))
        is_told = t.happens(lambda: t.is_healthy(since) or says.is_met(t.samples[-1]), 20)
        t.check(is_told, f"{node} catches up, or health says {says}", t.samples[-1])
        if not t.happens(lambda: t.is_healthy(since), 15 / t.gates):
            operations.replace_voter(c, node)


def forget_commands(t: Trial) -> tuple[Node, Node, Node]:
    """Leaves two voters running that have both missed some failovers. Returns them, and the absent one that knows of those."""
    c = t.cluster
    restored, behind, absent = c.of("meta")
    restored.stop()
    restored.disk.snapshot()
    restored.start()
    restored.await_ready()
    c.await_voters()
    behind.stop()
    for node in c.of("compute"):  # two failovers, so that every shard gets segments that the stale voters never hear of
        with f.kill(node):
            c.await_answer(("shard", "list"), lambda rows, n=node: all(s["state"] == "serving" and s["owner"] != n.name for s in rows))
            time.sleep(2)
        c.await_state(node, "serving")
    time.sleep(2)
    restored.stop()
    absent.stop()
    restored.disk.restore()
    restored.start()
    behind.start()
    time.sleep(8)
    t.expect_health(Says({"meta.stale": [restored, behind, absent]}, status="critical"), "with stale metadata")
    return restored, behind, absent


@scenario(17, short=(), operator_period_s=0)
def stale_metadata(t: Trial) -> None:
    """A voter is restored from a snapshot while the only other voter that knows of a failover is down. That voter then returns."""
    with t.fault(f.steps("a majority of the voters has forgotten a failover"), serves=False, seconds=0):
        _, _, absent = forget_commands(t)
        absent.start()
    t.check(len(absent.exits) == 1, f"{absent} keeps running after its return", absent.exits)


@scenario(17, operator_period_s=0)
def stale_metadata_for_good(t: Trial) -> None:
    """The same, but the voter that knows of the failover never returns. `meta recover` must bring every message back."""
    c = t.cluster
    with t.fault(f.steps("a majority of the voters has forgotten a failover, and the third is lost"), serves=False, seconds=0,
                 repair=lambda: operations.replace_voter(c, absent)):
        _, _, absent = forget_commands(t)
        items = c.ask("meta", "recover", "--yes", "--timeout", "60s")["items"]
        t.check(any(item["outcome"] == "recovered" for item in items), "`meta recover` reports what it recovered", items)


@scenario(17, shape=Shape(1, 1, 2), operator_period_s=0)
def forgotten_storage(t: Trial) -> None:
    """The sole voter is restored from before a storage node joined. That node has the only copies of the latest messages."""
    c = t.cluster
    voter = c.of("meta")[0]
    with t.fault(f.steps("the voter forgets a storage node"), serves=False, seconds=0):
        with f.kill(voter):
            voter.disk.snapshot()
        joined = operations.join(c, "storage")
        c.ask("storage", "drain", c.of("storage")[0], *operations.PATIENCE)
        time.sleep(2)
        with f.kill(joined):
            with f.kill(voter):
                voter.disk.restore()
            t.expect_health(Says({"meta.stale": [voter]}, never=("link.cut",)), "with stale metadata")
            time.sleep(3)
            done = c.tidectl("meta", "recover", "--yes", "--timeout", "60s")
            t.check(done.returncode == 5 and f"{joined} has not told" in done.stderr, f"`meta recover` waits for {joined}", done.stderr)
        c.ask("meta", "recover", "--yes", "--timeout", "60s")


@scenario(17, shape=Shape(1, 3, 2))
def restored_sole_voter(t: Trial) -> None:
    """The first voter is restored from the time when it was alone. It must stop, and not lead beside the other two."""
    c = t.cluster
    first = c.of("meta")[0]
    with t.fault(f.steps(f"two voters join, and {first} is restored from before that"), seconds=0):
        with f.kill(first):
            first.disk.snapshot()
        c.shape = Shape()
        c.join("meta")
        c.join("meta")
        c.await_voters()
        with f.kill(first):
            first.disk.restore()
            c.ask("topic", "create", "after-the-snapshot")
            time.sleep(1)
        t.check(t.happens(lambda: "raft.db is an old copy" in first.log.read_text(), 10), f"{first} stops with a remedy")
        first.kill()
        operations.replace_voter(c, first)


# ---- the cluster, resources and clients ----


@scenario(18, spare_computes=1)
def membership(t: Trial) -> None:
    """Nodes of every role join, are drained and are replaced while another node is isolated."""
    c = t.cluster
    with t.fault(f.cut([leader := c.leader()], c.but(leader)), f.steps("a storage and a compute node join"), seconds=0):
        operations.join(c, "storage")
        operations.join(c, "compute")
    drained, follower = c.of("storage")[0], c.followers()[0]
    with t.fault(f.cut([follower], c.but(follower)), f.steps(f"{drained} and compute-3 are drained"), seconds=0):
        operations.drain_storage(c, drained)
        operations.drain_compute(c, c.named("compute-3"))
    isolated, leader = c.of("storage")[0], c.leader()
    with t.fault(f.cut([isolated], c.but(isolated)), f.steps(f"{leader} is replaced"), seconds=0):
        operations.replace_voter(c, leader)


@scenario(19, needs=("isolation", "old-bin"), starts_old=True)
def upgrade(t: Trial) -> None:
    """A rolling upgrade, a downgrade and a second upgrade, on a slow network. See also upgrade/test_rolling.py."""
    c = t.cluster
    for title, programs in (("upgrade", t.options.bin), ("downgrade", t.options.old_bin), ("second upgrade", t.options.bin)):
        with t.fault(f.switch(c.nodes, t.seed, delay="2ms", jitter="5ms"), f.steps(f"a rolling {title}"), seconds=0):
            for node in [*c.of("storage"), *c.of("compute"), *c.followers(), c.leader()]:
                operations.install(node, programs)
                t.await_health(f"after the {title} of {node}")
    c.ask("cluster", "upgrade", "finalize", "--yes")
    t.tolerated = ""
    t.suffer(f.kill(*c.nodes), serves=False, seconds=0.5)


@scenario(20, needs=("isolation", "memory"))
def out_of_memory(t: Trial) -> None:
    """A compute node with 512 MiB must survive a burst. Then the kernel kills a compute node and a storage node for lack of memory."""
    c = t.cluster
    node, group = c.owner(), hardware.Cgroup("memory", t.folder / "cgroups")
    group.set(("memory.limit_in_bytes", 512 << 20), ("memory.max", 512 << 20))
    c.ask("topic", "create", "burst")
    with t.fault(f.steps(f"{node} has 512 MiB, and is flooded with messages of 1 MiB"), seconds=0):
        node.stop()
        node.start("sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group.path))
        node.await_ready()
        with abuse.bench(node, "burst", "--size=1048576", "--connections=16", "--inflight=8", "--seconds=4s") as burst:
            t.happens(lambda: burst.poll() is not None, 15)
        t.check(len(node.exits) == 1, f"{node} is not killed", node.exits)
    group.release()
    t.suffer(f.out_of_memory(c.owner()), seconds=4)
    t.suffer(f.out_of_memory(c.of("storage")[0]), seconds=4)


@scenario(21, needs=("isolation", "cpu"))
def exhaustion(t: Trial) -> None:
    """Nodes run out of file descriptors, of ports and of CPU time."""
    c = t.cluster
    owner, storage = c.owner(), c.of("storage")[0]
    with t.fault(f.no_descriptors(owner), f.no_descriptors(storage), changes=(0, FEW_CHANGES[1]), seconds=4):
        with abuse.flood(owner, "idle", "--connections=100", "--seconds=2s") as flood:
            flood.wait()
    with t.fault(f.no_ports(owner := c.owner()), changes=(0, FEW_CHANGES[1])), f.kill(storage):
        pass  # the owner cannot connect to the restarted node
    t.suffer(f.starve(c.owner()), f.starve(storage), changes=(0, FEW_CHANGES[1]))


@scenario(22)
def client_storm(t: Trial) -> None:
    """9,000 clients connect, and all reconnect at once after their node is killed. Then one queue is hot.

    See also e2e/faults/test_port_flood.py."""
    c = t.cluster
    node = c.owner()
    with t.fault(f.steps(f"9,000 connections to {node}, which is killed and restarts"), seconds=0, changes=(0, FEW_CHANGES[1])):
        with abuse.flood(node, "idle", "--connections=9000", "--opening=20000", "--seconds=600s"):
            t.check(t.happens(lambda: abuse.descriptors(node) > 9000, 20), "all clients connect")
            with f.kill(node):
                pass
            t.check(t.happens(lambda: abuse.descriptors(node) > 9000, 20), "all clients reconnect")
    c.ask("topic", "create", "hot", "--queues", 1)
    with t.fault(f.steps("10,000 messages a second go to one queue"), seconds=0, changes=NO_CHANGE):
        with abuse.bench(node, "hot", "--size=100", "--rate=10000", "--batch=8", "--inflight=256", "--seconds=5s") as hot:
            t.check(hot.wait() == 0, "the hot queue takes every send")


@scenario(23)
def protocol_floods(t: Trial) -> None:
    """Every HTTP/2 flood of `tideflood` hits a node while it takes over the other node's shards.

    See also e2e/faults/test_port_flood.py."""
    node, other = t.cluster.of("compute")
    before = highest = abuse.resident_mib(node)
    with t.fault(f.kill(other), f.steps(f"{len(abuse.FLOODS)} kinds of floods hit {node}"), seconds=0), contextlib.ExitStack() as stack:
        floods = [stack.enter_context(abuse.flood(node, kind, "--connections=8", "--rate=262144", "--opening=20", "--seconds=8s"))
                  for kind in abuse.FLOODS]
        while any(flood.poll() is None for flood in floods):
            highest = max(highest, abuse.resident_mib(node))
            time.sleep(0.2)
        t.check(all(flood.returncode == 0 for flood in floods), "every flood ran")
    t.check(highest - before < 64, f"memory grows by {highest - before:.0f} MiB of 64 allowed")


@scenario(24)
def garbage(t: Trial) -> None:
    """Every port of every role gets mutated frames, with and without TLS. Then bits flip in the packets between nodes."""
    c = t.cluster
    with t.fault(f.steps("mutated frames arrive at every port"), seconds=0, changes=NO_CHANGE):
        for node in (c.leader(), c.of("storage")[0], c.owner()):
            written = abuse.send_garbage(node, t.draw, 20)
            t.check(written >= 10 * len(node.ports()) and not node.exits, f"{node} survives {written} bad inputs")
    t.suffer(f.switch(c.of("storage")[:1], t.seed, corrupt=2))
    # One flipped bit ends a TLS connection. When that happens on every link all the time, no working set of nodes remains.
    t.suffer(f.switch(c.nodes, t.seed, corrupt=1), serves=False)


@scenario(25, needs=(), operator_period_s=0.3)
def leader_churn(t: Trial) -> None:
    """The leader is killed every five seconds under many commands. Then a voter is wiped and replaced during snapshots."""
    c = t.cluster
    t.suffer(f.repeatedly("the leader is killed every 5 s", 5, lambda: c.leader().process.kill()), seconds=21)
    node = c.leader()
    with t.fault(f.repeatedly("snapshots", 0.5, lambda: c.tidectl("meta", "snapshot")), f.steps(f"{node} is replaced"), seconds=0):
        node.kill()
        shutil.rmtree(node.data)
        t.check(refusal(t, node) is not None, f"{node} does not vote with an empty directory")
        operations.replace_voter(c, node)
    c.await_answer(("meta", "list"), lambda said: all(row["state"] == "same" for row in said["nodes"]))


# ---- classic consumers that join, leave and fail messages ----


def await_churn_shards(t: Trial, node: Node) -> None:
    until(f"{node} owns a shard of the consumers", lambda: any(row["owner"] == node.name for row in t.churn.shards()), 60 * t.gates)


@scenario(3, needs=("churn",), short=tuple(CHURN), clients=tuple(CHURN), shape=Shape(1, 1, 2, has_front=True), operator_period_s=0,
          afterwards=spoil.churn_histories)
def churn(t: Trial) -> None:
    """Classic consumers join, leave and fail messages at the storage limit, under a quota, and while an owner is paused.

    Their own node keeps running, so it must answer requests that it cannot fulfil."""
    t.start_churn()
    for limit in (t.churn.storage_limit(), t.churn.quota()):
        with t.fault(limit=limit, seconds=3) as window:
            behind = t.churn.catch_up(60 * min(t.gates, 4))
            t.check(not behind, f"{window.title}: every group finishes its backlog, retries and dead letters", behind)
    await_churn_shards(t, node := t.cluster.of("compute")[1])
    t.suffer(f.pause(node), seconds=5)


@scenario(5, needs=("isolation", "churn"), clients=tuple(CHURN))
def churn_in_outages(t: Trial) -> None:
    """Classic consumers join, leave and fail messages while each compute node fails, and while no shard can write or move."""
    c = t.cluster
    t.start_churn()
    for fault in (f.pause, lambda node: f.cut([node], c.but(node)), f.kill):
        for node in c.of("compute"):
            await_churn_shards(t, node)
            t.suffer(fault(node))
    t.suffer(f.pause(*c.of("storage")[:2]), limit=t.churn.quota(), serves=False)
    t.suffer(f.pause(*c.of("meta")), f.kill(c.owner()), limit=t.churn.storage_limit(), serves=False)
    t.suffer(f.kill(*c.nodes), serves=False, seconds=3)


# ---- the bucket ----


def deliveries_go_on(t: Trial) -> None:
    history = t.loads[GENERATOR].history.read_text()
    for topic in ("normal", "delay"):
        pattern = rf'"f":"got","o":"ok","t0":\d+,"t1":(\d+),"topic":"{topic}","p":\d+,"group":"{topic}-work"'
        times = [int(at) / 1e6 for at in re.findall(pattern, history)]
        gap = max(longest_gap(times, window.start, window.end) for window in t.windows if "bucket" in window.title)
        t.check(gap <= ANY_NODE_S * t.gates, f"{topic} messages arrive while the bucket fails ({gap:.1f} s of {ANY_NODE_S * t.gates:g})")


@scenario(26, needs=("isolation", "bucket"), shape=Shape(has_small_segments=True), afterwards=deliveries_go_on)
def bucket_outages(t: Trial) -> None:
    """The bucket is stopped, slow and refusing. Then nodes fail during its outages. The final read comes from the bucket."""
    c, bucket = t.cluster, t.attach_bucket()
    bucket.await_drops(1)
    for fault, state in ((bucket.stopped(), "unreachable"), (bucket.slow(3), "ok"), (bucket.refusing(503, "SlowDown"), "throttled")):
        before = bucket.count("uploadedBytes")
        with t.fault(fault, bound_s=KILL_S, changes=NO_CHANGE) as window:
            t.check(t.happens(lambda: bucket.count("waitingBytes") > 0, 120), f"{window.title}: a segment waits for its upload")
            t.check(t.happens(lambda s=state: bucket.states() == {s}, 60), f"{window.title}: `bucket status` says {state}", bucket.states())
        bucket.await_uploads()
        t.check(t.happens(lambda b=before: bucket.count("uploadedBytes") > b, 10), f"after {window.title}: uploads catch up")
    t.suffer(bucket.silent(), f.kill(c.owner()), bound_s=KILL_S)
    t.suffer(bucket.refusing(403, "AccessDenied"), f.kill(c.leader()), bound_s=KILL_S)
    with t.fault(bucket.slow(2), f.kill(c.owner())):  # The failover seals segments, so the power fails during their upload.
        until("an upload is under way", lambda: bucket.count("waitingBytes") > 0, 60 * t.gates)
        t.add(f.power_cut(t.draw.choice(c.of("storage"))))


# ---- no family ----


@scenario(0, needs=(), short=("go", "python", "classic-go"), is_calm=True, afterwards=spoil.all_judges, operator_period_s=0.7)
def judges(t: Trial) -> None:
    """No fault is injected. Afterwards each judge gets a spoiled copy of the record, and must object."""
    t.suffer(f.steps("no fault"), seconds=5, changes=NO_CHANGE, health=Says(status="ok"))


@scenario(0, is_long=True, is_calm=True, clients=())
def full_load(t: Trial) -> None:
    """Ten minutes of full load without a fault must move no shard and change no leader. It runs only by name."""
    c = t.cluster
    c.ask("instance", "create", "load", "--retention", "60s")
    c.ask("topic", "create", "load", "--instance", "load")
    user = c.ask("user", "create", "load", "--instance", "load")
    time.sleep(5)  # the new shards find their owners
    with t.fault(f.steps("full load for ten minutes"), seconds=0, changes=NO_CHANGE), contextlib.ExitStack() as stack:
        benches = [stack.enter_context(abuse.bench(node, "load", "--size=64", "--inflight=32", "--seconds=600s",
                                                   keys=(user["accessKey"], user["secretKey"]))) for node in c.of("compute")]
        t.check(all(bench.wait() == 0 for bench in benches), "every send of the load succeeds")
