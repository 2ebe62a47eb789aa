"""Writes the recording rules and alerts as a Prometheus rule file, with their comments."""

import textwrap

from alerts import ALERTS, Alert
from readiness import PARTS
from records import RECORDS, Record

HEADER = """\
# Generated from scripts/monitoring by `make charts`.
#
# Any Prometheus can load this file with `rule_files: [rules.yaml]`, and the charts render it as a PrometheusRule.
# docs/guides/monitoring.md lists the requirements, and docs/runbooks has a page for each alert.
#
# The labels `cluster`, `namespace` and `lock` identify a lock. A pod that two jobs scrape counts once.
# Annotations replace special characters in names with `?`, and labels keep the exact names.
groups:
  - name: redleader
    # The alerts measure gaps of seconds, which the default interval of one minute would miss.
    interval: 15s
    rules:
"""


def rule(kind: str, source: Record | Alert, *fields: str) -> str:
    lines = [f"# {line}" for line in textwrap.wrap(source.comment, 112)]
    lines += [f"- {kind}: {source.name}", "  expr: |", textwrap.indent(source.expr, "    ")]
    lines += [f"  {field}" for field in fields]
    return textwrap.indent("\n".join(lines), " " * 6) + "\n"


def alert(source: Alert) -> str:
    return rule(
        "alert", source,
        *([f"for: {source.wait}"] if source.wait else []),
        "labels:", f"  severity: {source.severity}",
        "annotations:",
        "  summary: >-", f"    {source.summary}",
        "  description: >-", f"    {source.description}",
        f"  runbook: docs/runbooks/{source.name}.md in the source of redleader",
    )


def build() -> str:
    records = [rule("record", record) for record in (*RECORDS, *PARTS)]
    return HEADER + "\n".join([*records, *map(alert, ALERTS)])
