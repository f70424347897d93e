"""The pages of the console, used as a person uses them, with the official client for Node.js."""
import pytest
from console_browser import DAY, avoid_end_of, visit
from harness import clients
from harness.processes import assert_checks


@pytest.mark.setup("test", "check")
@pytest.mark.parametrize("pages", [pytest.param("main", marks=pytest.mark.brief), "full"])
def test_visit(new_cluster, pages):
    """The main pages are topics, a failed order, hostile text, the filter, a purge, users and logins."""
    variables, cluster = clients.node_environment(), new_cluster()
    avoid_end_of(DAY, 600)  # The bill of the day must hold what the test sends.
    cluster.start({}, "--storage", 1)
    assert_checks(visit(cluster, "pages.js", 600, pages, variables=variables))
