package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/internal/machine"
	"kserver/netio"
	"kserver/netio/uring"
)

const (
	// MinOpenFiles is the open file limit that a broker with a few thousand connections and partitions
	// needs.
	MinOpenFiles = 10000
	// minMemory is the memory in bytes that a broker needs for requests in flight and some page cache.
	minMemory = 512 << 20
	// maxSwappiness is the highest vm.swappiness at which the kernel prefers dropping page cache to
	// swapping out the broker.
	maxSwappiness = 10
)

// Kernel judges the version of the kernel. The broker logs the same finding when it starts.
func Kernel(v machine.KernelVersion) Finding {
	f := ok("kernel", v.String())
	if !v.Supported() {
		f.Level, f.Advice = Warning, fmt.Sprintf("this kernel may hide failed writes: use %s or later", machine.OldestKernel)
	}
	return f
}

func openFiles() Finding {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return Finding{Warning, "open files", err.Error(), ""}
	}
	return judgeOpenFiles(limit.Max)
}

func judgeOpenFiles(most uint64) Finding {
	f := ok("open files", fmt.Sprintf("up to %d", most))
	if most < MinOpenFiles {
		f.Level, f.Advice = Warning, fmt.Sprintf("raise the hard limit to %d or more: ulimit -Hn, or LimitNOFILE= in systemd", MinOpenFiles)
	}
	return f
}

func memory() Finding {
	total, limited := machine.Memory()
	text := humanize.IBytes(uint64(total))
	if limited {
		text += ", the limit of this cgroup"
	}
	f := ok("memory", text)
	if total < minMemory {
		f.Level, f.Advice = Warning, "give the broker more memory, or lower queued.max.request.bytes"
	}
	return f
}

func swap(root string) Finding {
	areas, err := os.ReadFile(filepath.Join(root, "proc/swaps")) // a header, then one line per swap area
	if err != nil || strings.Count(string(areas), "\n") < 2 {
		return ok("swap", "none")
	}
	text, err := os.ReadFile(filepath.Join(root, "proc/sys/vm/swappiness"))
	swappiness, perr := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || perr != nil {
		return ok("swap", "on")
	}
	f := ok("swap", fmt.Sprintf("on, vm.swappiness is %d", swappiness))
	if swappiness > maxSwappiness {
		f.Level, f.Advice = Warning, "a broker that is swapped out stalls its clients: sysctl vm.swappiness=1, or swapoff"
	}
	return f
}

func ioUring(b *configs.Broker) Finding {
	if b.Network.Backend == string(netio.BackendEpoll) {
		return ok("io_uring", "not used: io.backend is epoll")
	}
	if b.Network.Backend == string(netio.BackendAuto) && b.Storage.IsolatesDirs() {
		return ok("io_uring", "not needed: epoll is faster with several log directories")
	}
	err := uring.Available()
	if err == nil {
		return ok("io_uring", "available")
	}
	f := Finding{Warning, "io_uring", err.Error(), "kserver uses epoll instead, which needs more CPU; allow io_uring in the container or service"}
	if b.Network.Backend == string(netio.BackendUring) {
		f.Level, f.Advice = Problem, "allow io_uring in the container or service, or set io.backend=auto"
	}
	return f
}

func kernelTLS() Finding {
	if err := netio.KernelTLS(); err != nil {
		return Finding{Warning, "TLS in the kernel", err.Error(), "kserver encrypts in user space, which needs more CPU: modprobe tls"}
	}
	return ok("TLS in the kernel", "available")
}

func usesTLS(b *configs.Broker) bool {
	for _, l := range b.Network.Listeners {
		if b.Network.Security[l.Name].TLS != nil {
			return true
		}
	}
	return false
}

func clock() Finding {
	var t unix.Timex // without a mode, the call only reads
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return Finding{Warning, "clock", err.Error(), ""}
	}
	return judgeClock(state)
}

// timeError is the state of an unsynchronised clock (TIME_ERROR of adjtimex(2)).
const timeError = 5

func judgeClock(state int) Finding {
	if state == timeError {
		return Finding{Warning, "clock", "not synchronised", "run chrony or systemd-timesyncd: retention and offset lookups depend on timestamps"}
	}
	return ok("clock", "synchronised")
}
