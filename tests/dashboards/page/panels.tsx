// Panel plugins made of the components of @grafana/ui. Grafana's own plugins are part of its server.

import {
  cacheFieldDisplayNames,
  type DataFrame,
  FieldType,
  getDisplayValueAlignmentFactors,
  getFieldDisplayValues,
  type PanelProps,
} from "@grafana/data";
import { BigValue, TimeSeries, useTheme2, VizRepeater } from "@grafana/ui";
import { TableNG } from "@grafana/ui/unstable";
import type { ComponentType } from "react";
import { StateTimeline } from "./charts";

function Stat({ data, options, fieldConfig, replaceVariables, timeZone, width, height, renderCounter }: PanelProps) {
  const theme = useTheme2();
  const {
    reduceOptions,
    colorMode,
    graphMode,
    justifyMode,
    textMode,
    text,
    wideLayout,
    orientation = "auto",
  } = options;
  const sparkline = graphMode !== "none";
  const values = () =>
    getFieldDisplayValues({
      data: data.series,
      reduceOptions,
      fieldConfig,
      replaceVariables,
      theme,
      timeZone,
      sparkline,
    });
  return (
    <VizRepeater
      {...{ width, height, orientation, renderCounter }}
      source={data}
      autoGrid
      itemSpacing={3}
      getValues={values}
      getAlignmentFactors={getDisplayValueAlignmentFactors}
      renderValue={({ value, width, height, count, alignmentFactors }) => (
        <div data-testid="stat">
          <BigValue
            {...{ width, height, count, alignmentFactors, colorMode, graphMode, justifyMode, textMode, text, theme }}
            value={value.display}
            sparkline={value.sparkline}
            disableWideLayout={wideLayout === false}
          />
        </div>
      )}
    />
  );
}

function Graph({ data, options, timeRange, timeZone, width, height }: PanelProps) {
  const frames = data.series.map((frame): DataFrame => ({
    ...frame,
    fields: frame.fields.map((field) =>
      field.type !== FieldType.number
        ? field
        : { ...field, values: field.values.map((value) => (Number.isFinite(value) ? value : null)) },
    ),
  }));
  const { structureRev } = data;
  return (
    <TimeSeries {...{ frames, structureRev, timeRange, timeZone, width, height, options }} legend={options.legend} />
  );
}

function Table({ data, options, width, height }: PanelProps) {
  if (data.series.length > 1) throw new Error(`the table has ${data.series.length} frames, and shows only one`);
  const { sortBy, cellHeight } = options;
  cacheFieldDisplayNames(data.series);
  return <TableNG {...{ width, height, sortBy, cellHeight }} data={data.series[0]} enableVirtualization={false} />;
}

function orNoValue(Panel: ComponentType<PanelProps>) {
  return function Plugin(props: PanelProps) {
    const { colors, typography } = useTheme2();
    if (props.data.series.some((frame) => frame.length > 0)) return <Panel {...props} />;
    const style = { display: "grid", placeItems: "center", height: "100%", color: colors.text.secondary };
    return (
      <div style={{ ...style, fontSize: typography.size.lg }}>{props.fieldConfig.defaults.noValue ?? "No data"}</div>
    );
  };
}

export const panelTypes: Record<string, ComponentType<PanelProps>> = {
  stat: Stat,
  timeseries: orNoValue(Graph),
  table: orNoValue(Table),
  "state-timeline": orNoValue(StateTimeline),
};
