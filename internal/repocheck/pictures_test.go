// Instructors put our pictures into slides and PDFs, so a picture must not need a browser.

package repocheck

import (
	"bytes"
	"image/color"
	"image/png"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
)

// pictures lists the SVG files in the guide and the course.
func pictures(t *testing.T) (files []string) {
	t.Helper()
	for _, dir := range []string{"doc", "labs"} {
		require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if filepath.Ext(path) == ".svg" {
				files = append(files, path)
			}
			return err
		}))
	}
	require.NotEmpty(t, files)
	return files
}

func TestPicturesUseNoCSSVariables(t *testing.T) {
	t.Chdir(treeRoot)
	for _, file := range pictures(t) {
		svg, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.False(t, bytes.Contains(svg, []byte("var(--")),
			"%s: only browsers know CSS variables: write the light colours, and the dark ones under @media", file)
	}
}

func TestLibrsvgDrawsEachPictureDarkOnLight(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a program for each picture: run it without -short")
	}
	if _, err := exec.LookPath("rsvg-convert"); err != nil {
		prerequisite.Missing(t, "needs rsvg-convert: install the package librsvg2-bin")
	}
	t.Chdir(treeRoot)
	for _, file := range pictures(t) {
		ink := inkOf(t, file)
		assert.Greater(t, ink, 0.005, "%s is blank", file)
		assert.Less(t, ink, 0.3, "%s is mostly dark", file)
	}
}

// inkOf renders a picture on a white background and returns the fraction of its pixels that are
// dark.
func inkOf(t *testing.T, file string) float64 {
	t.Helper()
	const darkBelow = 160 // of 255
	output, err := exec.CommandContext(t.Context(), "rsvg-convert", "--background-color=white", file).Output()
	require.NoError(t, err, file)
	picture, err := png.Decode(bytes.NewReader(output))
	require.NoError(t, err, file)
	size := picture.Bounds().Size()
	dark := 0
	for y := range size.Y {
		for x := range size.X {
			if color.GrayModel.Convert(picture.At(x, y)).(color.Gray).Y < darkBelow {
				dark++
			}
		}
	}
	return float64(dark) / float64(size.X*size.Y)
}
