"""Builders for Grafana's dashboard JSON. Settings that equal Grafana's defaults are omitted."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from string import ascii_uppercase

from states import HEALTHY, UNKNOWN, State

Json = Mapping[str, object]
# A legend and its query.
Queries = Mapping[str, str]

DATASOURCE: Json = {"type": "prometheus", "uid": "${datasource}"}
LEGEND: Json = {"displayMode": "list", "placement": "bottom", "showLegend": True}
GRAPH_OPTIONS: Json = {"legend": LEGEND, "tooltip": {"mode": "multi", "sort": "desc"}}
LAST_VALUE: Json = {"calcs": ["lastNotNull"], "fields": "", "values": False}


@dataclass(frozen=True)
class Panel:
    """The heading and size of a panel. Links refer to `id`, so never reuse one."""

    id: int
    title: str
    width: int
    height: int
    description: str


@dataclass(frozen=True)
class Visual:
    """A panel with its visualization."""

    panel: Panel
    model: Json


@dataclass(frozen=True)
class Row:
    """A collapsed row."""

    id: int
    title: str
    panels: Sequence[Visual]


@dataclass(frozen=True)
class Column:
    """A column of a table. `field` is its name in the merged results: a label, or "Value #A" for the first query."""

    field: str
    heading: str
    settings: Json


def fixed(colour: str) -> Json:
    return {"mode": "fixed", "fixedColor": colour}


def shades(colour: str) -> Json:
    """Colours series in one hue. Grafana's default palette would make an error green and a healthy series red."""
    return {"mode": "shades", "fixedColor": colour}


def thresholds(base: str, *steps: tuple[float, str]) -> Json:
    """Colours by value. `base` is also the colour of the text for missing data."""
    listed = [{"color": colour, "value": value} for value, colour in [(None, base), *steps]]
    return {"color": {"mode": "thresholds"}, "thresholds": {"mode": "absolute", "steps": listed}}


def mappings(states: Iterable[State]) -> list[Json]:
    ordered = enumerate(sorted(states, key=lambda state: state.code))
    options = {str(state.code): {"text": state.text, "color": state.colour, "index": at} for at, state in ordered}
    return [{"type": "value", "options": options}]


def override(name: str, properties: Json) -> Json:
    """Changes the series or column `name`, which may be a /regular expression/."""
    matcher = {"id": "byRegexp" if name.startswith("/") else "byName", "options": name}
    return {"matcher": matcher, "properties": [{"id": key, "value": value} for key, value in properties.items()]}


def visualize(panel: Panel, kind: str, queries: Queries, defaults: Json, options: Json, *,
              overrides: Sequence[Json] = (), **settings: object) -> Visual:
    instant = kind in ("stat", "table")
    mode: dict[str, object] = {"instant": instant, "range": not instant}
    if kind == "table":
        mode["format"] = kind
    if any("$__rate_interval" in query for query in queries.values()):
        # That interval is at least four minimum steps, and must hold two samples that are a minute apart.
        mode["interval"] = "30s"
    targets: list[Json] = [
        {"refId": ref, "editorMode": "code", "expr": query, "legendFormat": legend, **mode}
        for ref, (legend, query) in zip(ascii_uppercase, queries.items())
    ]
    config = {"defaults": defaults, "overrides": overrides}
    model = {"type": kind, "datasource": DATASOURCE, "targets": targets, "fieldConfig": config, "options": options}
    return Visual(panel, {**model, **settings})


def stat(panel: Panel, queries: Queries, *, unit: str = "none", empty: str = "Not reported", text: str = "value",
         fill: str = "value", overrides: Sequence[Json] = (), colours: Json | None = None,
         **defaults: object) -> Visual:
    config = dict(colours or thresholds(UNKNOWN, (0, "text")), unit=unit, noValue=empty, **defaults)
    options = {"colorMode": fill, "graphMode": "none", "textMode": text, "reduceOptions": LAST_VALUE,
               "justifyMode": "center", "wideLayout": False}
    return visualize(panel, "stat", queries, config, options, overrides=overrides)


def lines(panel: Panel, queries: Queries, *, unit: str, empty: str = "Not reported", logarithmic: bool = False,
          interval: str = "15s", overrides: Sequence[Json] = (), **defaults: object) -> Visual:
    scale = {"scaleDistribution": {"type": "log", "log": 10}} if logarithmic else {}
    custom = {"drawStyle": "line", "showPoints": "never", "spanNulls": False, **scale}
    config: Json = {"color": shades(HEALTHY), "unit": unit, "noValue": empty, "custom": custom, **defaults}
    return visualize(panel, "timeseries", queries, config, GRAPH_OPTIONS, overrides=overrides, interval=interval)


def bars(panel: Panel, queries: Queries, colour: str, *, unit: str = "short", overrides: Sequence[Json] = (),
         ranked_by: str = "") -> Visual:
    """Shows events. The steps are wide enough to be seen, and each event falls into exactly one.

    `ranked_by` is for many series, whose shades are close: a table ranks them.
    """
    custom = {"drawStyle": "bars", "barAlignment": -1, "fillOpacity": 80, "showPoints": "never", "spanNulls": False,
              "stacking": {"group": "A", "mode": "normal"}}
    config = {"color": shades(colour), "unit": unit, "noValue": "None reported", "min": 0, "custom": custom,
              **({"decimals": 0} if unit == "short" else {})}

    options = dict(GRAPH_OPTIONS)
    if ranked_by:
        options["legend"] = {**LEGEND, "displayMode": "table", "placement": "right", "calcs": [ranked_by],
                             "sortBy": {"sum": "Total", "max": "Max"}[ranked_by], "sortDesc": True}
    return visualize(panel, "timeseries", queries, config, options, overrides=overrides, interval="2m",
                     maxDataPoints=150)


