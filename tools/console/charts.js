// The charts, by Chart.js. Time is in seconds since 1970; a value that is not known is null, and a gap.
import { clock, count, secondOf } from './format.js';
import { t } from './texts.js';

const POINTS_MAX = 450;

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

// What held at a time, by a history of changes: each applied one says what held before it. A full one has lost its beginning.
function steps(history, now, first, last) {
  const points = [];
  let from = history.length >= 64 ? Math.max(first, secondOf(history[0].at)) : first;
  for (const [until, value] of [...history.filter(({ applied }) => applied).map((change) => [secondOf(change.at), change.from]), [last, now]]) {
    const to = Math.min(until, last);
    if (to <= from) continue;
    points.push({ x: from, y: value }, { x: to, y: value });
    from = to;
  }
  return points;
}

const compact = (value) => value.toLocaleString('en-US', { notation: 'compact', maximumFractionDigits: 2 });

// Chart.js holds on to a chart until it is told that its canvas is gone.
export function dropUnusedCharts() {
  for (const chart of Object.values(Chart.instances)) if (!chart.canvas.isConnected) chart.destroy();
}

export function draw(canvas, series, first, last, yOptions, format) {
  const chart = Chart.getChart(canvas) ?? new Chart(canvas, { type: 'line', data: { datasets: [] } });
  const font = { family: getComputedStyle(canvas).fontFamily, size: 11 };
  const ticks = { color: colour('quiet'), font, maxRotation: 0 };
  const every = ((last - first) / 6) * (canvas.parentNode.clientWidth < 600 ? 2 : 1);
  const marks = [];
  for (let at = Math.ceil(first / every) * every; at < last - every / 4; at += every) marks.push({ value: at });
  chart.data.datasets = series.map(({ label, name, points, kind, base }) => ({
    label, data: points, ...(points.length === 1 ? { pointRadius: 3, clip: 5 } : { pointRadius: 0 }), pointHoverRadius: 0,
    borderColor: colour(name), backgroundColor: `${colour(name)}${name === 'throttled' ? 'dd' : kind === 'area' ? '88' : '33'}`,
    borderWidth: { area: 0, line: 2, dashed: 1.5 }[kind], borderDash: kind === 'dashed' ? [5, 4] : [],
    fill: base ?? false, order: kind === 'area' ? 1 : 0,
  }));
  chart.options = {
    animation: false, parsing: false, maintainAspectRatio: false, layout: { padding: { top: 4, right: 4 } },
    interaction: { mode: 'nearest', axis: 'x', intersect: false },
    plugins: {
      legend: { display: false },
      tooltip: {
        filter: (item) => item.raw.own !== undefined, titleFont: font, bodyFont: font,
        callbacks: {
          title: (items) => (items.length > 0 ? clock(items[0].raw.x) : ''),
          label: (item) => ` ${item.dataset.label} ${(format ?? count)(item.raw.own)}`,
        },
      },
    },
    scales: {
      x: {
        type: 'linear', min: first, max: last, grid: { display: false, borderColor: colour('line') },
        afterBuildTicks: (scale) => { scale.ticks = marks; }, ticks: { ...ticks, autoSkip: false, callback: clock },
      },
      y: {
        min: 0, grid: { color: colour('line'), drawBorder: false, drawTicks: false }, afterFit: (scale) => { scale.width = format ? 62 : 46; },
        ticks: { ...ticks, precision: 0, padding: 6, maxTicksLimit: 7, callback: (value) => (format ?? compact)(value) },
        ...yOptions,
      },
    },
  };
  chart.update();
}

// Sent, received and throttled of each point. Where a point stands for several seconds it is the busiest of them.
function sample(seconds, part, first, last) {
  const width = Math.ceil((last - first) / POINTS_MAX);
  const sends = part === 'receive' ? 0 : 1, receives = part === 'send' ? 0 : 1;
  const sum = (values) => values[0] + values[1] + values[2];
  const points = [];
  for (let start = first - (first % width); start <= last; start += width) {
    let best = { x: start, values: null };
    for (let x = start; x < start + width; x++) {
      const one = seconds.get(x);
      const values = one && [one.sent * sends, one.received * receives, one.throttledSent * sends + one.throttledReceived * receives];
      if (values && (best.values === null || sum(values) > sum(best.values))) best = { x, values };
    }
    points.push(best);
  }
  return points;
}

// Gives the series that the legend names, and the function that draws them.
export function trafficChart(seconds, capacity, part, first, last) {
  const samples = sample(seconds, part, first, last);
  const series = Object.entries({ sent: t('Sent'), received: t('Received'), throttled: t('Throttled') }).map(([name, label], index) => ({
    label, name, kind: 'area', base: index === 0 ? 'origin' : index - 1,
    points: samples.map(({ x, values }) => (values === null ? { x, y: null }
      : { x, y: values.slice(0, index + 1).reduce((a, b) => a + b), own: values[index] })),
  }));
  const share = { all: 1, send: capacity.ratio, receive: 1 - capacity.ratio }[part];
  const scaled = (tps) => (tps === 0 ? null : Math.round(tps * share));
  const level = (name, label, tps) => ({
    label: `${label} ${count(scaled(tps))}`, name, kind: 'dashed', points: [first, last].map((x) => ({ x, y: scaled(tps) })),
  });
  if (capacity.current > 0) {
    const points = steps(capacity.history, capacity.current, first, last).map(({ x, y }) => ({ x, y: scaled(y) }));
    series.push({ label: `${t('Threshold')} ${count(scaled(capacity.current))}`, name: 'threshold', kind: 'line', points });
  }
  // A maximum far above would flatten all else: then the legend alone names it.
  const highest = Math.max(...series.flatMap(({ points }) => points.map(({ y }) => y ?? 0)));
  if (capacity.current > 0) series.push(level('lossless', t('Lossless'), capacity.lossless), level('maximum', t('Maximum'), capacity.maximum));
  const drawn = series.filter(({ name }) => name !== 'maximum' || scaled(capacity.maximum) <= 2.5 * highest);
  return [series.filter(({ name }) => name !== { send: 'received', receive: 'sent' }[part]),
    (canvas) => draw(canvas, drawn, first, last, { suggestedMax: Math.max(10, highest * 1.1) })];
}

export function drawWanted(canvas, pool, created, first, last) {
  const points = steps(pool.history, pool.wanted, Math.max(first, secondOf(created)), last);
  draw(canvas, [{ label: t('Wanted'), name: 'nodes', kind: 'line', base: 'origin', points }], first, last, { suggestedMax: 2 });
}
