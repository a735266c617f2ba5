// Shows the locks and versions of two keys while their section is open, and runs transactions on them.
"use strict";

const accounts = [...document.querySelectorAll(".account")]
  .map((row) => ({ input: row.firstChild, records: row.lastChild, session: new Session() }));
const keyOf = (account) => JSON.stringify(account.input.value).replace(/^"(\w+)"$/, "$1");
const recordsPause = 300; // ms between two looks
const maxRecords = 20;
const sameKeys = "Choose two different keys.", notNumeric = "A transfer needs two keys with numeric values.";

// balanceOf returns the number in a value as the shell prints it, or null. A new account has 100.
const balanceOf = (value) => value === "(not found)" ? 100n : /^-?\d+$/.test(value) ? BigInt(value) : null;

// drawAccount draws the output of mvcc. Each line has a time or "locked", the value, and the
// transaction.
async function drawAccount(account) {
  const { output, notice, failed } = await account.session.send(`mvcc ${keyOf(account)}`);
  const error = failed ? notice : "";
  // A live client's commit also takes locks, but they are gone by the next look.
  account.lasting = account.shown === output + error;
  if (account.lasting) return;
  account.shown = output + error;
  account.error = error;
  const records = [...output.matchAll(/^. (\S+) +(.*?) +by transaction ([\d:.+]+)(?:, (primary .*))?$/gm)];
  account.primary = records[0]?.[4]; // set only for a lock
  const newest = records.find(([, time, value]) => time !== "locked" && /^(put|delete)/.test(value));
  account.numeric = !newest?.[2].startsWith("put") || balanceOf(newest[2].slice(4)) !== null;
  account.records.replaceChildren(...records.slice(0, maxRecords).map(([, time, value, start, primary]) =>
    primary ? make("div", "record lock", `lock: ${value}\nstart ${start}\n${primary}`)
      : value === "rollback" ? make("div", "record rollback", `rollback\nstart ${start}`)
      : make("div", "record", `${value}\nstart ${start}\ncommit ${time}`)));
  if (records.length === 0) account.records.textContent = error || "no versions yet; a new account starts with 100";
}

// advice explains what the last look found. It may be out of date, so no button relies on it.
function advice() {
  const locked = accounts.filter((a) => a.primary && a.lasting);
  const isPrimary = (account) => [account.input.value, keyOf(account)].some((key) => account.primary === `primary ${key}`);
  if (disconnected) return "The cluster is not responding.";
  if (accounts.some((a) => a.error)) return "The records can't be read: see the error above.";
  if (locked.some(isPrimary)) return "The primary is locked, and stays so while its client lives. If that has died, the next transaction that it blocks rolls it back, after three seconds.";
  if (locked.length > 0) return "A key is locked. No server cleans up a lock: the next reader asks the primary, and finishes the work if the transaction has ended.";
  if (keyOf(accounts[0]) === keyOf(accounts[1])) return sameKeys;
  return accounts.every((a) => a.numeric) ? "" : notNumeric;
}

// transfer checks and reads everything inside its transaction. If another one changes the balances,
// the commit fails with a conflict instead of losing that update. It reads the second key after it
// has written the first, so that even two spellings of one key would keep the total.
async function transfer(session, [from, to], end) {
  if (from === to) return log("error", sameKeys);
  if (!await runAll(session, ["begin"])) return;
  for (const [key, amount] of [[from, -10n], [to, 10n]]) {
    const { output, failed } = await runIn(session, `get ${key}`);
    const balance = balanceOf(output.trimEnd());
    if (!failed && balance === null) log("error", notNumeric);
    if (balance === null || !await runAll(session, [`put ${key} ${balance + amount}`])) return runAll(session, ["rollback"]);
  }
  return runAll(session, [end]);
}

let lastTransfer = Promise.resolve(); // a tab's transfers take turns, so that their lines don't mix in the log
for (const button of document.querySelectorAll("[data-end]")) {
  button.onclick = () => {
    const keys = accounts.map(keyOf);
    lastTransfer = lastTransfer.then(() => inNewSession((session) => transfer(session, keys, button.dataset.end)));
  };
}

// The reader takes no locks. It encounters the other key's lock first, so it has to check the
// primary.
$("reader").onclick = () => run("begin", ...accounts.toReversed().map((a) => `get ${keyOf(a)}`), "commit");

(async () => {
  for (;;) {
    if ($("transactions").open) {
      if (!disconnected) await Promise.all(accounts.map(drawAccount));
      setText($("advice"), advice());
    }
    await new Promise((wake) => setTimeout(wake, recordsPause));
  }
})();
