package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/translation"
	"tinykv/labs/internal/workspace"
)

// translatedTree returns a tree in which 1a has a translation based on the given text and 1b has
// none.
func translatedTree(t *testing.T, followed string) *workspace.Tree {
	here := &workspace.Tree{Root: t.TempDir()}
	stamp := "<!-- translated from 1a.md, version " + translation.Version([]byte(followed)) + " -->\n"
	require.NoError(t, overlay.Files{
		"labs/handouts/1a.md": []byte("# The engine\r\n"), // as Windows saves it
		"labs/handouts/1b.md": []byte("# The service\n"),
		"labs/handouts/1a.zh.md": []byte(stamp + "# 存储引擎\n\n## 提示\n\n### 提示 1a.1：为什么？\n\n" +
			"<details><summary>启发</summary>因为</details>\n<details><summary>思路</summary>想一想</details>\n"),
	}.WriteTo(here.Root))
	return here
}

// readIn returns what make read shows in the given locale.
func readIn(t *testing.T, locale string, here *workspace.Tree, id string) string {
	t.Setenv("LC_ALL", locale)
	stage, _ := course.ByID(id)
	text, err := renderHandout(&bytes.Buffer{}, here, stage, false)
	require.NoError(t, err)
	return text
}

func TestReadFollowsTheLocaleAndFallsBackToEnglish(t *testing.T) {
	here := translatedTree(t, "# The engine\n")
	assert.Contains(t, readIn(t, "zh_CN.UTF-8", here, "1a"), "存储引擎")
	assert.Contains(t, readIn(t, "zh_CN.UTF-8", here, "1b"), "The service")
	assert.Contains(t, readIn(t, "de_DE.UTF-8", here, "1a"), "The engine")
	assert.Contains(t, readIn(t, "C", here, "1a"), "The engine")
}

func TestReadFoldsTheHintsOfATranslation(t *testing.T) {
	got := readIn(t, "zh_CN.UTF-8", translatedTree(t, "# The engine\n"), "1a")
	assert.Contains(t, got, "`make hint STAGE=1a.1`：为什么？")
	assert.NotContains(t, got, "因为")
}

func TestReadWarnsOfAnOutdatedTranslation(t *testing.T) {
	const remedy = "LC_ALL=C make read STAGE=1a"
	assert.Contains(t, readIn(t, "zh_CN.UTF-8", translatedTree(t, "# An older page\n"), "1a"), remedy)
	assert.NotContains(t, readIn(t, "zh_CN.UTF-8", translatedTree(t, "# The engine\n"), "1a"), remedy)
}

func TestHintFollowsTheLocale(t *testing.T) {
	t.Setenv("LC_ALL", "zh_CN.UTF-8")
	var out bytes.Buffer
	require.NoError(t, showHint(&out, translatedTree(t, "# The engine\n"), "1a.1", 0))
	assert.Contains(t, out.String(), "**启发**：因为")
	assert.Contains(t, out.String(), "查看思路：make hint STAGE=1a.1 TIER=2")
}
