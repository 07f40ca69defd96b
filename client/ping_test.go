package client

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A broker accepts the connection and never responds. Ping does not wait for the request timeout.
func TestPingEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, broker := net.Pipe()
		defer broker.Close()
		go func() { _, _ = io.Copy(io.Discard, broker) }()
		cl, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return conn, nil }))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		time.AfterFunc(time.Second, interrupt)
		began := time.Now()
		if err := Ping(ctx, cl); !errors.Is(err, context.Canceled) || time.Since(began) != time.Second {
			t.Errorf("%v after %v, want the interrupt after 1s", err, time.Since(began))
		}
	})
}
