package payload

import (
	"encoding/hex"
	"strings"
)

const (
	// maxDump limits the bytes shown in a hex dump.
	maxDump = 4 << 10
	// offsetDigits is the width of the first column of a dump.
	offsetDigits = 8
)

// dump shows bytes in hexadecimal and as text, side by side.
func dump(b []byte) Shown {
	s := Shown{Format: formatBytes, Cut: len(b) > maxDump}
	s.Text = hex.Dump(b[:min(len(b), maxDump)])
	return s
}

// ParseDump returns the bytes of a hex dump, or false if text is none. The line breaks, the offsets
// and the column of text may be missing, as in "01 61 62".
func ParseDump(text string) (b []byte, ok bool) {
	for text != "" {
		row, rest, _ := strings.Cut(text, "|")
		before := len(b)
		words := strings.Fields(row)
		for i, word := range words {
			decoded, err := hex.DecodeString(word)
			isOffset := len(word) == offsetDigits && i < len(words)-1
			switch {
			case err == nil && len(decoded) == 1:
				b = append(b, decoded...)
			case err != nil || !isOffset:
				return nil, false
			}
		}
		// The column of text has one character for each byte, which may itself be a bar.
		_, text, _ = strings.Cut(rest[min(len(b)-before, len(rest)):], "|")
	}
	return b, len(b) > 0
}
