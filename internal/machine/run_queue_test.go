package machine

import "testing"

func TestRunDelays(t *testing.T) {
	const exits, reused, started = "3", "4", "5"
	read := func(threads map[string]string) RunDelays {
		root := newRoot(t)
		for id, text := range threads {
			writeFile(t, root, "proc/self/task/"+id+"/schedstat", text)
		}
		return readRunDelays(root)
	}
	before := read(map[string]string{"1": "5 9000 10\n", "2": "5 100 10\n", exits: "5 100 10\n", reused: "5 5000 10\n"})
	after := read(map[string]string{"1": "6 9100 11\n", "2": "6 700 13\n", exits: "", reused: "1 10 1\n", started: "5 8000 10\n"})
	if got := after.Since(before); got != (RunDelay{Waited: 600, Runs: 3}) || got.Each() != 200 {
		t.Errorf("the longest delay is %+v", got)
	}
	for name, threads := range map[string]map[string]string{"no /proc": nil, "counting is off": {"1": "0 0 0\n"}} {
		if got := read(threads); len(got) > 0 {
			t.Errorf("%s: %v", name, got)
		}
	}
}
