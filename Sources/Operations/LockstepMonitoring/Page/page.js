// Polls status.json and shows it. `scripts/check page` tests the page in a browser.

const pollMilliseconds = 1000, timeoutMilliseconds = 5000;
const windowSeconds = 10, slowSeconds = 0.1, lostSeconds = 600;
const groupsPerPage = 25, problemsUnfolded = 3, problemsMax = 100, resourcesMax = 6;

// The answers of the last `windowSeconds`, oldest first.
let answers = [];
let answeredAt = null, failure = null, isPaused = false, page = 0;

// Elements. Strings become text nodes, so a name is never read as markup.

const $ = id => document.getElementById(id);

function element(tag, attributes, ...children) {
  const node = tag instanceof Element ? tag : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children.flat().filter(child => child != null));
  return node;
}

// Changes only the nodes that differ, which keeps the selection and a screen reader's place.
function patch(parent, wanted) {
  const children = [...wanted.childNodes];
  children.forEach((next, index) => {
    const node = parent.childNodes[index];
    if (!node) return parent.append(next);
    if (node.isEqualNode(next)) return;
    if (node.nodeName !== next.nodeName || node instanceof Text) return node.replaceWith(next);
    for (const name of node.getAttributeNames()) if (!next.hasAttribute(name)) node.removeAttribute(name);
    for (const { name, value } of next.attributes) node.setAttribute(name, value);
    patch(node, next);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const show = (id, ...children) => patch($(id), element("div", {}, ...children));
const note = text => text ? element("p", { class: "note" }, text) : null;
const badge = (tone, text) => element("span", { class: `state ${tone}` }, text);
const withCode = text => text.split("`").map((part, index) => index % 2 ? element("code", {}, part) : part);

// Hiding the focused control would send the keyboard back to the top.
function hide(id, isHidden) {
  $(id).hidden = isHidden && !$(id).contains(document.activeElement);
}

function table(name, heads, rows, emptyText) {
  if (!rows.length) return note(emptyText);
  const cell = (content, index) => index
    ? element("td", { "data-label": heads[index] }, content)
    : element("th", { "data-label": heads[index], scope: "row" }, content);
  return element("table", { "aria-label": name },
    element("thead", {}, element("tr", {}, heads.map(head => element("th", { scope: "col" }, head)))),
    element("tbody", {}, rows.map(row => element("tr", {}, row.map(cell)))));
}

// Words and numbers.

const none = "–";
const compareNames = new Intl.Collator("en", { numeric: true }).compare;
const whole = new Intl.NumberFormat("en").format;
const rounded = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 }).format;
const count = (number, noun) => `${whole(number)} ${noun}${number === 1 ? "" : "s"}`;
const sum = numbers => numbers.reduce((total, number) => total + number, 0);
const dotted = (...parts) => parts.filter(Boolean).join(" · ");

function scaled(value, units) {
  const entries = Object.entries(units);
  const [unit, size] = entries.findLast(([, size]) => value >= size) ?? entries[0];
  return `${rounded(value / size)}\u00a0${unit}`;
}

const duration = seconds => scaled(seconds, { "µs": 1e-6, ms: 1e-3, s: 1, min: 60, h: 3600 });
const bytes = size => scaled(size, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });

function clock(date) {
  return date.toDateString() === new Date().toDateString() ? date.toLocaleTimeString() : date.toLocaleString();
}

function list(names, limit, total = names.length) {
  const shown = names.slice(0, limit), rest = total - shown.length;
  return shown.join(", ") + (rest > 0 ? ` and ${whole(rest)} more` : "") || none;
}

// Rates and percentiles, from the growth of counters since the oldest answer.

function remember(status) {
  status.groupsByName = new Map(status.groups.map(group => [group.name, group]));
  const last = answers.at(-1);
  const isReset = status.groups.some(group => group.state !== "spare" && group.calls < last?.groupsByName.get(group.name)?.calls);
  const isRecent = ({ time }) => time < status.time && status.time - time <= windowSeconds;
  answers = [...(isReset ? [] : answers.filter(isRecent)), status];
  answeredAt = new Date();
}

// A replica that has arrived since the oldest answer has brought its counters along, so it counts from its first answer.
function earlier(group) {
  const states = answers.map(answer => answer.groupsByName.get(group.name));
  return states.find(before => before?.state === "active") ?? group;
}

const growth = (now, before) => Math.max(0, (now ?? 0) - (before ?? 0));

