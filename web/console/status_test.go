package console

import (
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/protocol/operations"
)

// Without a controller, nothing notices dead brokers, so the console must not call them up.
func TestStatusWithoutController(t *testing.T) {
	s := status{Status: &operations.Status{Controller: operations.NoController, Reduced: true, Nodes: []operations.Node{
		{ID: 2, Broker: true, Up: true, AsBroker: operations.RoleUp},
	}}}
	shows(t, render(t, "health", healthPage{status: s}), "<dt>Brokers up</dt><dd>unknown</dd>", "last known: up", ">none<")
	shows(t, render(t, "brokers", brokersPage{status: s}), "last known: up")
	shows(t, render(t, "moves", newMovesPage(s, nil)), "none has responded")
}

func TestSocketErrorsPointToHealth(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for _, err := range []error{refused, client.Explain(refused), &kadm.ShardErrors{Errs: []kadm.ShardError{{Err: refused}}}} {
		shows(t, errorMessage(err), "cannot be reached. The Health page")
	}
}

// render returns a page with the given data.
func render(t *testing.T, name string, data any) string {
	t.Helper()
	h, w := &handler{templates: parseTemplates()}, httptest.NewRecorder()
	if err := h.render(&visit{Request: httptest.NewRequest(http.MethodGet, "/", nil), w: w}, http.StatusOK, name, data); err != nil {
		t.Fatal(err)
	}
	return w.Body.String()
}

func TestMovesPage(t *testing.T) {
	var s operations.Status
	s.Balancer.State, s.Balancer.Reason = operations.BalancerPaused, "broker 3 is restarting"
	half := operations.Progress{CopiedBytes: 1 << 20, TotalBytes: 2 << 20}
	for i := range int32(pageSize + 1) {
		p := operations.Partition{Topic: "orders", Index: i}
		s.Moves.Add(operations.Move{Partition: p, From: []int32{1, 2}, To: []int32{1, 4}, Progress: half})
	}
	s.Balancer.Stuck.Add(operations.Stuck{Partition: operations.Partition{Topic: "big"}, Reason: "no broker has <space>"})
	s.Repairs.Add(operations.Repair{Partition: operations.Partition{Topic: "only"}, Broker: 2, Waiting: "it is the last copy"})
	dir := func(path string, size int64, future bool) kadm.DescribedLogDir {
		topics := kadm.DescribedLogDirTopics{"t": {0: {Dir: path, Size: size, IsFuture: future}}}
		return kadm.DescribedLogDir{Broker: 1, Dir: path, Topics: topics}
	}
	disks := newStorage(kadm.DescribedAllLogDirs{1: {"/old": dir("/old", 900, false), "/new": dir("/new", 300, true)}}, nil)
	page := render(t, "moves", newMovesPage(status{Status: &s}, disks))
	shows(t, page, "paused", "Broker 3 is restarting.", `max="2097152" value="1048576"`, "1.0 MiB of 2.0 MiB",
		"1, 4", "started by an operator", "50 of 51 are shown.", "no broker has &lt;space&gt;", "It is the last copy.",
		"300 B of 900 B", `/old</code></td><td class="id"><code>/new`)
}

// Rates add up and latency is the highest, also if a broker has started recently or has had no requests.
func TestBrokerPlots(t *testing.T) {
	type series = operations.Series
	const none = operations.NoSample
	plots := brokerPlots(
		operations.History{BytesIn: series{1, 2, 3}, ProduceP99: series{none, 4, none}},
		operations.History{BytesIn: series{10, 20}, ProduceP99: series{2, 3}},
	)
	if got := plots[0].Lines[0].values; !slices.Equal(got, []float64{1, 12, 23}) {
		t.Errorf("bytes in: %v", got)
	}
	if got := plots[1].Lines[1]; !slices.Equal(got.values[1:], []float64{4, 3}) || got.Highest != "4 s" {
		t.Errorf("p99: %+v", got)
	}
}
