"""Runs a program of console.d, which uses the console in headless Chromium. TIDE_SCREENSHOTS=DIR keeps pictures of the pages."""
import time
from pathlib import Path

from harness import processes

HOUR, DAY = 3600, 86400


def avoid_end_of(period, seconds):
    """Waits for the next hour or day of the bill, unless this one still lasts so many seconds."""
    if (left := period - time.time() % period) < seconds:
        time.sleep(left)


def visit(cluster, program, seconds, *words, variables=None):
    scratch = cluster.folder.with_name("data.browser")  # With this name, the browser's profile is not copied to the logs.
    scratch.mkdir()
    return processes.attempt("timeout", seconds, "node", "--no-deprecation", Path(__file__).with_name("console.d") / program, processes.BIN,
                             cluster.folder, scratch, cluster.port_base + 8, *words, env=cluster.environment() | (variables or {}))
