"""Quotas and elasticity under load by the official clients, as the server counts it. quotas.d/ has the cases.

Thresholds, steps and maxima are the published ones. But a unit has 16 bytes, so that few messages reach them, and time passes faster.
Upper bounds hold on any machine. Only the full run judges times, and lower bounds in seconds in which the load has not kept pace.
"""
import pytest
from harness import clients
from paced_load import ELASTIC_SPEED, check_with_node

pytestmark = [pytest.mark.alone, pytest.mark.timed, pytest.mark.setup("clients")]
CASES = {"half_as_much_again": ["halfAsMuchAgain"], "nothing_is_lent": ["nothingIsLent"], "caps": ["caps"],
         "equal_ratio": ["ratio", "T4", "", 500, 500], "unequal_ratio": ["ratio", "T3", "--ratio 0.8", 800, 200],
         "four_fifths": ["fourFifths", "spread", True], "four_fifths_in_bursts": ["fourFifths", "inBursts", False],
         "climbs_and_outlives_the_leader": ["climbs"], "reservation_changes": ["reservationChanges"], "producers_alone": ["producersAlone"],
         "falls_step_by_step": ["falls", "E13", 40000], "falls_to_the_lossless_threshold": ["falls", "E14", 20000]}


@pytest.fixture
def check(new_cluster, spawn, is_full, slack):
    def run(*case, flags=("--replicated",), unit_bytes=16):
        cluster = new_cluster()
        # The usage is lost with the leader, so a busy machine must not depose it.
        cluster.start({"meta.unit-bytes": unit_bytes, "meta.elastic-speed": ELASTIC_SPEED, "meta.election-timeout": "3s"}, *flags)
        check_with_node(spawn, cluster, "quotas", *case, form="full" if is_full else "short", TIDE_GATES=str(slack))
    return run


@pytest.mark.parametrize("name", CASES)
def test_load(check, name):
    check(*CASES[name])


def test_refusal_says_why(check):
    clients.build("java", 'make_client quota-java make_java "$root/cluster-tests/e2e/tenancy/quotas.d/Refused.java" $clients/java/pom.xml')
    check("refusals")


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2, 8])
def test_one_quota_for_all_nodes(check, count):
    check("nodes", flags=("--meta", 3, "--storage", 3, "--compute", count))


@pytest.mark.slow
@pytest.mark.parametrize("language", ["java", "go", "python", "node", "rust"])
def test_client_below_the_quota_is_not_refused(check, language):
    """The clients' bodies differ in size, so the unit is larger than all of them."""
    clients.build(language, 'go_client "$clients/go/load" load' if language == "go" else f'{language}_client "$clients/{language}"')
    check("officialClient", language, 8 if language in ("go", "node") else 4, unit_bytes=4096)
