package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/dustin/go-humanize/english"

	"kserver/client"
	"kserver/client/command"
)

// The values of --output.
const (
	outputTable = "table"
	outputText  = "text"
	outputJSON  = "json"
)

// output prints the results and warnings of a command.
type output struct {
	stdout, stderr io.Writer
	format         string        // --output
	plan           *command.Plan // under a Runner, plans are stored here instead of printed
}

// checkOutput checks --output of a command that prints tables.
func (out *output) checkOutput() error {
	if o := out.format; o != outputTable && o != outputJSON {
		return client.Usagef("--output %s: give table or json", o)
	}
	return nil
}

// show prints v as JSON with --output json. Otherwise it calls human to print the text form.
func (out *output) show(v any, human func(w io.Writer) error) error {
	if out.format == outputJSON {
		enc := json.NewEncoder(out.stdout)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(v)
	}
	return human(out.stdout)
}

// note prints a message to standard error.
func (out *output) note(format string, args ...any) {
	fmt.Fprintln(out.stderr, "kserver:", visibleLines(fmt.Sprintf(format, args...)))
}

// noteInstant says how the position of a flag was understood, if it is a time.
func (out *output) noteInstant(flag string, p client.Position) {
	if p.Kind == client.AtTime {
		out.note("%s is %s", flag, p.Time.UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano))
	}
}

// Table prints rows below headings, in columns of equal width.
func Table(w io.Writer, headings string, rows [][]string) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if _, err := fmt.Fprintln(tw, strings.Join(strings.Fields(headings), "\t")); err != nil {
		return err
	}
	for _, row := range rows {
		for i, cell := range row {
			if row[i] = visible(cell); cell == "" {
				row[i] = "-"
			}
		}
		if _, err := fmt.Fprintln(tw, strings.Join(row, "\t")); err != nil {
			return err
		}
	}
	return tw.Flush()
}

// visible replaces control characters with escapes such as \n. Any client can choose names and values,
// so they must not break a table or control the terminal.
func visible(text string) string {
	if strings.IndexFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) < 0 {
		return text
	}
	var out strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return out.String()
}

// visibleLines is like visible, but keeps line feeds and tabs.
func visibleLines(text string) string {
	lines := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	for i, line := range lines {
		cells := strings.Split(line, "\t")
		for j, cell := range cells {
			cells[j] = visible(cell)
		}
		lines[i] = strings.Join(cells, "\t")
	}
	return strings.Join(lines, "\n")
}

// ids prints node or partition numbers as 1,2,3.
func ids(list []int32) string {
	text := make([]string, len(list))
	for i, id := range list {
		text[i] = fmt.Sprint(id)
	}
	return strings.Join(text, ",")
}

// count prints a number with its noun. Unlike english.Plural, it leaves the digits ungrouped, for scripts.
func count(n int, noun string) string { return fmt.Sprint(n, " ", english.PluralWord(n, noun, "")) }

// orEmpty makes a nil slice encode as [] instead of null.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// unknownValue stands in a plan for a number that the cluster hides or cannot report.
const unknownValue = "unknown"

// number prints a number that may be unknown, which a table shows as a dash.
func number(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}
