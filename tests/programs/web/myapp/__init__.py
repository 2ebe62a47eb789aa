"""A site for the guide's recipes. CLOCK_BEHIND sets APScheduler's clock back by that many seconds."""

import os
from datetime import datetime, timedelta

if "CLOCK_BEHIND" in os.environ:
    import apscheduler.executors.base
    import apscheduler.schedulers.base

    class SkewedDatetime(datetime):
        @classmethod
        def now(cls, tz=None):
            return datetime.now(tz) - timedelta(seconds=float(os.environ["CLOCK_BEHIND"]))

    apscheduler.executors.base.datetime = SkewedDatetime
    apscheduler.schedulers.base.datetime = SkewedDatetime
