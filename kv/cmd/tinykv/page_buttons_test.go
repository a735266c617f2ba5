// Tests that the buttons and the summary on the "tinykv play" web page do and say what is true.

//go:build unix

package main

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const transferButton = `[data-end="commit"]`

// openAccounts opens the page's transactions and waits until it shows their records.
func (p pageTab) openAccounts() {
	p.t.Helper()
	p.Show()
	click(p.Browser, "#transactions summary")
	p.Await(`accounts.every((account) => account.shown)`)
}

// awaitCommits waits until the tab has finished n transfers, and returns how many have committed.
func (p pageTab) awaitCommits(n int) (committed int) {
	p.t.Helper()
	const ends = `[...document.querySelectorAll("#log .command")].
		filter((entry) => entry.children[1].textContent.endsWith("commit") && entry.children.length > 2)`
	p.Await(fmt.Sprintf(`%s.length === %d`, ends, n))
	p.Eval(ends+`.filter((entry) => !entry.querySelector(".error")).length`, &committed)
	return committed
}

func TestPageLosesNoTransfer(t *testing.T) {
	one := newTab(t, "1")
	two := one.another()
	two.openAccounts()
	one.openAccounts()
	one.DoubleClick(transferButton, "true")
	require.Equal(t, 2, one.awaitCommits(2))

	// Transfers from two tabs may conflict, but each one that commits must count.
	const clicks = 5
	for _, p := range []pageTab{one, two} {
		p.Await(fmt.Sprintf(`Array.from({ length: %d }, () => document.querySelector(%q).onclick())`,
			clicks, transferButton))
	}
	committed := one.awaitCommits(2+clicks) + two.awaitCommits(clicks)
	assert.Equal(t, fmt.Sprint(100-10*committed), one.enter("begin", "get a"))
	assert.Equal(t, fmt.Sprint(100+10*committed), one.enter("get m"))
}

// transferBetween types two keys and clicks Transfer 10 before the page can look at them.
func (p pageTab) transferBetween(from, to string) {
	p.t.Helper()
	const script = `accounts[0].input.value = %q, accounts[1].input.value = %q, document.querySelector(%q).click()`
	p.Await(fmt.Sprintf(script+", true", from, to, transferButton))
}

func TestPageBankGivesEachClickAnOutcome(t *testing.T) {
	p := newTab(t, "3")
	p.openAccounts()
	const lastLine = `([...$("log").children].findLast((entry) => !entry.matches(".event"))?.textContent ?? "")`
	t.Run("the buttons are in view", func(t *testing.T) {
		assert.Equal(t, "true", p.in(t).text(`String($("advice").getBoundingClientRect().bottom <= innerHeight)`))
	})
	t.Run("one key twice", func(t *testing.T) {
		p := p.in(t)
		p.transferBetween("a", "a")
		p.Await(lastLine + `.endsWith("Choose two different keys.")`)
		assert.Equal(t, "(no versions)", p.enter("mvcc a"))
	})
	t.Run("a value that isn't a number", func(t *testing.T) {
		p := p.in(t)
		p.enter("begin", "put word x", "commit")
		p.transferBetween("a", "word")
		p.Await(`$("log").textContent.includes("numeric values") && ` + lastLine + `.endsWith("rollbackOK")`)
		assert.Equal(t, "(no versions)", p.enter("mvcc a"))
	})
	t.Run("a live client's lock", func(t *testing.T) {
		p := p.in(t)
		p.enter("begin", "lock a")
		p.Await(`$("advice").textContent.includes("while its client lives")`)
		p.transferBetween("a", "m")
		p.Await(lastEntry + `.textContent.includes("commit") && ` + lastEntry + `.querySelector(".error")`)
		p.enter("rollback")
	})
	t.Run("no majority", func(t *testing.T) {
		p := p.in(t)
		p.enter("kill 1", "kill 2")
		p.Await(`$("advice").textContent.includes("can't be read") && !$("problems").hidden`)
		p.Await(`$("problems").offsetTop >= document.querySelector("main").getBoundingClientRect().bottom - 1`)
		p.Screenshot("bank-without-majority")
	})
}