function rate(groups, counter) {
  const seconds = answers.at(-1).time - answers[0].time;
  return seconds ? rounded(sum(groups.map(group => growth(group[counter], earlier(group)[counter]))) / seconds) : none;
}

// Returns the bounds of the buckets that hold p99 and p50, from pairs of a histogram and its earlier value.
function percentiles(pairs) {
  const bounds = answers.at(-1).bucketSeconds;
  const labels = [...bounds.map(bound => `≤\u00a0${duration(bound)}`), `>\u00a0${duration(bounds.at(-1))}`];
  const counts = labels.map((_, index) =>
    sum(pairs.map(([now, before]) => growth(now?.counts[index], before?.counts[index]))));
  const at = fraction => {
    let rest = sum(counts) * fraction;
    return labels[counts.findIndex(number => (rest -= number) <= 0)];
  };
  return sum(counts) ? [at(0.99), `p50 ${at(0.5)}`] : [none, null];
}

const latency = groups => percentiles(groups.map(group => [group.latency, earlier(group).latency]));

// Health.

// Under load some member is always microseconds behind.
const delays = group => group.delayedBy.filter(delay => delay.seconds >= slowSeconds);

// Returns a sentence for each slow member, by name. It reads all kept answers, so that the verdict does not flicker.
function slowMembers(status) {
  const all = answers.flatMap(answer => answer.groups)
    .flatMap(group => delays(group).map(delay => ({ ...delay, group: group.name })));
  return new Map(status.members.flatMap(({ name }) => {
    const own = all.filter(delay => delay.name === name).sort((a, b) => b.seconds - a.seconds);
    if (!own.length) return [];
    const groups = list([...new Set(own.map(delay => delay.group))], 2), { positions, seconds } = own[0];
    return [[name, `Has delayed ${groups}: ${count(positions, "position")} behind, for ${duration(seconds)}.`]];
  }));
}

const causes = { died: "Died", silent: "Fell silent", slow: "Was demoted as slow" };

// Returns a sentence for each member that has failed lately and is not back, by name.
function lostMembers(status) {
  const lost = new Map();
  for (const { view, time, reason } of status.views.filter(({ time }) => status.time - time < lostSeconds)) {
    for (const [, names, cause] of reason.matchAll(/without (.+?) \((left|died|silent|slow)\)/g)) {
      const text = `${causes[cause]} at ${clock(new Date(time * 1000))} (view ${view}).`;
      for (const name of names.split(", ")) cause === "left" ? lost.delete(name) : lost.set(name, text);
    }
  }
  for (const { name, reason, seconds } of status.quarantines ?? []) {
    const wait = seconds > 0 ? `In quarantine for another ${duration(seconds)}.` : "Has not passed its probation yet.";
    lost.set(name, `${lost.get(name) ?? `${causes[reason]}.`} ${wait}`);
  }
  for (const { name } of status.members) lost.delete(name);
  return lost;
}

const isFailure = problem => problem.severity === "failure";

// A screen reader speaks each new verdict, so a verdict holds no measurement.
function verdict(status) {
  if (isPaused) return ["", "Paused"];
  if (failure) return ["failure", `No answer from ${status?.node ?? "the node"}`];
  if (!status) return ["", "Connecting"];
  if (status.isKeptOut) return ["failure", `${status.node} is kept out`];
  if (status.state === "joining") return ["warning", `${status.node} is joining`];
  if (status.state !== "member") return ["failure", `${status.node} is out of the cluster`];
  if (!status.hearsMajority) return ["failure", "No majority"];
  if (status.problems.some(isFailure)) return ["failure", "Unhealthy"];
  const silent = status.members.filter(member => !member.isHeard).map(member => member.name);
  if (silent.length) return ["warning", `Waiting for ${list(silent, 3)}`];
  const slow = [...slowMembers(status).keys()], lost = [...lostMembers(status).keys()];
  if (slow.length) return ["warning", `${list(slow, 3)} ${slow.length > 1 ? "are" : "is"} slow`];
  if (lost.length) return ["warning", `Running without ${list(lost, 3)}`];
  if (!status.ready) return ["warning", "Not ready"];
  return status.problems.length ? ["warning", "Running, with warnings"] : ["good", "Healthy"];
}

function summary(status) {
  const age = status ? `The data below is from ${clock(answeredAt)}.` : "";
  if (failure && !isPaused) return `${failure} ${age} This page keeps trying; another member's page may say more.`;
  if (isPaused || !status) return age;
  if (status.notReady) return status.problems.some(({ text }) => text === status.notReady) ? "" : status.notReady;
  const active = whole(status.groups.filter(group => group.state === "active").length);
  return `${count(status.members.length, "member")}; ${active} of ${count(status.groups.length, "group")} active here.`;
}

