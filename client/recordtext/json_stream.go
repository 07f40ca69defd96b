package recordtext

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

var errTooLong = errors.New("record too long")

// blankBytes is how many bytes of white space may precede a value that has the maximum length.
const blankBytes = 4096

// jsonStream reads JSON values from a stream, either in sequence or in arrays. A value may span lines.
type jsonStream struct {
	src     io.LimitedReader // bounds what the decoder reads for one value
	dec     *json.Decoder
	inArray bool
}

func newJSONStream(src io.Reader) *jsonStream {
	s := &jsonStream{src: io.LimitedReader{R: src}}
	s.dec = json.NewDecoder(&s.src)
	return s
}

// next returns the text of the next value, which the caller owns. It returns io.EOF after the last
// value, and errTooLong for a value above maxBytes.
func (s *jsonStream) next(maxBytes int) (json.RawMessage, error) {
	s.src.N = int64(maxBytes) + blankBytes
	for {
		if s.dec.More() && (s.inArray || !s.opensArray()) {
			var text json.RawMessage
			err := s.dec.Decode(&text)
			if len(text) > maxBytes {
				err = errTooLong
			}
			return text, s.explain(err)
		}
		// An array begins or ends here, or the stream ends.
		bracket, err := s.dec.Token()
		if err != nil {
			return nil, s.explain(err)
		}
		s.inArray = bracket == json.Delim('[')
	}
}

// opensArray reports whether an array comes next. The decoder must be at the first character of a
// value.
func (s *jsonStream) opensArray() bool {
	var first [1]byte
	n, err := s.dec.Buffered().Read(first[:])
	return n == 1 && err == nil && first[0] == '['
}

// explain rewords a decoder error.
func (s *jsonStream) explain(err error) error {
	cut := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) && s.inArray
	switch {
	case s.src.N == 0 && (cut || errors.Is(err, io.EOF)):
		return errTooLong
	case cut && s.inArray:
		return errors.New("the input ends inside an array")
	case cut:
		return errors.New("the input ends inside a record")
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("not JSON: %w", syntax)
	}
	return err
}
