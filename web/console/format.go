package console

import (
	"fmt"
	"html/template"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// unknown is shown in place of an unknown value.
const unknown = "–"

// functions are the functions available in templates.
var functions = template.FuncMap{
	"age":      age,
	"ageMs":    func(ms int64) string { return age(time.Duration(ms) * time.Millisecond) },
	"byteRate": bytesPerSecond.text,
	"bytes":    byteSize,
	"clock":    func(t time.Time) string { return t.UTC().Format("15:04:05 UTC") },
	"count":    count,
	"ids":      ids,
	"ms":       func(ms float64) string { return duration(ms / 1000) },
	"plural":   func(n int, word string) string { return counted(int64(n), word) },
	"rate":     perSecond.text,
	"sentence": sentence,
	"samePage": func(a, b string) bool {
		a, _, _ = strings.Cut(a, "?")
		b, _, _ = strings.Cut(b, "?")
		return a == b
	},
	"time": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") },
}

// byteSize formats a size in bytes; a negative size is unknown.
func byteSize(n int64) string {
	if n < 0 {
		return unknown
	}
	return humanize.IBytes(uint64(n))
}

// count formats an integer with thousands separators; a negative number is unknown.
func count(number any) string {
	var n int64
	switch number := number.(type) {
	case int:
		n = int64(number)
	case int32:
		n = int64(number)
	case int64:
		n = number
	default:
		panic(fmt.Sprintf("console: count called with unsupported type %T", number))
	}
	if n < 0 {
		return unknown
	}
	return humanize.Comma(n)
}

// maxSpan is the longest duration that is formatted; longer values are capped.
const maxSpan = 100 * 365 * 24 * time.Hour

// age formats an age; a negative age is unknown.
func age(d time.Duration) string {
	switch {
	case d < 0:
		return unknown
	case d == 0:
		return "0 s"
	case d < time.Second:
		return "< 1 s"
	}
	return span(d.Truncate(time.Second))
}

// span formats a duration with at most two units, such as 1 d 2 h.
func span(d time.Duration) string {
	units := []struct {
		name string
		long time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}}
	for i, unit := range units {
		if d < unit.long && i < len(units)-1 {
			continue
		}
		text := fmt.Sprintf("%d %s", d/unit.long, unit.name)
		if i+1 < len(units) {
			if rest := d % unit.long / units[i+1].long; rest > 0 {
				text += fmt.Sprintf(" %d %s", rest, units[i+1].name)
			}
		}
		return text
	}
	return ""
}

// ids formats a list of broker ids.
func ids(list []int32) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(list), " ", ", "), "[]")
}

// sentence capitalizes a clause and ends it with a period.
func sentence(text string) string {
	text = strings.TrimSuffix(text, ".")
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:] + "."
}
