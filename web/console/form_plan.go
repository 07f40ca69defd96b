package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"kserver/client"
	"kserver/client/command"
	"kserver/web"
)

// planPage is the data of plan.html.
type planPage struct {
	Title, Path string
	Warnings    []string // about the input
	Parts       []planPart
	Digest      string // of the plan
	Pinned      string // of the plan
	Outdated    bool   // the plan has changed since the user confirmed it
	Command     string
	Login       string // user name that the command needs
	Token       bool   // the user has no password, so the command needs a profile
	NeedsCA     bool   // the command uses TLS, and names no CA
	Values      []link // the input, resubmitted as hidden fields
	Problem     string // why the plan cannot be executed now
	Undoable    bool   // a backup can undo the change
	Type        string // text that the user must type to confirm
	Mistyped    bool
	Secret      string // the label of a secret to ask for
	NoSecret    bool
	Danger      bool
}

type planPart struct {
	Title    string
	Warnings []string
	Rows     []planRow
	More     int // number of omitted rows
	Notes    []string
	Losses   []command.Loss
	Undo     string
	Outcome  string
}

type planRow struct{ What, Note, Before, After string }

// maxPlanRows limits the rows shown for each part of a plan.
const maxPlanRows = 100

func planParts(plan command.Plan) (parts []planPart) {
	for _, p := range plan {
		title := strings.ToUpper(p.Title[:1]) + p.Title[1:] // the first word is not user input, so it is ASCII
		part := planPart{Title: title, Warnings: p.Warnings, Notes: p.Notes, Losses: p.Losses, Undo: p.Undo, Outcome: p.Outcome}
		part.More = max(0, len(p.Changes)-maxPlanRows)
		for _, c := range p.Changes[:min(len(p.Changes), maxPlanRows)] {
			row := planRow{What: c.What, Note: c.Note}
			row.Before, row.After = c.Values()
			part.Rows = append(part.Rows, row)
		}
		parts = append(parts, part)
	}
	return parts
}

func (f *form) newPlanPage(v *visit, in input, plan command.Plan) planPage {
	page := planPage{
		Title: v.Title, Path: f.path, Warnings: f.spaceWarnings(in), Parts: planParts(plan), Digest: plan.Digest(),
		Command: v.shellCommand(f.commandLine(in)), Login: v.user, Token: v.hasToken(), Secret: f.secret,
		NeedsCA: slices.Equal(v.handler.cluster.TLSFlags, []string{"--tls"}),
	}
	if len(plan) > 0 {
		page.Pinned = plan[0].Pinned
	}
	page.Danger = f.final || slices.ContainsFunc(plan, func(p command.PlanPart) bool { return len(p.Losses)+len(p.Warnings) > 0 })
	for _, d := range f.fields {
		for _, value := range in[d.name] {
			page.Values = append(page.Values, link{d.name, value})
		}
	}
	if f.final {
		page.Type = in.get(f.subject)
		page.Undoable = slices.ContainsFunc(plan, func(p command.PlanPart) bool { return p.Undo != "" })
	}
	return page
}

// preview shows the plan as it is now. outdated says that it replaces one that the user has confirmed.
func (f *form) preview(v *visit, in input, outdated bool) error {
	plan, err := v.handler.commands.Plan(v.ctx, v.target(), f.commandLine(in))
	v.auditDenial(err)
	if len(plan) == 0 && err != nil {
		return f.renderForm(v, in, err)
	}
	page, status := f.newPlanPage(v, in, plan), http.StatusOK
	switch {
	case err != nil:
		page.Problem, status = f.reword(errorMessage(err)), formStatus(err, http.StatusConflict)
	case outdated:
		page.Outdated, status = true, http.StatusUnprocessableEntity
	}
	return v.handler.render(v, status, "plan", page)
}

// confirm runs the command, if it still has exactly the plan that the user has seen.
func (f *form) confirm(v *visit, in input) error {
	line := f.commandLine(in)
	line.Pinned = in.get("pinned")
	plan, err := v.handler.commands.Plan(v.ctx, v.target(), line)
	if err != nil || plan.Digest() != in.get("plan") {
		return f.preview(v, in, true)
	}
	page := f.newPlanPage(v, in, plan)
	page.Mistyped = page.Type != "" && strings.TrimSpace(in.get("typed")) != strings.TrimSpace(page.Type)
	page.NoSecret = f.secret != "" && in.get("secret") == ""
	if page.Mistyped || page.NoSecret {
		return v.handler.render(v, http.StatusUnprocessableEntity, "plan", page)
	}
	_, err = v.handler.commands.Run(v.ctx, v.target(), line, in.get("secret")+"\n")
	v.handler.gate.Changed(v.caller, f.command, f.audited(in), err)
	if unanswered(err) {
		err = v.unconfirmed(f.next(in),
			"The cluster did not respond. It is not known whether the change was made. Check that before you repeat it.")
	}
	if err != nil {
		return f.renderForm(v, in, err)
	}
	notice := "Done: " + v.Title + "."
	for _, part := range plan {
		notice = strings.TrimSpace(notice + " " + part.Outcome)
	}
	return v.done(f.next(in), notice)
}

// target is the cluster for the commands of forms.
func (v *visit) target() command.Target {
	return command.Target{Client: v.cluster.Client, User: v.user, Timeout: viewTimeout}
}

// audited describes the input for the audit log.
func (f *form) audited(in input) string {
	var words []string
	for _, name := range f.publicFields() {
		if in.get(name) != "" {
			words = append(words, name+"="+strings.Join(in[name], ","))
		}
	}
	return strings.Join(words, " ")
}

// shellCommand formats a command line that reaches this cluster from a shell on this machine.
func (v *visit) shellCommand(line command.Line) string {
	if v.hasToken() { // only a profile can name the provider, and it has the addresses too
		line.Flags = append([]string{"--profile=NAME"}, line.Flags...)
		return line.String()
	}
	to := v.handler.cluster
	var where []string
	if seeds := strings.Join(to.Seeds, ","); seeds != client.DefaultBootstrap {
		where = append(where, "--bootstrap-server="+seeds)
	}
	where = append(where, to.TLSFlags...)
	if to.Mechanism != "" {
		where = append(where, "--sasl="+strings.ToLower(cmp.Or(v.caller.Mechanism, to.Mechanism)))
	}
	line.Flags = append(where, line.Flags...)
	return line.String()
}

func (v *visit) hasToken() bool { return v.caller.Mechanism == web.TokenMechanism }
