package class

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

// studentsIn describes each student in a download with these files as "name/id/number of entries".
// A folder and a zip file must give the same result.
func studentsIn(t *testing.T, names string, layout Layout) string {
	files, dir := overlay.Files{}, filepath.Join(t.TempDir(), "download")
	for name := range strings.FieldsSeq(names) {
		files[name] = []byte(gradescopeMetadata)
	}
	packed, err := handin.Zip(files)
	require.NoError(t, errors.Join(err, files.WriteTo(dir), os.WriteFile(dir+".zip", packed, 0o644)))

	var results [2][]string
	for i, name := range []string{dir, dir + ".zip"} {
		file, err := os.Open(name)
		require.NoError(t, err)
		defer file.Close()
		c := class{Options: Options{Layout: layout}}
		if err := c.readDownload(file); err != nil {
			results[i] = []string{strings.TrimPrefix(err.Error(), name)}
		}
		for _, s := range c.students {
			text := fmt.Sprintf("%s/%s/%d", s.name, s.id, len(s.entries))
			if s.isLate {
				text += " late"
			}
			results[i] = append(results[i], text)
		}
	}
	assert.Equal(t, results[0], results[1])
	return strings.Join(results[0], ", ")
}

const gradescopeMetadata = `---
submission_11:
  :submitters:
  - :name: Jane Doe
    :sid: '007'
    :email: jane@example.com
  - :name: 张三
    :sid:
    :email: zhang@example.com
  :created_at: 2027-01-05 10:00:00.000000000 Z
  :score: 100.0
submission_12:
  :submitters:
  - :name: No Files
    :sid: 8
`

func TestEachLayoutNamesItsStudents(t *testing.T) {
	for name, c := range map[string]struct{ files, want string }{
		"zip files and folders": {
			"alice.zip bob.smith.ZIP carol/submission.zip dave/go.mod dave/.git/HEAD erin.rar list.csv",
			"alice//1, bob.smith//1, carol//1, dave//1, erin//1",
		},
		"a folder from a Mac": {
			"hw/.DS_Store hw/Mu\u0308ller.zip hw/李四.zip __MACOSX/hw/._李四.zip", "Müller//1, 李四//1",
		},
		"one student": {"alice/submission.zip", "alice//1"},
		"namesakes": {
			"王伟.zip 王伟(1).zip 王伟.pdf bo.zip bo/go.mod bo.zip:Zone.Identifier",
			"bo (bo.zip)//1, bo (bo/)//1, 王伟//1, 王伟(1)//1",
		},
		"class numbers": {
			"3_2701_张三.zip 3_2702_李四.zip 4_2703_a.zip", "3_2701_张三//1, 3_2702_李四//1, 4_2703_a//1",
		},
		"class numbers after the names": {"li_3_2701_a.zip wu_3_2702_a.zip", "li_3_2701_a//1, wu_3_2702_a//1"},
		"Canvas groups": {
			"team_1_108_9010_submission.zip team_2_LATE_109_9011_submission.zip owls_110_9012_submission.zip",
			"owls/110/1, team_1/108/1, team_2/109/1 late",
		},
		"Canvas": {
			"doejane_12_901_submission-1.zip doejane_12_902_report_1_2_a.pdf 王五_LATE_13_903_submission.zip " +
				"doejane_14_text.html LATE_anon_aB3dE_904_submission.zip late-one.zip",
			"anon_aB3dE/anon_aB3dE/1 late, doejane (12)/12/2, doejane (14)/14/1, late-one//1, 王五/13/1 late",
		},
		"names that only look like Canvas's": {
			"lab_1_2701_a.zip lab_1_2702_b.zip lab_1_2703_c.zip", "lab_1_2701_a//1, lab_1_2702_b//1, lab_1_2703_c//1",
		},
		"Moodle": {
			"Иван_7_assignsubmission_file_/submission.zip Иван_7_assignsubmission_onlinetext_/onlinetext.html " +
				"Bo_8_assignsubmission_file/a.zip Cy_9_assignsubmission_file_submission.zip",
			"Bo/8/1, Cy/9/1, Иван/7/2",
		},
		"Gradescope": {
			"assignment_5_export/submission_metadata.yml assignment_5_export/submission_11/tinykv-submission.json",
			"Jane Doe/007/1, No Files/8/0, 张三/zhang@example.com/1",
		},
		"GitHub Classroom": {
			"lab-1-submissions/lab-1-jane-d/go.mod lab-1-submissions/lab-1-bo/README.md", "bo//1, jane-d//1",
		},
		"a name with an escape": {"a\x1b[2J.zip b.zip", "a%1B[2J//1, b//1"},
	} {
		assert.Equal(t, c.want, studentsIn(t, c.files, ""), name)
	}
}

func TestNamesWithTwoReadingsNeedAFlag(t *testing.T) {
	for files, readings := range map[string]map[Layout]string{
		"cs_3_2701_a.zip cs_3_2702_b.rar ee_4_2703_c.zip": {
			Canvas: "cs/3/2, ee/4/1", Plain: "cs_3_2701_a//1, cs_3_2702_b//1, ee_4_2703_c//1",
		},

		"team_1_108_9010_submission.zip": {Canvas: "team/1/1", CanvasGroups: "team_1/108/1"},

		"li_120_901_2701_submission.zip li_130_902_2702_submission.zip": {Canvas: "li (120)/120/1, li (130)/130/1"},
	} {
		for layout, want := range readings {
			assert.Regexp(t, `two ways.*--layout `+string(layout)+`\)`, studentsIn(t, files, ""))
			assert.Equal(t, want, studentsIn(t, files, layout))
		}
	}
}

func TestDownloadWithoutAClassIsRejected(t *testing.T) {
	assert.Contains(t, studentsIn(t, handin.ManifestFile, ""), "labs grade")
	assert.Contains(t, studentsIn(t, ".DS_Store", ""), "no submissions")
}

func TestEveryStudentGetsAFolderOfTheirOwn(t *testing.T) {
	owners := map[string][]student{}
	for i, name := range []string{"../x", "..", "Bo", "bo", "grades.csv", strings.Repeat("长", 100)} {
		owners[fmt.Sprint(i)] = []student{{name: name}}
	}
	var dirs []string
	for _, s := range group(owners, nil) {
		dirs = append(dirs, s.dir)
	}
	assert.Equal(t, []string{"__", "_._x", "Bo", "bo-2", "grades.csv-2", strings.Repeat("长", 66)}, dirs)
}

func TestNoTextBecomesAFormula(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "\t+1": "'+1", "-1": "'-1", "@A1": "'@A1", "a;=1": "a;'=1", "a\r\n=1": "a =1", "a-b": "a-b",
	} {
		assert.Equal(t, want, asText(text))
	}
}
