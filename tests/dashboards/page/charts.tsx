// The state timeline, which @grafana/ui lacks, drawn from Grafana's display values.

import { colorManipulator, type DataFrame, dateTimeFormat, getFieldDisplayName, type PanelProps } from "@grafana/data";
import { LegendDisplayMode, measureText, useTheme2, VizLayout, VizLegend } from "@grafana/ui";

type Cell = { from: number; to: number; color: string; text?: string };
type Row = { name: string; cells: Cell[] };
type Size = { width: number; height: number };

const AXIS_HEIGHT = 22;
const DAY = 86_400_000;
const textWidth = (text: string) => measureText(text, 12).width;

/** Draws rows of cells over a time axis. `fill` is the share of a row's height that its cells take. */
function Rows({
  rows,
  fill,
  timeRange,
  width,
  height,
}: Size & Pick<PanelProps, "timeRange"> & { rows: Row[]; fill: number }) {
  const { colors } = useTheme2();
  const [from, to] = [timeRange.from.valueOf(), timeRange.to.valueOf()];
  const left = Math.max(...rows.map((row) => textWidth(row.name))) + 16;
  const x = (time: number) => left + ((Math.min(Math.max(time, from), to) - from) / (to - from)) * (width - left);
  const pitch = (height - AXIS_HEIGHT) / rows.length;
  const unit = to - from > 2 * DAY ? DAY : 60_000;
  const tick = Math.ceil((to - from) / ((width - left) / 70) / unit) * unit;
  const ticks = Array.from({ length: (to - from) / tick + 1 }, (_, index) => (Math.ceil(from / tick) + index) * tick);
  return (
    <svg width={width} height={height} fontSize={12} fill={colors.text.primary} dominantBaseline="central">
      {ticks
        .filter((time) => x(time) < width - 16)
        .map((time) => (
          <g key={time} transform={`translate(${x(time)})`}>
            <line y2={height - AXIS_HEIGHT + 4} stroke={colors.border.weak} />
            <text y={height - 9} textAnchor="middle">
              {dateTimeFormat(time, { format: unit === DAY ? "DD/MM" : "HH:mm" })}
            </text>
          </g>
        ))}
      {rows.map(({ name, cells }, index) => (
        <g key={index} transform={`translate(0 ${(index + 0.5) * pitch})`}>
          <text x={left - 8} textAnchor="end">
            {name}
          </text>
          {cells.map(({ from, to, color, text }) => (
            <g key={from} transform={`translate(${x(from)})`}>
              <rect
                y={(-pitch * fill) / 2}
                width={x(to) - x(from)}
                height={pitch * fill}
                fill={color}
                shapeRendering="crispEdges"
              />
              {text && textWidth(text) + 4 < x(to) - x(from) && (
                <text x={(x(to) - x(from)) / 2} textAnchor="middle" fill={colors.getContrastText(color, 3)}>
                  {text}
                </text>
              )}
            </g>
          ))}
        </g>
      ))}
    </svg>
  );
}

/** Returns one cell for each sample, which lasts for one step. */
function steps({ fields: [time, value] }: DataFrame) {
  return time.values.map((from, index) => ({ from, to: from + time.config.interval, value: value.values[index] }));
}

export function StateTimeline({ data, options, timeRange, width, height }: PanelProps) {
  const legend = new Map<string, string>();
  const rows = data.series.map((frame) => {
    const field = frame.fields[1];
    const cells: Cell[] = [];
    for (const { from, to, value } of steps(frame)) {
      const { text, color = "" } = field.display!(value);
      const last = cells.at(-1);
      legend.set(text, color);
      if (last && last.to === from && last.text === text) last.to = to;
      else cells.push({ from, to, text, color: colorManipulator.alpha(color, field.config.custom.fillOpacity / 100) });
    }
    return { name: getFieldDisplayName(field, frame, data.series), cells };
  });
  const items = [...legend].map(([label, color]) => ({ label, color, yAxis: 1 }));
  const footer =
    options.legend?.showLegend === false ? null : (
      <VizLayout.Legend placement="bottom">
        <VizLegend items={items} placement="bottom" displayMode={LegendDisplayMode.List} readonly />
      </VizLayout.Legend>
    );
  return (
    <VizLayout width={width} height={height} legend={footer}>
      {(width, height) => <Rows {...{ rows, timeRange, width, height }} fill={options.rowHeight} />}
    </VizLayout>
  );
}
