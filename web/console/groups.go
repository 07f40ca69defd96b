package console

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"kserver/client/command"
	"kserver/internal/lag"
	"kserver/web"
)

// lagAge is how long the lag of all groups is cached.
const lagAge = 5 * time.Second

// groupLine is one entry in the JSON output of kserver group list.
type groupLine struct{ Name, Type, State string }

// groupRow is a group in the list.
type groupRow struct {
	groupLine
	Lag groupLag
}

// groupLag is the total lag of a group. It is unknown until it has been computed.
type groupLag struct {
	Known   bool
	Records int64
	Behind  time.Duration // negative if unknown
	Parts   int           // partitions with offsets
}

// highLag is the time lag at which the console starts to warn about a group.
const highLag = 5 * time.Minute

// High reports whether the lag deserves a warning.
func (l groupLag) High() bool { return l.Behind >= highLag }

func sumLag(lags []lag.Lag) groupLag {
	sum := lag.Sum(lags)
	return groupLag{Known: true, Records: sum.Records, Behind: sum.Behind, Parts: sum.Partitions}
}

var groupColumns = []sorting[groupRow]{
	{"name", column{Name: "Group"}, func(a, b groupRow) int { return strings.Compare(a.Name, b.Name) }},
	{"state", column{Name: "State"}, func(a, b groupRow) int { return strings.Compare(a.State, b.State) }},
	{"behind", column{Name: "Lag (time)", Number: true}, func(a, b groupRow) int { return cmp.Compare(a.Lag.Behind, b.Lag.Behind) }},
	{"lag", column{Name: "Lag (records)", Number: true}, func(a, b groupRow) int { return cmp.Compare(a.Lag.Records, b.Lag.Records) }},
	{"partitions", column{Name: "Partitions", Number: true}, func(a, b groupRow) int { return cmp.Compare(a.Lag.Parts, b.Lag.Parts) }},
	{"type", column{Name: "Type"}, func(a, b groupRow) int { return strings.Compare(a.Type, b.Type) }},
}

// groupsPage is the list of groups.
type groupsPage struct {
	List list[groupRow]
	// Computing is true while the lag is not known yet.
	Computing bool
}

func showGroups(v *visit) (any, error) {
	v.Title = "Groups"
	if _, err := v.cluster.Metadata(v.ctx); err != nil { // the partition count decides how long the lag is cached
		return nil, err
	}
	rows, known, err := v.groups()
	if err != nil {
		return nil, err
	}
	return groupsPage{newList(v.URL, rows, func(g groupRow) string { return g.Name }, groupColumns), !known}, nil
}

// groupLines lists the groups. It uses the cached list unless that is older than the given age.
func (c *connection) groupLines(ctx context.Context, commands command.Runner, age time.Duration) ([]groupLine, error) {
	return c.groups.Get(ctx, age, web.LoadTimeout, func(ctx context.Context) ([]groupLine, error) {
		return queryCluster[groupLine](ctx, commands, c, "group list")
	})
}

// groups lists all groups, sorted by name, with their lag where it is known.
func (v *visit) groups() (rows []groupRow, known bool, err error) {
	cluster := v.cluster
	lines, err := cluster.groupLines(v.ctx, v.handler.commands, cluster.scaled(metadataAge))
	if err != nil {
		return nil, false, err
	}
	report, noLag := cluster.lags.Get(v.ctx, cluster.scaled(lagAge), optionalWait, func(ctx context.Context) (lag.Report, error) {
		all := make([]lag.Group, len(lines))
		for i, g := range lines {
			all[i] = lag.Group{Name: g.Name, Share: g.Type == "share"}
		}
		report, err := cluster.bulkLag.Read(ctx, all)
		if len(report.Groups) > 0 {
			err = nil // some brokers or groups did not respond: show the others
		}
		return report, err
	})
	rows = make([]groupRow, len(lines))
	for i, g := range lines {
		rows[i] = groupRow{g, groupLag{Behind: lag.Unknown, Records: lag.Unknown, Parts: lag.Unknown}}
		if lags, ok := report.Groups[g.Name]; ok {
			rows[i].Lag = sumLag(lags)
		}
	}
	slices.SortFunc(rows, func(a, b groupRow) int { return strings.Compare(a.Name, b.Name) })
	return rows, noLag == nil, nil
}
