package console

import (
	"net/url"
	"strings"

	"kserver/client"
)

// forms are the commands that change something, each where people look for it.
var forms = []*form{
	{
		path: "/topic/create", section: "/topics", command: "topic create", title: "Create a topic", named: "Create topic {topic}", subject: "topic",
		fields: []field{
			{name: "topic", label: "Name", help: "Letters, digits, dots, underscores and hyphens.", required: true},
			{name: "partitions", label: "Partitions", kind: numberField, help: "As many consumers of a group can share the work. Empty: the cluster's default."},
			{name: "replicas", label: "Replicas of each partition", kind: numberField, help: "On so many brokers. Empty: the cluster's default."},
			{name: "config", label: "Settings", kind: linesField, help: "One in each line, such as retention.ms=86400000. Those left out have the cluster's defaults."},
		},
		line: func(in input) (flags, args []string) {
			flags = in.flags("partitions", "replicas")
			for _, setting := range in.lines("config") {
				flags = append(flags, "--config="+setting)
			}
			return flags, []string{in.get("topic")}
		},
		next: topicOf("topic"),
	},
	{
		path: "/topic/partitions", section: "/topics", command: "topic alter", title: "Add partitions", named: "Add partitions to topic {topic}", subject: "topic",
		about: "A topic can get more partitions, never fewer. Records that are there stay where they are.",
		fields: []field{
			{name: "topic", label: "Topic", required: true},
			{name: "partitions", label: "Partitions in all", kind: numberField, required: true},
		},
		line: func(in input) (flags, args []string) { return in.flags("partitions"), []string{in.get("topic")} },
		next: topicOf("topic"),
	},
	{
		path: "/topic/delete", section: "/topics", command: "topic delete", title: "Delete a topic", named: "Delete topic {topic}", subject: "topic", final: true, direct: true,
		fields: []field{{name: "topic", label: "Topic", required: true}},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("topic")} },
		next:   func(input) string { return "/topics" },
	},
	{
		path: "/settings/set", command: "config set", title: "Change a setting", named: "Change a setting of {kind} {name}",
		about: "A setting made here goes before the cluster's defaults.",
		fields: []field{
			resourceKind, resourceName, settingKey,
			{name: "value", label: "New value"},
		},
		line: func(in input) (flags, args []string) {
			return nil, []string{in.get("kind"), in.get("name"), in.get("key") + "=" + in.get("value")}
		},
		next: settingsOf,
	},
	{
		path: "/settings/unset", command: "config unset", title: "Return a setting to its default", named: "Return {key} of {kind} {name} to its default",
		fields: []field{resourceKind, resourceName, settingKey},
		line: func(in input) (flags, args []string) {
			return nil, []string{in.get("kind"), in.get("name"), in.get("key")}
		},
		next: settingsOf,
	},
	{
		path: "/group/reset-offsets", section: "/groups", command: "group reset-offsets", title: "Reset the offsets of a group", named: "Reset the offsets of group {group}", subject: "group",
		about: "The group goes on reading at other places. Stop its members first: they would overwrite the offsets.",
		fields: []field{
			{name: "group", label: "Group", required: true},
			{name: "topic", label: "Topic", help: "One of them, or some of its partitions, as orders:0,3. Empty: all topics that the group has offsets of."},
			{name: "to", label: "Where to", kind: choiceField, required: true, options: []option{
				{"earliest", "The first record there is"}, {"latest", "The end: only new records"}, {"offset", "An offset"},
				{"datetime", "A time"}, {"shift-by", "So many records on, or back with a minus"},
			}},
			{name: "value", label: "Offset, time or number of records", help: "Times as 2024-05-31T12:00:00Z, or 90m for 90 minutes ago."},
		},
		line: func(in input) (flags, args []string) {
			flags = in.flags("topic")
			if len(flags) == 0 {
				flags = []string{"--all-topics"}
			}
			switch to := in.get("to"); to {
			case "earliest", "latest":
				flags = append(flags, "--to-"+to)
			case "shift-by":
				flags = append(flags, "--shift-by="+in.get("value"))
			default:
				flags = append(flags, "--to-"+to+"="+in.get("value"))
			}
			return append(flags, "--execute"), []string{in.get("group")}
		},
		check: func(in input) (field, problem string) {
			if to := in.get("to"); in.get("value") == "" && to != "earliest" && to != "latest" {
				return "value", "Say where to."
			}
			return "", ""
		},
		next: groupOf,
	},
	{
		path: "/group/delete", section: "/groups", command: "group delete", title: "Delete a group", named: "Delete group {group}", subject: "group", final: true, direct: true,
		fields: []field{{name: "group", label: "Group", required: true}},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("group")} },
		next:   func(input) string { return "/groups" },
	},
	{
		path: "/transaction/abort", section: "/transactions", command: "transaction abort", title: "Abort a transaction", named: "Abort the transaction of {id}", subject: "id", final: true, direct: true,
		fields: []field{{name: "id", label: "Transactional id", required: true}},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("id")} },
		next:   func(input) string { return "/transactions" },
	},
	{
		path: "/user/add", section: "/users", command: "user add", title: "Add a user, or change a password", named: "Give user {user} a password", subject: "user", secret: "New password",
		about: "The cluster keeps a hash of the password, never the password itself. You give it in the next step.",
		fields: []field{
			{name: "user", label: "Name", required: true},
			{name: "mechanism", label: "Log in by", kind: choiceField, options: []option{{"", "SCRAM-SHA-256 and SCRAM-SHA-512"}, {"scram-sha-256", "SCRAM-SHA-256 only"}, {"scram-sha-512", "SCRAM-SHA-512 only"}}},
		},
		line: func(in input) (flags, args []string) { return in.flags("mechanism"), []string{in.get("user")} },
		next: func(input) string { return "/users" },
	},
	{
		path: "/user/remove", section: "/users", command: "user remove", title: "Remove a user", named: "Remove user {user}", subject: "user", final: true, direct: true,
		fields: []field{{name: "user", label: "Name", required: true}},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("user")} },
		next:   func(input) string { return "/users" },
	},
	{
		path: "/rule/add", section: "/users", command: "acl add", title: "Add a rule",
		about: "What no rule allows is forbidden, and a rule that denies goes before all others. Who may read, write, delete or alter may describe, too.",
		fields: []field{
			{name: "user", label: "For the user", help: "* for everybody.", required: true},
			{name: "host", label: "At the address", help: "Empty: from anywhere."},
			ruleKind, ruleName, rulePrefixed, ruleOperations(true),
			{name: "deny", label: "Deny these operations instead of allowing them", kind: checkField},
		},
		line: func(in input) (flags, args []string) {
			return append(append(in.flags("user", "host"), in.ruleResource()...), in.switches("deny")...), in["operation"]
		},
		check: ruleHasResource,
		next:  func(input) string { return "/rules" },
	},
	{
		path: "/rule/remove", section: "/users", command: "acl remove", title: "Remove rules", direct: true,
		about: "Removes all rules that fit what you fill in.",
		fields: []field{
			{name: "user", label: "For the user", help: "Empty: for all."},
			{name: "host", label: "At the address", help: "Empty: all addresses."},
			ruleKind, ruleName, rulePrefixed, ruleOperations(false),
		},
		line: func(in input) (flags, args []string) {
			return append(in.flags("user", "host"), in.ruleResource()...), in["operation"]
		},
		check: func(in input) (field, problem string) {
			if in.get("user") == "" {
				return ruleHasResource(in)
			}
			return "", ""
		},
		next: func(input) string { return "/rules" },
	},
	{
		path: "/quota/set", section: "/users", command: "quota set", title: "Set a quota", check: quotaHasOwner,
		about:  "A quota counts at each broker. Who goes beyond it waits.",
		fields: append(quotaOwner, quotaKey, field{name: "value", label: "At most", kind: numberField, required: true}),
		line: func(in input) (flags, args []string) {
			return in.flags("user", "client-id", "ip"), []string{in.get("quota") + "=" + in.get("value")}
		},
		next: func(input) string { return "/quotas" },
	},
	{
		path: "/quota/unset", section: "/users", command: "quota unset", title: "Remove a quota", direct: true, check: quotaHasOwner,
		fields: append(quotaOwner, quotaKey),
		line: func(in input) (flags, args []string) {
			return in.flags("user", "client-id", "ip"), []string{in.get("quota")}
		},
		next: func(input) string { return "/quotas" },
	},
	{
		path: "/node/drain", section: "/brokers", command: "cluster drain", title: "Move all partitions away from a node", named: "Move all partitions away from node {node}", subject: "node",
		about: "The other brokers copy what this one has. That goes on after this page has answered. The node gets new partitions until it is stopped.",
		fields: []field{
			nodeNumber,
			{name: "fewer-replicas", label: "Let partitions have a replica less when no other broker can take it", kind: checkField},
		},
		line: func(in input) (flags, args []string) {
			return append(in.switches("fewer-replicas"), "--no-wait"), []string{in.get("node")}
		},
		next: func(input) string { return "/brokers" },
	},
	{
		path: "/node/remove", section: "/brokers", command: "cluster remove", title: "Forget a node", named: "Forget node {node}", subject: "node", final: true, direct: true,
		about:  "For a node that has gone for good: it loses its vote as a controller and its registration as a broker.",
		fields: []field{nodeNumber},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("node")} },
		next:   func(input) string { return "/controllers" },
	},
	{
		path: "/node/vote", section: "/brokers", command: "cluster add", title: "Give a controller a vote", named: "Give node {node} a vote", subject: "node", direct: true,
		about:  "For a controller that runs already and follows this cluster.",
		fields: []field{nodeNumber},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("node")} },
		next:   func(input) string { return "/controllers" },
	},
	{
		path: "/feature/change", section: "/brokers", command: "cluster features", title: "Change the level of a feature", named: "Change the level of {feature}", subject: "feature",
		about: "Every broker has to support the level. Many features cannot go back.",
		fields: []field{
			{name: "feature", label: "Feature", required: true},
			{name: "level", label: "Level", kind: numberField, required: true},
			{name: "downgrade", label: "The level may be lower than now", kind: checkField},
		},
		line: func(in input) (flags, args []string) {
			return in.switches("downgrade"), []string{in.get("feature") + "=" + in.get("level")}
		},
		next: func(input) string { return "/features" },
	},
}

