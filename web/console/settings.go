package console

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"kserver/internal/timespan"
)

// settingRow is a setting with its value and meaning.
type settingRow struct {
	Name, Value string
	Absent      string // why there is no value, or ""
	Shown       string // the value in a readable unit, or "" if that adds nothing
	Source      string
	Own         bool // set explicitly, not a default
	Fixed       bool // it cannot change while the broker runs
	Doc         string
}

var settingColumns = []sorting[settingRow]{
	{"name", column{Name: "Setting"}, func(a, b settingRow) int { return strings.Compare(a.Name, b.Name) }},
	{"", column{Name: "Value"}, nil},
	{"source", column{Name: "Source"}, func(a, b settingRow) int {
		return cmp.Or(cmp.Compare(b.overrideRank(), a.overrideRank()), strings.Compare(a.Source, b.Source))
	}},
	{"", column{Name: "Change"}, nil},
}

func (s settingRow) overrideRank() int {
	if s.Own {
		return 1
	}
	return 0
}

// settingsPage is the data of settings.html.
type settingsPage struct {
	Of         string
	Kind, Name string // identify the resource in the forms that change settings
	List       list[settingRow]
}

// listSettings lists the settings of a resource, like kserver config get.
func listSettings(v *visit, kind, name string) (any, error) {
	settings, err := query[struct {
		Name, Source, Doc string
		Value             *string
		ReadOnly          bool `json:"read_only"`
		Sensitive         bool
	}](v, "config get --all", kind, name)
	if err != nil {
		return nil, err
	}
	rows := make([]settingRow, 0, len(settings))
	for _, s := range settings {
		row := settingRow{Name: s.Name, Source: s.Source, Own: s.Source != "default", Fixed: s.ReadOnly, Doc: s.Doc}
		switch {
		case s.Value != nil:
			row.Value, row.Shown = *s.Value, humanValue(s.Name, *s.Value)
		case s.Sensitive && row.Own:
			row.Absent = "hidden"
		default:
			row.Absent = "not set"
		}
		rows = append(rows, row)
	}
	return settingsPage{
		v.Title, kind, name, newList(v.URL, rows, func(s settingRow) string { return s.Name + "\n" + s.Value + "\n" + s.Doc },
			settingColumns),
	}, nil
}

// humanValue formats a duration or size with a larger unit. It returns "" for other values.
func humanValue(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < 1000 || n == 1<<63-1 {
		return ""
	}
	switch {
	case strings.HasSuffix(name, ".ms"):
		return timespan.Format(n)
	case strings.HasSuffix(name, ".bytes"):
		return humanize.IBytes(uint64(n))
	}
	return ""
}

func showTopicSettings(v *visit) (any, error) {
	v.Title = v.form.Get("name")
	v.Tabs = topicTabs(v.Title)
	return listSettings(v, "topic", v.Title)
}

func showBrokerSettings(v *visit) (any, error) {
	id := v.form.Get("id")
	v.Title, v.Tabs = "Broker "+id, nodeTabs()
	return listSettings(v, "broker", id)
}
