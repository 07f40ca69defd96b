package format

import "strings"

// Scanner splits a text that json.Valid has accepted. json.Decoder.Token does the same, but takes five times as long.
type Scanner struct{ Rest string }

// Peek skips white space and separators, and returns the first byte of the next token.
func (s *Scanner) Peek() byte {
	for s.Rest[0] <= ' ' || s.Rest[0] == ',' || s.Rest[0] == ':' {
		s.Rest = s.Rest[1:]
	}
	return s.Rest[0]
}

// Next returns the text of the next token: a bracket, a string with its quotes, a number or a literal.
func (s *Scanner) Next() string {
	var end int
	switch s.Peek() {
	case '[', ']', '{', '}':
		end = 1
	case '"':
		end = StringLength(s.Rest)
	default:
		if end = strings.IndexAny(s.Rest, ",]} \t\r\n"); end < 0 {
			end = len(s.Rest)
		}
	}
	token := s.Rest[:end]
	s.Rest = s.Rest[end:]
	return token
}

// StringLength returns the length of the JSON string at the start of text, with its quotes.
func StringLength(text string) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}
