//go:build e2e

package manual

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
)

// address maps 127.0.0.1, wildcard listeners and the host names to loopback addresses that only
// this reader uses. Its servers then do not conflict with those of other pages or of the machine.
type address struct {
	toReader, toPage *strings.Replacer
}

var addresses atomic.Int32

func newAddress() address {
	next := func() string {
		return fmt.Sprintf("127.%d.%d.%d", 1+addresses.Add(1)%250, os.Getpid()>>8&0xff, os.Getpid()&0xff)
	}
	own := next()
	toReader := []string{"127.0.0.1", own, "localhost", own, "0.0.0.0", own, "//:", "//" + own + ":", "subjectAltName=DNS:", "subjectAltName=IP:"}
	toPage := []string{own, "127.0.0.1"}
	for _, host := range hosts {
		ip := next()
		toReader, toPage = append(toReader, host, ip), append(toPage, ip, host)
	}
	return address{toReader: strings.NewReplacer(toReader...), toPage: strings.NewReplacer(toPage...)}
}
