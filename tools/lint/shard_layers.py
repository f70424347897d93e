"""The layers of a shard's core (docs/internals/architecture.md, "A shard's layers"). `layers` checks the includes against
them, and `symbols` the calls."""

CORE = "compute/shard/core/"
TOP = "core_dispatch"
SHARED = ["", "state", "ops"]  # each may use those before it; "" is the folder's own files, except for TOP
FEATURES: dict[str, list[str]] = {  # feature: the other features that it builds on
    "timers": [],
    "order": [],
    "receive": ["order"],
    "lite": ["receive"],
    "custody": ["order"],
    "send": ["timers", "lite"],
    "transaction": ["send"],
    "retention": ["timers", "transaction"],
    "classic": ["send"],
    "admin": ["timers", "lite", "retention", "classic"],
    "mirror": ["timers", "classic", "admin"],
}


def layer_of(path: str) -> str:
    folder, slash, _ = path.removeprefix(CORE).partition("/")
    return folder if slash else TOP if folder.startswith(TOP) else ""


def breach(user: str, used: str) -> str | None:
    """Returns why the first file may not use the second, or None if it may."""
    if not (user.startswith(CORE) and used.startswith(CORE)):
        return None
    own, other = layer_of(user), layer_of(used)
    if own not in (*SHARED, *FEATURES, TOP):
        return f"{CORE}{own}/ is no layer; add it to tools/lint/shard_layers.py"
    allowed = SHARED[:SHARED.index(own)] if own in SHARED else [*SHARED, *FEATURES.get(own, FEATURES)]
    return None if other == own or other in allowed else f"the layer {CORE}{own} may not use {used}"
