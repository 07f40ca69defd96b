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

// unknown is how pages show what nobody knows.
const unknown = "–"

// functions are what templates may call.
var functions = template.FuncMap{
	"age":      age,
	"bytes":    byteSize,
	"clock":    func(t time.Time) string { return t.UTC().Format("15:04:05 UTC") },
	"count":    count,
	"ids":      ids,
	"sentence": sentence,
	"samePage": func(a, b string) bool {
		a, _, _ = strings.Cut(a, "?")
		b, _, _ = strings.Cut(b, "?")
		return a == b
	},
	"time": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") },
}

// byteSize prints bytes for people; a negative number is unknown.
func byteSize(n int64) string {
	if n < 0 {
		return unknown
	}
	return humanize.IBytes(uint64(n))
}

// count prints a whole number for people; a negative one is unknown.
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
		panic(fmt.Sprintf("console: count of a %T", number))
	}
	if n < 0 {
		return unknown
	}
	return humanize.Comma(n)
}

// longest is the longest time that is told as one.
const longest = 100 * 365 * 24 * time.Hour

// age prints how long ago something was; a negative time is unknown.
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

// span prints a time with two units at most, such as 1 d 2 h.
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

// ids prints the numbers of brokers.
func ids(list []int32) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(list), " ", ", "), "[]")
}

// sentence makes one out of a clause.
func sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:] + "."
}
