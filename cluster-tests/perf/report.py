#!/usr/bin/env python3
"""Medians with ranges from results.jsonl, as the tables of docs/reference/performance.md."""
import json
import statistics
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parent.parent / "lib"))
from check import results  # noqa: E402
from regression import check_no_regression  # noqa: E402

rows = [json.loads(line) for line in open(sys.argv[1], encoding="utf-8") if line.strip()]
peers = ["tidemq", "tidemq-one", "tidemq-single", "nats", "nats-sync", "apache"]


def median(values):
    return statistics.median(values)


def spread(values, digits=0):
    return f"{median(values):,.{digits}f} ({min(values):,.{digits}f} to {max(values):,.{digits}f})"


def shape(row):
    return row["connections"], row["inflight"]


def joined(turns):
    """The turns of one round as one run. Its quantiles are the medians of theirs."""
    if len(turns) == 1:
        return turns[0]
    run = {**turns[0], **{field: sum(turn[field] for turn in turns) for field in ("messages", "all", "failed", "seconds", "commits", "commitBytes")}}

    def per_message(values):
        return sum(value * turn["messages"] for value, turn in zip(values, turns)) / max(run["messages"], 1)

    run["perSecond"] = run["messages"] / run["seconds"]
    run["cpuUsPerMessage"] = per_message(turn["cpuUsPerMessage"] for turn in turns)
    run["processes"] = [{"cpuUsPerMessage": per_message(one["cpuUsPerMessage"] for one in process)} for process in zip(*(turn["processes"] for turn in turns))]
    run.update({field: median([turn.get(field, 0) for turn in turns]) for field in ("p50Us", "p99Us", "stolenPercent")})
    return run


rounds = {}
for row in rows:
    if "inflight" in row:
        rounds.setdefault((row["who"], *shape(row)), {}).setdefault(row["round"], []).append(row)
loads = {key: [joined(turns) for turns in by_round.values()] for key, by_round in rounds.items()}


def table(title, keys):
    keys = [key for key in keys if key in loads]
    if not keys:
        return
    print(f"\n{title}\n")
    print("| who | connections x in flight | messages/s | p50 ms | p99 ms | server CPU us per message | messages a commit | failed | stolen % |")
    print("|---|---|---|---|---|---|---|---|---|")
    for key in keys:
        runs = loads[key]
        commits = [r["all"] / r["commits"] for r in runs if r.get("commits")]
        own = runs[0].get("roles")
        print(f"| {key[0]} | {key[1]} x {key[2]} | {spread([r['perSecond'] for r in runs])} | "
              f"{spread([r.get('p50Us', 0) / 1000 for r in runs], 2)} | {spread([r.get('p99Us', 0) / 1000 for r in runs], 1)} | "
              f"{spread([r['cpuUsPerMessage'] for r in runs], 1)} | {spread(commits) if own and commits else ''} | "
              f"{sum(r['failed'] for r in runs)} | {spread([r.get('stolenPercent', 0) for r in runs])} |")


shapes = sorted({key[1:] for key in loads if key[0] == "tidemq"})
table("Beside the peers", [(who, *s) for s in shapes for who in [peers[0], "before", *peers[1:]]])
table("Receive with acknowledgement, up to 32 at once (latency: of both calls)", sorted(key for key in loads if key[0].startswith("receive")))
table("Forwarding and waiting pulls", [key for key in loads if key[0] in ("owned", "forwarded") or key[0].startswith("parked=")])
table("Shards", sorted(key for key in loads if key[0].startswith("S=")))
table("Queues", sorted((key for key in loads if key[0].startswith("queues=")), key=lambda key: int(key[0][7:])))
table("Connections", sorted(key for key in loads if key[0].startswith("connections")))
table("Open loop", sorted((key for key in loads if key[0].startswith("open=")), key=lambda key: int(key[0][5:])))
table("Batches", sorted(key for key in loads if key[0].startswith("batch=")))


def beside_before(row, ours, theirs):
    """Today's medians by the earlier build's, and the range over rounds; of times the inverse: more is always better."""
    cells, low = [], []
    for name, field in (("messages/s", "perSecond"), ("per CPU-second", "cpuUsPerMessage"), ("latency", "p50Us")):
        is_rate = field == "perSecond"

        def share(now, then):
            now, then = ([run.get(field, 0) for run in runs if is_rate or run["messages"]] for runs in (now, then))
            over, under = (now, then) if is_rate else (then, now)
            return median(over) / median(under) if over and under and median(under) else None

        ratio = share(ours, theirs)
        each = [share([now], [then]) for now in ours for then in theirs if now["round"] == then["round"]]
        each = [value for value in each if value is not None]
        cells.append(f"{ratio:.2f} ({min(each):.2f} to {max(each):.2f})" if ratio is not None and each else "none")
        compared[f"{row}: {name}"] = each
        if ratio is None or ratio < 0.95:
            low.append(name)
    print(f"| {row} | " + " | ".join(cells) + f" | {'no: ' + ', '.join(low) if low else 'yes'} |")


