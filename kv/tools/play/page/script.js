// Draws each state that /events sends, and the buttons that act on it.
"use strict";

const $ = (id) => document.getElementById(id);

let state = { stores: [], regions: [], problems: [] };
let disconnected = false; // the state is the last one that arrived before its socket closed
const selectedCell = ".region:not(.gone) .cell[tabindex='0']";
const selected = { region: 0, store: 0 }; // ids: the cell to which buttons and keys apply

// make returns an element with the given class and text.
function make(tag, className = "", text = "") {
  const element = document.createElement(tag);
  element.className = className;
  element.textContent = text;
  return element;
}

// setText sets the text only if it differs, because screen readers announce changes.
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

// list gives parent one child per item, in order. Existing child elements are reused so that CSS
// can animate their changes.
function list(parent, items, create, update) {
  const old = new Map();
  for (const child of parent.children) if (!child.classList.contains("gone")) old.set(child.dataset.id, child);
  const ids = new Set(items.map((item) => String(item.id)));
  for (const [id, child] of old) {
    if (ids.has(id)) continue;
    child.classList.add("gone");
    setTimeout(() => child.remove(), 450);
  }
  let next = parent.firstElementChild;
  for (const item of items) {
    while (next?.classList.contains("gone")) next = next.nextElementSibling;
    let child = old.get(String(item.id));
    if (child) {
      next = child.nextElementSibling;
    } else {
      child = create(item);
      child.dataset.id = item.id;
      parent.insertBefore(child, next);
    }
    update(child, item);
  }
}

const works = (store) => store.state === "alive" && !store.cut;
const trouble = (store) => store.state !== "alive" ? store.state.split(":")[0] : store.cut ? "cut off" : "";
const runs = (store) => ["alive", "paused", "does not answer"].includes(store.state);
const drainState = (store) => state.regions.some((r) => r.peers.some((p) => p.store === store.id)) ? "draining" : "drained";
const count = (n, what) => `${n} ${what}${n === 1 ? "" : "s"}`;

const abridge = (text, limit) => text.length > limit ? `${text.slice(0, limit).toWellFormed()}…` : text;

