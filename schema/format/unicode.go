package format

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// CheckUnicode refuses the JSON texts in which package json would silently replace something by U+FFFD: those that
// are not UTF-8, and those with an escape such as \ud83d that lacks its other half. It does not check the syntax.
func CheckUnicode(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("the text is not UTF-8")
	}
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return nil
		}
		text = text[i:]
		length := min(len(`\\`), len(text))
		if r := escaped(text); utf16.IsSurrogate(r) {
			if utf16.DecodeRune(r, escaped(text[escapeBytes:])) == utf8.RuneError {
				return fmt.Errorf("the escape %s is half of a surrogate pair", text[:escapeBytes])
			}
			length = 2 * escapeBytes
		}
		text = text[length:]
	}
}

const escapeBytes = len(`\u0000`)

// escaped returns the value of the \u escape at the start of text, or 0.
func escaped(text []byte) rune {
	if len(text) < escapeBytes || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	n, _ := strconv.ParseUint(string(text[2:escapeBytes]), 16, 16) // 0 if it is invalid
	return rune(n)
}
