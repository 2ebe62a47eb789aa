// Fills the registries and services that a Grafana server would provide. They all start empty.

import {
  displayNameOverrideProcessor,
  EventBusSrv,
  identityOverrideProcessor,
  LoadingState,
  type PanelData,
  PanelPlugin,
  standardFieldConfigEditorRegistry,
  standardTransformers,
  standardTransformersRegistry,
  type TransformerRegistryItem,
  FieldType,
  type Field,
} from "@grafana/data";
import { initPluginTranslations } from "@grafana/i18n";
import { setAppEvents, setPluginImportUtils, setRunRequest, setTemplateSrv, type TemplateSrv } from "@grafana/runtime";
import { sceneUtils } from "@grafana/scenes";
import type { Panel } from "@grafana/schema";
import { catchError, from, map, of, startWith } from "rxjs";
import { prometheus } from "./datasource";
import { panelTypes } from "./panels";

const STANDARD_OPTIONS = [
  "unit",
  "min",
  "max",
  "fieldMinMax",
  "decimals",
  "displayName",
  "color",
  "noValue",
  "links",
  "mappings",
  "thresholds",
];

function fieldOption(id: string) {
  const process = id === "displayName" ? displayNameOverrideProcessor : identityOverrideProcessor;
  const shouldApply = (field: Field) => field.type !== FieldType.time || id === "displayName";
  return { id, path: id, name: id, editor: () => null, override: () => null, process, shouldApply };
}

/** Returns the names of the plugin-specific field options that these panels set. */
function customOptions(panels: Panel[]): Set<string> {
  return new Set(
    panels.flatMap(({ fieldConfig }) => [
      ...Object.keys(fieldConfig?.defaults.custom ?? {}),
      ...(fieldConfig?.overrides ?? [])
        .flatMap(({ properties }) => properties)
        .flatMap(({ id }) => /^custom\.(.+)/.exec(id)?.[1] ?? []),
    ]),
  );
}

export async function startRuntime(panels: Panel[]) {
  await initPluginTranslations("grafana-scenes");
  setAppEvents(new EventBusSrv());
  setTemplateSrv({ getAdhocFilters: () => [] } as unknown as TemplateSrv);
  setPluginImportUtils({
    getPanelPluginFromCache: () => undefined,
    importPanelPlugin: (id) => Promise.reject(new Error(`unsupported panel type ${id}`)),
  });
  setRunRequest((_, request) => {
    const loading: PanelData = { state: LoadingState.Loading, series: [], request, timeRange: request.range };
    return from(prometheus.query(request as Parameters<typeof prometheus.query>[0])).pipe(
      map(({ data }) => ({ ...loading, state: LoadingState.Done, series: data })),
      catchError(({ message }) => of({ ...loading, state: LoadingState.Error, errors: [{ message }] })),
      startWith(loading),
    );
  });
  standardFieldConfigEditorRegistry.setInit(() => STANDARD_OPTIONS.map(fieldOption));
  standardTransformersRegistry.setInit(() =>
    [...new Set(Object.values(standardTransformers))].map(
      (transformer) =>
        ({
          id: transformer.id,
          name: transformer.name,
          transformation: async () => transformer,
        }) as TransformerRegistryItem,
    ),
  );
  for (const [pluginId, component] of Object.entries(panelTypes)) {
    const plugin = new PanelPlugin(component).useFieldConfig({
      useCustomConfig: (builder) => customOptions(panels).forEach((id) => builder.addCustomEditor(fieldOption(id))),
    });
    sceneUtils.registerRuntimePanelPlugin({ pluginId, plugin: pluginId === "stat" ? plugin.setNoPadding() : plugin });
  }
  for (const { title, transformations = [], fieldConfig } of panels) {
    // Grafana would skip these silently.
    const options = (fieldConfig?.overrides ?? []).flatMap(({ properties }) => properties);
    const unknown =
      transformations.find(({ id }) => !standardTransformersRegistry.getIfExists(id)) ??
      options.find(({ id }) => !id.startsWith("custom.") && !STANDARD_OPTIONS.includes(id));
    if (unknown) console.error(`${title}: unknown transformation or field option ${unknown.id}`);
  }
}
