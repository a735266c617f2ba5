// Package browser drives headless Chromium in tests, through the Chrome DevTools Protocol. Tests click and type as people do, and
// read what the page then shows.
//
//	test ──► Browser ──► pipe: JSON messages, a zero byte after each ──► Chromium
//
// Invariants:
//
//  1. Every wait ends after waitLimit, and then the test fails.
//  2. Errors that a page reports are kept: exceptions, console.error, and resources that are missing.
//
// Example:
//
//	b := browser.Start(t) // skips the test with -short, or if there is no Chromium
//	b.Open(server.URL, 390, 844)
//	b.Click("button")
//	b.Await(`document.title === "done"`)
//	assert.Empty(t, b.Errors())
//
// The protocol: https://chromedevtools.github.io/devtools-protocol/
package browser

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// waitLimit is the timeout for a response and for a wait on a page. Chromium starts slowly on a busy machine.
const waitLimit = 3 * time.Minute

// Browser is a Chromium with one tab.
type Browser struct {
	t       testing.TB
	in, out *os.File // pipes: requests to the browser, and its answers
	read    *bufio.Reader
	session string // of the tab
	lastID  int
	errors  []string
}

// Start starts Chromium, which ends with the test. With -short or without Chromium it skips the test.
func Start(t testing.TB) *Browser {
	t.Helper()
	if testing.Short() {
		t.Skip("starts Chromium: run it without -short")
	}
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("needs Chromium: install the package chromium")
	}
	args := []string{"--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--hide-scrollbars", "--user-data-dir=" + t.TempDir(), "--remote-debugging-pipe"}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium refuses to start as root with the sandbox
	}
	requests, in, err := os.Pipe()
	require.NoError(t, err)
	out, answers, err := os.Pipe()
	require.NoError(t, err)
	cmd := exec.Command(program, args...)
	cmd.ExtraFiles = []*os.File{requests, answers} // descriptors 3 and 4
	require.NoError(t, cmd.Start())
	requests.Close()
	answers.Close()
	b := &Browser{t: t, in: in, out: out, read: bufio.NewReader(out)}
	t.Cleanup(func() {
		in.Close() // ends Chromium, which removes its locks from the directory
		kill := time.AfterFunc(waitLimit, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait()
		kill.Stop()
		out.Close()
	})

	var tab struct{ TargetID string }
	b.call("Target.createTarget", values{"url": "about:blank"}, &tab)
	var attached struct{ SessionID string }
	b.call("Target.attachToTarget", values{"targetId": tab.TargetID, "flatten": true}, &attached)
	b.session = attached.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(domain+".enable", nil, nil)
	}
	return b
}

// values are the parameters of a method.
type values map[string]any

// message is a request, an answer or an event.
type message struct {
	ID        int             `json:"id,omitempty"` // of a request and its answer
	SessionID string          `json:"sessionId,omitempty"`
	Method    string          `json:"method,omitempty"`
	Params    any             `json:"params,omitempty"`
	Result    json.RawMessage `json:"result,omitempty"`
	Error     json.RawMessage `json:"error,omitempty"`
}

// call calls a method of the protocol, and decodes its result if result is not nil.
func (b *Browser) call(method string, params values, result any) {
	b.t.Helper()
	b.lastID++
	request, err := json.Marshal(message{ID: b.lastID, SessionID: b.session, Method: method, Params: params})
	require.NoError(b.t, err)
	_, err = b.in.Write(append(request, 0))
	require.NoError(b.t, err, "%s: Chromium has ended", method)
	require.NoError(b.t, b.out.SetReadDeadline(time.Now().Add(waitLimit)))
	for {
		line, err := b.read.ReadBytes(0)
		require.NoError(b.t, err, "%s: no answer from Chromium", method)
		var m message
		require.NoError(b.t, json.Unmarshal(line[:len(line)-1], &m))
		if m.ID == 0 {
			b.keepError(m.Method, line[:len(line)-1])
			continue
		}
		require.Empty(b.t, string(m.Error), method)
		if result != nil {
			require.NoError(b.t, json.Unmarshal(m.Result, result))
		}
		return
	}
}

