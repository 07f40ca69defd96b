package main

import (
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"kserver/client"
	"kserver/client/cli"
)

// TestInterruptWhileConnecting checks that a signal ends a command whose broker accepts connections but
// never responds.
func TestInterruptWhileConnecting(t *testing.T) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT) // late signals must not kill the test binary
	defer signal.Reset(syscall.SIGINT)
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	for _, line := range []string{"topic list", "consume t", "produce t -v x"} {
		done := make(chan int, 1)
		go func() {
			done <- run(strings.Fields(line), []string{cli.EnvBootstrap + "=" + broker.Addr().String()}, io.Discard, io.Discard)
		}()
		conn, err := broker.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		raise(syscall.SIGINT)()
		// TestPingEndsWithItsContext in package client checks in virtual time that the command does not wait.
		if code := <-done; code != client.ExitInterrupted {
			t.Errorf("%s: exit code %d, want %d", line, code, client.ExitInterrupted)
		}
	}
}
