package evidence

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
)

// timingsOf builds the readings of brokers 0, 1 and so on. disks and links[leader][follower] are in ms, and 0 is no
// reading. loads has the load and the usual load in MiB/s.
func timingsOf(disks [][]int, links [][]int, loads [][2]float64) timingsByBroker {
	all, at := timingsByBroker{}, time.Unix(1, 0)
	for id := range disks {
		b := &new(timingMeter).init().brokerTimings
		for i, ms := range disks[id] {
			b.disks[metadata.UUID{byte(i + 1)}] = reading{time.Duration(ms) * time.Millisecond, at}
		}
		for i := 0; links != nil && i < len(links[id]); i++ {
			if ms := links[id][i]; ms > 0 {
				b.followers[int32(i)] = reading{time.Duration(ms) * time.Millisecond, at}
			}
		}
		if loads != nil {
			b.load, b.usual, b.fastPeriods = loads[id][0]*(1<<20), loads[id][1]*(1<<20), 1
		}
		all[int32(id)] = b
	}
	return all
}

func slowParts(all timingsByBroker, wasSlow bool) (slow metadata.SlowSet) {
	for id := range int32(len(all)) {
		for dir := range byte(len(all[id].disks) + 1) {
			part := metadata.SlowPart{Broker: id, Dir: metadata.UUID{dir}}
			if _, is := all.compare(part, wasSlow); is {
				slow = append(slow, part)
			}
		}
	}
	return slow
}

func TestWhatIsFarSlower(t *testing.T) {
	type ms = [][]int
	type loads = [][2]float64
	fast, oneSlow := ms{{2}, {2}, {2}}, ms{{100}, {2}, {2}}
	disk, link := metadata.SlowSet{{Dir: metadata.UUID{1}}}, metadata.SlowSet{{}}
	for name, c := range map[string]struct {
		disks, links ms
		loads        loads
		wasSlow      bool
		want         metadata.SlowSet
	}{
		"one slow disk":              {disks: oneSlow, links: ms{{0, 3, 3}, {150, 0, 3}, {150, 3, 0}}, want: disk},
		"one of two disks":           {disks: ms{{100, 2}, {2, 2}, {2, 2}}, want: disk},
		"each has a spinning disk":   {disks: ms{{50, 1}, {40, 1}, {45, 1}}},
		"below the floor":            {disks: ms{{39}, {1}, {1}}},
		"below the ratio":            {disks: ms{{100}, {30}, {30}}},
		"back to what it always was": {disks: ms{{25}, {2}, {2}}, wasSlow: true},
		"all are slow":               {disks: ms{{100}, {100}, {100}}},
		"most are slow":              {disks: ms{{100}, {100}, {2}}},
		"nobody to compare with":     {disks: ms{{100}, {}, {}}},
		"under its usual load":       {disks: oneSlow, loads: loads{{50, 50}, {50, 50}, {50, 50}}, want: disk},
		"first to saturate":          {disks: oneSlow, loads: loads{{120, 50}, {120, 120}, {120, 120}}},
		"carries more than others":   {disks: oneSlow, loads: loads{{120, 120}, {20, 20}, {20, 20}}},
		"a light load is no excuse":  {disks: oneSlow, loads: loads{{5, 0}, {1, 1}, {1, 1}}, want: disk},
		"catching up is no excuse":   {disks: oneSlow, loads: loads{{120, 5}, {5, 5}, {5, 5}}, wasSlow: true, want: disk},
		"one slow link":              {disks: fast, links: ms{{0, 100, 100}, {100, 0, 3}, {100, 3, 0}}, want: link},
		"its link is saturated":      {disks: fast, links: ms{{}, {100, 0, 3}, {}}, loads: loads{{900, 900}, {5, 5}, {5, 5}}},
		"all links are slow":         {disks: fast, links: ms{{0, 100, 100}, {100, 0, 100}, {100, 100, 0}}},
		"slow only from one leader":  {disks: fast, links: ms{{0, 100, 3}, {100, 0, 3}, {3, 3, 0}}},
		"the only leader is delayed": {disks: fast, links: ms{{0, 100, 100}, {}, {}}},
	} {
		if got := slowParts(timingsOf(c.disks, c.links, c.loads), c.wasSlow); !slices.Equal(got, c.want) {
			t.Errorf("%s: slow are %v, want %v", name, got, c.want)
		}
	}
}

// A new controller does not know the usual load. That must not make a steady load an excuse.
func TestSlowEarlyInAControllersTerm(t *testing.T) {
	dir := metadata.UUID{1}
	for slowFrom := range int64(12) {
		var meters [3]timingMeter
		all := timingsByBroker{}
		for id := range meters {
			var waits metadata.Waits
			for second := range slowFrom + 3 {
				delay := 2 * time.Millisecond
				if id == 0 && second >= slowFrom {
					delay = 100 * time.Millisecond
				}
				waits = metadata.Waits{Count: second, Total: waits.Total + delay}
				timings := &metadata.Timings{Bytes: second * 20 << 20, Dirs: []metadata.DirWaits{{Dir: dir, Waits: waits}}}
				meters[id].init().add(timings, time.Unix(second, 0))
			}
			all[int32(id)] = &meters[id].brokerTimings
		}
		if _, slow := all.compare(metadata.SlowPart{Dir: dir}, false); !slow {
			t.Errorf("a disk that is slow from second %d on is not found", slowFrom)
		}
	}
}

func TestAtMostHalfOfTheDisksAreSlow(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		disks := make([][]int, 1+r.IntN(7))
		for i := range disks {
			disks[i] = []int{1 << r.IntN(12)}
		}
		if slow := slowParts(timingsOf(disks, nil, nil), r.IntN(2) == 0); 2*len(slow) > len(disks) {
			t.Fatalf("of %v, slow are %v", disks, slow)
		}
	}
}

// TestVerdictOverTime has a letter for each second. In the input, s is a far slower reading, f a fast one, and a
// dot repeats the last reading. In the output, S is slow.
func TestVerdictOverTime(t *testing.T) {
	for name, c := range map[string][2]string{
		"slow, then probation": {"sssssssffffff", "----SSSSSS---"},
		"hiccups":              {"ssssfssssfssssf", "---------------"},
		"one old reading":      {"s.......s......", "---------------"},
		"sparse readings":      {"s..s..s", "------S"},
		"a relapse":            {"sssssffsfffff", "----SSSSSSS--"},
		"idle":                 {"sssss......", "----SSSS---"},
		"probation doubles":    {"sssssffffsssssfffffffff", "----SSSS-----SSSSSSSS--"},
		"and is forgotten":     {"sssssf" + strings.Repeat(".", 35) + "sssssfffff", "----SSSS" + strings.Repeat("-", 37) + "SSSS--"},
	} {
		var v verdict
		var at time.Time
		got, slower := "", false
		for i, letter := range c[0] {
			now := time.Unix(int64(i), 0)
			if letter != '.' {
				at, slower = now, letter == 's'
			}
			v = v.next(now, at, slower, 4*time.Second)
			got += map[bool]string{true: "S", false: "-"}[v.slow]
		}
		if got != c[1] {
			t.Errorf("%s:\n in   %s\n got  %s\n want %s", name, c[0], got, c[1])
		}
	}
}
