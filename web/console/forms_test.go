package console

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kserver/client/cli"
)

// noForm lists the commands that change the cluster but have no form, each with the reason.
var noForm = map[string]string{
	"cluster-log-dirs-move":     "it goes with a change of disks and of log.dirs on the broker's machine",
	"cluster-log-dirs-balance":  "it goes with a change of disks and of log.dirs on the broker's machine",
	"cluster-log-dirs-empty":    "it goes with a change of disks and of log.dirs on the broker's machine",
	"cluster-log-dirs-cancel":   "it goes with a change of disks and of log.dirs on the broker's machine",
	"produce":                   "the pages with messages send records",
	"consume":                   "it moves a group only to show records, which the pages with messages do without one",
	"apply":                     "it reads a file that is kept in version control",
	"login":                     "the console has its own login",
	"logout":                    "the console has its own logout",
	"topic-delete-records":      "it cannot be undone, and no page offers it",
	"topic-protect":             viaSettings,
	"topic-unprotect":           viaSettings,
	"transaction-abort-hanging": "brokers abort hanging transactions themselves, unless a coordinator runs Apache Kafka",
	"schema-register":           viaRegistry,
	"schema-delete":             viaRegistry,
	"schema-compatibility":      viaRegistry,
	"schema-mode":               viaRegistry,
	"schema-import":             viaRegistry,
	"link-create":               twoClusters,
	"link-alter":                twoClusters,
	"link-pause":                twoClusters,
	"link-resume":               twoClusters,
	"link-promote":              twoClusters,
	"link-failover":             twoClusters,
	"link-delete":               twoClusters,
}

const twoClusters = "it is a step of a move between two clusters, which the console only shows"

const viaSettings = "the form for the brokers' settings edits the list, and names the topics that lose their protection"

const viaRegistry = "it uses the registry's REST API, and forms run commands only through a Kafka client"

// reading lists the read-only commands.
var reading = strings.Fields(`topic-list topic-describe group-list group-describe transaction-list transaction-describe config-get quota-list
	user-list acl-list cluster cluster-health cluster-apis cluster-log-dirs cluster-controllers
	schema-list schema-get schema-versions schema-check top export link-list link-status link-verify whoami`)

// Every command that changes the cluster has a form in the console.
func TestEveryChangeHasAForm(t *testing.T) {
	var walk func(cmd *cobra.Command, name string)
	walk = func(cmd *cobra.Command, name string) {
		for _, below := range cmd.Commands() {
			walk(below, name+"-"+below.Name())
		}
		if cmd.HasSubCommands() && !slices.Contains(reading, name) || noForm[name] != "" {
			return // a command that only groups subcommands
		}
		command := strings.Replace(name, "-", " ", 1)
		has := slices.ContainsFunc(forms, func(f *form) bool { return f.command == command })
		switch changes := cmd.Flags().Lookup("dry-run") != nil; {
		case changes && !has:
			t.Errorf("kserver %s: no form, and no reason for that", command)
		case !changes && !slices.Contains(reading, name):
			t.Errorf("kserver %s: it has no --dry-run, and is not among those that only read", command)
		}
	}
	for _, cmd := range cli.Commands(nil) {
		walk(cmd, cmd.Name())
	}
}
