package migrate

import (
	"cmp"
	"slices"

	"kserver/cluster/configs"
)

// Level says how much a Finding matters.
type Level string

// The values of Level.
const (
	Blocker   Level = "blocker"   // the migration would fail or harm clients, or an essential fact cannot be read
	Warning   Level = "warning"   // something works differently afterwards, or is down for a while
	Unchecked Level = "unchecked" // it cannot be read from here
	Note      Level = "note"      // it rarely needs action
)

var levels = []Level{Blocker, Warning, Unchecked, Note}

// Finding is one line of a Report.
type Finding struct {
	Level Level `json:"level"`
	// Check is one of cluster, health, restart, settings and clients.
	Check string `json:"check"`
	// Where names the nodes, topics or groups, up to a limit. It is empty for the whole cluster.
	Where   string `json:"where"`
	Message string `json:"message"`

	noun  string
	names []string
}

// Report is the output of kserver migrate check.
type Report struct {
	// Ready is true if there is no Blocker.
	Ready    bool      `json:"ready"`
	Findings []Finding `json:"findings"`
}

// NewReport returns a Report without findings.
func NewReport() *Report { return &Report{Ready: true, Findings: []Finding{}} }

// Add adds findings about the whole cluster.
func (r *Report) Add(level Level, check string, messages ...string) {
	for _, message := range messages {
		r.addAbout("", "", level, check, message)
	}
}

// addAbout adds a finding about one node, topic or group. Those with the same message share a Finding.
// Findings stay sorted by level.
func (r *Report) addAbout(noun, name string, level Level, check, message string) {
	r.Ready = r.Ready && level != Blocker
	at := slices.IndexFunc(r.Findings, func(f Finding) bool { return f.Level == level && f.noun == noun && f.Message == message })
	if at < 0 {
		at, _ = slices.BinarySearchFunc(r.Findings, level, func(f Finding, level Level) int {
			return cmp.Or(cmp.Compare(slices.Index(levels, f.Level), slices.Index(levels, level)), -1)
		})
		r.Findings = slices.Insert(r.Findings, at, Finding{Level: level, Check: check, Message: message, noun: noun})
	}
	if f := &r.Findings[at]; noun != "" && (len(f.names) == 0 || f.names[len(f.names)-1] != name) {
		f.names = append(f.names, name)
		f.Where = named(noun, f.names)
	}
}

var levelOf = map[configs.Effect]Level{
	configs.Breaks: Blocker, configs.Weakens: Blocker, configs.Changes: Warning, configs.Informs: Note, configs.Undecided: Unchecked,
}

func (r *Report) addRemarks(noun, name string, remarks []configs.Remark) {
	for _, remark := range remarks {
		r.addAbout(noun, name, levelOf[remark.Effect], "settings", remark.Text)
	}
}

// CheckSettings adds the findings about the settings of a node on this machine.
func (r *Report) CheckSettings(settings []configs.Setting) {
	r.addRemarks("", "", configs.ReviewSettings(settings))
}
