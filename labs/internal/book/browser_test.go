package book

import (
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

	"tinykv/kv/tools/browser"
)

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
				if path.Ext(name) != ".html" || strings.HasPrefix(name, "source/") {
					continue
				}
				b.Open(server.URL+"/"+name, width, 800)
				var pageWidth int
				b.Eval(`document.documentElement.scrollWidth`, &pageWidth)
				assert.LessOrEqual(t, pageWidth, width, name)
			}
		})
	}
	assert.Empty(t, b.Errors())
}
