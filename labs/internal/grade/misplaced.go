// Hints for build errors that arise because the reference's files replace some of the learner's.

package grade

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// undefinedName matches the compiler's messages about a missing declaration:
//
//	raft/election.go:12:3: undefined: smaller
//	raft/election.go:13:5: r.restart undefined (type *raft has no field or method restart)
//
// Its groups are the file, and the name without its package.
var undefinedName = regexp.MustCompile(
	`(?m)^(\S+\.go):\d+:\d+: (?:undefined: (?:\w+\.)?|.* has no field or method )([\pL\pN_]+)`)

// explainBuild adds hints to the compiler's messages if the overlay of s may have caused them. The
// hints come first, because a long list of messages is cut.
func (r *runner) explainBuild(messages string, s *stageRun) string {
	hints := r.misplacedHelpers(messages, s)
	for _, file := range s.changes.Paths() {
		if isSource(file) && strings.Contains(messages, file+":") {
			hints = append(hints, fmt.Sprintf(
				"%s comes from the reference while stage %s is tested: rename what you declare a second time, "+
					"and keep the given declarations as they were", file, s.ID))
			break
		}
	}
	return strings.Join(append(hints, messages), "\n")
}

// misplacedHelpers returns a hint for each undefined name that the learner has declared in a file
// which the overlay replaces.
func (r *runner) misplacedHelpers(messages string, s *stageRun) (hints []string) {
	var explained []string
	for _, m := range undefinedName.FindAllStringSubmatch(messages, -1) {
		user, name := m[1], m[2]
		file, owner := r.replacedFileWith(name, s)
		if file == "" || slices.Contains(explained, name) {
			continue
		}
		explained = append(explained, name)
		target := user
		if path.Dir(user) != path.Dir(file) {
			target = "a new file in " + path.Dir(file)
		}
		hints = append(hints, fmt.Sprintf(
			"%s is in %s, a file of stage %s, which comes from the reference while stage %s is tested: "+
				"move %[1]s to %[5]s", name, file, owner, s.ID, target))
	}
	return hints
}

// replacedFileWith returns a file of the learner that declares a name and that the overlay of s
// replaces, and the stage of that file. It returns "" if there is none.
func (r *runner) replacedFileWith(name string, s *stageRun) (file, stage string) {
	declares := func(files overlay.Files, file string) bool {
		for declared := range namesIn(overlay.Files{file: files[file]}) {
			if declared == name || strings.HasSuffix(declared, "."+name) {
				return true
			}
		}
		return false
	}
	for _, other := range slices.Concat(r.opts.Table, course.Stages()) {
		files, err := overlay.ReadFiles(r.opts.Root, other.Files())
		if err != nil {
			continue // the compiler's messages stand without a hint
		}
		for _, file := range files.Paths() {
			if s.changes.Has(file) && declares(files, file) && !declares(s.changes, file) {
				return file, other.ID
			}
		}
	}
	return "", ""
}
