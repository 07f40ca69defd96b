//go:build e2e

package main

import (
	"errors"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
)

func TestHealthNamesAnUnservedRequest(t *testing.T) {
	t.Parallel()
	address := startBroker(t)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("billing\n")).AppendRequest(nil, &kmsg.FetchRequest{Version: 3}, 1))
	response, readErr := io.ReadAll(conn)
	if err := errors.Join(err, readErr, conn.Close()); err != nil || len(response) > 0 {
		t.Fatal(response, err)
	}
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.awaitOutput(`client "billing\n" at 127.0.0.1 has sent Fetch version 3, which is not served: it must use a version from 4 to 18`,
		words("cluster health")...)
}
