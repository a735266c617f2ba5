// The log, the prompt, and the sessions that the prompt and the buttons use.
"use strict";

const logLimit = 200; // entries
const commandLimit = 1000; // characters of a command that the log repeats

let scrolledTo = 0; // where the page itself has last put the log

function scrollLog(top) {
  $("log").scrollTop = top;
  scrolledTo = $("log").scrollTop;
}

// append adds to the log. The log follows its end, unless the user has scrolled away to read.
function append(parent, ...children) {
  const { scrollTop, clientHeight, scrollHeight } = $("log");
  parent.append(...children);
  if (scrollTop === scrolledTo || scrollTop + clientHeight >= scrollHeight - 5) scrollLog($("log").scrollHeight);
}

function log(className, text) {
  const entry = make("div", className);
  entry.append(make("time", "", new Date().toLocaleTimeString([], { hour12: false })), make("span", "", abridge(text, commandLimit)));
  append($("log"), entry);
  if ($("log").children.length > logLimit) $("log").firstElementChild.remove();
  return entry;
}

// logColumns returns how many characters fit in a line of the log.
function logColumns() {
  const ruler = make("pre", "ruler", "0");
  $("log").append(ruler);
  const { paddingLeft, paddingRight } = getComputedStyle($("log"));
  const columns = ($("log").clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight)) / ruler.getBoundingClientRect().width;
  ruler.remove();
  return Math.floor(columns);
}

// runIn runs a line in a session, logs both the line and its reply, and returns the reply.
async function runIn(session, line) {
  const entry = log("command waiting", line);
  scrollLog($("log").scrollHeight);
  const reply = await session.send(line, logColumns());
  entry.classList.remove("waiting");
  if (reply.output) entry.append(make("pre", "", reply.output.replace(/\n$/, "")));
  if (reply.notice) entry.append(make("div", reply.failed ? "error" : "notice", reply.notice.replace(/\n$/, "")));
  scrollLog(entry.offsetTop); // a long reply is read from its beginning
  return reply;
}

// inNewSession lets a button work in a session of its own, so that it neither joins the prompt's
// transaction nor waits for the prompt's command.
async function inNewSession(work) {
  const session = new Session();
  try {
    await work(session);
  } finally {
    session.close();
  }
}

// runAll runs lines until one fails, and reports whether all succeeded.
async function runAll(session, lines) {
  for (const line of lines) if ((await runIn(session, line)).failed) return false;
  return true;
}

const run = (...lines) => inNewSession((session) => runAll(session, lines));

// ---- The prompt ----

// The state is kept in the tab, so a reload can't drop the user out of a transaction unnoticed.
const promptSession = new Session(JSON.parse(sessionStorage.getItem("session")) ?? {}, (state) => {
  sessionStorage.setItem("session", JSON.stringify(state));
  setText($("prompt-text"), state.prompt.trim());
});
if (promptSession.state.inTransaction) log("error", "The tab's last session was lost inside a transaction. Type rollback to go on.");
promptSession.send(""); // fetches the prompt

const typed = []; // lines, for the arrow keys
let recalled = 0;

const unfinished = []; // the running line, and those that were pasted or typed ahead

// enter runs a line after the earlier ones. It appears in the log only then, so that a long paste
// doesn't freeze the page.
async function enter(line) {
  if (/^[ \t]*$/.test(line)) return;
  recalled = typed.push(line);
  if (unfinished.push(line) > 1) return;
  for (; unfinished.length > 0; unfinished.shift()) await runIn(promptSession, unfinished[0]);
}

$("prompt").addEventListener("submit", (event) => {
  event.preventDefault();
  enter($("line").value);
  $("line").value = "";
});

// An input would join pasted lines into one command. Run them as a terminal does.
$("line").addEventListener("paste", (event) => {
  const { value, selectionStart, selectionEnd } = $("line");
  const lines = (value.slice(0, selectionStart) + event.clipboardData.getData("text")).split(/\r\n?|\n/);
  if (lines.length === 1) return;
  event.preventDefault();
  $("line").value = lines.pop() + value.slice(selectionEnd);
  lines.forEach(enter);
});

$("line").addEventListener("keydown", (event) => {
  if (event.isComposing) return; // an input method chooses its candidates with these keys
  const lines = { ArrowUp: -1, ArrowDown: 1 }[event.key], pages = { PageUp: -1, PageDown: 1 }[event.key];
  if (lines) {
    recalled = Math.max(0, Math.min(typed.length, recalled + lines));
    $("line").value = typed[recalled] ?? "";
  } else if (pages) {
    $("log").scrollTop += pages * $("log").clientHeight * .9;
  } else if (event.ctrlKey && event.key === "c" && $("line").selectionStart === $("line").selectionEnd && getSelection().isCollapsed) {
    unfinished.splice(1); // a terminal also drops what was typed ahead
    promptSession.interrupt();
    $("line").value = "";
  } else {
    return;
  }
  event.preventDefault();
});

$("line").focus({ preventScroll: true });
watchCluster();