function tolerance(status) {
  if (!status?.tolerance || !status.hearsMajority || failure) return "";
  const { failures, limitingGroup } = status.tolerance;
  const limit = limitingGroup ? `, limited by the group ${limitingGroup}` : "";
  return `The cluster tolerates ${failures ? count(failures, "more failure") : "no more failures"}${limit}.`;
}

// Sections.

function showProblems(status) {
  const problems = [...status.problems].sort((a, b) => isFailure(b) - isFailure(a));
  const items = problems.slice(0, problemsMax).map(({ severity, text, advice }) => element("li", {},
    element("p", {}, badge(severity, `${severity}: `), withCode(text)), note(advice && withCode(advice))));
  const cut = problems.length > problemsMax ? element("li", {}, "status.json has the rest.") : null;
  show("problems", items.slice(0, problemsUnfolded));
  show("more-problems", items.slice(problemsUnfolded), cut);
  show("more-count", count(Math.max(0, problems.length - problemsUnfolded), "more problem"));
  hide("more", problems.length <= problemsUnfolded);
}

function showMembers(status) {
  const card = (name, tone, state, text, ...notes) => element("li", { class: tone },
    element("div", { class: "bar" }, element("h3", {}, name), badge(tone, state)),
    element("p", {}, text), notes.map(note));
  const slow = slowMembers(status);
  const loads = new Map(status.members.map(({ name }) => [name, 0]));
  for (const name of status.groups.flatMap(group => group.replicas)) loads.set(name, loads.get(name) + 1);
  const load = name => [
    element("meter", { max: status.groups.length, value: loads.get(name), "aria-hidden": true }),
    count(loads.get(name), "replica"),
  ];
  const present = status.members.map(({ name, role, link, address, processID, labels, isHeard }) => card(
    name, ...(!isHeard ? ["failure", "not heard"] : slow.has(name) ? ["warning", "slow"] : ["good", role]),
    isHeard ? slow.get(name) : "Dead, stopped, or cut off from this node.", load(name),
    dotted(name === status.node ? "this node" : link ?? "not connected", address, `process\u00a0${processID}`),
    dotted(...Object.entries(labels).sort().map(label => label.join(" ")))));
  const lost = [...lostMembers(status)].map(([name, text]) => card(name, "failure", "gone", text));
  show("members", present.length ? [...present, ...lost] : element("li", {}, "This node is in no view."));
}

function showTotals({ groups, disk, clients, mirror, pollers, resources }) {
  const tile = (name, figure, ...notes) => element("div", {}, element("dt", {}, name),
    element("dd", {}, element("p", { class: "figure" }, figure), notes.map(note)));
  const space = resources.find(({ resource }) => resource === "disk_bytes");
  const writes = disk
    ? [...percentiles([[disk.writes, answers[0].disk?.writes]]), `${bytes(disk.writtenBytes)} to ${disk.path}`]
    : [none, "no data directory"];
  show("totals",
    tile("Updates/s", rate(groups, "calls"), `${rate(groups, "queries")} queries/s`),
    tile("Latency, p99", ...latency(groups)),
    tile("Disk write, p99", ...writes, space && `${bytes(space.limit - space.used)} free`),
    ...mirror
      ? [tile("Mirror lag", duration(mirror.lagSeconds), mirror.isConnected ? bytes(mirror.lagBytes) : "not connected", mirror.fence)]
      : [],
    tile("Clients", whole(clients)),
    tile("Pollers", pollers.length, list([...new Set(pollers.map(poller => poller.mode))], 3)));
}

function groupState(group) {
  if (group.divergence) return { urgency: 2, tone: "failure", word: "diverged" };
  if (group.state === "failed") return { urgency: 2, tone: "failure", word: "failed" };
  if (!["active", "spare"].includes(group.state)) return { urgency: 1, tone: "warning", word: group.state };
  if (!answers.at(-1).hearsMajority) return { urgency: 1, tone: "failure", word: "stopped" };
  if (delays(group).length) return { urgency: 1, tone: "warning", word: "delayed" };
  return { urgency: 0, tone: "good", word: group.state };
}

