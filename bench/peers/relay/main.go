// Relay forwards TCP connections, and adds a delay to their round trips. Unlike netem, it needs
// neither root nor a kernel module. TCP does not see the delay, so its windows limit nothing.
//
// Requests get the whole delay. Responses, which carry the replicated records, stay in the kernel.
package main

import (
	"context"
	"io"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"kserver/bench/internal/program"
)

// A connection delays at most maxChunks reads of chunkBytes at a time.
const maxChunks, chunkBytes = 256, 64 << 10

func main() {
	program.Main(&cobra.Command{
		Use: "relay DELAY LISTEN TARGET", Short: "Forward TCP connections with a delay", Args: cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			delay, err := time.ParseDuration(args[0])
			if err != nil {
				return err
			}
			l, err := net.Listen("tcp", args[1])
			if err != nil {
				return err
			}
			return serve(cmd.Context(), l, args[2], delay)
		},
	})
}

// serve accepts connections until ctx ends.
func serve(ctx context.Context, l net.Listener, target string, delay time.Duration) error {
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		client, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
		go forward(client, target, delay)
	}
}

// forward relays one connection. Any error closes both sides, which is how the peers learn of it.
func forward(client net.Conn, target string, delay time.Duration) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		copyDelayed(server, client, delay)
	}()
	_, _ = io.Copy(client, server)
}

// copyDelayed copies until src ends. It reads ahead, so the delays of pipelined requests overlap.
func copyDelayed(dst io.Writer, src io.Reader, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, maxChunks)
	go func() {
		defer close(chunks)
		for buf := make([]byte, chunkBytes); ; {
			n, err := src.Read(buf)
			if err != nil {
				return
			}
			chunks <- chunk{slices.Clone(buf[:n]), time.Now().Add(delay)}
		}
	}()
	for c := range chunks {
		for time.Now().Before(c.due) { // Go's timers can be a millisecond late
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(time.Until(c.due)))), nil)
		}
		_, _ = dst.Write(c.data)
	}
}
