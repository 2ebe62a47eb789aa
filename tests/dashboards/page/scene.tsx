// Converts the JSON model of a dashboard to a scene.

import type { DataTransformerConfig } from "@grafana/data";
import {
  DataSourceVariable,
  EmbeddedScene,
  QueryVariable,
  SceneDataTransformer,
  sceneGraph,
  SceneGridItem,
  SceneGridLayout,
  SceneGridRow,
  SceneQueryRunner,
  SceneTimeRange,
  SceneVariableSet,
  VariableValueSelectors,
  VizPanel,
} from "@grafana/scenes";
import type { Dashboard, DashboardLink, Panel, RowPanel, VariableModel } from "@grafana/schema";

const isRow = (panel: Panel | RowPanel): panel is RowPanel => panel.type === "row";

export const allPanels = (dashboard: Dashboard) =>
  dashboard.panels!.flatMap((panel) => (isRow(panel) ? panel.panels : [panel]));

function variable(model: VariableModel) {
  const { name, label, hide, query, regex, refresh, sort, includeAll, allValue, multi, current } = model;
  const selection = { value: current?.value ?? "", text: current?.text ?? "" };
  const state = {
    name,
    label,
    hide,
    regex,
    includeAll,
    allValue,
    isMulti: multi,
    defaultToAll: includeAll,
    ...selection,
  };
  switch (model.type) {
    case "datasource":
      return new DataSourceVariable({ ...state, pluginId: String(query) });
    case "query":
      return new QueryVariable({ ...state, query: query as string, refresh, sort, datasource: model.datasource });
    default:
      throw new Error(`unsupported variable type ${model.type}`);
  }
}

function gridItem(panel: Panel) {
  const { x, y, w: width, h: height } = panel.gridPos!;
  const { title, description, options, fieldConfig, datasource, maxDataPoints, interval, transformations = [] } = panel;
  const queries = panel.targets as SceneQueryRunner["state"]["queries"];
  const runner = new SceneQueryRunner({
    datasource,
    queries,
    maxDataPoints,
    maxDataPointsFromWidth: true,
    minInterval: interval,
  });
  const $data = new SceneDataTransformer({
    $data: runner,
    transformations: transformations as DataTransformerConfig[],
  });
  const state = { title, description, options, fieldConfig, $data, pluginId: panel.type } as VizPanel["state"];
  return new SceneGridItem({ x, y, width, height, body: new VizPanel(state) });
}

function grid(panels: (Panel | RowPanel)[]) {
  const children: (SceneGridItem | SceneGridRow)[] = [];
  for (const panel of panels) {
    const last = children.at(-1);
    if (isRow(panel)) {
      const { title, collapsed: isCollapsed, gridPos } = panel;
      children.push(new SceneGridRow({ title, isCollapsed, y: gridPos!.y, children: panel.panels.map(gridItem) }));
    } else if (last instanceof SceneGridRow) {
      last.setState({ children: [...last.state.children, gridItem(panel)] });
    } else {
      children.push(gridItem(panel));
    }
  }
  return new SceneGridLayout({ children, isDraggable: false, isResizable: false });
}

export function toScene(dashboard: Dashboard) {
  return new EmbeddedScene({
    $timeRange: new SceneTimeRange(dashboard.time),
    $variables: new SceneVariableSet({ variables: dashboard.templating!.list!.map(variable) }),
    controls: [new VariableValueSelectors({})],
    body: grid(dashboard.panels!),
  });
}

export function linkTarget(scene: EmbeddedScene, { url, keepTime, includeVars }: DashboardLink) {
  const parameters = [keepTime && "${__url_time_range}", includeVars && "${__all_variables}"].filter(Boolean);
  return sceneGraph.interpolate(scene, [url, parameters.join("&")].join(url!.includes("?") ? "&" : "?"));
}