function groupRow({ group, tone, word }) {
  const [p99, p50] = latency([group]), { log } = group;
  const delay = delays(group).map(({ name, seconds }) => `by ${name} for ${duration(seconds)}`).join(", ");
  return [
    [group.name, note(group.replicas.length ? `on ${list(group.replicas, 5)}` : "without replicas")],
    [badge(tone, word), note(dotted(group.divergence, group.reason, delay))],
    ...group.state === "spare" ? Array(5).fill(none) : [
      whole(group.entries),
      [rate([group], "calls"), note(`${whole(group.calls)} in all`)],
      rate([group], "queries"),
      [p99, note(p50)],
      log ? [bytes(log.bytes), note(`version ${whole(log.version)}`)] : "in memory",
    ],
  ];
}

function showGroups(status) {
  const wanted = $("filter").value.trim().toLowerCase();
  const found = status.groups.map(group => ({ group, ...groupState(group) }))
    .filter(({ group, word }) => word === wanted || group.name.toLowerCase().includes(wanted))
    .sort((a, b) => b.urgency - a.urgency || compareNames(a.group.name, b.group.name));
  const lastPage = Math.ceil(found.length / groupsPerPage) - 1;
  page = Math.max(0, Math.min(page, lastPage));
  const first = page * groupsPerPage, rows = found.slice(first, first + groupsPerPage).map(groupRow);
  show("groups", table("Groups", ["Group", "State", "Entries", "Updates/s", "Queries/s", "Latency, p99", "Log"], rows,
    wanted ? "No group has this name or state." : "This node hosts no group."));
  show("range", lastPage > 0 ? `${whole(first + 1)} to ${whole(first + rows.length)} of ` : "",
    count(found.length, "group"));
  $("previous").setAttribute("aria-disabled", page === 0);
  $("next").setAttribute("aria-disabled", page >= lastPage);
  hide("pages", lastPage < 1);
}

function showViews({ views }) {
  const rows = views.map(({ view, reason, time, seconds }) =>
    [view, reason, clock(new Date(time * 1000)), duration(seconds)]).reverse();
  show("views", table("Views", ["View", "Change", "At", "Took"], rows, "The view has not changed."));
}

function showResources({ resources }) {
  const percent = ({ used, limit }) => Math.floor(100 * used / limit);
  // A history is full in a healthy group.
  const fullest = resources.filter(({ resource, limit }) => limit > 0 && !resource.startsWith("kept_"))
    .sort((a, b) => percent(b) - percent(a));
  // One row for each kind: the rings of many busy groups would hide a full disk.
  const kinds = new Set();
  const distinct = fullest.filter(({ resource }) => !kinds.has(resource) && kinds.add(resource));
  const rows = distinct.slice(0, resourcesMax).map(entry => {
    const amount = entry.resource.endsWith("_bytes") ? bytes : whole, value = percent(entry);
    return [
      [entry.resource.replace(/_bytes$/, "").replaceAll("_", " "), note(entry.group)],
      [element("meter", { max: 100, high: 80, value, "aria-hidden": true }), `${value}\u00a0%`],
      `${amount(entry.used)} of ${amount(entry.limit)}`,
    ];
  });
  show("resources", table("Limits", ["Resource", "Full", "Used"], rows, "No resource is in use."));
}

function showLocks({ locks }) {
  const rows = locks.map(({ name, capacity, holders, waiters, waiting }) =>
    [[name, note(capacity > 1 && `capacity ${whole(capacity)}`)], list(holders), list(waiters, Infinity, waiting)]);
  show("locks", table("Locks", ["Lock", "Held by", "Waiting"], rows, "This node knows of no held lock."));
}

// The tables that actors report, such as those of streams.

function gauge(value, { name }) {
  if (name.endsWith("_bytes")) return bytes(value);
  if (name.endsWith("_seconds")) return value ? duration(value) : none;
  return Number.isInteger(value) ? whole(value) : rounded(value);
}

