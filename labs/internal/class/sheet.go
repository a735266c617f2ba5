// The sheet that a site exports and imports again. Canvas's gradebook looks like this:
//
//	Student,ID,SIS User ID,SIS Login ID,Section,Project 1 (77)
//	    Points Possible,,,,,200.00
//	"Doe, Jane",1234,20270001,jdoe,A,
//
// And this is Moodle's grading worksheet, whose words are in the instructor's language:
//
//	Identifier,Full name,Email address,Status,Grade,Maximum grade,...
//	Participant 1234,Jane Doe,jane@example.com,Submitted for grading,,100.00,...

package class

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"tinykv/labs/internal/overlay"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// sheet is a site's table, matched with the students in a download.
type sheet struct {
	rows      [][]string // the header comes first
	separator rune
	column    int     // for the points
	outOf     float64 // the column's maximum, or 0 if the sheet doesn't say
	decimal   string  // the decimal separator

	owners   map[int]*student // by row
	absent   []string         // the names in the rows without a submission
	unlisted []string         // the students without a row
}

const maxSheetBytes = 32 << 20

// readSheet reads a CSV file, and finds a column and the students in it.
func readSheet(file, column string, students []*student) (*sheet, error) {
	if info, err := os.Stat(file); err == nil && info.Size() > maxSheetBytes {
		return nil, fmt.Errorf("it is larger than %d MiB: name the CSV file that the site exports", maxSheetBytes>>20)
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil || !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New(`it is not text in UTF-8: use the site's file as it is, or save it as "CSV UTF-8"`)
	}
	// A spreadsheet on a Mac may end each line with a carriage return alone.
	s, err := parseSheet(bytes.ReplaceAll(overlay.WithLF(text), []byte("\r"), []byte("\n")), column)
	if err != nil {
		return nil, err
	}
	return s, s.match(students)
}

// assignmentID matches what Canvas appends to an assignment's name.
var assignmentID = regexp.MustCompile(`\s*\(\d+\)$`)

// parseSheet returns the table whose header has the column, with any of the usual separators.
func parseSheet(text []byte, column string) (*sheet, error) {
	isColumn := func(cell string) bool {
		cell = strings.TrimSpace(cell)
		return strings.EqualFold(cell, column) || strings.EqualFold(assignmentID.ReplaceAllString(cell, ""), column)
	}
	var widest []string
	var malformed error
	for _, separator := range ",;\t" {
		r := csv.NewReader(bytes.NewReader(text))
		r.Comma, r.FieldsPerRecord = separator, -1
		rows, err := r.ReadAll()
		malformed = cmp.Or(malformed, err)
		isBlank := func(row []string) bool { return strings.TrimSpace(strings.Join(row, "")) == "" }
		rows = slices.DeleteFunc(rows, isBlank)
		for i, row := range rows {
			if len(row) > len(widest) {
				widest = row
			}
			at := slices.IndexFunc(row, isColumn)
			if at < 0 || len(row) == 1 {
				continue
			}
			if other := slices.IndexFunc(row[at+1:], isColumn); other >= 0 {
				return nil, fmt.Errorf("the columns %q and %q both match: give --column the whole name of one",
					row[at], row[at+1+other])
			}
			for j := range rows { // a spreadsheet may drop empty cells at the end
				rows[j] = append(rows[j], make([]string, max(len(row)-len(rows[j]), 0))...)
			}
			return &sheet{rows: rows[i:], separator: separator, column: at, owners: map[int]*student{}}, nil
		}
	}
	if malformed != nil && len(widest) <= 1 {
		return nil, fmt.Errorf("%w: export it again", malformed)
	}
	return nil, fmt.Errorf("it has no column %q: give --column one of %.400s", column, fmt.Sprintf("%q", widest))
}

// These expressions match the headings of columns.
var (
	siteID   = regexp.MustCompile(`(?i)^\s*(id|identifier)\s*$`)
	otherID  = regexp.MustCompile(`(?i)\w id\b|id number|e-?mail|username`)
	fullName = regexp.MustCompile(`(?i)^\s*(student|full name)\s*$`)
	maximum  = regexp.MustCompile(`(?i)^\s*maximum grade\s*$`)
)

// find returns the column with a heading. In another language than English, it is in its usual
// place.
func (s *sheet) find(heading *regexp.Regexp, usual int) int {
	if i := slices.IndexFunc(s.rows[0], heading.MatchString); i >= 0 {
		return i
	}
	return min(usual, len(s.rows[0])-1)
}

var lastNumber = regexp.MustCompile(`(\d+)\s*$`)

// reformatted matches an id that a spreadsheet has saved as 12.0, 1,234 or 2.03E+07.
var reformatted = regexp.MustCompile(`^\s*\d+(([.,'\p{Zs}]\d+)+|([.,]\d+)?[Ee]\+?\d+)\s*$`)

