"""The bill, with hours of three seconds."""
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.wait import wait_until

pytestmark = [pytest.mark.short, pytest.mark.merge]
SEND, UNITS = ("message", "send", "demo", "--size", 5000), 2  # Such a message is billed as two units.
LAST_HOUR = ("bill", "show", "--hour", "last")


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({"meta.bill-speed": 1200, "internal-networks": "none"}, "--compute", 2)


def await_billed(cluster, began, sent, received=0):
    """Waits until the closed hours since `began` have at least these messages, and returns those hours."""
    def billed():
        starts = (time.strftime("%FT%TZ", time.gmtime(at)) for at in range(int(began) // 3 * 3, int(time.time()) + 1, 3))
        hours = [hour for start in starts if (hour := cluster.report("bill", "show", "--hour", start)).get("closed")]
        return total(hours, "sent") >= UNITS * sent and total(hours, "received") >= UNITS * received and hours
    return wait_until(billed, f"the closed hours lack some of {sent} sent and {received} received messages")


def total(hours, item):
    return sum(hour["usage"][item] for hour in hours)


def send_during_kills(cluster):
    """Returns the numbers of acknowledged and of uncertain messages. All messages of a call that prints nothing are uncertain."""
    calls, stopping = [], threading.Event()

    def send():
        while not stopping.is_set():
            calls.append(cluster.report(*SEND, "--count", 100, "--rate", 400, "--timeout", "10s") or {"sent": 0, "inDoubt": 100})

    def await_sends():
        earlier = len(calls)
        wait_until(lambda: sum(call["sent"] for call in calls[earlier:]) > 100, "the sends make no progress")

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            for node in "compute-2", "storage-1", "meta-1", "compute-1":
                await_sends()
                cluster.kill_node(node)
                cluster.start_node(node)
            await_sends()
        finally:
            stopping.set()
    sending.result()
    return sum(call["sent"] for call in calls), sum(call["inDoubt"] for call in calls)


def assert_day_agrees(cluster, hours, date):
    day = cluster.query("bill", "list", "--day", date)
    listed = {(hour["hour"], hour["total"]) for hour in day["hours"] if hour["closed"]}
    assert {(hour["hour"], hour["total"]) for hour in hours if hour["hour"].startswith(date)} <= listed
    assert day["total"] == sum(hour["total"] for hour in day["hours"]) == sum(item["amount"] for item in day["items"])


def assert_logs_agree(cluster, hour):
    lines = cluster.query("bill", "lines", "--hour", hour)
    assert lines["lines"][0]["ranges"] and cluster.query("bill", "replay", "--hour", hour) == lines
    verdict = cluster.query("bill", "verify")
    assert verdict["compared"] >= 2 and verdict["differences"] == []


def test_messages_are_billed_once_despite_kills(cluster):
    began = time.time()
    cluster.run(*SEND, "--count", 40)
    cluster.run("message", "receive", "demo", "--group", "demo", "--count", 30, "--ack")
    sent, uncertain = send_during_kills(cluster)
    hours = await_billed(cluster, began, 40 + sent, received=30)
    assert total(hours, "sent") <= UNITS * (40 + sent + uncertain)
    assert all(hour["total"] == sum(line["amount"] for line in hour["lines"]) for hour in hours)
    busiest = max(hours, key=lambda hour: hour["usage"]["sent"])["hour"]
    assert_day_agrees(cluster, hours, busiest[:10])
    assert_logs_agree(cluster, busiest)


def test_new_prices_leave_closed_hours_unchanged(cluster, folder):
    began, running = time.time(), cluster.query("bill", "show")
    assert running["examplePrices"] and not running["closed"]
    cluster.run(*SEND, "--count", 40)
    closed = max(await_billed(cluster, began, 40), key=lambda hour: hour["usage"]["sent"])["hour"]
    lines, prices = cluster.run("bill", "lines", "--hour", closed, "-o", "json"), cluster.run("bill", "prices")
    (folder / "gap.csv").write_text(re.sub(r"(?m)^(messages,0.*?)1000000000", r"\g<1>999", prices))
    cluster.expect(2, "line 4: messages has no price from 999", "bill", "prices", "--set", folder / "gap.csv")
    spreadsheet = re.sub(r"(?m)^#.*\n", "", prices).replace(",", ";").replace(".", ",").replace("USD", "EUR")
    (folder / "prices.csv").write_text(spreadsheet, encoding="utf-16", newline="\r\n")
    cluster.run("bill", "prices", "--set", folder / "prices.csv")
    wait_until(lambda: cluster.query(*LAST_HOUR)["currency"] == "EUR", "no hour has the new prices")
    assert cluster.run("bill", "lines", "--hour", closed, "-o", "json") == lines
    month = cluster.query("bill", "list", "--month", closed[:7])
    assert (month["total"] is None) == (len({hour["currency"] for hour in month["hours"]}) > 1), "two currencies are not added"
    for part in month["totals"]:
        assert part["total"] == sum(hour["total"] for hour in month["hours"] if hour["currency"] == part["currency"])


def test_storage_and_outbound_bytes_are_sampled(cluster):
    for item in "storedBytes", "outboundBytes":
        wait_until(lambda item=item: cluster.run(*SEND, "--count", 1) and cluster.report(*LAST_HOUR).get("usage", {}).get(item), item)


def test_bill_outlives_its_instance(cluster):
    began, last = time.time(), wait_until(lambda: cluster.report(*LAST_HOUR), "no hour closes")
    cluster.run(*SEND, "--count", 7)
    cluster.run("instance", "delete", "default", "--yes")
    assert cluster.query("bill", "show", "--instance", "default", "--hour", last["hour"]) == last
    await_billed(cluster, began, 7)
    cluster.expect(4, "", "bill", "show", "--hour", "2001-01-01T00")
