// A board of all thirty stages is taller than a terminal, so projects are folded into one line.

package report

import "slices"

// FoldProjects returns the lines with a single line for each project whose stages are all in the
// same state, such as "passed" or "not run yet". The project of the [Next] stage keeps its
// lines, because the student is working on it.
func FoldProjects(lines []Line) []Line {
	current := ""
	if next, ok := Next(lines); ok {
		current = next.project()
	}
	var folded []Line
	for len(lines) > 0 {
		project := lines[0].project()
		end := 1
		for end < len(lines) && lines[end].project() == project {
			end++
		}
		stages := lines[:end]
		if project != current && canFold(stages) {
			stages = []Line{sumOf(stages)}
		}
		folded = append(folded, stages...)
		lines = lines[end:]
	}
	return folded
}

// project returns the number of the line's project, which is the first character of a stage's id.
func (l Line) project() string { return l.Stage[:1] }

// canFold reports whether one line can say all that the lines of these stages say.
func canFold(stages []Line) bool {
	first := stages[0]
	return !slices.ContainsFunc(stages, func(l Line) bool {
		partlyPassed := l.Passed > 0 && l.Passed < l.Tests
		return partlyPassed || l.State != first.State || l.Note != first.Note || l.counts() != first.counts()
	})
}

// sumOf returns one line for the stages of a project.
func sumOf(stages []Line) Line {
	sum := stages[0]
	sum.Stage = sum.project()
	sum.Title = stages[0].Stage + " to " + stages[len(stages)-1].Stage
	for _, l := range stages[1:] {
		sum.Points += l.Points
		sum.MaxPoints += l.MaxPoints
		sum.Passed += l.Passed
		sum.Tests += l.Tests
		sum.Duration += l.Duration
	}
	return sum
}
