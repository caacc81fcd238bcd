// Draws the rates of the last minutes as line charts, with a scale and the time of day.

/** The milliseconds between two points of a line. */
const pointDistance = 2000;

/** The colors of lines. None is near red or amber, which mean a failure or a warning. */
const colorCount = 5;
const series = (index) => `var(--series-${index % colorCount})`;
/** The patterns of lines with the same color, for SVG and for the legend's border. */
const patterns = [["none", "solid"], ["6 5", "dashed"], ["0.1 4", "dotted"]];

/** Returns a line for each node. The nodes of a zone share a color. */
function nodeLines(nodes, valuesOf) {
  const zones = zonesOf(nodes);
  return zones.flatMap((zone, zoneIndex) => zone.nodes.map((node, index) => ({
    name: node.name, values: valuesOf(node), isDown: !node.up,
    color: series(zones.length > 1 ? zoneIndex : index),
    pattern: zones.length > 1 ? index : Math.floor(index / colorCount),
  })));
}

/** Draws all charts, up to the time `end`. */
function drawCharts(nodes, end) {
  const times = [];
  for (let time = end - timeShown; time <= end; time += pointDistance) times.push(time);
  const rates = times.map((time) => nodes.map((node) => ratesAt(node.name, time)));
  const line = (name, color, combine, key) =>
    ({ name, color, values: rates.map((all) => combine(all, key)) });
  drawChart("requests", times, nodeLines(nodes, (node) =>
    rates.map((all) => all[nodes.indexOf(node)]?.requests ?? null)));
  const failures = line("not served", "var(--bad)", sum, "failures");
  // A red line along the axis would look like a failure.
  if (!failures.values.some((value) => value > 0)) failures.color = "var(--soft)";
  drawChart("errors", times, [failures, line("other", series(0), sum, "otherErrors")]);
  const steps = stepWords.filter((word) => sum(rates.at(-1), word) > 0)
    .map((word) => `${word} ${compact(sum(rates.at(-1), word))}`);
  if (steps.length > 0) {
    byId("chart-errors").lastChild.append(element("small", `not drawn: ${steps.join(", ")}`));
  }
  drawChart("latency", times, [
    line("reads", series(0), max, "read"), line("writes", series(1), max, "write"),
  ]);
  drawChart("logins", times, [
    line("logins", series(0), foremost, "logins"), line("logouts", series(1), foremost, "logouts"),
  ]);
}

function shape(tag, attributes, text) {
  const created = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  if (text !== undefined) created.textContent = text;
  return created;
}

/** Returns a round number, at least `value`, whose half is round too. */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 3, 4, 6, 8, 10].find((factor) => factor * power >= value) * power;
}

function drawChart(id, times, lines) {
  const target = byId(`chart-${id}`);
  const [width, height] = [target.clientWidth, target.clientWidth < 400 ? 100 : 130];
  const [left, right, top, bottom] = [42, width - 2, 8, height - 20];
  const highest = roundUp(Math.max(1, ...lines.flatMap((line) => line.values)));
  const x = (time) => left + ((time - times[0]) / timeShown) * (right - left);
  const y = (value) => bottom - (value / highest) * (bottom - top);
  const svg = shape("svg", { viewBox: `0 0 ${width} ${height}`, height, "aria-hidden": "true" });
  for (const value of [0, highest / 2, highest]) {
    svg.append(
      shape("line", { x1: left, x2: right, y1: y(value), y2: y(value) }),
      shape("text", { x: left - 6, y: y(value) + 4, "text-anchor": "end" }, compact(value)));
  }
  for (let time = Math.ceil(times[0] / 60000) * 60000; time <= times.at(-1); time += 60000) {
    svg.append(shape("line", { x1: x(time), x2: x(time), y1: top, y2: bottom + 4 }));
    if (x(time) > width - 16) continue;
    const place = { x: x(time), y: height - 3, "text-anchor": "middle" };
    svg.append(shape("text", place, clock(time).slice(0, 5)));
  }
  // The first line is drawn last, on top of the others.
  for (const { color, pattern = 0, values } of [...lines].reverse()) {
    // A gap in the figures is a gap in the line. "h0" makes a single point visible.
    const steps = values.map((value, i) => {
      if (value === null) return "";
      const point = `${x(times[i]).toFixed(1)},${y(value).toFixed(1)}`;
      return (values[i - 1] ?? null) === null ? `M${point}h0` : `L${point}`;
    });
    const path = shape("path", { d: steps.join(""), "stroke-dasharray": patterns[pattern % patterns.length][0] });
    path.style.stroke = color;
    svg.append(path);
  }
  const legend = element("div", undefined, { class: "legend" });
  for (const { name, color, pattern = 0, values, isDown } of lines) {
    const [entry, mark] = [element("span"), element("i")];
    mark.style.borderTop = `3px ${patterns[pattern % patterns.length][1]} ${color}`;
    entry.append(mark, isDown ? element("span", `${name} ✕`, { class: "bad" }) : `${name} ${compact(values.at(-1))}`);
    legend.append(entry);
  }
  target.replaceChildren(svg, legend);
}
