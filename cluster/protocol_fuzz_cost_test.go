//go:build e2e

package cluster

import (
	"fmt"
	"runtime/metrics"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/hostile/odd"
	"kserver/internal/testkit/heaptest"
	"kserver/protocol"
)

// processUsage is the resource usage of the process. In a bubble only the test and its node run, so
// the difference across a request is the cost of that request, including its background work.
type processUsage struct {
	allocated int64
	cpu       time.Duration
}

func readUsage() processUsage {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return processUsage{int64(sample[0].Value.Uint64()), time.Duration(u.Utime.Nano())}
}

func (u processUsage) since(before processUsage) processUsage {
	return processUsage{u.allocated - before.allocated, u.cpu - before.cpu}
}

// linearBudget is a byte budget that is linear in the request and in what the node stores. A quadratic
// cost, such as copying a long name or a large group for each entry, exceeds it.
type linearBudget struct{ fixed, perByte, perEntry, perStoredByte int64 }

var (
	responseBudget = linearBudget{fixed: 256 << 10, perByte: 8, perEntry: 512, perStoredByte: 4}
	// Compiling a regular expression allocates about 300 bytes for each of its bytes.
	allocationBudget = linearBudget{fixed: 32 << 20, perByte: 500, perEntry: 8 << 10, perStoredByte: 100}
)

const (
	// storedPerPartition is the number of stored bytes that an empty partition counts as in a linearBudget.
	storedPerPartition = 2 << 10
	// settingsPerEntry is the factor for the entries of DescribeConfigs, which each ask for all settings of a resource.
	settingsPerEntry = 16
)

// checkBytes compares the size of the responses and the allocated memory with their budgets.
func (r *fuzzRound) checkBytes(calls []*fuzzCall, used processUsage) {
	var bytes, entries, response int64
	for _, c := range calls {
		checked, _ := protocol.Check(c.Key(), c.GetVersion(), c.body)
		if c.Key() == kmsg.DescribeConfigs.Int16() {
			checked.Elements *= settingsPerEntry
		}
		bytes, entries = bytes+int64(len(c.body)+len(c.ClientID)), entries+int64(checked.Elements)
		response += int64(len(c.response))
	}
	check := func(what string, got int64, b linearBudget) {
		limit := b.fixed + b.perByte*bytes + b.perEntry*entries
		if got > limit && got > limit+b.perStoredByte*r.storedBytes() {
			r.failf(fmt.Sprintf("%s of %s is not linear", what, protocol.APIName(calls[0].Key())),
				"%d bytes for a request of %d bytes and %d entries, with %d bytes stored", got, bytes, entries, r.storedBytes())
		}
	}
	check("the response", response, responseBudget)
	check("the memory", used.allocated, allocationBudget)
}

func (r *fuzzRound) storedBytes() (n int64) {
	for _, log := range r.node.logs.Logs() {
		n += storedPerPartition + log.Size()
	}
	return n
}

// Most enlarged requests get someEntries entries, within someBytes. That is cheap, and enough for a
// quadratic cost to exceed a linearBudget.
const someEntries, someBytes = 400, 128 << 10

// To compare CPU times a request is sent with fewEntries and with manyEntries. Linear work takes 8 times
// as long, and quadratic work 64 times. Times below noticeableCPU are too noisy to compare.
const (
	fewEntries, manyEntries = 2_500, 20_000
	maxCPURatio             = 25
	noticeableCPU           = 100 * time.Millisecond
	// manyBytes is reached by large entries. It is above the limit of a batch in every log.
	manyBytes = 10 << 20
	// cpuAttempts is how many times the ratio must be too high before the check fails, to rule out noise.
	cpuAttempts = 4
)

// grow sends a request in two sizes and compares the CPU time.
func (r *fuzzRound) grow(req *odd.Request) {
	var few, many time.Duration
	for range cpuAttempts {
		whole := req.Grow(fewEntries, manyBytes)
		if few = r.exchange(req).cpu; !whole || r.failed || r.storedBytes() > maxStoredBytes {
			return
		}
		if !req.Grow(manyEntries, manyBytes) {
			return
		}
		if many = r.exchange(req).cpu; r.failed || many < noticeableCPU || many < maxCPURatio*few {
			return
		}
	}
	r.failf(fmt.Sprintf("the CPU time of %s is not linear", protocol.APIName(req.Key())),
		"%v for %d entries, %v for %d", few, fewEntries, many, manyEntries)
}

// maxRetainedBytes is what a principal without permissions may leave on the heap in one scene.
const maxRetainedBytes = 1 << 20

// heapInUse drops the requests of the scene, and measures the heap.
func (r *fuzzRound) heapInUse() int64 {
	r.calls, r.scratch = nil, nil
	return heaptest.InUse()
}

// checkRetained checks what the node keeps after the connections of a scene have closed.
func (r *fuzzRound) checkRetained(before int64) {
	// Every authenticated user may have tokens.
	largeToken := func(c *fuzzCall) bool { return c.Key() == kmsg.CreateDelegationToken.Int16() && len(c.body) > 1000 }
	if r.failed || slices.ContainsFunc(r.calls, largeToken) {
		return
	}
	largest := slices.MaxFunc(r.calls, func(a, b *fuzzCall) int { return len(a.body) - len(b.body) }).String()
	if retained := r.heapInUse() - before; retained > maxRetainedBytes {
		r.failf("memory is kept without permission", "%d bytes; the largest request was\n%s", retained, largest)
	}
}
