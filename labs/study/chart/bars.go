// A table whose cells are bars.

package chart

import "math"

// BarRow holds one value per column. NaN means no value.
type BarRow struct {
	Name   string
	Values []float64
}

// Bars draws all values on the same scale. The columns alternate between two colours.
func Bars(title, caption string, columns []string, rows []BarRow) *Picture {
	const left = 130
	p := newPicture(title, caption)
	each := (width - left) / len(columns)
	p.height += lineHeight + 4
	for i, name := range columns {
		p.text(left+i*each, p.height, "", name)
	}
	most := 0.0
	for _, r := range rows {
		for _, v := range r.Values {
			if v > most {
				most = v
			}
		}
	}
	numberWidth := max(32, textWidth(Number(most))+margin)
	for _, r := range rows {
		p.height += lineHeight + 2
		p.text(margin, p.height, "", r.Name)
		for i, v := range r.Values {
			x := left + i*each
			if math.IsNaN(v) {
				p.text(x, p.height, colour(2), "no answer")
				continue
			}
			length := max(1, round(v/most*float64(each-numberWidth)))
			p.rect(x, p.height-barHeight+2, length, barHeight, colour(1-i%2))
			p.text(x+length+3, p.height, "", Number(v))
		}
	}
	return p
}
