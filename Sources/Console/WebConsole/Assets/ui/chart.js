// Time series, drawn by Chart.js. The library is loaded when the first chart appears.

import { h } from '../core/dom.js';
import { clock } from '../core/format.js';
import { currentTheme, token } from '../core/theme.js';
import { redraw } from '../core/view.js';

/** The possible intervals between the labels of the time axis, in seconds. */
const TICK_SECONDS = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600];

const charts = new WeakMap();
let isLibraryRequested = false;

/** Returns a line chart of `values` over `times`. If `isSize` is true, the value axis uses powers of two. */
export function timeChart({ label, times, values, format, isSize }) {
  if (!isLibraryRequested) import('../vendor/chart.js').then(redraw);
  isLibraryRequested = true;
  const known = values.filter((value) => value !== null);
  if (known.length < 2 || !globalThis.Chart) return h('div.chart.chart-waiting', 'Collecting samples…');
  const summary =
    `${label} from ${clock(times[0])} to ${clock(times.at(-1))}. ` +
    `The latest value is ${format(known.at(-1))}, and the highest is ${format(Math.max(...known))}.`;
  return h(
    'div.chart',
    { key: `${label} ${currentTheme()}` },
    h('canvas', {
      role: 'img',
      'aria-label': summary,
      mounted: (canvas) => {
        charts.set(canvas, new Chart(canvas, chartConfiguration(format)));
        return () => charts.get(canvas).destroy();
      },
      updated: (canvas) => updateChartData(charts.get(canvas), times, values, isSize),
    }),
  );
}

function updateChartData(chart, times, values, isSize) {
  const [dataset] = chart.data.datasets;
  if (dataset.source === values) return;
  dataset.source = values;
  dataset.data = times.map((time, index) => ({ x: time, y: values[index] }));
  if (isSize) chart.options.scales.y.ticks.stepSize = 2 ** Math.ceil(Math.log2(Math.max(4, ...values) / 4));
  chart.update();
}

/** Places the labels of the time axis at round times, such as whole minutes. */
function placeTimeTicks(axis) {
  const shortest = (axis.max - axis.min) / Math.max(2, axis.chart.width / 110);
  const step = 1000 * (TICK_SECONDS.find((seconds) => seconds * 1000 >= shortest) ?? 86_400);
  axis.ticks = [];
  for (let value = Math.ceil(axis.min / step) * step; value <= axis.max; value += step) axis.ticks.push({ value });
}

function chartConfiguration(format) {
  const color = token('accent-fill');
  const ticks = { color: token('text-muted'), font: { family: token('sans'), size: 11 }, padding: 8 };
  const line = { borderColor: color, backgroundColor: `${color}22`, borderWidth: 2, fill: true, pointRadius: 0 };
  return {
    type: 'line',
    data: { datasets: [{ data: [], cubicInterpolationMode: 'monotone', ...line }] },
    options: {
      animation: false,
      maintainAspectRatio: false,
      interaction: { mode: 'index', intersect: false },
      plugins: {
        legend: { display: false },
        tooltip: {
          displayColors: false,
          callbacks: { title: ([item]) => clock(item.parsed.x), label: (item) => format(item.parsed.y) },
        },
      },
      scales: {
        x: {
          type: 'linear',
          bounds: 'data',
          afterBuildTicks: placeTimeTicks,
          grid: { display: false, drawBorder: false, tickLength: 0 },
          ticks: { ...ticks, maxRotation: 0, callback: (time) => clock(time) },
        },
        y: {
          beginAtZero: true,
          suggestedMax: 1,
          grid: { color: token('border'), drawBorder: false, tickLength: 0 },
          ticks: { ...ticks, maxTicksLimit: 5, precision: 0, callback: (value) => format(value) },
        },
      },
    },
  };
}
