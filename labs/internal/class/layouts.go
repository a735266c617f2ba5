// Whose each entry in a download is. The sites lay their downloads out like this:
//
//	Canvas            doejane_LATE_1234_98765_submission.zip    name, user id, file id, file
//	Moodle            Jane Doe_1234_assignsubmission_file/      name, participant id; files may be flat
//	Gradescope        assignment_77_export/submission_5678/     submission_metadata.yml has the names
//	GitHub Classroom  tinykv-submissions/tinykv-janedoe/        assignment, account
//
// Any other entry is named after its student. Two entries share a row only if a site's id says
// that they are one student's.

package class

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/unicode/norm"

	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

// Layout says how to read the names in a download. The zero value recognizes it from the names.
type Layout string

// The layouts that look alike. Those of Moodle and Gradescope can't be mistaken.
const (
	Plain        Layout = "plain"         // each entry is a student
	Canvas       Layout = "canvas"        // the first number in a name is the user's id
	CanvasGroups Layout = "canvas-groups" // the first number may end a group's name, as in team_1
	moodle       Layout = "moodle"
)

// student is a row in the table.
type student struct {
	name    string // unique in the class
	site    Layout // where id comes from, if that is Canvas or Moodle
	id      string // the site's, if it has one
	email   string // if the site names it
	isLate  bool   // according to the site
	upload  string // the name under which the site accepts feedback, if it does
	entries []string
	dir     string // the folder for the student's results
}

// roster is the students in a download.
type roster struct {
	top      string // the folder in the download that has their entries
	students []*student
	skipped  []string // files that belong to no student
}

var (
	// canvasFile captures the name, the mark for a late submission, the user's id and the rest. An
	// anonymous student has no name. A submission that isn't a file is a page instead.
	canvasFile = regexp.MustCompile(`^(?:([^A-Z]+?)_)??(LATE_)?(\d+|anon_[[:alnum:]]{5})` + canvasRest)
	// canvasGroupFile is canvasFile for a name that ends with a number.
	canvasGroupFile = regexp.MustCompile(`^([^A-Z]+?_\d+)_(LATE_)?(\d+)` + canvasRest)
	// moodleEntry captures the name and the participant's id.
	moodleEntry = regexp.MustCompile(`^(.+)_(\d+)_assignsubmission_`)
	// extension matches the end of a file's name, but not the end of "jane.doe".
	extension = regexp.MustCompile(`(\.tar)?\.[[:alnum:]]{1,6}$`)
)

const (
	canvasRest = `_(\d+_.*[^/]|text\.html|link\.html)$`

	gradescopeFile     = "submission_metadata.yml"
	maxGradescopeBytes = 256 << 20 // the file also has the autograder's output for every attempt
)

// listExtensions are those of an instructor's own files, such as a list of the students.
var listExtensions = []string{".csv", ".xlsx", ".md", ".txt", ".json", ".yml", ".sh"}

// readRoster finds the students in a download. name is the download's own name.
func readRoster(download fs.FS, name string, layout Layout) (r roster, err error) {
	r.top = "."
	entries, err := list(download, r.top)
	if err != nil {
		return r, err
	}
	if isSubmission(entries) {
		return r, fmt.Errorf("%s is one student's submission: grade it with labs grade", name)
	}
	for len(entries) == 1 && strings.HasSuffix(entries[0], "/") {
		inner, err := list(download, path.Join(r.top, entries[0]))
		if err != nil || !isClass(entries[0], inner) { // grading reports the error
			break
		}
		r.top, entries = path.Join(r.top, entries[0]), inner
	}

	owners, err := gradescopeOwners(download, r.top, entries)
	if err == nil && layout == "" {
		layout, err = recognize(entries)
	}
	if err != nil {
		return r, err
	}
	assignment := ""
	folder := strings.TrimSuffix(path.Base(path.Join(name, r.top)), ".zip")
	if slug, ok := strings.CutSuffix(folder, "-submissions"); ok {
		assignment = slug + "-"
	}
	for _, entry := range entries {
		owner, isFromSite := siteOwner(entry, layout)
		switch {
		case owners[entry] != nil || entry == gradescopeFile:
		case isFromSite:
			owners[entry] = []student{owner}
		case isNoSubmission(entry, entries):
			r.skipped = append(r.skipped, displayed(entry))
		default:
			owners[entry] = []student{{name: cmp.Or(strings.TrimPrefix(stem(entry), assignment), entry)}}
		}
	}
	if r.students = group(owners, entries); len(r.students) == 0 {
		return r, fmt.Errorf("%s has no submissions: it needs a zip file or a folder for each student", name)
	}
	return r, nil
}

// list returns the names in a folder, except those that an operating system or a tool has made. A
// folder's name ends with a slash.
func list(download fs.FS, dir string) (names []string, err error) {
	entries, err := fs.ReadDir(download, dir)
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, ".") || strings.HasSuffix(name, overlay.DownloadMark) ||
			slices.Contains([]string{"__MACOSX", "Thumbs.db", "desktop.ini"}, name) {
			continue
		}
		if info, err := fs.Stat(download, path.Join(dir, name)); err == nil && info.IsDir() { // it may be a link
			name += "/"
		}
		names = append(names, name)
	}
	return names, err
}

