"""The clock of all validities. All times in this package are in seconds."""

import sys
import time

if sys.platform == "linux":

    def now() -> float:
        """Returns the boot clock, which unlike time.monotonic() keeps running while the host is suspended."""
        return time.clock_gettime(time.CLOCK_BOOTTIME)

else:

    def now() -> float:
        return time.monotonic()
