package takeover

import "testing"

func TestDecide(t *testing.T) {
	report := func(node int32, phase Phase, change ...func(*Report)) Report {
		r := Report{Node: node, Cluster: "c", Phase: phase, Voters: []int32{1, 2, 3}, CanVote: true, Consents: phase != Standby}
		for _, f := range change {
			f(&r)
		}
		return r
	}
	consents := func(r *Report) { r.Consents = true }
	forgot := func(r *Report) { r.CanVote = false }
	voters := func(ids ...int32) func(*Report) { return func(r *Report) { r.Voters = ids } }
	five := voters(1, 2, 3, 4, 5)
	since := func(epoch int32) func(*Report) { return func(r *Report) { r.Epoch = epoch } }
	const snapshotEpoch = 7
	for name, c := range map[string]struct {
		self   Report
		others []Report
		want   Action
	}{
		"alone":                     {report(1, Standby, consents), nil, Wait},
		"the only voter":            {report(1, Standby, consents, voters(1)), nil, Vote},
		"a majority":                {report(1, Standby), []Report{report(2, Standby)}, AskConsent},
		"own consent":               {report(1, Standby, consents), []Report{report(2, Standby)}, Vote},
		"another's consent":         {report(1, Standby), []Report{report(2, Standby, consents)}, Vote},
		"another is electing":       {report(1, Standby), []Report{report(2, Electing)}, Vote},
		"two of five":               {report(1, Standby, five), []Report{report(2, Electing, five)}, Wait},
		"half":                      {report(1, Standby, voters(1, 2, 3, 4)), []Report{report(2, Electing, voters(1, 2, 3, 4))}, Wait},
		"its own answer":            {report(1, Standby, consents), []Report{report(1, Standby)}, Wait},
		"another cluster":           {report(1, Standby), []Report{report(2, Done, func(r *Report) { r.Cluster = "d" })}, Wait},
		"other voters":              {report(1, Standby, consents), []Report{report(2, Standby, voters(1, 2, 3, 4))}, Wait},
		"another has an empty disk": {report(1, Standby, consents), []Report{report(2, Empty, forgot)}, Wait},
		"own disk was empty":        {report(1, Standby, forgot), []Report{report(2, Electing), report(3, Electing)}, Wait},
		"done":                      {report(1, Standby), []Report{report(2, Done, since(snapshotEpoch+1))}, Vote},
		"snapshot after takeover":   {report(1, Standby), []Report{report(2, Done, since(snapshotEpoch)), report(3, Electing)}, Rejoin},
		"done long ago":             {report(1, Standby), []Report{report(2, Done)}, Rejoin},
		"done with other voters":    {report(1, Standby), []Report{report(2, Done, since(9), five)}, Rejoin},
		"done, and no voter":        {report(4, Standby, forgot), []Report{report(2, Done, since(9))}, Rejoin},
	} {
		if got := Decide(c.self, snapshotEpoch, c.others); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}
