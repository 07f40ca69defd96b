// Package properties reads Java properties files, the configuration format of Kafka's brokers,
// tools and clients.
package properties

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"kserver/internal/textfile"
)

// Entry is a key, its value, and the key's line number, starting at 1.
type Entry struct {
	Key, Value string
	Line       int
	// NonASCII is true if the entry has characters outside ASCII that are not written as escapes. Java reads those differently.
	NonASCII bool
}

// Parse reads the text of a file as java.util.Properties does: comments begin with #
// or !, a key ends at the first =, : or blank that no backslash escapes, a backslash at the end of a line joins
// the next one, and \t \n \r \f \uXXXX mean what they mean in Java. One difference: the text is UTF-8, or what
// its byte order mark says, where Java takes it as Latin-1.
//
// A key that appears twice is returned twice, in order. Errors name the file and the line: binary
// data, malformed \u escapes, and a continuation that a trailing blank breaks.
func Parse(file, text string) ([]Entry, error) {
	text = strings.ReplaceAll(textfile.Decode(text), "\n\ufeff", "\n") // files may be concatenated
	if strings.Contains(text, "\x00") {
		return nil, fmt.Errorf("%s: the file is binary or in UTF-16 without a byte order mark; save it as UTF-8", file)
	}
	var entries []Entry
	for line := range logicalLines(text) {
		if line.broken > 0 {
			return nil, fmt.Errorf("%s:%d: a blank follows the backslash, so the next line does not continue this one; remove the trailing blank", file, line.broken)
		}
		rawKey, rawValue := cutKey(line.text)
		key, err := unescape(rawKey)
		if err == nil {
			var value string
			if value, err = unescape(rawValue); err == nil {
				nonASCII := strings.ContainsFunc(line.text, func(r rune) bool { return r > unicode.MaxASCII })
				entries = append(entries, Entry{key, value, line.number, nonASCII})
				continue
			}
		}
		return nil, fmt.Errorf("%s:%d: %w", file, line.number, err)
	}
	return entries, nil
}

// logicalLine is a line with its continuation lines joined, and the number of its first line, from 1.
type logicalLine struct {
	number int
	text   string
	// broken is the number of the last line if white space after a backslash prevents its
	// continuation; otherwise 0.
	broken int
}

// logicalLines yields the lines that hold a key.
func logicalLines(text string) func(yield func(logicalLine) bool) {
	return func(yield func(logicalLine) bool) {
		lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
		for i := 0; i < len(lines); i++ {
			number, line := i+1, trimBlank(lines[i])
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			for endsInEscape(line) {
				line = line[:len(line)-1]
				if i++; i == len(lines) {
					break
				}
				line += trimBlank(lines[i])
			}
			broken := 0
			if i+1 < len(lines) && endsInEscape(strings.TrimRight(line, " \t")) && continues(line, lines[i+1]) {
				broken = i + 1
			}
			if !yield(logicalLine{number, line, broken}) {
				return
			}
		}
	}
}

// continues reports whether next looks like the rest of line: it is indented, or line ends in a comma and a backslash.
func continues(line, next string) bool {
	rest := trimBlank(next)
	return rest != "" && rest[0] != '#' && (rest != next || strings.HasSuffix(strings.TrimRight(line, " \t\\"), ","))
}

func trimBlank(s string) string { return strings.TrimLeft(s, " \t\f") }

// endsInEscape reports whether the line ends in a backslash that is not itself escaped.
func endsInEscape(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// cutKey splits a logical line where its key ends; both parts still hold their escapes.
func cutKey(line string) (key, value string) {
	end := 0
	for end < len(line) && !strings.ContainsRune("=: \t\f", rune(line[end])) {
		if line[end] == '\\' {
			end++
		}
		end++
	}
	end = min(end, len(line))
	value = trimBlank(line[end:])
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = trimBlank(value[1:])
	}
	return line[:end], value
}

func unescape(s string) (string, error) {
	if !strings.Contains(s, `\`) {
		return s, nil
	}
	var out strings.Builder
	var units []uint16 // \u escapes not yet written: a character outside the BMP takes two
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) || s[i+1] != 'u' {
			writeUnits(&out, &units)
		}
		if s[i] != '\\' || i+1 == len(s) {
			out.WriteByte(s[i])
			continue
		}
		i++
		switch s[i] {
		case 't':
			out.WriteByte('\t')
		case 'n':
			out.WriteByte('\n')
		case 'r':
			out.WriteByte('\r')
		case 'f':
			out.WriteByte('\f')
		case 'u':
			digits := s[i+1 : min(i+5, len(s))]
			unit, err := strconv.ParseUint(digits, 16, 16)
			if err != nil || len(digits) < 4 {
				return "", fmt.Errorf(`malformed escape \u%s: four hexadecimal digits must follow \u; write \\u for a backslash and a u`, digits)
			}
			units = append(units, uint16(unit))
			i += 4
		default:
			out.WriteByte(s[i])
		}
	}
	writeUnits(&out, &units)
	return out.String(), nil
}

func writeUnits(out *strings.Builder, units *[]uint16) {
	for _, r := range utf16.Decode(*units) {
		out.WriteRune(r)
	}
	*units = (*units)[:0]
}
