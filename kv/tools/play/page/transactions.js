// Shows the locks and versions of two keys while their section is open, and runs transactions on them.
"use strict";

const accounts = [...document.querySelectorAll(".account")].map((row) => ({ input: row.firstChild, records: row.lastChild }));
const keyOf = (account) => JSON.stringify(account.input.value).replace(/^"(\w+)"$/, "$1");
const transfers = [...document.querySelectorAll("[data-end]")];
const recordsPause = 300; // ms between two looks
const maxRecords = 20;

// drawAccount draws the output of mvcc. Each line has a time or "locked", the value, and the
// transaction.
async function drawAccount(account) {
  const { output, error } = await send(`mvcc ${keyOf(account)}`);
  if (account.shown === output + error) return;
  account.shown = output + error;
  const records = [...output.matchAll(/^. (\S+) +(.*?) +by transaction ([^,\n]+)(?:, (.*))?$/gm)];
  account.locked = records[0]?.[1] === "locked";
  const newest = records.find(([, time, value]) => time !== "locked" && /^(put|delete)/.test(value));
  account.balance = error ? NaN : newest?.[2].startsWith("put") ? Number(newest[2].slice(4)) : 100;
  account.records.replaceChildren(...records.slice(0, maxRecords).map(([, time, value, start, primary]) =>
    primary ? make("div", "record lock", `lock: ${value}\nstart ${start}\n${primary}`)
      : value === "rollback" ? make("div", "record rollback", `rollback\nstart ${start}`)
      : make("div", "record", `${value}\nstart ${start}\ncommit ${time}`)));
  if (records.length === 0) account.records.textContent = error || "no versions yet; a new account starts with 100";
}

async function drawAccounts() {
  await Promise.all(accounts.map(drawAccount));
  const obstacle = accounts.every((a) => a.locked)
    ? "The primary is still locked. For three seconds, readers bypass the locks, since the client may be alive. After that, the next reader rolls them back."
    : accounts.some((a) => a.locked) ? "A key is still locked. No server will clean up the lock: the next reader checks the primary and finishes the work."
    : keyOf(accounts[0]) === keyOf(accounts[1]) ? "Choose two different keys."
    : accounts.some((a) => Number.isNaN(a.balance)) ? "A transfer needs two keys with numeric values." : "";
  setText($("advice"), obstacle);
  for (const button of transfers) button.ariaDisabled = Boolean(obstacle);
}

for (const button of transfers) {
  button.onclick = () => {
    if (button.ariaDisabled !== "false") return;
    const puts = accounts.map((a, i) => `put ${keyOf(a)} ${a.balance + (i ? 10 : -10)}`);
    run(["begin", ...puts, button.dataset.end].join("\n"));
  };
}

// The reader takes no locks. It encounters the other key's lock first, so it has to check the
// primary.
$("reader").onclick = () => run(["begin", ...accounts.toReversed().map((a) => `get ${keyOf(a)}`), "commit"].join("\n"));

(async () => {
  for (;;) {
    if ($("transactions").open) await drawAccounts();
    await new Promise((wake) => setTimeout(wake, recordsPause));
  }
})();
