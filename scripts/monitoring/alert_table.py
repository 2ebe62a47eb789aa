"""Writes the table of alerts in the monitoring guide."""

import re

from alerts import ALERTS

HEADER = "| Alert | Severity | Meaning |\n|---|---|---|\n"


def update(page: str) -> str:
    """Returns the page with one row for each alert, the critical ones first."""
    alerts = sorted(ALERTS, key=lambda alert: (alert.severity != "critical", alert.name))
    rows = [f"| [{row.name}](../runbooks/{row.name}.md) | {row.severity} | {row.meaning} |\n" for row in alerts]

    table = re.search(re.escape(HEADER) + r"(\|.*\n)*", page)
    if table is None:
        raise SystemExit(f"the monitoring guide needs a table that begins with:\n{HEADER}")
    return page[:table.start()] + HEADER + "".join(rows) + page[table.end():]
