package scene

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func readChinese(text string) (Translation, error) {
	return ReadTranslation(fstest.MapFS{"vote.zh": {Data: []byte(text)}}, "vote.svg", "zh")
}

func TestChangedCaptionStaysEnglish(t *testing.T) {
	chinese, err := readChinese("A vote\n投票\n\nOne.\n一。\n\nWrong\n错误\n\nTwo.\n二。")
	require.NoError(t, err)
	figure := Figure{Title: "A vote", Steps: []Step{
		{Number: 1, Sentence: "One."},
		{Number: 2, Sentence: "Two, reworded.", Program: "Wrong"},
	}}
	translated := figure.Translate(chinese)
	assert.Equal(t, "投票", translated.Title)
	assert.Equal(t, []string{"1. 一。", "错误。", "2. Two, reworded."}, translated.Story())
}

func TestTextsInHTMLAreTranslatedWithTheirWordsInPlace(t *testing.T) {
	chinese := Translation{"Undo": "撤销", "Node {1} leads term {2}.": "任期 {2} 由节点 {1} 领导。"}
	assert.Equal(t, `<b title="Undo"> 撤销 </b><p>任期 3 由节点 &lt;i&gt; 领导。</p><p>Undo it</p>`,
		chinese.apply(`<b title="Undo"> Undo </b><p>Node &lt;i&gt; leads term 3.</p><p>Undo it</p>`))
}

func TestParagraphWithoutItsTranslationIsAnError(t *testing.T) {
	_, err := readChinese("A vote\n\nOne.\n一。\n")
	assert.ErrorContains(t, err, `vote.zh: the paragraph that begins with "A vote" must have two lines`)
}
