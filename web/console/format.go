package console

import (
	"crypto/rand"
	"fmt"
	"html/template"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"kserver/internal/lazy"
	"kserver/internal/timespan"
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
	"explain":  func(err error) string { return explain(err).message },
	"ids":      ids,
	"ms":       func(ms float64) string { return duration(ms / 1000) },
	"plural":   func(n int, word string) string { return english.Plural(n, word, "") },
	"prose":    prose,
	"random":   rand.Text,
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
	return timespan.Format(d.Truncate(time.Second).Milliseconds())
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

// quotedCommand matches a command in a message. Other backticks may be part of a name, and must stay visible.
var quotedCommand = lazy.Regexp("`(kserver [^`]+)`")

// prose escapes a message, and shows the commands that it quotes in backticks as code.
func prose(message string) template.HTML {
	return template.HTML(quotedCommand().ReplaceAllString(template.HTMLEscapeString(message), "<code>$1</code>"))
}
