// Draws the rates of the last minutes as line charts, with a scale and the time of day.

/** The milliseconds between two points of a line. */
const pointDistance = 2000;

/** Draws all charts for the nodes `names`, up to the time `end`. */
function drawCharts(names, end) {
  const times = [];
  for (let time = end - timeShown; time <= end; time += pointDistance) times.push(time);
  const rates = times.map((time) => names.map((name) => ratesAt(name, time)));
  const line = (name, color, combine, key) =>
    ({ name, color, values: rates.map((all) => combine(all, key)) });
  drawChart("requests", times, names.map((name, index) =>
    line(name, series(index), (all) => all[index]?.requests ?? null)));
  drawChart("errors", times, [
    line("not served", "var(--bad)", sum, "failures"), line("other", series(6), sum, "otherErrors"),
  ]);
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
  const [width, height] = [target.clientWidth, 130];
  const [left, right, top, bottom] = [42, width - 2, 8, height - 20];
  const highest = roundUp(Math.max(1, ...lines.flatMap((line) => line.values)));
  const x = (time) => left + ((time - times[0]) / timeShown) * (right - left);
  const y = (value) => bottom - (value / highest) * (bottom - top);
  const svg = shape("svg", { viewBox: `0 0 ${width} ${height}`, "aria-hidden": "true" });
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
  for (const { color, values } of [...lines].reverse()) {
    // A gap in the figures is a gap in the line. "h0" makes a single point visible.
    const steps = values.map((value, i) => {
      if (value === null) return "";
      const point = `${x(times[i]).toFixed(1)},${y(value).toFixed(1)}`;
      return (values[i - 1] ?? null) === null ? `M${point}h0` : `L${point}`;
    });
    const path = shape("path", { d: steps.join("") });
    path.style.stroke = color;
    svg.append(path);
  }
  const legend = element("div", undefined, { class: "legend" });
  for (const { name, color, values } of lines) {
    const [entry, mark] = [element("span"), element("i")];
    mark.style.background = color;
    entry.append(mark, `${name} ${compact(values.at(-1))}`);
    legend.append(entry);
  }
  target.replaceChildren(svg, legend);
}