// isSubmission reports whether a folder with these entries is a workspace or an unpacked
// submission.
func isSubmission(entries []string) bool {
	return slices.Contains(entries, "go.mod") || slices.Contains(entries, handin.ManifestFile)
}

// isClass reports whether the only folder in a download holds the class, and not its only student.
func isClass(folder string, entries []string) bool {
	if isSubmission(entries) || slices.Contains(entries, handin.SubmissionFile) || moodleEntry.MatchString(folder) {
		return false
	}
	submissions := 0
	for _, entry := range entries {
		if entry == gradescopeFile || moodleEntry.MatchString(entry) || isCanvasFile(entry) {
			return true
		}
		if strings.HasSuffix(entry, "/") || isZip(entry) {
			submissions++
		}
	}
	return submissions > 1 || strings.HasSuffix(folder, "submissions/")
}

func isZip(entry string) bool { return strings.EqualFold(path.Ext(entry), ".zip") }

func isCanvasFile(entry string) bool {
	owner, _ := siteOwner(entry, Canvas)
	return owner.site == Canvas
}

// recognize says whether the entries that look like Canvas's are. A name such as
// lab_1_20270001_alice.zip looks the same. It is an error if the names allow two readings.
func recognize(entries []string) (Layout, error) {
	entries = slices.DeleteFunc(slices.Clone(entries), func(entry string) bool { return !isCanvasFile(entry) })
	ambiguous := func(format string, args ...any) (Layout, error) {
		return "", fmt.Errorf("the names can be read in two ways: "+format, args...)
	}

	// Either a group's name ends with a number, or a student's file begins with one. Groups are
	// evident if they differ only in that number, and their files have the usual name.
	layout := Canvas
	for _, entry := range entries {
		asUser, _ := siteOwner(entry, Canvas)
		asGroup, _ := siteOwner(entry, CanvasGroups)
		if asUser.id == asGroup.id {
			continue
		}
		layout = CanvasGroups
		isSibling := func(other string) bool {
			m := canvasGroupFile.FindStringSubmatch(other)
			return m != nil && m[1] != asGroup.name && strings.HasPrefix(m[1], asUser.name+"_") &&
				strings.Contains(m[4], "_submission")
		}
		if len(asUser.id) > maxGroupDigits || !slices.ContainsFunc(entries, isSibling) {
			return ambiguous("in %s, the user's id is %s (--layout %s) or %s (--layout %s), unless the "+
				"file is not from Canvas (--layout %s)",
				displayed(entry), asUser.id, Canvas, asGroup.id, CanvasGroups, Plain)
		}
	}

	names, archives := map[string]string{}, map[string][]string{} // by id
	for _, entry := range entries {
		owner, _ := siteOwner(entry, layout)
		if name, isKnown := names[owner.id]; isKnown && name != owner.name {
			return Plain, nil
		}
		names[owner.id] = owner.name
		if handin.IsArchive(entry) {
			archives[owner.id] = append(archives[owner.id], displayed(entry))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(archives)) {
		switch files := archives[id]; {
		case len(files) > 1 && len(names) == 1: // a class has more than one student
			return Plain, nil
		case len(files) > 1:
			return ambiguous("%s and %s are from one user of Canvas (--layout %s), or from two students "+
				"(--layout %s)", files[0], files[1], layout, Plain)
		}
	}
	return layout, nil
}

// maxGroupDigits bounds the number in a group's name. A longer number may be a user's id.
const maxGroupDigits = 2

// siteOwner returns the student whom Moodle or Canvas has named an entry after. Both sites take the
// first number between underscores in the name of an upload for the id.
func siteOwner(entry string, layout Layout) (owner student, ok bool) {
	if m := moodleEntry.FindStringSubmatch(entry); m != nil {
		upload := strings.ReplaceAll(m[1], "_", " ") + "_" + m[2] + "_assignsubmission_file_" + feedbackFile
		return student{name: m[1], site: moodle, id: m[2], upload: upload}, true
	}
	m := canvasFile.FindStringSubmatch(entry)
	if asGroup := canvasGroupFile.FindStringSubmatch(entry); m != nil && layout == CanvasGroups &&
		asGroup != nil && asGroup[1] == m[1]+"_"+m[3] {
		m = asGroup
	}
	if m == nil || layout == Plain || m[1] == "" && !strings.HasPrefix(m[3], "anon_") {
		return student{}, false
	}
	upload := strings.ReplaceAll(m[1], "_", "-") + entry[len(m[1]):]
	if !isZip(entry) { // Canvas needs only the ids, so the extension can say what the feedback is
		upload += ".txt"
	}
	return student{name: cmp.Or(m[1], m[3]), site: Canvas, id: m[3], isLate: m[2] != "", upload: upload}, true
}

// stem returns an entry's name without its extension.
func stem(entry string) string {
	if name, isFolder := strings.CutSuffix(entry, "/"); isFolder {
		return name
	}
	return extension.ReplaceAllString(entry, "")
}

// isNoSubmission reports whether a file is the instructor's, or is a report beside a submission.
func isNoSubmission(entry string, entries []string) bool {
	mayHoldCode := func(name string) bool { return strings.HasSuffix(name, "/") || handin.IsArchive(name) }
	isCodeBeside := func(other string) bool { return mayHoldCode(other) && stem(other) == stem(entry) }
	return slices.Contains(listExtensions, strings.ToLower(path.Ext(entry))) ||
		!mayHoldCode(entry) && slices.ContainsFunc(entries, isCodeBeside)
}

// gradescopeOwners returns the submitters of each folder in an export from Gradescope. For any
// other download, the result is empty.
func gradescopeOwners(download fs.FS, top string, entries []string) (map[string][]student, error) {
	owners := map[string][]student{}
	if !slices.Contains(entries, gradescopeFile) {
		return owners, nil
	}
	file, err := download.Open(path.Join(top, gradescopeFile))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var submissions map[string]struct {
		Submitters []struct {
			Name  string `yaml:":name"`
			ID    string `yaml:":sid"`
			Email string `yaml:":email"`
		} `yaml:":submitters"`
	}
	limited := &io.LimitedReader{R: file, N: maxGradescopeBytes}
	err = yaml.NewDecoder(limited).Decode(&submissions)
	if limited.N == 0 {
		return nil, fmt.Errorf("%s has %d MiB or more: split the class", gradescopeFile, maxGradescopeBytes>>20)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", gradescopeFile, err)
	}
	for name, submission := range submissions {
		entry := name
		if !slices.Contains(entries, name) {
			entry += "/"
		}
		for _, s := range submission.Submitters {
			owner := student{name: cmp.Or(s.Name, s.Email, name), id: cmp.Or(s.ID, s.Email), email: s.Email}
			owners[entry] = append(owners[entry], owner)
		}
	}
	return owners, nil
}

// group returns one student for all the entries with the same owner, sorted by name. An entry that
// the download lacks gives its owner a row, but nothing to grade.
func group(owners map[string][]student, entries []string) (students []*student) {
	byIdentity := map[[2]string]*student{}
	namesakes := map[string]int{}
	for _, entry := range slices.Sorted(maps.Keys(owners)) {
		for _, owner := range owners[entry] {
			identity := [2]string{displayed(owner.name), cmp.Or(owner.id, entry)}
			if byIdentity[identity] == nil {
				byIdentity[identity] = &student{name: identity[0], site: owner.site, id: displayed(owner.id)}
				students = append(students, byIdentity[identity])
				namesakes[identity[0]]++
			}
			s := byIdentity[identity]
			s.email = cmp.Or(s.email, owner.email)
			s.isLate = s.isLate || owner.isLate
			if s.upload == "" || isZip(entry) {
				s.upload = owner.upload
			}
			if slices.Contains(entries, entry) {
				s.entries = append(s.entries, entry)
			}
		}
	}
	for identity, s := range byIdentity {
		if namesakes[s.name] > 1 {
			s.name += " (" + displayed(identity[1]) + ")"
		}
	}
	slices.SortStableFunc(students, func(a, b *student) int {
		return cmp.Compare(strings.ToLower(a.name), strings.ToLower(b.name))
	})

	isTaken := map[string]bool{TableFile: true, sheetFile: true, uploadFile: true} // in lowercase
	for _, s := range students {
		s.dir = folderName(s.name)
		for n := 2; isTaken[strings.ToLower(s.dir)]; n++ {
			s.dir = fmt.Sprintf("%s-%d", folderName(s.name), n)
		}
		isTaken[strings.ToLower(s.dir)] = true
	}
	return students
}

// displayed returns a name as one printable line, with its accents composed. Other bytes, such as
// those of a name in a legacy encoding, are written as %D5, so different names stay different.
func displayed(name string) string {
	var b strings.Builder
	for rest := norm.NFC.String(name); rest != ""; {
		r, size := utf8.DecodeRuneInString(rest)
		if r == utf8.RuneError || unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			fmt.Fprintf(&b, "%%%X", rest[:size])
		} else {
			b.WriteRune(r)
		}
		rest = rest[size:]
	}
	return b.String()
}

// unsafeInPath matches what some file system forbids in a name, or what would hide a folder.
var unsafeInPath = regexp.MustCompile(`[/\\:*?"<>|]|^[. ]|[. ]$|^$`)

// folderName returns a valid name for a student's folder.
func folderName(name string) string {
	const maxBytes = 200 // most file systems allow 255
	return unsafeInPath.ReplaceAllString(strings.ToValidUTF8(name[:min(len(name), maxBytes)], ""), "_")
}