def timeline(panel: Panel, queries: Queries, states: Iterable[State], *, empty: str = "Not reported",
             paginated: bool = True) -> Visual:
    """Shows states. Each step is a few pixels wide, so that a state of one step is visible in any time range."""
    custom = {"fillOpacity": 80, "lineWidth": 0, "spanNulls": False}
    config = {"color": fixed(UNKNOWN), "unit": "none", "noValue": empty, "mappings": mappings(states), "custom": custom}
    options = {"alignValue": "center", "legend": LEGEND, "mergeValues": True, "rowHeight": 0.8, "showValue": "auto"}
    if paginated:
        # Grafana reserves room for the page selector even if there is only one page.
        options["perPage"] = 20
    return visualize(panel, "state-timeline", queries, config, options, interval="15s", maxDataPoints=200)


def table(panel: Panel, queries: Queries, columns: Sequence[Column], *, worst_first: Sequence[str],
          hidden: Sequence[str] = (), **defaults: object) -> Visual:
    """Shows one row for each set of labels. The columns with the headings `worst_first` sort the rows."""
    custom = {"align": "left", "filterable": True, "minWidth": 90}
    config: Json = {**thresholds(UNKNOWN), "unit": "none", "custom": custom, **defaults}
    options = {"cellHeight": "sm", "sortBy": [{"displayName": heading, "desc": True} for heading in worst_first]}
    organize = {
        "excludeByName": {field: True for field in ("Time", *hidden)},
        "indexByName": {column.field: index for index, column in enumerate(columns)},
        "renameByName": {column.field: column.heading for column in columns},
    }
    return visualize(panel, "table", queries, config, options,
                     overrides=[override(column.heading, column.settings) for column in columns],
                     transformations=[{"id": "merge", "options": {}}, {"id": "organize", "options": organize}])


def state_column(states: Iterable[State]) -> Column:
    """Shows the first query's codes as filled cells."""
    filled = {"type": "color-background", "mode": "basic"}
    settings = {"mappings": mappings(states), "custom.cellOptions": filled, "custom.width": 210}
    return Column("Value #A", "State", settings)


def arrange(panels: Sequence[Visual], top: int) -> tuple[list[Json], int]:
    """Fills the grid of 24 columns from left to right, and returns the panels and their lower edge."""
    models: list[Json] = []
    left, bottom = 0, top
    for visual in panels:
        panel = visual.panel
        if left + panel.width > 24:
            left, top = 0, bottom
        position = {"x": left, "y": top, "w": panel.width, "h": panel.height}
        models.append({"id": panel.id, "title": panel.title, "description": panel.description, "gridPos": position,
                       **visual.model})
        left, bottom = left + panel.width, max(bottom, top + panel.height)
    return models, bottom


def label_variable(label: str, description: str, matchers: Sequence[str], *, multi: bool) -> Json:
    selector = "redleader_is_leader" + (f"{{{', '.join(matchers)}}}" if matchers else "")
    query = f"label_values({selector}, {label})"
    # Grafana replaces a selection that is no longer among the options. The variables that identify a lock are therefore
    # queried only on load (1), and not on each refresh (2), so that a lock stays selected after its replicas are gone.
    refresh = 2 if label in ("job", "pod") else 1
    # `.*` also matches series that lack the label.
    everything = {"allValue": ".*", "current": {"text": ["All"], "value": ["$__all"]}} if multi else {"current": {}}
    return {
        "name": label, "label": label.capitalize(), "description": description, "type": "query",
        "datasource": DATASOURCE, "definition": query, "refresh": refresh, "sort": 1,
        "query": {"qryType": 1, "query": query, "refId": "PrometheusVariableQueryEditor-VariableQuery"},
        "multi": multi, "includeAll": multi, **everything,
    }


def dashboard(name: str, description: str, *, link_to: str, variables: Sequence[Json], panels: Sequence[Visual],
              rows: Sequence[Row] = (), annotations: Sequence[Json] = ()) -> Json:
    models, bottom = arrange(panels, 0)
    for top, row in enumerate(rows, bottom):
        models.append({"id": row.id, "title": row.title, "type": "row", "collapsed": True,
                       "gridPos": {"x": 0, "y": top, "w": 24, "h": 1}, "panels": arrange(row.panels, top + 1)[0]})
    source = {"name": "datasource", "label": "Data source", "description": "The Prometheus that scrapes the replicas",
              "type": "datasource", "query": "prometheus", "refresh": 1, "current": {}}
    # The link passes no other variable: Overview has no value "All", and Fleet would show only one lock.
    link = {"title": link_to, "type": "link", "icon": "dashboard", "includeVars": False, "keepTime": True, "tags": [],
            "url": f"/d/redleader-{link_to.lower()}?var-datasource=${{datasource}}"}
    return {
        "uid": f"redleader-{name.lower()}", "title": f"redleader / {name}", "description": description,
        "tags": ["redleader"], "schemaVersion": 39, "version": 4, "editable": True, "graphTooltip": 1,
        "refresh": "30s", "time": {"from": "now-1h", "to": "now"}, "timezone": "browser", "links": [link],
        "annotations": {"list": annotations}, "templating": {"list": [source, *variables]}, "panels": models,
    }