func (b *Browser) keepError(method string, event []byte) {
	var e struct {
		Params struct {
			Type  string                 // of a call of the console
			Entry struct{ Level string } // of the browser's own log
		}
	}
	_ = json.Unmarshal(event, &e) // events of other shapes don't report errors
	if method == "Runtime.exceptionThrown" || e.Params.Type == "error" || e.Params.Entry.Level == "error" {
		b.errors = append(b.errors, string(event))
	}
}

// Errors returns the errors of all pages so far.
func (b *Browser) Errors() []string {
	b.t.Helper()
	b.Eval("0", nil) // the response arrives after all earlier events
	return b.errors
}

// Open opens a page in a window of this size, and returns when the page has loaded.
func (b *Browser) Open(url string, width, height int) {
	b.t.Helper()
	b.call("Emulation.setDeviceMetricsOverride", values{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	var opened struct{ ErrorText string }
	b.call("Page.navigate", values{"url": url}, &opened)
	require.Empty(b.t, opened.ErrorText, url)
	b.Await(`document.readyState === "complete"`)
}

// Screenshot saves a picture of the window in the test's artifact directory, if the test runs with -artifacts.
func (b *Browser) Screenshot(name string) {
	b.t.Helper()
	if flag.Lookup("test.artifacts").Value.String() != "true" {
		return
	}
	b.Await(`document.getAnimations().every((a) => a.playState !== "running" || a.effect.getTiming().iterations === Infinity)`)
	var picture struct{ Data []byte }
	b.call("Page.captureScreenshot", values{}, &picture)
	require.NoError(b.t, os.WriteFile(filepath.Join(b.t.ArtifactDir(), name+".png"), picture.Data, 0o644))
}

// Eval evaluates JavaScript in the page, awaits a promise, and decodes the value if result is not nil.
func (b *Browser) Eval(script string, result any) {
	b.t.Helper()
	var answer struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails json.RawMessage
	}
	b.call("Runtime.evaluate", values{"expression": script, "awaitPromise": true, "returnByValue": true}, &answer)
	require.Empty(b.t, string(answer.ExceptionDetails), script)
	if result != nil {
		require.NoError(b.t, json.Unmarshal(answer.Result.Value, result), script)
	}
}

// Await waits until a condition in JavaScript is true.
func (b *Browser) Await(condition string) {
	b.t.Helper()
	for deadline := time.Now().Add(waitLimit); ; time.Sleep(20 * time.Millisecond) {
		var holds bool
		if b.Eval("Boolean("+condition+")", &holds); holds {
			return
		}
		require.True(b.t, time.Now().Before(deadline), "still not true after %v: %s", waitLimit, condition)
	}
}

// Click clicks in the middle of the first element that a CSS selector finds.
func (b *Browser) Click(selector string) {
	b.t.Helper()
	var at struct{ X, Y float64 }
	b.Eval(fmt.Sprintf(`(() => {
		const element = document.querySelector(%q);
		element.scrollIntoView({ block: "nearest" });
		const box = element.getBoundingClientRect();
		return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
	})()`, selector), &at)
	for _, event := range []string{"mousePressed", "mouseReleased"} {
		b.call("Input.dispatchMouseEvent", values{"type": event, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1}, nil)
	}
}

// Press presses a key: "a", or a name such as "ArrowDown".
func (b *Browser) Press(key string) {
	b.t.Helper()
	press := values{"type": "keyDown", "key": key}
	if len(key) == 1 {
		press["text"] = key
	}
	b.call("Input.dispatchKeyEvent", press, nil)
	b.call("Input.dispatchKeyEvent", values{"type": "keyUp", "key": key}, nil)
}
