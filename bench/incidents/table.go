package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// toleranceSeconds is the difference between two times that counts as noise. Clients add random backoffs of about this length.
const toleranceSeconds = 1

const tableHead = "| incident | system | lost, `acks=all` | lost, `acks=1`: before / later " +
	"| stopped, `acks=all` | stopped, `acks=1` | stopped, consumer | notes |\n|---|---|---|---|---|---|---|---|\n"

const tableLegend = `
"Lost" counts acknowledged records; "before" are those acknowledged in the second before a kill, pause or cut began.
"Stopped" is the longest time without progress, in seconds, for Java / librdkafka / franz-go. Records are 0.25 s apart.
Bold values are worse than Kafka's, and "?" is unknown.
`

// value is a number in the table.
type value struct {
	text      string
	number    float64 // more is worse
	tolerance float64
}

// unknown is neither better nor worse than any value.
var unknown = value{text: "?", number: math.NaN()}

func count(n int, tolerance float64) value { return value{strconv.Itoa(n), float64(n), tolerance} }

// table formats the results as Markdown.
func table(results map[runID]*result) string {
	var b strings.Builder
	for _, tuned := range []bool{false, true} {
		for _, in := range incidents {
			title := in.title
			if tuned {
				title += " (tuned clients)"
			}
			for _, system := range systems {
				if r := results[runID{in.name, system, tuned}]; r != nil {
					fmt.Fprintf(&b, "| %s | %s |\n", title, row(in, system, r, results[runID{in.name, kafka, tuned}]))
					title = ""
				}
			}
		}
	}
	return tableHead + b.String() + tableLegend
}

// row formats a result, and marks what is worse than in Kafka's result, which may be nil.
func row(in incident, system string, r, peer *result) string {
	if peer == nil {
		peer = &result{}
	}
	var cells []string
	verdict, theirs := "", peer.columns(in)
	for i, column := range r.columns(in) {
		var texts []string
		for j, v := range column {
			if v.number > theirs[i][j].number+v.tolerance {
				v.text, verdict = "**"+v.text+"**", ": **worse**"
			}
			texts = append(texts, v.text)
		}
		cells = append(cells, strings.Join(texts, " / "))
	}
	if r.Error != "" {
		verdict = ": **failed**"
		cells[len(cells)-1] = strings.NewReplacer("\n", "; ", "|", "/").Replace(r.Error)
	}
	return system + verdict + " | " + strings.Join(cells, " | ")
}

// columns returns the values of a row. Their number depends only on the incident.
func (r *result) columns(in incident) [][]value {
	columns := [][]value{{unknown}, {unknown, unknown}}
	if n := r.Lost; n != nil {
		// Whether a fault hits a record that is not yet replicated is chance.
		columns = [][]value{{count(n.AcksAll, 0)}, {count(n.AcksOneBefore, math.Inf(1)), count(n.AcksOneLater, 0)}}
	}
	for _, role := range roles {
		var column []value
		for _, client := range clientNames {
			switch s, known := r.Stopped[role][client]; {
			case !slices.Contains(in.roles(), role):
			case !known:
				column = append(column, unknown)
			case !s.Resumed:
				column = append(column, value{text: "never", number: math.Inf(1)})
			default:
				column = append(column, value{fmt.Sprintf("%.1f", s.Seconds), s.Seconds, toleranceSeconds})
			}
		}
		columns = append(columns, column)
	}
	switch {
	case in.extra == "":
		return append(columns, nil)
	case r.Extra == nil:
		return append(columns, []value{unknown})
	}
	return append(columns, []value{{fmt.Sprintf(in.extra, *r.Extra), *r.Extra, toleranceSeconds}})
}