compared = {}
if any(key[0] == "before" for key in loads):
    print("\nToday beside the earlier build: ratios of medians, 1.10 is 10 % better (latency: before / today)\n")
    print("| connections x in flight | messages/s | messages per CPU-second | p50 | each at least 0.95 |\n|---|---|---|---|---|")
    for key in loads:
        if key[0] in ("tidemq", "receive"):
            then = ("before" if key[0] == "tidemq" else "receive-before", *key[1:])
            if then in loads:
                beside_before(f"{'receive ' if key[0] == 'receive' else ''}{key[1]} x {key[2]}", loads[key], loads[then])



def compare(ours, theirs):
    """Round by round, since the machine changes between them."""
    if ours not in loads or theirs not in loads:
        return
    pairs = [(now, then) for now in loads[ours] for then in loads[theirs] if now["round"] == then["round"]]
    cells = [spread([now.get(field, 0) / max(then.get(field, 0), 1e-9) for now, then in pairs], 2)
             for field in ("perSecond", "p50Us", "cpuUsPerMessage")]
    print("| {} {} x {} | {} {} x {} | ".format(*ours, *theirs) + " | ".join(cells) + " |")


print("\nRatios in each round: their median and range\n\n| of | to | messages/s | p50 | server CPU per message |\n|---|---|---|---|---|")
for s in shapes:
    for who in peers[1:]:
        compare(("tidemq", *s), (who, *s))
    compare(("apache", *s), ("tidemq-one", *s))
    compare(("apache", *s), ("tidemq-single", *s))
compare(("receive-apache", 8, 1), ("receive-single", 8, 1))
compare(("forwarded", 8, 128), ("owned", 8, 128))
compare(("parked=10000", 8, 8), ("parked=0", 8, 8))
compare(("queues=10000", 8, 128), ("queues=1", 8, 128))
for who in ("connections", "connections-open", "connections-nats"):
    compare((who, 1000, 1), (who, 10, 100))
compare(("connections", 1000, 1), ("connections-nats", 1000, 1))

print("\n| CPU us per message | compute | storage, all | meta, all |\n|---|---|---|---|")
for key, runs in loads.items():
    roles = runs[0].get("roles", "")
    if not roles:
        continue
    parts = {"compute": [], "storage": [], "meta": []}
    for run in runs:
        for role in parts:
            parts[role].append(sum(p["cpuUsPerMessage"] for p, r in zip(run["processes"], roles.split(",")) if r == role))
    print(f"| {key[0]} {key[1]} x {key[2]} | " + " | ".join(spread(v, 1) for v in parts.values()) + " |")

for key, runs in loads.items():
    if key[0] == "batch=32":
        print("\njournal bytes of one replica per body byte, batches of 32: " +
              spread([r["commitBytes"] / max(r["all"] * r["size"], 1) for r in runs], 3))

listeners = {}
for row in rows:
    if "listener" in row:
        listeners.setdefault(row["listener"], []).append(row)
    if "idleConnectionKiB" in row:
        print(f"\nmemory of a connection with one waiting pull: {row['idleConnectionKiB']} KiB")
if listeners:
    print("\n| from send to listener | p50 ms | p99 ms | not delivered |\n|---|---|---|---|")
for who, runs in listeners.items():
    # Latency.java gives an undelivered message the largest long as its latency.
    p50, p99 = ([r[key] / 1000 if r[key] < 10 ** 15 else float("inf") for r in runs] for key in ("p50Us", "p99Us"))
    print(f"| {who} | {spread(p50, 2)} | {spread(p99, 1)} | {sum(r['failed'] for r in runs)} |")
if len(listeners) == 2:
    print("\np99 of tidemq to that of apache, in each round: " +
          spread([ours["p99Us"] / theirs["p99Us"] for ours, theirs in zip(listeners["tidemq"], listeners["apache"])], 2))

writes = {}
for row in rows:
    if row.get("who") in ("fio", "journal"):
        writes.setdefault((row["who"], str(row["bytes"])), []).append(row)
if writes:
    print("\n| durable writes | bytes | per second | p50 us | p99 us |\n|---|---|---|---|---|")
for (who, size), runs in writes.items():
    print(f"| {who} | {size} | {spread([r['perSecond'] for r in runs])} | {spread([r['p50Us'] for r in runs])} | {spread([r['p99Us'] for r in runs])} |")
print()
for row in rows:
    for field, text in (("idleRssKiB", "idle"), ("loadedRssKiB", "after the load")):
        if field in row:
            print(f"resident KiB, {text}: " + ", ".join(f"{k} {v}" for k, v in row[field].items()))
for name, ratios in compared.items():
    check_no_regression(name, ratios)
sys.exit(0 if all(results) else 1)
