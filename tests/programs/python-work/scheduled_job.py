"""Replaces `myapp.jobs` in the site of the last release, with a job that takes JOB_SECONDS."""

import os
import time

from execution import Execution


def clean_up() -> None:
    execution = Execution("clean-up", 0)
    ends_at = time.monotonic() + float(os.environ["JOB_SECONDS"])
    while time.monotonic() < ends_at:
        execution.extend()
        time.sleep(0.05)
