import { useEffect, useLayoutEffect, useRef, useState } from "react";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { PAPER_WIDTH_PX, usePrintJob } from "@/ui";
import { colorToken, plotData, plotOptions } from "./plot";
import type { ChartProps } from "./types";

/** The padding and border of the card around a chart. */
const PRINT_INSET_PX = 34;

/** Draws a chart in the element that gets the `host` ref, and follows its width, the theme and the data. */
export function usePlot(props: ChartProps) {
  const host = useRef<HTMLDivElement>(null);
  const latest = useRef(props);
  const [plot, setPlot] = useState<uPlot>();
  useLayoutEffect(() => {
    latest.current = props;
  });

  const structure = [
    props.kind,
    props.unit,
    props.height,
    props.bands?.length,
    !props.ticks,
    ...props.series.map(colorToken),
  ].join();
  // biome-ignore lint/correctness/useExhaustiveDependencies: uPlot reads these options only when it is created.
  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    const options = plotOptions(element, () => latest.current);
    const created = new uPlot(options, plotData(latest.current), element);
    // The browser prints before an observer could report the paper's width.
    const width = () => (usePrintJob.getState() ? PAPER_WIDTH_PX - PRINT_INSET_PX : element.clientWidth);
    const resize = () => created.setSize({ width: width(), height: options.height });
    const size = new ResizeObserver(resize);
    const unsubscribe = usePrintJob.subscribe(resize);
    const theme = new MutationObserver(() => created.redraw());
    size.observe(element);
    theme.observe(document.documentElement, { attributeFilter: ["class"] });
    setPlot(created);
    return () => {
      unsubscribe();
      size.disconnect();
      theme.disconnect();
      created.destroy();
    };
  }, [structure]);

  // biome-ignore lint/correctness/useExhaustiveDependencies: the plot reads these props through `latest`.
  useEffect(() => {
    // In the render that changes the structure, `plot` is still the destroyed one.
    if (!plot?.root.isConnected) return;
    plot.setData(plotData(latest.current));
    // uPlot labels its axes again only if a scale has changed, and two periods can have the same scales.
    plot.redraw(false, true);
  }, [plot, props.labels, props.ticks, props.series, props.bands, props.range, props.format]);

  return { host, plot };
}
