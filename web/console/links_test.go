package console

import (
	"net/url"
	"strings"
	"testing"

	"kserver/protocol/operations"
)

func TestLinksPageShowsTraffic(t *testing.T) {
	const unknown = operations.Unknown
	for want, recent := range map[string]*operations.RecentTraffic{
		"rates and last direct record unknown":                 nil,
		"forwarded 12/s, direct 3/s":                           {ForwardedRate: 12, DirectRate: 3},
		"forwarded –, direct –":                                {ForwardedRate: unknown, DirectRate: unknown},
		"last direct record: 2 s ago":                          {LastDirectMs: 2000, WatchedMs: 9000},
		"last direct record: unknown, none in the 9 s watched": {LastDirectMs: unknown, WatchedMs: 9000},
	} {
		mirror := operations.MirrorStatus{Topic: "t", State: operations.Mirroring, Forwarding: &operations.MirrorTraffic{Recent: recent}}
		shows(t, render(t, "links", newLinksPage(&url.URL{}, []operations.LinkStatus{{Mirrors: []operations.MirrorStatus{mirror}}})), want)
	}
}

func TestLinksPage(t *testing.T) {
	unknown := operations.MirrorLag{Records: operations.Unknown, Ms: operations.Unknown, ContactMs: 90_000}
	l := operations.LinkStatus{Name: "prod", MirrorLag: unknown, Problems: []string{"the source says <no>"}, Hidden: 2}
	l.NotCopied.Add(operations.Reason{Group: "<g>", Reason: "it is active here"})
	l.Mirrors = []operations.MirrorStatus{
		{Topic: "fine", State: operations.Mirroring, MirrorLag: operations.MirrorLag{Records: 1200}},
		{Topic: "truncated", State: operations.Mirroring, MirrorLag: unknown, Stopped: 1, Unverified: 3, Problem: "partition 0: <why>"},
	}
	page := render(t, "links", newLinksPage(&url.URL{}, []operations.LinkStatus{l}))
	shows(t, page, "The source says &lt;no&gt;.", "(time)</dt><dd>–", "(records)</dt><dd>–", "1 min 30 s", "2 topics that you may not",
		"&lt;g&gt;</code>: it is active here", "1,200", "1 stopped", "3 unverified", "&lt;why&gt;")
	if strings.Index(page, "name=truncated") > strings.Index(page, "name=fine") {
		t.Error("the mirror with a problem is not the first")
	}
}
