"""The pages work with 5,000 topics and 5,000 groups, and with 1,000 instances. Times and costs are only printed."""
import pytest
from console_browser import visit
from harness.processes import assert_checks


@pytest.mark.alone
@pytest.mark.setup("test", "check")
@pytest.mark.parametrize("program", ["scale.js", "instances.js"], ids=["topics", "instances"])
def test_many(new_cluster, program):
    assert_checks(visit(new_cluster().start({}, "--storage", 1), program, 900))
