"""The bucket stays unreachable, and the operator replaces it."""
import pytest
from bucket_losses import fill_and_drop, give_up_the_bucket, give_up_three_objects

pytestmark = [pytest.mark.slow, pytest.mark.setup("bucket")]


def test_empty_bucket_takes_over(cluster, server, proxy):
    sent = fill_and_drop(cluster, server, proxy)
    left = give_up_three_objects(cluster, server, sent)
    proxy.refusal = (503, "ServiceUnavailable")
    cluster.attach(server.url + "/second", server, "--force")
    give_up_the_bucket(cluster, sent, left)
