"""Adds a daily job to the shared store, and makes it due now."""

from datetime import datetime, timezone

import django
from apscheduler.schedulers.background import BackgroundScheduler

django.setup()

from django_apscheduler.jobstores import DjangoJobStore  # noqa: E402

scheduler = BackgroundScheduler(jobstores={"default": DjangoJobStore()})
scheduler.start(paused=True)
now = datetime.now(timezone.utc)
scheduler.add_job("myapp.jobs:report", "interval", days=1, next_run_time=now, misfire_grace_time=3600)
