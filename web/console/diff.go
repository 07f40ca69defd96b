package console

import (
	"bytes"
	"encoding/json"
	"strings"
)

const (
	// maxPrettyBytes limits the size of an indented schema. Indentation grows with the nesting depth.
	maxPrettyBytes = 4 << 20
	// maxDiffCells limits the table of a comparison: the changed lines of one text times the other's.
	maxDiffCells = 1 << 22
	// diffContext is the number of unchanged lines that are shown around a change.
	diffContext = 5
)

// pretty returns the lines of a schema, indented if it is JSON.
func pretty(text string) []string {
	var out bytes.Buffer
	if indentedSize(text) <= maxPrettyBytes && json.Indent(&out, []byte(text), "", "  ") == nil {
		text = out.String()
	}
	return strings.Split(strings.TrimSpace(text), "\n")
}

// indentedSize returns an upper bound for the size of a JSON text after indentation.
func indentedSize(text string) int {
	size, depth, quoted := 2*len(text), 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{', c == '[':
			depth++
			size += 4 * depth // a line for the first element, and one for the closing bracket
		case c == '}', c == ']':
			depth = max(0, depth-1)
		case c == ',':
			size += 2 * depth
		}
	}
	return size
}

// diffLine is a line of a comparison, or a run of unchanged lines that is left out.
type diffLine struct {
	Text           string
	Added, Removed bool
	Skipped        int
}

// diff compares two texts line by line, by their longest common subsequence. If the changed part is
// too large for that, all of it counts as replaced.
func diff(before, after []string) []diffLine {
	lines := make([]diffLine, 0, len(before)+len(after))
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		lines = append(lines, diffLine{Text: before[0]})
		before, after = before[1:], after[1:]
	}
	n, m := len(before), len(after)
	for n > 0 && m > 0 && before[n-1] == after[m-1] {
		n, m = n-1, m-1
	}
	i, j := 0, 0
	if n*m <= maxDiffCells {
		common := commonLengths(before[:n], after[:m])
		for i < n && j < m {
			switch {
			case before[i] == after[j]:
				lines = append(lines, diffLine{Text: before[i]})
				i, j = i+1, j+1
			case common(i+1, j) >= common(i, j+1):
				lines = append(lines, diffLine{Text: before[i], Removed: true})
				i++
			default:
				lines = append(lines, diffLine{Text: after[j], Added: true})
				j++
			}
		}
	}
	for _, text := range before[i:n] {
		lines = append(lines, diffLine{Text: text, Removed: true})
	}
	for k, text := range after[j:] {
		lines = append(lines, diffLine{Text: text, Added: j+k < m})
	}
	return lines
}

// commonLengths returns a function for the length of the longest common subsequence of a[i:] and b[j:].
func commonLengths(a, b []string) func(i, j int) uint16 {
	width := len(b) + 1
	table := make([]uint16, (len(a)+1)*width) // the shorter text has at most 2048 lines
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if at := i*width + j; a[i] == b[j] {
				table[at] = table[at+width+1] + 1
			} else {
				table[at] = max(table[at+width], table[at+1])
			}
		}
	}
	return func(i, j int) uint16 { return table[i*width+j] }
}

// changesOnly leaves out the unchanged lines that are far from a change. It returns nil if nothing changed.
func changesOnly(lines []diffLine) (out []diffLine) {
	near, changed := make([]bool, len(lines)), false
	for i, l := range lines {
		if l.Added || l.Removed {
			changed = true
			for k := max(0, i-diffContext); k < min(len(lines), i+diffContext+1); k++ {
				near[k] = true
			}
		}
	}
	if !changed {
		return nil
	}
	for i, l := range lines {
		switch {
		case near[i]:
			out = append(out, l)
		case i > 0 && !near[i-1]:
			out[len(out)-1].Skipped++
		default:
			out = append(out, diffLine{Skipped: 1})
		}
	}
	return out
}
