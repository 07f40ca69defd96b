package netio

import (
	"bufio"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
)

// rebindEnv makes the test binary serve on the named back-end until it is killed. rebindAddressEnv has the address.
const (
	rebindEnv        = "NETIO_TEST_SERVE_UNTIL_KILLED"
	rebindAddressEnv = "NETIO_TEST_ADDRESS"
)

func serveUntilKilled(b Backend) error {
	s, err := New(Config{Backend: b, Loops: 1}, &testHandler{})
	if err != nil {
		return err
	}
	a, err := s.Listen("tcp", os.Getenv(rebindAddressEnv), "x", nil)
	if err != nil {
		return err
	}
	if err := s.Start(); err != nil {
		return err
	}
	fmt.Println(a)
	select {}
}

// If a server is killed with an io_uring accept in flight, a new server can bind its port immediately.
func TestRebindAfterKill(t *testing.T) {
	slowtest.SkipIfShort(t)
	eachBackend(t, func(t *testing.T, b transport) {
		for range 5 {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$")
			cmd.Env = append(os.Environ(), rebindEnv+"="+string(b.Backend), rebindAddressEnv+"="+testport.Address(t))
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			line, err := bufio.NewReader(out).ReadString('\n')
			if err != nil {
				t.Fatalf("the child said nothing: %v", errors.Join(err, cmd.Wait()))
			}
			addr, err := netip.ParseAddrPort(line[:len(line)-1])
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			if err := cmd.Wait(); err == nil {
				t.Fatal("the child was not killed")
			}
			s, err := New(Config{Backend: b.Backend, Loops: 1}, &testHandler{})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.Listen("tcp", addr.String(), "x", nil); err != nil {
				t.Error(err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
