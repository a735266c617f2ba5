// Latencies as text for a terminal. The sides stand next to each other, and each row is a range of
// latencies. The text is ASCII, whose characters have the same width in every locale.

package chart

import (
	"fmt"
	"math"
	"strings"
)

const (
	textRows    = 6
	textColumns = 30 // per side
)

// textScale divides the latencies into rows on a logarithmic scale. Row 0 has the slowest.
type textScale struct{ low, high float64 }

func newTextScale(sides []Latencies) textScale {
	low, high, _ := extent(sides)
	return textScale{low, max(high, 1.2*low)} // equal latencies need rows too
}

func (s textScale) row(millis float64) int {
	return min(textRows-1, int(textRows*math.Log(s.high/millis)/math.Log(s.high/s.low)))
}

// lines returns a heading and a line per row. cell returns the text for a side in a row.
func (s textScale) lines(sides []Latencies, cell func(side, row int) string) string {
	text := textLine("up to ms", " ", sides, func(side int) string { return sides[side].Name })
	for row := range textRows {
		limit := s.high * math.Pow(s.low/s.high, float64(row)/textRows)
		text += textLine(Number(limit), "|", sides, func(side int) string { return cell(side, row) })
	}
	return text
}

func textLine(label, border string, sides []Latencies, cell func(side int) string) string {
	line := fmt.Sprintf("%10s", label)
	for side := range sides {
		line += fmt.Sprintf("  %s%-*s", border, textColumns, cell(side))
	}
	return strings.TrimRight(line, " ") + "\n"
}

// DistributionText returns a histogram for each side.
func DistributionText(sides []Latencies) string {
	const barColumns = textColumns - len(" 100.0%")
	scale := newTextScale(sides)
	counts := make([][textRows]int, len(sides))
	for i, side := range sides {
		for _, r := range side.Requests {
			counts[i][scale.row(r.Millis)]++
		}
	}
	return "Requests by latency, in all runs together:\n" + scale.lines(sides, func(side, row int) string {
		count, all := counts[side][row], len(sides[side].Requests)
		if count == 0 {
			return ""
		}
		bar := strings.Repeat("#", max(1, count*barColumns/all))
		return fmt.Sprintf("%s %.1f%%", bar, max(0.1, 100*float64(count)/float64(all)))
	})
}

// TimelineText returns a bar for the slowest request in each interval, with the marks below.
func TimelineText(sides []Latencies) string {
	scale := newTextScale(sides)
	_, _, seconds := extent(sides)
	column := func(second float64) int { return min(textColumns-1, int(second*textColumns/seconds)) }
	blank := func() []byte { return []byte(strings.Repeat(" ", textColumns)) }

	text := "Slowest request over time, in the first run (F: fault, E: election, *: both):\n"
	text += scale.lines(sides, func(side, row int) string {
		cells := blank()
		for _, r := range sides[side].Requests {
			if scale.row(r.Millis) <= row {
				cells[column(r.Second)] = '#'
			}
		}
		return string(cells)
	})
	return text + textLine(fmt.Sprintf("0 to %.0f s", seconds), "+", sides, func(side int) string {
		cells := []byte(strings.Repeat("-", textColumns))
		for _, m := range sides[side].Marks {
			letter := byte('F')
			if m.IsElection {
				letter = 'E'
			}
			if old := cells[column(m.Second)]; old != '-' && old != letter {
				letter = '*'
			}
			cells[column(m.Second)] = letter
		}
		return string(cells)
	})
}
