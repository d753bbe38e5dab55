package main

import (
	"bytes"
	"fmt"
	"html"
	"slices"
)

// advantage returns the factor by which Felix is better than the reference.
func (r *row) advantage() float64 {
	if r.relation.lowerIsBetter() {
		return 1 / r.outcome
	}
	return r.outcome
}

// plot returns an SVG bar chart of Felix's advantage. It omits report-only rows and rows without a measured ratio.
func plot(rows []row) []byte {
	const left, span, top, pitch = 480, 360, 36, 22
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool {
		return !r.measured() || r.relation == reportOnly || r.unplotted || r.product <= 0 || r.reference <= 0
	})
	largest := 1.0
	for _, r := range rows {
		largest = max(largest, r.advantage())
	}
	scale, bottom := span/largest, top+pitch*len(rows)
	var b bytes.Buffer
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="white"/>
<text x="10" y="20" font-weight="bold">Felix relative to the reference (dashed line). Longer is better.</text>
`, left+span+60, bottom+10)
	for i, r := range rows {
		y, color := top+pitch*i, "#0072b2"
		if r.advantage() < 1 {
			color = "#e69f00"
		}
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`, left-8, y+12, html.EscapeString(r.name))
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.0f" height="16" fill="%s"/>`, left, y, scale*r.advantage(), color)
		fmt.Fprintf(&b, `<text x="%.0f" y="%d">%.2f×</text>`+"\n", left+scale*max(r.advantage(), 1)+6, y+12, r.advantage())
	}
	fmt.Fprintf(&b, `<path d="M%.0f %dV%d" stroke="black" stroke-dasharray="3"/>`+"\n</svg>\n", left+scale, top-4, bottom)
	return b.Bytes()
}
