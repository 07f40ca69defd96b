package netio

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"testing"
)

// FuzzHandshake sends what an unauthenticated client can: records of any type and length, split
// anywhere. crypto/tls gets every byte once, and never more than one record at a time.
func FuzzHandshake(f *testing.F) {
	f.Add([]byte{22, 3, 1, 0, 5, 1, 0, 0, 1, 0}, uint8(3))
	f.Add([]byte("\x00\x00\x00\x12\x00\x12\x00\x04"), uint8(1)) // ApiVersions without TLS
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"), uint8(200))
	hello := &wire{}
	_ = tls.Client(hello, &tls.Config{ServerName: "x"}).Handshake() // fails because there is no response
	f.Add(hello.notices, uint8(100))
	f.Add(append(bytes.Clone(hello.notices), 20, 3, 3, 0, 1, 1), uint8(7))
	config := serverConfig(f)
	f.Fuzz(func(t *testing.T, data []byte, step uint8) {
		w := &wire{in: data}
		if err := tls.Server(w, config).Handshake(); err == nil {
			t.Error("a handshake without the client's Finished")
		} else if cause := handshakeFailure(err); handshakeFailures[cause].name == "" {
			t.Errorf("no cause for %v", err)
		}

		w = &wire{}
		var got []byte
		p := make([]byte, 1+int(step))
		for rest := data; len(rest) > 0; {
			w.in = rest[:min(len(rest), 1+int(step)/2)]
			rest = rest[len(w.in):]
			for {
				n, err := w.Read(p)
				if errors.Is(err, errMoreInput) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, p[:n]...)
			}
		}
		if !bytes.Equal(got, data) {
			t.Fatalf("read %x, want %x", got, data)
		}
		for len(data) >= recordHeadBytes {
			n := recordHeadBytes + int(binary.BigEndian.Uint16(data[3:]))
			if n > len(data) {
				break
			}
			data = data[n:]
		}
		if w.partial != len(data) {
			t.Errorf("%d bytes of the last record are held, %d are counted", len(data), w.partial)
		}
	})
}
