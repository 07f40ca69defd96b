package manual

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
)

// address is the reader's own part of the loopback network. It stands for 127.0.0.1, for all interfaces and for the
// hosts, so that the servers of pages that are tried at the same time, and those of the machine, do not meet.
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
