import { Table2 } from "lucide-react";
import { type MouseEvent, useRef, useState } from "react";
import { createPortal } from "react-dom";
import { t } from "@/i18n";
import { formatNumber, Table, ToggleIconButton } from "@/ui";
import styles from "./Chart.module.css";
import { colorToken, layers } from "./plot";
import type { Band, ChartProps, Series } from "./types";
import { usePlot } from "./usePlot";

/** A line or bar chart with a legend. The arrow keys step through its points, and a button shows them as a table. */
export function Chart(props: ChartProps) {
  const [isTable, setTable] = useState(false);
  return (
    <figure aria-label={props.label} className={styles.chart}>
      <div className={styles.body} style={{ height: props.height ?? 240 }}>
        {isTable ? <DataTable {...props} /> : <Plot {...props} />}
      </div>
      <div className={styles.footer}>
        <ul className={styles.legend}>
          {props.series.map((series, position) => (
            <li key={series.label}>
              <Swatch series={series} position={position} />
              {series.label}
            </li>
          ))}
          {props.bands?.map((band, position) => (
            <li key={band.label}>
              <BandSwatch position={position} />
              {band.label}
            </li>
          ))}
          {props.goal && (
            <li>
              <span className={styles.goalSwatch} />
              {props.goal.label}
            </li>
          )}
          {props.divider && (
            <li>
              <span className={styles.dividerSwatch} />
              {props.divider.label}
            </li>
          )}
        </ul>
        <ToggleIconButton
          icon={Table2}
          size="sm"
          label={t("ui.showAsTable")}
          isSelected={isTable}
          onChange={setTable}
        />
      </div>
    </figure>
  );
}

function Swatch({ series, position }: { series: Series; position: number }) {
  const className = series.isComparison ? styles.dash : styles.swatch;
  return <span className={className} style={{ color: `var(${colorToken(series, position)})` }} />;
}

function BandSwatch({ position }: { position: number }) {
  return <span className={styles.swatch} style={{ color: "var(--accent-solid)", opacity: 0.4 / (position + 1) }} />;
}

function formatValue({ format = formatNumber }: ChartProps, value: number | null | undefined): string {
  return value == null ? "–" : format(value);
}

function formatBand(props: ChartProps, { low, high }: Band, index: number): string {
  return low[index] == null ? "–" : `${formatValue(props, low[index])} – ${formatValue(props, high[index])}`;
}

function Plot(props: ChartProps) {
  const { label, labels, series, bands = [], range, marker, goal, divider, onSelect } = props;
  const { host, plot } = usePlot(props);
  const [cursor, setCursor] = useState<number>();
  /** Whether the current tap only reveals the tooltip. Touch has no hover, so the second tap selects. */
  const isPreview = useRef(false);
  const last = labels.length - 1;
  const active = Math.min(cursor ?? marker ?? 0, last);
  const left = (index: number) => `${(100 * (index + 0.5)) / labels.length}%`;

  function indexAt({ clientX, currentTarget }: MouseEvent) {
    const { x, width } = currentTarget.getBoundingClientRect();
    return Math.max(0, Math.min(last, Math.floor(((clientX - x) / width) * labels.length)));
  }

  function select(event: MouseEvent) {
    if (!plot || isPreview.current) return;
    const index = indexAt(event);
    const value = plot.posToVal(event.clientY - event.currentTarget.getBoundingClientRect().y, "y");
    const candidates = layers(props).filter(({ source }) => !source.isComparison);
    const distance = ({ values }: { values: (number | null)[] }) => Math.abs((values[index] ?? Infinity) - value);
    const bar = candidates.findLast(({ isBar, values }) => isBar && (values[index] ?? -Infinity) >= value);
    onSelect?.(index, (bar ?? candidates.sort((a, b) => distance(a) - distance(b))[0])?.position ?? 0);
  }

  const readings = [
    ...series.map((one) => `${one.label} ${formatValue(props, one.values[active])}`),
    ...bands.map((band) => `${band.label} ${formatBand(props, band, active)}`),
  ];
  const overlay = plot && last >= 0 && (
    <div
      aria-hidden
      className={styles.overlay}
      data-selectable={onSelect && true}
      onPointerDown={(event) => {
        isPreview.current = event.pointerType === "touch" && indexAt(event) !== cursor;
        setCursor(indexAt(event));
      }}
      onPointerMove={(event) => setCursor(indexAt(event))}
      onPointerLeave={(event) => event.pointerType !== "touch" && setCursor(undefined)}
      onClick={select}
    >
      {goal && range && (
        <span className={styles.goal} style={{ top: `${(100 * (range[1] - goal.value)) / (range[1] - range[0])}%` }} />
      )}
      {divider && <span className={styles.divider} style={{ left: left(divider.index - 0.5) }} />}
      {marker !== undefined && <span className={styles.marker} style={{ left: left(marker) }} />}
      {cursor !== undefined && (
        <>
          <span className={styles.cursor} style={{ left: left(active) }} />
          {layers(props).map(({ source, position, isBar, values }) => {
            const value = values[active];
            if (isBar || value == null) return null;
            const color = `var(${colorToken(source, position)})`;
            const style = { left: left(active), top: plot.valToPos(value, "y"), color };
            return <span key={position} className={styles.point} style={style} />;
          })}
          <div className={styles.tooltip} data-flipped={active > last / 2 || undefined} style={{ left: left(active) }}>
            <strong>{labels[active]}</strong>
            {series.map((one, position) => (
              <p key={one.label}>
                <Swatch series={one} position={position} />
                <span>{one.pointLabels?.[active] ?? one.label}</span>
                <strong>{formatValue(props, one.values[active])}</strong>
              </p>
            ))}
            {bands.map((band, position) => (
              <p key={band.label}>
                <BandSwatch position={position} />
                <span>{band.label}</span>
                <strong>{formatBand(props, band, active)}</strong>
              </p>
            ))}
          </div>
        </>
      )}
    </div>
  );

  return (
    <div className={styles.plot}>
      <div ref={host} className={styles.host} />
      {plot && createPortal(overlay, plot.over)}
      {last >= 0 && (
        <input
          type="range"
          className="sr-only"
          aria-label={label}
          aria-valuetext={`${labels[active]}: ${readings.join(", ")}`}
          max={last}
          value={active}
          onChange={(event) => setCursor(event.target.valueAsNumber)}
          onFocus={() => setCursor(active)}
          onBlur={() => setCursor(undefined)}
          onKeyDown={({ key }) => key === "Enter" && onSelect?.(active, 0)}
        />
      )}
    </div>
  );
}

function DataTable(props: ChartProps) {
  const { label, labels, series, bands = [], onSelect } = props;
  return (
    <Table label={label} className={styles.table}>
      <thead>
        <tr>
          <th>
            <span className="sr-only">{label}</span>
          </th>
          {[...series, ...bands].map((one) => (
            <th key={one.label}>{one.label}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {labels.map((name, index) => (
          // biome-ignore lint/suspicious/noArrayIndexKey: labels repeat when daylight saving time ends.
          <tr key={index}>
            <th scope="row">{name}</th>
            {series.map((one, position) => (
              <td key={one.label}>
                {onSelect && one.values[index] != null ? (
                  <button type="button" onClick={() => onSelect(index, position)}>
                    {formatValue(props, one.values[index])}
                  </button>
                ) : (
                  formatValue(props, one.values[index])
                )}
              </td>
            ))}
            {bands.map((band) => (
              <td key={band.label}>{formatBand(props, band, index)}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </Table>
  );
}