// checkIDs returns an error if a column has such an id. It may have lost digits, and the site
// wouldn't recognize it in an import.
func (s *sheet) checkIDs(column int) error {
	for _, row := range s.rows[1:] {
		if reformatted.MatchString(row[column]) {
			return fmt.Errorf("a spreadsheet has reformatted the ids in the column %q, as in %.40q: use the site's "+
				"file as it is", s.rows[0][column], row[column])
		}
	}
	return nil
}

// match finds each student's row, and the column's maximum.
func (s *sheet) match(students []*student) error {
	isMoodle := slices.ContainsFunc(students, func(owner *student) bool { return owner.site == moodle })
	id, name := s.find(siteID, 1), s.find(fullName, 0)
	if isMoodle {
		id, name = s.find(siteID, 0), s.find(fullName, 1)
	}
	if err := s.checkIDs(id); err != nil {
		return err
	}
	outOf, form := "", amount
	isListed := map[*student]bool{}
	for i, row := range s.rows[1:] {
		number := lastNumber.FindStringSubmatch(row[id])
		if number == nil { // Canvas's rows about the assignments come first, and totals come last
			if len(s.owners)+len(s.absent) == 0 && amount.MatchString(row[s.column]) {
				outOf = row[s.column]
			}
			continue
		}
		if isMoodle || slices.ContainsFunc(s.rows[0], maximum.MatchString) {
			outOf, form = row[s.find(maximum, s.column+1)], moodleAmount
		}
		for _, owner := range students {
			if !s.isRowOf(owner, row, number[1], letters(row[name])) {
				continue
			}
			if isListed[owner] || s.owners[i+1] != nil {
				return fmt.Errorf("%s doesn't match exactly one row and one submission: remove the extra one",
					owner.name)
			}
			s.owners[i+1], isListed[owner] = owner, true
		}
		if s.owners[i+1] == nil {
			s.absent = append(s.absent, displayed(strings.TrimSpace(row[name])))
		}
	}
	if len(s.owners) == 0 {
		for i, heading := range s.rows[0] {
			if err := s.checkIDs(i); err != nil && otherID.MatchString(heading) {
				return err
			}
		}
		return errors.New("it has none of the students in the download: export both from the same assignment")
	}
	for _, owner := range students {
		if !isListed[owner] {
			s.unlisted = append(s.unlisted, owner.name)
		}
	}
	return s.setMaximum(outOf, form)
}

// isRowOf reports whether a row with the site's id is a student's. Without an id from that site,
// the submission must be named after another id, such as a student number.
func (s *sheet) isRowOf(owner *student, row []string, id, name string) bool {
	switch owner.site {
	case Canvas:
		return owner.id == id
	case moodle: // a group's id may equal a participant's, so the name must agree too
		return owner.id == id && name != "" && strings.Contains(letters(owner.name), name)
	}
	for i, heading := range s.rows[0] {
		isCell := func(id string) bool { return id != "" && strings.EqualFold(strings.TrimSpace(row[i]), id) }
		if otherID.MatchString(heading) && (isCell(cmp.Or(owner.id, owner.name)) || isCell(owner.email)) {
			return true
		}
	}
	return false
}

var noLetter = regexp.MustCompile(`\PL`)

// letters returns a name without what a site may change in a file's name.
func letters(name string) string {
	return strings.ToLower(noLetter.ReplaceAllString(displayed(name), ""))
}

// amount matches a number such as 1,000.00 or 100,5. It captures the whole part, the decimal
// separator and the fraction.
var amount = regexp.MustCompile(`^\s*(\d+(?:\D\d{3})*)(?:([.,])(\d\d?))?\s*$`)

// moodleAmount is like amount for Moodle, which doesn't group thousands and allows more decimals.
var moodleAmount = regexp.MustCompile(`^\s*(\d+)(?:([.,])(\d+))?\s*$`)

var noDigit = regexp.MustCompile(`\D`)

func (s *sheet) setMaximum(cell string, form *regexp.Regexp) (err error) {
	if strings.TrimSpace(cell) == "" {
		return nil
	}
	m := form.FindStringSubmatch(cell)
	if m == nil {
		return fmt.Errorf("the column's maximum is %q, which is not a number: grade the assignment in points", cell)
	}
	s.decimal = m[2]
	s.outOf, err = strconv.ParseFloat(noDigit.ReplaceAllString(m[1], "")+"."+m[3], 64)
	return err
}

// filled returns the rows with the final grades, scaled from maxPoints to the column's maximum. All
// other cells stay as they are.
func (s *sheet) filled(results map[*student]*result, maxPoints int) [][]string {
	rows := slices.Clone(s.rows)
	for i, owner := range s.owners {
		if r := results[owner]; r.isFinal() {
			points := float64(r.total())
			if s.outOf > 0 {
				points = math.Round(100*points*s.outOf/float64(maxPoints)) / 100
			}
			rows[i] = slices.Clone(rows[i])
			rows[i][s.column] = strings.Replace(fmt.Sprint(points), ".", cmp.Or(s.decimal, "."), 1)
		}
	}
	return rows
}
