package cli

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"

	"kserver/client/connflags"
)

const mib = 1 << 20

var copying = task{name: "the move", unit: "partition", cancel: "kserver undo"}

func TestMeterInPipe(t *testing.T) {
	var out strings.Builder
	start := time.Unix(0, 0)
	m := newMeter(&out, false, copying, start)
	for second := range int64(51) {
		r := remaining{items: 2, size: 1000 * mib, left: (1000 - 10*min(second, 10)) * mib}
		if second >= 10 { // one partition is complete, and the other stalls
			r.items, r.size, r.waiting = 1, 900*mib, []string{"broker 4 is down"}
		}
		m.update(start.Add(time.Duration(second)*time.Second), r)
	}
	want := "kserver: the move continues if you press Ctrl-C; to cancel it: kserver undo\n" +
		"kserver: 2 partitions left, 50 MiB of 1000 MiB (5%), 10 MiB/s, 1 min 36 s to go\n" +
		"kserver: waiting: broker 4 is down\n" +
		"kserver: 1 partition left, 100 MiB of 1000 MiB (10%), 10 MiB/s, 1 min 31 s to go\n"
	stalled := "kserver: 1 partition left, 100 MiB of 1000 MiB (10%)\n"
	if got := out.String(); !strings.HasPrefix(got, want) || !strings.HasSuffix(got, stalled) || strings.Count(got, "\n") != 12 {
		t.Error(got)
	}
}

func TestMeterOnTerminal(t *testing.T) {
	var out strings.Builder
	start := time.Unix(0, 0)
	m := newMeter(&out, true, task{name: "the move", unit: "partition"}, start)
	m.update(start, remaining{items: 3})
	m.update(start.Add(time.Second), remaining{items: 2})
	m.update(start.Add(2*time.Second), remaining{items: 1, waiting: []string{"a\x1bb"}})
	m.clear()
	want := "kserver: the move continues if you press Ctrl-C\n2 partitions left\r\x1b[Kkserver: waiting: a\\x1bb\n1 partition left\r\x1b[K"
	if out.String() != want {
		t.Errorf("%q", out.String())
	}
}

func TestAwait(t *testing.T) {
	for name, c := range map[string]struct {
		err       error
		lasts     time.Duration
		interrupt bool
		code      int
		message   string
	}{
		"controller failover": {err: kerr.NotController, lasts: 50 * time.Second},
		"broker restart":      {err: io.EOF, lasts: 50 * time.Second},
		"outage":              {err: io.EOF, lasts: time.Hour, code: client.ExitUnreachable, message: "run the same command again"},
		"slow task":           {lasts: time.Hour},
		"refusal": {err: client.ResponseError("x", kerr.ClusterAuthorizationFailed, ""), lasts: time.Second,
			code: client.ExitFailed, message: "AUTHORIZATION"},
		"signal": {lasts: time.Hour, interrupt: true, code: client.ExitInterrupted, message: "to cancel it: kserver undo"},
	} {
		synctest.Test(t, func(t *testing.T) {
			signals, stop := context.WithCancel(t.Context())
			defer stop()
			if c.interrupt {
				time.AfterFunc(time.Minute, stop)
			}
			s := newSession(signals, &connection{Flags: connflags.Flags{Timeout: connflags.DefaultTimeout}}, &cobra.Command{})
			s.cmd.SetErr(io.Discard)
			work, end := copying, time.Now().Add(c.lasts)
			work.poll = func(context.Context) (remaining, error) {
				if time.Now().Before(end) {
					return remaining{items: 1}, c.err
				}
				return remaining{}, nil
			}
			switch err := s.await(work); {
			case c.code == 0 && (err != nil || time.Now().Before(end)):
				t.Errorf("%s: %v, %s before the end", name, err, time.Until(end))
			case c.code != 0 && (code(err) != c.code || !strings.Contains(err.Error(), c.message)):
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// disk returns a log directory with replicas of the first partitions of topic t. A negative size means no replica.
func disk(broker int32, free int64, sizes ...int64) kadm.DescribedLogDir {
	d := kadm.DescribedLogDir{Broker: broker, Dir: "/a", TotalBytes: 1 << 40, UsableBytes: free, Topics: kadm.DescribedLogDirTopics{"t": {}}}
	for i, size := range sizes {
		if size >= 0 {
			d.Topics["t"][int32(i)] = kadm.DescribedLogDirPartition{Broker: broker, Dir: d.Dir, Topic: "t", Partition: int32(i), Size: size}
		}
	}
	return d
}

func TestRemainingMoves(t *testing.T) {
	l := twoRacks([]int32{1}, []int32{1}, []int32{1})
	l.begin(0, 2, 3)
	l.begin(1, 4)
	l.stop(4)
	all := l.partitions(func(kadm.PartitionDetail) bool { return true })
	r := l.remaining(all, newDisks([]kadm.DescribedLogDir{disk(1, mib, 100, 20, 3), disk(2, mib, 60), disk(3, 0, 10)}))
	reasons := []string{
		"broker 4 is down; start it, or cancel the moves that need it",
		"the disk of broker 3 is full; free some space, or cancel the moves that need it",
	}
	if r.items != 3 || r.size != 223 || r.left != 153 || !slices.Equal(r.waiting, reasons) {
		t.Errorf("%+v", r)
	}
}
