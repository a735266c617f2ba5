package class

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

const (
	canvasSheet = `Student,ID,SIS User ID,Quiz (7),Project 1 (77)
,,,,Manual Posting
"    Points Possible",,,10.00,200.00
"Doe, Jane",12,2701,9,%s
张三,13,2702,,%s
"Roe, Rick",14,2703,8,
Mean,,,8.5,1
`
	moodleSheet = `标识符;全名;状态;成绩;最高成绩
参与者 12;Jane Doe;已提交;%s;100,00
参与者 13;张三;已提交;%s;100,00
参与者 14;Roe, Rick;;;100,00
`
)

var canvasClass = map[string]string{"doejane_12_901_submission.zip": "right", "张三_13_902_a.zip": "wrong"}

func withSheet(t *testing.T, opts Options, text, column string) Options {
	opts.Sheet, opts.Column = filepath.Join(t.TempDir(), "sheet.csv"), column
	require.NoError(t, os.WriteFile(opts.Sheet, []byte(text), 0o644))
	return opts
}

func TestSheetGetsOneColumnFilledIn(t *testing.T) {
	moodleClass := map[string]string{
		"Jane Doe_12_assignsubmission_file/a.zip": "right", "张三_13_assignsubmission_file/a.zip": "wrong",
	}
	for _, c := range []struct {
		entries                    map[string]string
		sheet, column, jane, zhang string
	}{
		{canvasClass, canvasSheet, "project 1", "200", "33"},
		{map[string]string{"2701.zip": "right", "2702.zip": "slow"}, canvasSheet, "Project 1 (77)", "200", ""},
		{moodleClass, moodleSheet, "成绩", "100", "16,5"},
	} {
		saved := "\ufeffGrades\n\n" + fmt.Sprintf(c.sheet, "1", "") + "\n"
		_, terminal, out := run(t, withSheet(t, newClass(t, c.entries), saved, c.column))
		want := "\ufeff" + strings.ReplaceAll(fmt.Sprintf(c.sheet, c.jane, c.zhang), "\n", "\r\n")
		assert.Equal(t, want, string(out[sheetFile]))
		assert.Contains(t, terminal, "No submission (1): Roe, Rick\n")
		assert.Contains(t, string(out[TableFile]), `"Roe, Rick",,,no submission`)
	}
}

func TestSheetMayHaveAnyLineEnds(t *testing.T) {
	for _, end := range []string{"\r", "\r\n"} {
		_, _, out := run(t, withSheet(t, newClass(t, canvasClass), "ID,Grade"+end+"12,"+end+"13,", "Grade"))
		assert.Equal(t, "\ufeffID,Grade\r\n12,200\r\n13,33\r\n", string(out[sheetFile]), "%q", end)
	}
}

func TestMoodlesMaximumMayHaveAnyNumberOfDecimals(t *testing.T) {
	for _, outOf := range []string{"50", "50,000", "50.000", "50.00000"} {
		opts := newClass(t, map[string]string{"Jane Doe_12_assignsubmission_file/a.zip": "right"})
		text := "Identifier;Full name;Grade;Maximum grade\nParticipant 12;Jane Doe;;" + outOf
		_, _, out := run(t, withSheet(t, opts, text, "Grade"))
		assert.Contains(t, string(out[sheetFile]), "Jane Doe;50;", outOf)
	}
}

func TestMoodleGroupDoesNotGetTheRowWithItsID(t *testing.T) {
	opts := newClass(t, map[string]string{
		"Jane Doe_12_assignsubmission_file/a.zip": "right", "Owls_13_assignsubmission_file/a.zip": "right",
	})
	complete, terminal, _ := run(t, withSheet(t, opts, moodleSheet, "成绩"))
	assert.False(t, complete)
	assert.Contains(t, terminal, "Not in the sheet (1): Owls\n")
}

func TestUnusableSheetIsExplainedBeforeGrading(t *testing.T) {
	for text, want := range map[string]string{
		"ID,Name\n12,Jane":                  `no column "Grade": give --column one of ["ID" "Name"]`,
		"ID,Grade (1),Grade (2)\n12,,":      "both match",
		"ID,Grade\n12,\n12,":                "exactly one row",
		"ID,Grade\n12.0,":                   `reformatted the ids in the column "ID", as in "12.0"`,
		"ID;Grade\n1,012;":                  "reformatted",
		"ID,SIS User ID,Grade\n9,2.03E+07,": "reformatted",
		"ID,Grade\n99,":                     "none of the students",
		"ID,Grade,Name\n12,,\xd5\xc5":       "UTF-8",
		"ID,Grade,Maximum grade\n12,,A":     "not a number",
	} {
		_, err := Run(t.Context(), withSheet(t, newClass(t, canvasClass), text, "Grade"))
		assert.ErrorContains(t, err, want)
	}
}

func TestUploadHasOnlyFeedbackUnderTheSitesNames(t *testing.T) {
	_, _, out := run(t, newClass(t, map[string]string{
		"team_1_12_901_submission.zip": "right", "team_2_13_902_submission.zip": "right",
		"Bo Li_7_assignsubmission_file/a.zip": "wrong", "cy.zip": "right",
		"di_114_903_code.rar": "wrong",
	}))
	unzip := func(packed []byte) overlay.Files {
		archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
		require.NoError(t, err)
		files := overlay.Files{}
		for _, file := range archive.File {
			files[file.Name], err = fs.ReadFile(archive, file.Name)
			require.NoError(t, err)
		}
		return files
	}
	files := unzip(out[uploadFile])
	assert.Equal(t, []string{
		"Bo Li_7_assignsubmission_file_feedback.txt", "cy.txt", "di_114_903_code.rar.txt",
		"team-1_12_901_submission.zip", "team-2_13_902_submission.zip",
	}, files.Paths())
	assert.Equal(t, overlay.Files{feedbackFile: out["team_1/feedback.txt"]},
		unzip(files["team-1_12_901_submission.zip"]))
	assert.Equal(t, out["cy/feedback.txt"], files["cy.txt"])
	assert.Equal(t, out["di/feedback.txt"], files["di_114_903_code.rar.txt"])
	assert.NotContains(t, string(files["cy.txt"]), "Secret")
}
