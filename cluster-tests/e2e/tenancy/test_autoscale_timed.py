"""Measures how long it takes from the decision to scale out until the new node has acknowledged a send."""
import pytest
from paced_load import check_with_node, start_elastic

pytestmark = [pytest.mark.bench, pytest.mark.alone, pytest.mark.subjects("perf"), pytest.mark.setup("clients")]


def test_first_acknowledgement(new_cluster, spawn, is_full):
    check_with_node(spawn, start_elastic(new_cluster()), "autoscale", "timed", 20 if is_full else 2)
