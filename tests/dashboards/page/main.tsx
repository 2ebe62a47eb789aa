// Shows the dashboard that the URL /d/UID names, and lets the tests read it through `window.dashboard`.

import {
  FieldType,
  formattedValueToString,
  getFieldDisplayName,
  getFieldSeriesColor,
  LoadingState,
} from "@grafana/data";
import { config } from "@grafana/runtime";
import {
  sceneGraph,
  SceneGridRow,
  SceneQueryRunner,
  SceneRefreshPicker,
  SceneTimePicker,
  sceneUtils,
  VizPanel,
} from "@grafana/scenes";
import type { Dashboard } from "@grafana/schema";
import { GlobalStyles, LinkButton, PortalContainer, Stack, Text, ThemeContext } from "@grafana/ui";
import { createRoot } from "react-dom/client";
import { BrowserRouter } from "react-router-dom";
import "react-grid-layout/css/styles.css";
import { startRuntime } from "./runtime";
import { allPanels, linkTarget, toScene } from "./scene";

const model: Dashboard = await (await fetch(`${location.pathname}.json`)).json();
await startRuntime(allPanels(model));
const scene = toScene(model);
sceneUtils.syncStateFromSearchParams(scene, new URLSearchParams(location.search));

const variables = scene.state.$variables!.state.variables;
const panels = () => sceneGraph.findDescendents(scene, VizPanel).filter((panel) => panel.isActive);
const dataOf = (panel: VizPanel) => sceneGraph.getData(panel).state.data;
const range = () => sceneGraph.getTimeRange(scene).state.value;

function series(panel: VizPanel) {
  const frames = panel.applyFieldConfig(dataOf(panel)).series;
  return frames.flatMap((frame) =>
    frame.fields
      .filter((field) => field.type === FieldType.number)
      .map((field) => ({
        name: getFieldDisplayName(field, frame, frames),
        color: getFieldSeriesColor(field, config.theme2).color,
        points: field.values
          .map((value: number, index) => ({
            time: frame.fields[0].values[index] as number,
            value,
            text: formattedValueToString(field.display!(value)),
            color: field.display!(value).color!,
          }))
          .filter(({ value }) => Number.isFinite(value)),
      })),
  );
}

// Annotations are not drawn, but their queries must succeed too.
const annotations = (model.annotations?.list ?? []).flatMap((annotation) =>
  "expr" in annotation
    ? [new SceneQueryRunner({ datasource: annotation.datasource!, queries: [{ refId: "A", expr: annotation.expr }] })]
    : [],
);
const [timePicker, refreshPicker] = [new SceneTimePicker({}), new SceneRefreshPicker({})];
scene.setState({ $behaviors: [...annotations, timePicker, refreshPicker] });

const dashboard = {
  /** Returns true when every visible panel has the data for the current time range. */
  isLoaded: () =>
    variables.every(({ state }) => !state.loading) &&
    panels().length > 0 &&
    [...panels().map(dataOf), ...annotations.map(({ state }) => state.data)].every(
      (data) => data && data.state !== LoadingState.Loading && +data.timeRange.to === +range().to,
    ),
  expandRows: () =>
    sceneGraph.findDescendents(scene, SceneGridRow).forEach((row) => row.state.isCollapsed && row.onCollapseToggle()),
  read: () => ({
    hiddenPanels: allPanels(model).length - panels().length,
    variables: Object.fromEntries(variables.map((variable) => [variable.state.name, variable.getValueText?.()])),
    errors: [
      ...variables.flatMap(({ state }) => (state.error ? `${state.name}: ${state.error.message ?? state.error}` : [])),
      ...annotations.flatMap(({ state }) => state.data?.errors?.map(({ message }) => `annotation: ${message}`) ?? []),
      ...panels().flatMap((panel) =>
        [panel.state._pluginLoadError, ...(dataOf(panel)?.errors?.map((error) => error.message) ?? [])].flatMap(
          (message) => (message ? `${panel.state.title}: ${message}` : []),
        ),
      ),
    ],
    panels: panels().map((panel) => ({ title: panel.state.title, type: panel.state.pluginId, series: series(panel) })),
  }),
};

declare global {
  interface Window {
    dashboard: typeof dashboard;
  }
}

// Panels measure their text once, so the font has to be there first.
await Promise.all(
  [
    ["400", "normal"],
    ["500", "normal"],
    ["400", "italic"],
  ].map(([weight, style]) => {
    const font = new FontFace("Inter", `url(/public/inter-latin-${weight}-${style}.woff2)`, { weight, style });
    document.fonts.add(font);
    return font.load();
  }),
);
createRoot(document.getElementById("root")!).render(
  <BrowserRouter>
    <ThemeContext.Provider value={config.theme2}>
      <GlobalStyles />
      <PortalContainer />
      <main style={{ padding: 16, display: "grid", gap: 12 }}>
        <Stack alignItems="center">
          <Text variant="h4">{model.title!}</Text>
          <nav style={{ marginLeft: "auto" }}>
            {model.links?.map((link) => (
              <LinkButton
                key={link.title}
                variant="secondary"
                icon="apps"
                onClick={() => location.assign(linkTarget(scene, link))}
              >
                {link.title}
              </LinkButton>
            ))}
          </nav>
          <timePicker.Component model={timePicker} />
          <refreshPicker.Component model={refreshPicker} />
        </Stack>
        <scene.Component model={scene} />
      </main>
    </ThemeContext.Provider>
  </BrowserRouter>,
);
window.dashboard = dashboard;