function size(bytes) {
  const units = ["bytes", "KiB", "MiB", "GiB"];
  const unit = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${(bytes / 1024 ** unit).toFixed(unit ? 1 : 0)} ${units[unit]}`;
}

// drawSummary shows which stores have faults and what that means for clients, followed by the
// scheduler's health report.
function drawSummary() {
  const { stores, regions, moreRegions, problems } = state;
  const faults = Object.entries(Object.groupBy(stores.filter(trouble), trouble))
    .map(([what, some]) => `${some.length > 1 ? "stores" : "store"} ${some.map((s) => s.id).join(", ")} ${what}`);
  const idle = regions.filter((r) => !r.leader).length;
  const shown = `${moreRegions ? "the first " : ""}${count(regions.length, "region")}`;
  const total = moreRegions ? `more than ${regions.length} regions` : shown;
  const service = idle ? `${idle} of ${shown} out of service`
    : !faults.length ? `${total}, ${problems.length ? count(problems.length, "problem") : "all healthy"}`
    : moreRegions ? `${shown} still have a leader`
    : regions.length > 1 ? "every region still has a leader" : "the region still has a leader";
  setText($("summary"), disconnected ? notResponding
    : faults.length ? `${faults.join(", ")}; ${service}` : `${count(stores.length, "store")}, ${service}`);
  $("summary").classList.toggle("broken", disconnected || idle + faults.length + problems.length > 0);
  $("problems").hidden = disconnected || problems.length === 0;
  $("problems").replaceChildren(...problems.map((p) => {
    const line = make("li", p.critical ? "critical" : "");
    line.append(make("b", "", `${p.subject}: ${p.detail}`), make("span", "", p.remedy));
    return line;
  }));
}

// ---- The map ----

function draw() {
  const { stores, regions } = state;
  const root = document.documentElement;
  root.style.setProperty("--stores", stores.length);
  root.style.setProperty("--regions", regions.length);
  root.classList.toggle("disconnected", disconnected);
  root.classList.toggle("many", regions.length > 40);
  root.classList.toggle("crowded", stores.length > 5);
  if (!stores.some((s) => s.id === selected.store)) selected.store = stores[0]?.id;
  if (!regions.some((r) => r.id === selected.region)) selected.region = regions[0]?.id;

  list($("lanes"), stores, () => make("div", "lane"), (lane, s) => {
    lane.classList.toggle("stopped", s.state !== "alive");
    lane.classList.toggle("cut", s.cut);
  });
  list($("stores"), stores, (s) => {
    const head = make("div", "store");
    head.role = "columnheader";
    const name = make("b"), note = make("small");
    name.append(make("span", "", "store "), s.id);
    note.append(make("span", "", "leads "), make("i"), make("span"));
    head.append(name, note);
    head.onclick = () => select(selected.region, s.id);
    return head;
  }, (head, s) => {
    const leads = regions.filter((r) => r.leader === s.id).length;
    head.classList.toggle("broken", !works(s));
    const [prefix, note, suffix] = head.lastChild.children;
    prefix.hidden = suffix.hidden = !works(s) || s.drain;
    setText(note, trouble(s) || (s.drain ? drainState(s) : String(leads)));
    setText(suffix, leads === 1 ? " region" : " regions");
  });
  list($("regions"), regions, createRegion, updateRegion);
}

function createRegion() {
  const row = make("div", "region");
  row.role = "row";
  const name = make("div", "name");
  name.role = "rowheader";
  const cells = make("div", "cells");
  cells.append(make("div", "thread"), make("div", "leader none"));
  row.append(make("span", "key"), name, cells);
  return row;
}

function updateRegion(row, r) {
  const [key, name, cells] = row.children;
  const thread = cells.querySelector(".thread"), leader = cells.querySelector(".leader");
  const center = (store) => (state.stores.findIndex((s) => s.id === store) + .5) / state.stores.length * 100;
  const places = r.peers.map((p) => center(p.store));

  setText(key, r.start || "start");
  key.title = r.start;
  key.classList.toggle("bound", !r.start);
  setText(name, `region ${r.id}`);
  row.classList.toggle("broken", !r.leader);
  row.classList.toggle("selected", r.id === selected.region);
  thread.style.setProperty("--from", `${Math.min(...places)}%`);
  thread.style.setProperty("--to", `${100 - Math.max(...places)}%`);
  if (r.leader) leader.style.setProperty("--at", `${center(r.leader)}%`);
  leader.classList.toggle("none", !r.leader);

  for (const cell of cells.querySelectorAll(".cell")) {
    if (!state.stores.some((s) => s.id === Number(cell.dataset.store))) cell.remove();
  }
  const replicas = state.stores.map((s) => ({ id: s.id, store: s, peer: r.peers.find((p) => p.store === s.id) }));
  for (const { id, store, peer } of replicas) {
    let cell = cells.querySelector(`[data-store="${id}"]`);
    if (!cell) {
      cell = make("div", "cell");
      cell.role = "gridcell";
      cell.dataset.store = id;
      cell.onclick = () => select(r.id, id);
      cells.insertBefore(cell, leader);
    }
    const role = !peer ? "no replica" : r.leader === id ? "leader" : peer.learner ? "learner" : "follower";
    cell.ariaLabel = `region ${r.id}, store ${id}: ${role}`;
    const here = r.id === selected.region && id === selected.store;
    cell.tabIndex = here ? 0 : -1;
    cell.ariaSelected = here;
    if (!peer) cell.replaceChildren();
    else if (!cell.firstChild) cell.append(make("i", "replica"));
    cell.firstChild?.classList.toggle("learner", peer.learner);
    cell.firstChild?.classList.toggle("unreachable", !works(store));
  }
}

function select(region, store, focus = true) {
  Object.assign(selected, { region, store });
  render();
  if (focus) document.querySelector(selectedCell)?.focus();
}

// ---- Raft ----

// drawRaft draws the selected region's logs on one axis, which extends from the newest entries back
// to the slowest replica.
function drawRaft() {
  const r = state.regions.find((r) => r.id === selected.region);
  const logs = r?.peers.map((p) => p.raft).filter(Boolean) ?? [];
  $("raft").hidden = logs.length === 0; // a standalone store has no log
  if ($("raft").hidden) return;
  setText($("raft-title"), `Raft in region ${r.id}`);
  $("writing").disabled = disconnected || !r.counter;
  if (disconnected) $("writing").checked = false;

  const newest = Math.max(...logs.map((log) => log.appended)), slowest = Math.min(...logs.map((log) => log.applied));
  let step = 5; // entries between two labels
  while (newest - slowest > 4 * step) step *= 2;
  const from = Math.max(0, Math.ceil((newest + 1) / step) - 6) * step;
  const cells = Array.from({ length: 30 }, (_, i) => from + i * step / 5 + 1); // the first entry of each; a long axis has several in a cell
  $("axis").replaceChildren(...[1, 2, 3, 4, 5, 6].map((i) => make("span", "", from + i * step)));

  list($("members"), r.peers.map((p) => ({ ...p, id: p.store })), ({ id }) => {
    const member = make("div", "member"), log = make("div", "entries");
    log.append(...cells.map(() => make("i")));
    member.append(make("b", "", `store ${id}`), make("span", "role"), make("span", "term"), make("span", "note"), make("span", "indexes"), log);
    member.onclick = () => select(selected.region, id, false);
    return member;
  }, (member, { id, learner, raft }) => {
    const store = state.stores.find((s) => s.id === id) ?? { state: "alive" }, silent = store.state !== "alive";
    const [, role, term, note, indexes, log] = member.children;
    const behind = raft ? Math.max(...logs.map((log) => log.committed)) - raft.appended : 0;
    member.classList.toggle("selected", id === selected.store);
    member.classList.toggle("silent", silent);
    setText(role, silent ? trouble(store) : learner ? "learner" : raft?.role ?? "no report");
    role.dataset.role = role.textContent;
    setText(term, raft ? `term ${raft.term}` : "");
    // Stores report at slightly different times, so a healthy replica may appear to be an entry or
    // two behind.
    setText(note, raft?.installing ? "installing a snapshot"
      : [!silent && trouble(store), behind > (works(store) ? 2 : 0) && `${behind} behind`].filter(Boolean).join(", "));
    setText(indexes, raft ? `applied ${raft.applied} · committed ${raft.committed} · appended ${raft.appended}` : "");
    cells.forEach((index, i) => {
      const cell = log.children[i], last = index + step / 5 - 1;
      const line = `log ${r.id} ${index}` + (last > index ? ` ${last}` : "");
      cell.className = ["compacted", "applied", "committed", "appended"].find((kind) => index <= raft?.[kind]) ?? "";
      const hasEntry = !["compacted", ""].includes(cell.className);
      cell.title = hasEntry ? line : "";
      cell.onclick = () => hasEntry && run(line);
    });
  });
}

$("show-entries").onclick = () => run(`log ${selected.region}`);

const writePause = 250; // ms between two puts: slow enough to follow
const writerSession = new Session();
let written = 0, writer = false;

// While the switch is on, puts are sent to the selected region one after another. Only the first
// put and the first of any consecutive errors are logged.
$("writing").onchange = async () => {
  if (writer) return;
  writer = true;
  for (let first = true, failed = false; $("writing").checked; first = false) {
    const key = state.regions.find((r) => r.id === selected.region)?.counter, line = `put ${key} ${++written}`;
    if (key && first) log("command", `${line}, and so on`);
    const reply = key ? await writerSession.send(line) : {};
    if (reply.failed && !failed) append(log("command", line), make("div", "error", reply.notice.trimEnd()));
    failed = reply.failed;
    await new Promise((wake) => setTimeout(wake, writePause));
  }
  writer = false;
};

// ---- Commands ----

// whyNotLead returns why a store can't take over a region's leadership, if it can't.
function whyNotLead(r, s) {
  const peer = r.peers.find((p) => p.store === s.id);
  return !works(s) ? "unreachable" : !peer ? "lacks a replica" : peer.learner ? "is a learner" : !r.leader && "no leader";
}

// storeCommands and regionCommands return the actions for the selected store and region. Each has a
// key, a name, a shell line and, if it is unavailable, the reason.
function storeCommands(s) {
  const alone = state.stores.length === 1 && "no other store";
  const leadAll = { key: "l", name: "Lead all", line: `leader ${s.id}`, why: alone || state.regions.map((r) => whyNotLead(r, s)).find(Boolean) };
  const remove = { key: "x", name: "Remove", line: `remove-store ${s.id}`, why: drainState(s) === "draining" && "has replicas" };
  return [
    runs(s) ? { key: "k", name: "Kill", line: `kill ${s.id}` } : { key: "r", name: "Restart", line: `restart ${s.id}` },
    s.state === "paused" ? { key: "p", name: "Resume", line: `resume ${s.id}` }
      : { key: "p", name: "Pause", line: `pause ${s.id}`, why: !runs(s) && "not running" },
    s.cut ? { key: "h", name: "Heal", line: `heal ${s.id}` } : { key: "c", name: "Partition", line: `partition ${s.id}`, why: alone },
    s.drain ? remove : leadAll,
    s.drain ? { key: "u", name: "Undrain", line: `undrain ${s.id}` } : { key: "d", name: "Drain", line: `drain ${s.id}`, why: alone },
    { key: "a", name: "Add a store", line: "add-store", why: alone && "a standalone store" },
  ];
}

function regionCommands(r, s) {
  const at = state.regions.indexOf(r);
  // A region merges only into its left neighbour, so the first region absorbs the second.
  const [left, right] = state.regions.slice(Math.max(at - 1, 0));
  const has = r.peers.some((p) => p.store === s.id);
  // A replica whose store is down moves first, and the leader last.
  const worth = (p) => (works(state.stores.find((o) => o.id === p.store)) ? 1 : 0) + (p.store === r.leader ? 1 : 0);
  const from = r.peers.toSorted((a, b) => worth(a) - worth(b))[0]?.store;
  return [
    { key: "s", name: "Split", line: `split ${r.split}`,
      why: state.stores.length === 1 ? "a standalone store" : !r.leader ? "no leader" : !r.split && "no key inside" },
    { key: "g", name: "Merge", line: `merge ${right?.id} ${left.id}`, why: !right ? "no other region" : !(left.leader && right.leader) && "no leader" },
    { key: "t", name: "Lead here", line: `transfer ${r.id} ${s.id}`, why: r.leader === s.id ? "is leader" : whyNotLead(r, s) },
    { key: "m", name: "Move here", line: `move ${r.id} ${from} ${s.id}`,
      why: has ? "has replica" : !works(s) ? "unreachable" : s.drain ? drainState(s) : !r.leader && "no leader" },
  ];
}

function drawCommands() {
  const s = state.stores.find((s) => s.id === selected.store);
  const r = state.regions.find((r) => r.id === selected.region);
  const groups = { store: s ? storeCommands(s) : [], region: s && r ? regionCommands(r, s) : [] };
  if (s) {
    setText($("store-title"), `Store ${s.id}`);
    setText($("store-about"), disconnected ? "unknown" : s.state + (s.cut ? ", cut off from the others" : "") + (s.drain ? `, ${drainState(s)}` : ""));
  }
  if (r) {
    setText($("region-title"), `Region ${r.id}`);
    setText($("region-about"), `${abridge(r.start || "start", 16)} to ${abridge(r.end || "end", 16)}, ` +
      (r.leader ? size(r.size) : "no leader")); // only a leader reports the size
  }
  for (const [group, commands] of Object.entries(groups)) {
    list($(`${group}-commands`), commands.map((c, id) => ({ ...c, id })), () => {
      const button = make("button");
      button.append(make("span"), make("kbd"), make("code"));
      // By the second click of a double click, Kill has become Restart.
      button.onclick = (event) => event.detail > 1 || button.ariaDisabled === "true" || run(button.dataset.line);
      return button;
    }, (button, c) => {
      const [name, key, line] = button.children;
      if (name.textContent !== c.name) button.blur(); // a second Enter was meant for Kill too
      setText(name, c.name);
      setText(key, c.key);
      const why = disconnected ? "no connection" : c.why;
      setText(line, why || c.line);
      line.title = line.textContent;
      button.dataset.key = button.ariaKeyShortcuts = c.key;
      button.dataset.line = c.line;
      button.ariaDisabled = Boolean(why);
    });
  }
}

// ---- Keys ----

const steps = { ArrowUp: [-1, 0], ArrowDown: [1, 0], ArrowLeft: [0, -1], ArrowRight: [0, 1], PageUp: [-10, 0], PageDown: [10, 0],
  Home: [-Infinity, 0], End: [Infinity, 0] };

// Letters are shortcuts only in the map. Anywhere else, they start a command at the prompt.
document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
  const step = steps[event.key], inMap = event.target.matches(".cell");
  if (event.key === "Escape") {
    select(selected.region, selected.store);
  } else if (event.target.matches("#line, .account input")) {
    return;
  } else if (event.key === "/") {
    $("line").focus();
  } else if (!inMap) {
    if (/^\S$/u.test(event.key)) $("line").focus(); // the prompt then receives the character
    return;
  } else if (step) {
    const move = (items, id, by) => items[Math.max(0, Math.min(items.length - 1, items.findIndex((i) => i.id === id) + by))]?.id;
    select(move(state.regions, selected.region, step[0]), move(state.stores, selected.store, step[1]));
  } else {
    const button = document.querySelector(`[data-key="${CSS.escape(event.key)}"]`);
    if (!button) return;
    if (!event.repeat) button.click();
  }
  event.preventDefault();
});

// ---- Events ----

function render() {
  const inMap = document.activeElement.matches(".cell");
  draw();
  drawSummary();
  drawRaft();
  drawCommands();
  // A merge or a removal may have taken the focused cell away.
  if (inMap && !document.activeElement.matches(selectedCell)) document.querySelector(selectedCell)?.focus();
}

const reconnectPause = 1000; // ms

// watchCluster draws each state until the socket closes. It tries again if this socket had worked,
// because a browser also closes the sockets of a tab that it has put to sleep.
function watchCluster() {
  const socket = openSocket("events");
  socket.onmessage = (event) => {
    const message = JSON.parse(event.data);
    state = message.state;
    disconnected = false;
    render();
    for (const line of message.events ?? []) log("event", line);
  };
  socket.onclose = () => {
    if (!disconnected) setTimeout(watchCluster, reconnectPause);
    disconnected = true;
    render();
  };
}