// Draws the stages of a pipeline from left to right. Each stage comes after those that its third label names.
function drawPipeline(name, columns, rows) {
  const width = 190, height = 128, gapX = 48, gapY = 16;
  const svg = (tag, attributes, ...children) =>
    element(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, ...children);
  const stages = new Map(), filled = [];
  for (const { labels: [, stage, after], values } of rows) {
    const sources = after.split(" ").map(source => stages.get(source)).filter(Boolean);
    const depth = Math.max(0, ...sources.map(source => source.depth + 1));
    filled[depth] = (filled[depth] ?? 0) + 1;
    stages.set(stage, { stage, sources, depth, place: filled[depth] - 1, values });
  }
  const tallest = Math.max(...filled), x = ({ depth }) => 1 + depth * (width + gapX);
  const y = ({ depth, place }) => 1 + (place + (tallest - filled[depth]) / 2) * (height + gapY);
  const edge = (from, to) => {
    const [x1, y1, x2, y2] = [x(from) + width, y(from) + height / 2, x(to), y(to) + height / 2];
    // An edge that skips a column passes below the stages between its ends.
    const dip = to.depth - from.depth > 1 ? tallest * (height + gapY) + height / 2 : null;
    return svg("path", { d: `M${x1} ${y1}C${x1 + gapX / 2} ${dip ?? y1} ${x2 - gapX / 2} ${dip ?? y2} ${x2} ${y2}` });
  };
  const box = entry => {
    const figure = heading => {
      const index = columns.findIndex(column => column.heading === heading);
      return gauge(entry.values[index], columns[index]);
    };
    const lines = [...["Requests/s", "Queue", "Batch size", "Latency"].map(heading => [heading, figure(heading)]),
      ["Workers", `${figure("Active")} + ${figure("Standby")} standby`]];
    return svg("g", { transform: `translate(${x(entry)} ${y(entry)})`, class: figure("Active") === "0" ? "warning" : "" },
      svg("rect", { width, height, rx: 10 }),
      svg("text", { x: 12, y: 24, class: "name" }, entry.stage.length > 20 ? `${entry.stage.slice(0, 19)}…` : entry.stage),
      lines.flatMap(([label, text], line) => [
        svg("text", { x: 12, y: 44 + 18 * line, class: "label" }, label),
        svg("text", { x: width - 12, y: 44 + 18 * line, "text-anchor": "end" }, text),
      ]));
  };
  const all = [...stages.values()], skips = all.some(to => to.sources.some(from => to.depth - from.depth > 1));
  const size = { width: filled.length * (width + gapX) - gapX + 2, height: tallest * (height + gapY) + (skips ? height / 4 : 2 - gapY) };
  return element("div", { class: "panel graph", role: "img", tabindex: 0, "aria-label": `The graph of the pipeline ${name}` },
    element("h3", {}, name), svg("svg", size, all.flatMap(to => to.sources.map(from => edge(from, to))), all.map(box)));
}

function showGauges({ gauges }) {
  show("gauges", gauges.filter(({ table }) => table.rows.length).map(({ group, table: { title, labels, columns, rows } }) => {
    const heads = [...labels.map(label => label[0].toUpperCase() + label.slice(1)), ...columns.map(column => column.heading)];
    const content = table(title, heads, rows.map(row => [...row.labels, ...row.values.map((value, index) => gauge(value, columns[index]))]));
    const pipelines = labels.join() === "pipeline,stage,after" ? [...new Set(rows.map(row => row.labels[0]))] : [];
    return element("section", {}, element("h2", {}, dotted(title, group)),
      pipelines.map(name => drawPipeline(name, columns, rows.filter(row => row.labels[0] === name))),
      element("div", { class: "panel" }, content));
  }));
}

function render() {
  const status = answers.at(-1), [tone, text] = verdict(status);
  const title = dotted(text, status?.cluster, "Lockstep");
  if (document.title !== title) document.title = title;
  $("health").className = tone;
  show("verdict", text);
  show("summary", withCode(summary(status)));
  show("tolerance", tolerance(status));
  show("pause", isPaused ? "Resume" : "Pause");
  if (!status) return;
  show("cluster", status.cluster);
  show("source", dotted(`Seen from ${status.node}`, status.view && `view ${status.view}`, clock(answeredAt)));
  $("data").hidden = false;
  for (const id of ["problems", "more", "data"]) $(id).classList.toggle("stale", failure !== null);
  for (const section of [showProblems, showMembers, showTotals, showGroups, showViews, showResources, showGauges, showLocks]) {
    section(status);
  }
}

// Polling and controls.

async function refresh() {
  try {
    const signal = AbortSignal.timeout(timeoutMilliseconds);
    const response = await fetch("status.json", { cache: "no-store", signal });
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
    const status = await response.json();
    if (isPaused) return;
    remember(status);
    failure = null;
  } catch (error) {
    failure = `status.json could not be read (${error.message}).`;
  }
  render();
}

async function poll() {
  try {
    if (!isPaused) await refresh();
  } finally {
    setTimeout(poll, pollMilliseconds);
  }
}

function turnTo(number) {
  page = number;
  render();
  show("announcement", $("range").textContent);
}

$("filter").oninput = () => turnTo(0);
$("previous").onclick = () => turnTo(page - 1);
$("next").onclick = () => turnTo(page + 1);
$("pause").onclick = () => {
  isPaused = !isPaused;
  render();
};
poll();
