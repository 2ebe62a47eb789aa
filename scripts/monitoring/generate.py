#!/usr/bin/env -S python3 -B
"""Writes the monitoring chart's dashboards and rules, and the table of alerts. With --check, only compares them."""

import argparse
import json
import sys
from collections.abc import Mapping
from pathlib import Path

import alert_table
import fleet
import overview
import rules

ROOT = Path(__file__).resolve().parents[2]
FILES = ROOT / "charts/redleader-monitoring/files"
GUIDE = ROOT / "docs/guides/monitoring.md"


def to_json(value: object, indent: str = "") -> str:
    """Keeps short values on one line, because Helm stores the text in each release.

    The charts edit this text, and rely on the space after each colon.
    """
    line, inner = json.dumps(value), indent + " "
    if len(line) <= 160 or not isinstance(value, (Mapping, list, tuple)):
        return line
    if isinstance(value, Mapping):
        brackets, items = "{}", [f"{json.dumps(key)}: {to_json(item, inner)}" for key, item in value.items()]
    else:
        brackets, items = "[]", [to_json(item, inner) for item in value]
    return f"{brackets[0]}\n{inner}" + f",\n{inner}".join(items) + f"\n{indent}{brackets[1]}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true")
    check = parser.parse_args().check
    outputs = {
        FILES / "dashboards/overview.json": to_json(overview.build()) + "\n",
        FILES / "dashboards/fleet.json": to_json(fleet.build()) + "\n",
        FILES / "rules.yaml": rules.build(),
        GUIDE: alert_table.update(GUIDE.read_text(encoding="utf-8")),
    }
    for path, text in outputs.items():
        if not check:
            path.write_text(text, encoding="utf-8")
        elif path.read_text(encoding="utf-8") != text:
            sys.exit(f"{path} is out of date: edit scripts/monitoring, and run make charts")


if __name__ == "__main__":
    main()
