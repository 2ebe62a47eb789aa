"""Long work whose log shows until when it ran, even if its process exits."""

import logging
import time


def work_for(seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        logging.info("busy")
        time.sleep(0.05)
