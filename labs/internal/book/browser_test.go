package book

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/doc/browser"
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
				if path.Ext(name) != ".html" || strings.HasPrefix(name, "source/") || bytes.Contains(site[name], []byte(`class="note"`)) {
					continue // not a page of the book, or the English page once more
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
