// Results from earlier runs. The cache holds cells of the table and no points, so blame, fallbacks
// and points are decided anew in each run.

package grade

import (
	"fmt"
	"maps"
	"path/filepath"

	"tinykv/labs/course"
	"tinykv/labs/internal/jsonfile"
	"tinykv/labs/internal/overlay"
)

// Cache keeps the results of tests by their program, so that a program is tested only once.
type Cache struct {
	Dir string
	// Version must change with everything that can change a result, apart from the program's Go
	// files and Options.Overlay: the grader, the toolchain, go.mod, and the files that are embedded
	// or that tests read.
	Version string
}

// knownResults holds what is known about a program, by resultKey.
type knownResults map[string]TestResult

func resultKey(test string, attempt int) string { return fmt.Sprint(test, " ", attempt) }

// loadResults fills in what the cache knows about a build's program.
func (r *runner) loadResults(s course.Stage, b *build, code *program) {
	if r.opts.Cache.Dir == "" {
		return
	}
	key := overlay.Files{
		"program": []byte(code.version()), "overlay": []byte(r.opts.Overlay(s.ID).Version()),
		"run": fmt.Appendln(nil, r.opts.Cache.Version, s, len(b.changes) > 0),
	}
	b.cacheFile = filepath.Join(r.opts.Cache.Dir, key.Version()+".json")
	if _, err := jsonfile.Read(b.cacheFile, &b.known); err != nil {
		b.known = nil // the tests run again, and their results replace the file
	}
}

// saveResults adds a stage's results to the cache, except those that the machine may have caused.
func (s *stageRun) saveResults() error {
	for c, b := range s.builds {
		if b.cacheFile == "" || b.binary == nil || c.reset == "" && !b.binary.unchanged() {
			continue
		}
		all := knownResults{}
		maps.Copy(all, b.known)
		for at, result := range s.table.runs {
			test := s.table.tests[at.test]
			isLasting := !isDoubtful(test, result) && result.Message != binaryChanged
			if at.combination == c && isLasting {
				all[resultKey(test.Name, at.attempt)] = result
			}
		}
		if len(all) > len(b.known) {
			if err := jsonfile.Write(b.cacheFile, all); err != nil {
				return Explain(fmt.Errorf("save the results of stage %s: %w", s.ID, err))
			}
		}
	}
	return nil
}