// Fields that several forms have.
var (
	resourceKind = field{name: "kind", label: "Of a", kind: choiceField, required: true, options: []option{
		{"topic", "Topic"}, {"broker", "Broker"}, {"group", "Group"}, {"client-metrics", "Subscription to client metrics"},
	}}
	resourceName = field{name: "name", label: "Name", help: "Brokers have numbers; default stands for all of them.", required: true}
	settingKey   = field{name: "key", label: "Setting", required: true, suggest: suggestSettings}
	nodeNumber   = field{name: "node", label: "Number of the node", kind: numberField, required: true}

	ruleKind = field{name: "kind", label: "On", kind: choiceField, required: true, options: []option{
		{"topic", "Topics"}, {"group", "Groups"}, {"transactional-id", "Transactional ids"}, {"cluster", "The cluster"},
	}}
	ruleName     = field{name: "resource", label: "With the name", help: "* for all. The cluster has no name."}
	rulePrefixed = field{name: "prefixed", label: "All whose names begin so", kind: checkField}

	quotaOwner = []field{
		{name: "user", label: "User", help: "<default> stands for all without a quota of their own."},
		{name: "client-id", label: "Client id", help: "Alone, or together with a user."},
		{name: "ip", label: "IP address", help: "Alone."},
	}
	quotaKey = field{name: "quota", label: "Limits", kind: choiceField, required: true, options: quotaOptions()}
)