func TestPageExplainsKilledStores(t *testing.T) {
	p := newTab(t, "3")
	t.Run("Enter twice on Kill", func(t *testing.T) {
		p := p.in(t)
		p.Await(`document.querySelector('[data-key="k"]').focus(), true`)
		p.Press(kb.Enter)
		p.Await(`state.stores[0].state === "killed"`)
		p.Press(kb.Enter)
		assert.Equal(t, "kill 1", p.text(lastEntry+`.children[1].textContent`))
		p.enter("restart 1")
		p.Await(`state.stores[0].state === "alive"`)
	})
	t.Run("double click on Kill", func(t *testing.T) {
		p := p.in(t)
		p.DoubleClick(`[data-key="k"]`, `state.stores[0].state === "killed"`)
		assert.Equal(t, "kill 1", p.text(lastEntry+`.children[1].textContent`))
	})
	t.Run("no majority", func(t *testing.T) {
		p := p.in(t)
		// If store 3 is the leader, it answers reads until its lease ends. A write always fails.
		reply := p.enter("kill 2", "put a 1")
		assert.Contains(t, reply, "run restart 1, and restart 2")
		assert.NotRegexp(t, "rpc|transport", reply)
		p.Await(`select(1, 3), document.querySelector('[data-key="l"]').ariaDisabled === "true"`)
		p.Screenshot("no-majority")
	})
}

func TestPageShowsAnEntrysCommand(t *testing.T) {
	p := newTab(t, "3")
	p.enter("put a '<b>1'")
	index := regexp.MustCompile(`(?m)^(\d+) .*put "a"`).FindStringSubmatch(p.enter("log 1"))[1]
	t.Run("click on an entry", func(t *testing.T) {
		p := p.in(t)
		cell := fmt.Sprintf(`.member .entries [title="log 1 %s"]`, index)
		p.Await(fmt.Sprintf(`document.querySelector(%q)`, cell))
		click(p.Browser, cell)
		p.Await(fmt.Sprintf(`%s.children[1].textContent === "log 1 %s"`, lastEntry, index))
		assert.Contains(t, p.reply(), `put "a" "<b>1"`)
	})
	t.Run("the button", func(t *testing.T) {
		p := p.in(t)
		click(p.Browser, "#show-entries")
		p.Await(lastEntry + `.children[1].textContent === "log 1"`)
		p.Await(lastEntry + `.textContent.includes('put "a" "<b>1"')`)
		p.Screenshot("entries")
	})
}

func TestPageForgetsARemovedStore(t *testing.T) {
	p := newTab(t, "3")
	assert.Contains(t, p.enter("remove-store 1"), "drain it first")
	p.enter("add-store", "drain 1")
	p.Await(`state.regions[0].peers.every((peer) => peer.store !== 1)`)
	p.Await(`$("log").textContent.includes("leave a drained or lost store")`)
	p.Await(`select(1, 1), document.querySelector('[data-key="m"]').ariaDisabled === "true"`)
	p.Await(`document.querySelector('[data-key="x"]')?.ariaDisabled === "false"`)
	p.Click(`[data-key="x"]`)
	require.Equal(t, "OK", p.reply())
	p.Await(`state.stores[0].id === 2`)
	p.Await(`$("summary").textContent === "3 stores, 1 region, all healthy"`)
	p.Await(`document.querySelectorAll(".cell").length === 3`)
	assert.NotContains(t, p.enter("status"), "restart")
	assert.Contains(t, p.enter("restart 1"), "unknown store 1")
	p.Screenshot("removed")
}

func TestPageOfAStandaloneStore(t *testing.T) {
	p := newTab(t, "1")
	t.Run("split is disabled", func(t *testing.T) {
		p := p.in(t)
		assert.Equal(t, "true", p.text(`document.querySelector('[data-key="s"]').ariaDisabled`))
	})
	p.ExpectError("ERR_CONNECTION")
	t.Run("after play has ended", func(t *testing.T) {
		p := p.in(t)
		p.play.press("quit" + enter)
		require.NoError(t, p.play.Wait())
		p.Await(`$("summary").textContent.includes("not responding")`)
		click(p.Browser, ".cell")
		assert.Contains(t, p.text(`$("summary").textContent`), "not responding")
		assert.Contains(t, p.enter("get a"), "not responding")
		p.Screenshot("ended")
	})
}
