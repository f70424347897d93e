"""The same programs, with official clients, observe the same at TideMQ as at Apache RocketMQ 5.5.1.

differences.toml lists the allowed differences. The tool `run` rewrites the recordings of Apache's answers, and the manual's list.
"""
import pytest
from differences import HERE, PAGE, compare, fresh_page, parse, read_allowed
from observers import NEWEST_RUNS, OLDER_RUNS, observe, recording
from probed_servers import running_apache, start_tidemq

pytestmark = pytest.mark.setup("test", "clients")


def assert_spoiled_recording_fails(run, apache, tidemq, allowed):
    """Spoils each observation in which both servers agree. The list must not hide any of them."""
    equal = [key for key in apache if apache[key] == tidemq.get(key)]
    spoiled = {**apache, **dict.fromkeys(equal, "spoiled")}
    shortened = {key: value for key, value in apache.items() if key != equal[0]}
    counts = [len(compare(run, wrong, tidemq, allowed)[0]) for wrong in (spoiled, shortened, {**apache, "invented": "1"})]
    assert counts == [len(equal), 1, 1]


def assert_same(run, apache, node_counts, new_cluster, folder):
    """With both sizes of cluster, each listed difference must also still occur."""
    allowed, used = read_allowed(), set()
    for node_count in node_counts:
        tidemq = observe(run, start_tidemq(new_cluster(), node_count), folder)
        unlisted, needed = compare(run, apache, tidemq, allowed)
        assert not unlisted, "\n".join([f"apache <> TideMQ with {node_count} compute nodes:", *unlisted])
        assert_spoiled_recording_fails(run, apache, tidemq, allowed)
        used |= needed
    if len(node_counts) == 2:
        assert not [entry.key for entry in allowed if entry.is_about(run) and entry not in used]


@pytest.mark.merge
@pytest.mark.brief
@pytest.mark.parametrize("run", NEWEST_RUNS)
def test_recorded(run, new_cluster, folder, length):
    assert_same(run, parse(recording(run).read_text()), [1] if length == "merge" else [1, 2], new_cluster, folder)


@pytest.fixture(scope="module")
def apache():
    with running_apache() as apache:
        yield apache.server()


@pytest.mark.slow
@pytest.mark.parametrize("run", NEWEST_RUNS + OLDER_RUNS)
def test_live(run, apache, new_cluster, folder):
    """The recording is still true for a live broker."""
    seen = observe(run, apache, folder)
    assert seen == parse(recording(run).read_text())
    assert_same(run, seen, [1, 2], new_cluster, folder)


@pytest.mark.merge
def test_list():
    """Each listed difference is about a recorded run, and the manual shows the list."""
    allowed, recorded = read_allowed(), [path.stem for path in HERE.glob("recorded/*.txt")]
    assert not [entry.key for entry in allowed if not any(map(entry.is_about, recorded))]
    assert PAGE.read_text() == fresh_page(allowed), "Run: cluster-tests/e2e/differential/run page"