func ruleOperations(required bool) field {
	f := field{name: "operation", label: "Operations", kind: checksField, required: required}
	for _, name := range strings.Fields("all read write create delete alter describe describe_configs alter_configs cluster_action idempotent_write") {
		f.options = append(f.options, option{name, strings.ReplaceAll(name, "_", " ")})
	}
	return f
}

func quotaOptions() (options []option) {
	for _, q := range client.Quotas {
		options = append(options, option{q.Key, q.Meaning})
	}
	return options
}

func ruleHasResource(in input) (field, problem string) {
	if in.get("kind") != "cluster" && in.get("resource") == "" {
		return "resource", "Give a name, or * for all."
	}
	return "", ""
}

func quotaHasOwner(in input) (field, problem string) {
	if in.get("user") == "" && in.get("client-id") == "" && in.get("ip") == "" {
		return "user", "Say whose quota: give a user, a client id, both, or an address."
	}
	return "", ""
}

// ruleResource are the flags for what a rule is about.
func (in input) ruleResource() []string {
	kind, name := in.get("kind"), in.get("resource")
	if kind == "cluster" {
		return []string{"--cluster"}
	}
	if name == "" {
		return nil
	}
	return append([]string{"--" + kind + "=" + name}, in.switches("prefixed")...)
}

// topicOf is the page of the topic that a field names.
func topicOf(field string) func(in input) string {
	return func(in input) string { return "/topic?name=" + url.QueryEscape(in.get(field)) }
}

func groupOf(in input) string { return "/group?name=" + url.QueryEscape(in.get("group")) }

// settingsOf is the page with the settings of a resource.
func settingsOf(in input) string {
	switch name := url.QueryEscape(in.get("name")); in.get("kind") {
	case "topic":
		return "/topic/settings?name=" + name
	case "group":
		return "/group?name=" + name
	}
	return "/brokers"
}

// suggestSettings proposes the settings that a resource has.
func suggestSettings(v *visit, in input) (keys []string) {
	if in.get("kind") == "" || in.get("name") == "" {
		return nil
	}
	settings, err := ask[struct{ Name string }](v, "config get --all", in.get("kind"), in.get("name"))
	if err != nil {
		v.handler.logger.Debug("settings cannot be proposed", "err", err)
	}
	for _, s := range settings {
		keys = append(keys, s.Name)
	}
	return keys
}
