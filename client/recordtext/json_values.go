package recordtext

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// jsonValues splits a stream into the texts of values that a schema will encode. A value ends with the first line that
// leaves no bracket open or, in an array of records, at its comma. Unlike jsonStream it does not parse the texts,
// because a line may be Input.Null instead of JSON.
type jsonValues struct {
	in  Input
	src *bufio.Reader
	err error  // of src; a terminal reports its end only once
	buf []byte // of the last text

	lines   int  // the line breaks that were read
	start   int  // the line on which the last value begins, counted from 1
	element int  // the position of the last value in its array, counted from 1, or 0
	inArray bool // an array of records is open
	// afterArray is set until the end of the line on which an array of records has ended.
	afterArray bool
}

// place says where the last value begins.
func (s *jsonValues) place() string {
	if s.element > 0 {
		return fmt.Sprintf("line %d, element %d", s.start, s.element)
	}
	return fmt.Sprintf("line %d", s.start)
}

// next returns the text of the next value, valid until the next call. It returns io.EOF after the last, and errTooLong for one above
// MaxBytes.
func (s *jsonValues) next() ([]byte, error) {
	for {
		inArray, afterArray := s.inArray, s.afterArray
		text, end, err := s.scan()
		blank := len(bytes.TrimSpace(text)) == 0
		switch s.afterArray = end == ']'; {
		case errors.Is(err, io.EOF) && inArray:
			return nil, errors.New("the input ends inside an array")
		case err != nil && (len(text) == 0 || !errors.Is(err, io.EOF)):
			return nil, err
		case len(bytes.TrimSuffix(text, []byte("\r"))) > s.in.MaxBytes:
			return nil, errTooLong
		case end == '[':
			s.inArray, s.element = true, 0
		case inArray:
			s.inArray = end == ','
			if s.element++; !blank {
				return bytes.TrimSpace(text), nil
			} else if s.inArray || s.element > 1 {
				return nil, fmt.Errorf("%s: the array lacks a value", s.place())
			}
		default:
			s.element, text = 0, bytes.TrimSuffix(text, []byte("\r"))
			if !blank || !afterArray && s.in.Null != nil && string(text) == *s.in.Null {
				return text, nil
			}
		}
	}
}

// scan reads up to the end of a value, or to the bracket that opens an array of records. end is the byte that has
// stopped it, and is not part of text.
func (s *jsonValues) scan() (text []byte, end byte, _ error) {
	text = s.buf[:0]
	defer func() { s.buf = text }()
	var depth int
	var begun, inString, escaped bool
	for len(text) <= s.in.MaxBytes+len("\r") {
		var c byte
		if s.err == nil {
			c, s.err = s.src.ReadByte()
		}
		if s.err != nil {
			return text, 0, s.err
		}
		if !begun {
			s.start = s.lines + 1
		}
		if c == '\n' {
			s.lines++
		}
		switch {
		case c == '\n' && !s.inArray && (depth <= 0 || inString):
			return text, c, nil
		case inString:
			inString, escaped = escaped || c != '"', !escaped && c == '\\'
		case c == '[' && !begun && !s.inArray && s.in.SplitArrays && !s.beginsNull():
			return text[:0], c, nil
		case (c == ',' || c == ']') && depth <= 0 && s.inArray:
			return text, c, nil
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		case c == '"':
			inString = true
		}
		text, begun = append(text, c), begun || c > ' '
		if inString && !escaped {
			text = s.appendPlain(text)
		}
	}
	return nil, 0, errTooLong
}

// appendPlain moves the buffered bytes of a string to text, up to the first that scan must look at.
func (s *jsonValues) appendPlain(text []byte) []byte {
	plain, _ := s.src.Peek(s.src.Buffered())
	if i := bytes.IndexAny(plain, "\"\\\n"); i >= 0 {
		plain = plain[:i]
	}
	text = append(text, plain...)
	_, _ = s.src.Discard(len(plain)) // neither call reads
	return text
}

// beginsNull reports whether the bracket that was just read is the start of Input.Null.
func (s *jsonValues) beginsNull() bool {
	if s.in.Null == nil || !strings.HasPrefix(*s.in.Null, "[") {
		return false
	}
	rest, _ := s.src.Peek(len(*s.in.Null) - 1) // shorter after an error
	return string(rest) == (*s.in.Null)[1:]
}
