package book

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/doc/browser"
	"tinykv/labs/scene"
)

const measurePage = `(() => {
	const scales = [...document.querySelectorAll("main img[src$='.svg'], .drawing svg")].map((e) => e.clientWidth / (e.naturalWidth ?? e.getAttribute("width")));
	scrollTo(0, document.body.scrollHeight / 2); // the menu must stay
	const current = document.querySelector("nav [aria-current]"), box = current.getBoundingClientRect();
	return {
		width: document.documentElement.scrollWidth, scale: Math.min(1, ...scales),
		currentInView: !menu.open || document.elementFromPoint(box.x + 20, box.y + 10) === current,
	};
})()`

func TestPagesFitPhoneAndDesktop(t *testing.T) {
	b := browser.Start(t)
	site, err := Build(os.DirFS("../../.."))
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, site.WriteTo(dir))
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	for _, width := range []int{390, 1280} {
		t.Run(fmt.Sprint(width), func(t *testing.T) {
			for _, name := range slices.Sorted(maps.Keys(site)) {
				isPage := path.Ext(name) == ".html" && !strings.HasPrefix(name, "source/")
				repeatsEnglishPage := bytes.Contains(site[name], []byte(`class="note"`))
				if !isPage || repeatsEnglishPage {
					continue
				}
				b.Open(server.URL+"/"+name, width, 800)
				if strings.Contains(name, "README") || strings.HasSuffix(name, "index.html") {
					b.Screenshot(fmt.Sprint(strings.ReplaceAll(name, "/", "-"), "-", width))
				}
				var page struct {
					Width         int
					Scale         float64
					CurrentInView bool
				}
				b.Eval(measurePage, &page)
				assert.LessOrEqual(t, page.Width, width, name)
				assert.GreaterOrEqual(t, page.Scale, 0.69, "%s: the scale of its smallest drawing", name)
				assert.True(t, page.CurrentInView, "%s: the menu should show the open page", name)
			}
		})
	}
}

// stepThrough presses Next to the end of each figure of a page, and Back to its beginning. It
// returns each step that shows another frame, and each text that overlaps another one or leaves its
// panel.
const stepThrough = `[...document.querySelectorAll(".scene")].flatMap((figure) => {
	const frames = [...figure.querySelectorAll(".frame")], problems = [];
	const press = (button, i) => {
		figure.querySelector(button).click();
		const shown = frames.filter((f) => f.classList.contains("shown"));
		if (shown.length !== 1 || shown[0] !== frames[i]) problems.push(button + " doesn't lead to frame " + i);
	};
	frames.forEach((_, i) => press(".next", Math.min(i + 1, frames.length - 1)));
	frames.forEach((_, i) => press(".back", Math.max(frames.length - 2 - i, 0)));
	for (const panel of figure.querySelectorAll(".panel")) {
		const edge = panel.getBoundingClientRect();
		const texts = [...panel.querySelectorAll("text")].map((t) => [t.textContent, t.getBoundingClientRect()]);
		texts.forEach(([text, a], i) => {
			if (a.left < edge.left || a.right > edge.right || a.bottom > edge.bottom + 1) problems.push(text + " is cut off");
			for (const [other, b] of texts.slice(0, i)) {
				if (a.left < b.right && b.left < a.right && a.top + 3 < b.bottom && b.top + 3 < a.bottom) problems.push(text + " overlaps " + other);
			}
		});
	}
	return problems;
})`

func TestEachSceneStepsToItsEndAndBack(t *testing.T) {
	b := browser.Start(t)
	site, err := Build(os.DirFS("../../.."))
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, site.WriteTo(dir))
	pictures, err := filepath.Glob("../../handouts/scenes/*.svg")
	require.NoError(t, err)
	require.NotEmpty(t, pictures)
	for _, file := range pictures {
		name := strings.TrimSuffix(filepath.Base(file), ".svg")
		stage, _, _ := strings.Cut(name, "-")
		figure, ok := scene.Read(site["labs/handouts/scenes/"+name+".svg"])
		require.True(t, ok, name)
		b.Open("file://"+dir+"/labs/handouts/"+stage+".html", 1280, 800)
		for _, width := range []int{390, 1280} {
			b.Resize(width, 800)
			var problems []string
			b.Eval(stepThrough, &problems)
			assert.Empty(t, problems, "%s at %d pixels", name, width)
			b.Await(fmt.Sprintf(`(window.figure = [...document.querySelectorAll(".scene")]
				.find((f) => f.firstChild.textContent === %q)).scrollIntoView() ?? true`, figure.Title))
			b.Await(`figure.querySelector(".steps").lastChild.click() ?? true`)
			b.Press(kb.ArrowLeft)
			var shown int
			b.Eval(`[...figure.querySelectorAll(".frame")].findIndex((f) => f.classList.contains("shown"))`, &shown)
			assert.Equal(t, len(figure.Steps)-2, shown, "%s: the frame after an arrow key", name)
			b.Screenshot(fmt.Sprint(name, "-", width))
			b.Await(`figure.querySelector(".steps button").click() ?? true`)
		}
	}
}

func TestTranscriptIsNoDrawing(t *testing.T) {
	assert.False(t, isDiagram("two> mvcc a\n└ 12:00:06.310  put 100\n"))
	assert.True(t, isDiagram("a ──► b\n"))
}
