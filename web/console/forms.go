package console

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"kserver/client"
)

// forms defines the form of each command that changes the cluster.
var forms = []*form{
	{
		path: "/topic/create", section: "/topics", command: "topic create", title: "Create a topic", named: "Create topic {topic}",
		subject: "topic",
		fields: []field{
			{name: "topic", label: "Name", help: "Letters, digits, dots, underscores and hyphens.", required: true},
			{name: "partitions", label: "Partitions", kind: numberField,
				help: "The maximum number of consumers in a group that can share the work. Leave empty for the cluster's default."},
			{name: "replicas", label: "Replication factor", kind: numberField,
				help: "The number of brokers that store each partition. Leave empty for the cluster's default."},
			{name: "config", label: "Settings", kind: linesField, private: true,
				help: "One per line, such as retention.ms=86400000. Other settings use the cluster's defaults."},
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
		path: "/topic/partitions", section: "/topics", command: "topic alter", title: "Add partitions",
		named: "Add partitions to topic {topic}", subject: "topic",
		about: "The partition count can only be increased. Existing records stay in their partitions.",
		fields: []field{
			{name: "topic", label: "Topic", required: true},
			{name: "partitions", label: "Total partitions", kind: numberField, required: true},
		},
		line: func(in input) (flags, args []string) { return in.flags("partitions"), []string{in.get("topic")} },
		check: func(in input) (field, problem string) {
			if in.get("partitions") == "0" { // to the command, 0 means no change
				return "partitions", "Enter more partitions than the topic has."
			}
			return "", ""
		},
		next: topicOf("topic"),
	},
	{
		path: "/topic/delete", section: "/topics", command: "topic delete", title: "Delete a topic", named: "Delete topic {topic}",
		subject: "topic", final: true, direct: true,
		fields: []field{{name: "topic", label: "Topic", required: true}},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("topic")} },
		next:   func(input) string { return "/topics" },
	},
	{
		path: "/partition/reassign", section: "/topics", command: "partition reassign", title: "Move replicas",
		named: "Move replicas of topic {topic}", subject: "topic",
		about: "The new replicas are copied in the background. An old replica is deleted only when they are in sync.",
		fields: []field{
			{name: "topic", label: "Topic", required: true}, partitionList,
			{name: "to", label: "New replicas", kind: numbersField, required: true,
				help: "Broker ids, such as 2,3,4. The first is the preferred leader."},
			force,
		},
		line: func(in input) (flags, args []string) {
			return slices.Concat(in.numberLists("partition", "to"), in.switches("force"), []string{"--no-wait"}), []string{in.get("topic")}
		},
		next: func(input) string { return "/moves" },
	},
	{
		path: "/partition/cancel", section: "/health", command: "partition reassign", title: "Cancel moves",
		named: "Cancel moves of topic {topic}", subject: "topic", direct: true,
		fields: []field{{name: "topic", label: "Topic", required: true}, partitionList},
		line: func(in input) (flags, args []string) {
			return append(in.numberLists("partition"), "--cancel"), []string{in.get("topic")}
		},
		next: func(input) string { return "/moves" },
	},
	{
		path: "/partition/elect", section: "/topics", command: "partition elect", title: "Elect preferred leaders",
		named: "Elect the preferred leaders of topic {topic}", subject: "topic",
		about:  "Makes the first replica of each partition its leader, if that replica is in sync.",
		fields: []field{{name: "topic", label: "Topic", required: true}, partitionList},
		line:   func(in input) (flags, args []string) { return in.numberLists("partition"), []string{in.get("topic")} },
		next:   topicOf("topic"),
	},
	{
		path: "/settings/set", command: "config set", title: "Change a setting", named: "Change a setting of {kind} {name}",
		about: "This setting overrides the cluster's default.",
		fields: []field{
			resourceKind, resourceName, settingKey,
			{name: "value", label: "New value", private: true},
		},
		line: func(in input) (flags, args []string) {
			return nil, []string{in.get("kind"), in.get("name"), in.get("key") + "=" + in.get("value")}
		},
		next: settingsOf,
	},
	{
		path: "/settings/unset", command: "config unset", title: "Reset a setting to its default",
		named:  "Reset {key} of {kind} {name} to its default",
		fields: []field{resourceKind, resourceName, settingKey},
		line: func(in input) (flags, args []string) {
			return nil, []string{in.get("kind"), in.get("name"), in.get("key")}
		},
		next: settingsOf,
	},
	{
		path: "/group/reset-offsets", section: "/groups", command: "group reset-offsets", title: "Reset the offsets of a group",
		named: "Reset the offsets of group {group}", subject: "group",
		about: "The group resumes consuming at the new offsets. Stop its members first, or they will overwrite the offsets.",
		fields: []field{
			groupName,
			{name: "topic", label: "Topic",
				help: "A topic, or some of its partitions, as in orders/0,3. Leave empty for all topics for which the group has offsets."},
			{name: "to", label: "Reset to", kind: choiceField, required: true, options: []option{
				{"earliest", "The earliest offset"}, {"latest", "The latest offset: only new records"}, {"offset", "An offset"},
				{"datetime", "A time"}, {"shift-by", "Shift by N records (negative: back)"},
			}},
			{name: "value", label: "Offset, time or number of records",
				help: "Write a time as 2024-05-31 12:00, or as 90m for 90 minutes ago. Without a zone, it is UTC."},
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
				flags = append(flags, "--shift-by="+client.PlainNumber(in.get("value")))
			case "offset":
				flags = append(flags, "--to-offset="+client.PlainNumber(in.get("value")))
			case "datetime":
				flags = append(flags, "--to-datetime="+withZone(in.get("value")))
			}
			return append(flags, "--execute"), []string{in.get("group")}
		},
		check: resetHasTarget,
		next:  groupOf,
	},
	{
		path: "/group/delete", section: "/groups", command: "group delete", title: "Delete a group", named: "Delete group {group}",
		subject: "group", final: true, direct: true,
		fields: []field{groupName},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("group")} },
		next:   func(input) string { return "/groups" },
	},
	{
		path: "/transaction/abort", section: "/transactions", command: "transaction abort", title: "Abort a transaction",
		named: "Abort the transaction of {id}", subject: "id", final: true, direct: true,
		fields: []field{{name: "id", label: "Transactional id", required: true, exact: true}},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("id")} },
		next:   func(input) string { return "/transactions" },
	},
	{
		path: "/user/add", section: "/users", command: "user add", title: "Add a user, or change a password",
		named: "Set the password of user {user}", subject: "user", secret: "New password",
		about: "You enter the password in the next step. The cluster stores only its hash.",
		fields: []field{
			userName,
			{name: "mechanism", label: "Mechanisms", kind: choiceField, help: "The user's other mechanisms get the password too.",
				options: []option{{"", "SCRAM-SHA-256 and SCRAM-SHA-512"},
					{"scram-sha-256", "SCRAM-SHA-256"}, {"scram-sha-512", "SCRAM-SHA-512"}}},
		},
		line: func(in input) (flags, args []string) { return in.flags("mechanism"), []string{in.get("user")} },
		next: func(input) string { return "/users" },
	},
	{
		path: "/user/remove", section: "/users", command: "user remove", title: "Remove a user", named: "Remove user {user}",
		subject: "user", final: true, direct: true,
		fields: []field{
			userName,
			{name: "purge", label: "Also remove the user's ACLs and quotas", kind: checkField},
		},
		line: func(in input) (flags, args []string) { return in.switches("purge"), []string{in.get("user")} },
		next: func(input) string { return "/users" },
	},
	{
		path: "/rule/add", section: "/users", command: "acl add", title: "Add ACLs",
		about: "Operations that no ACL allows are denied, and deny takes precedence over allow. Read, write, " +
			"delete and alter imply describe.",
		fields: []field{
			{name: "user", label: "User", help: "* for all users.", required: true, exact: true},
			{name: "host", label: "Host", help: "The client's IP address. Leave empty for any host."},
			{name: "kind", label: "Resource type", kind: choiceField, required: true, options: aclKinds},
			{name: "resource", label: "Resource name", help: "* for all. Leave empty for the cluster.", exact: true},
			aclPrefixed, aclOperations(true),
			{name: "deny", label: "Deny these operations instead of allowing them", kind: checkField},
		},
		line: func(in input) (flags, args []string) {
			return append(append(in.flags("user", "host"), in.aclResource()...), in.switches("deny")...), in["operation"]
		},
		check: aclHasResource,
		next:  func(input) string { return "/rules" },
	},
	{
		path: "/rule/remove", section: "/users", command: "acl remove", title: "Remove ACLs", direct: true,
		about: "Removes all ACLs that match these fields.",
		fields: []field{
			{name: "user", label: "User", help: "Leave empty for all users.", exact: true},
			{name: "host", label: "Host", help: "* for the ACLs that apply to any host. Leave empty to remove those of single hosts too."},
			{name: "permission", label: "Permission", kind: choiceField,
				options: []option{{"", "Allow and deny"}, {"allow", "Allow"}, {"deny", "Deny"}}},
			{name: "kind", label: "Resource type", kind: choiceField, options: append([]option{{"", "All types"}}, aclKinds...)},
			{name: "resource", label: "Resource name", exact: true,
				help: "Leave empty for all of the user's ACLs of this type. * selects only the ACLs whose name is *."},
			aclPrefixed, aclOperations(false),
		},
		line: func(in input) (flags, args []string) {
			flags = append(in.flags("user", "host"), in.aclResource()...)
			if permission := in.get("permission"); permission != "" {
				flags = append(flags, "--"+permission)
			}
			return flags, in["operation"]
		},
		check: func(in input) (field, problem string) {
			if field, _ := aclHasResource(in); field != "" && in.get("user") == "" {
				return field, "Enter a user, a resource name, or both."
			}
			return "", ""
		},
		next: func(input) string { return "/rules" },
	},
	{
		path: "/quota/set", section: "/users", command: "quota set", title: "Set a quota", check: quotaHasOwner,
		about: "A quota applies to each broker separately. Clients that exceed it are throttled.",
		fields: append(quotaOwner, quotaKey, field{
			name: "value", label: "Limit", help: "A number. A rate of bytes may have a unit, such as 1MB or 1MiB.", required: true,
		}),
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
		path: "/node/drain", section: "/brokers", command: "cluster drain", title: "Drain a node", named: "Drain node {node}",
		subject: "node",
		about: "Reassigns this node's replicas to the other brokers, in the background. " +
			"In a kserver cluster, the node then gets no new partitions until you remove it or cancel the drain.",
		fields: []field{nodeNumber, fewerReplicas, force},
		line: func(in input) (flags, args []string) {
			return append(in.switches("fewer-replicas", "force"), "--no-wait"), []string{in.get("node")}
		},
		next: func(input) string { return "/brokers" },
	},
	{
		path: "/node/drain/cancel", section: "/brokers", command: "cluster drain", title: "Cancel a drain",
		named: "Cancel the drain of node {node}", subject: "node", direct: true,
		fields: []field{nodeNumber},
		line:   func(in input) (flags, args []string) { return []string{"--cancel"}, []string{in.get("node")} },
		next:   func(input) string { return "/brokers" },
	},
	{
		path: "/node/maintenance", section: "/brokers", command: "cluster maintenance", title: "Change the maintenance mode of a node",
		named: "Turn maintenance of node {node} {mode}", subject: "node", direct: true,
		about: "A node in maintenance hands its leadership to other brokers. It keeps its replicas, however long it is down.",
		fields: []field{
			nodeNumber,
			{name: "mode", label: "Maintenance", kind: choiceField, required: true, options: []option{{"on", "On"}, {"off", "Off"}}},
			force,
		},
		line: func(in input) (flags, args []string) {
			return in.switches("force"), []string{in.get("node"), in.get("mode")}
		},
		next: func(input) string { return "/brokers" },
	},
	{
		path: "/node/decommission", section: "/brokers", command: "cluster decommission", title: "Decommission a node",
		named: "Decommission node {node}", subject: "node", final: true,
		about: "Moves this node's replicas to the other brokers, in the background. When the node is drained, stop it and " +
			"decommission it again: that removes it from the voters and unregisters it.",
		fields: []field{nodeNumber, fewerReplicas, force},
		line: func(in input) (flags, args []string) {
			return append(in.switches("fewer-replicas", "force"), "--no-wait"), []string{in.get("node")}
		},
		next: func(input) string { return "/brokers" },
	},
	{
		path: "/node/remove", section: "/brokers", command: "cluster remove", title: "Remove a node", named: "Remove node {node}",
		subject: "node", final: true, direct: true,
		about:  "For a node that is permanently gone: removes it from the voters and unregisters it as a broker.",
		fields: []field{nodeNumber},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("node")} },
		next:   func(input) string { return "/controllers" },
	},
	{
		path: "/node/vote", section: "/brokers", command: "cluster add", title: "Add a voter", named: "Add node {node} as a voter",
		subject: "node", direct: true,
		about:  "The controller must already be running and replicating this cluster's metadata.",
		fields: []field{nodeNumber},
		line:   func(in input) (flags, args []string) { return nil, []string{in.get("node")} },
		next:   func(input) string { return "/controllers" },
	},
	{
		path: "/balancer/run", section: "/health", command: "cluster balance", title: "Balance the cluster now", direct: true,
		line: func(input) (flags, args []string) { return []string{"--no-wait"}, nil },
		next: func(input) string { return "/moves" },
	},
	{
		path: "/balancer/unpin", section: "/health", command: "cluster balance", title: "Let the balancer move a topic",
		named: "Let the balancer move topic {unpin}", subject: "unpin", direct: true,
		fields: []field{{name: "unpin", label: "Topic", required: true}},
		line:   func(in input) (flags, args []string) { return in.flags("unpin"), nil },
		next:   func(input) string { return "/moves" },
	},
	{
		path: "/feature/change", section: "/brokers", command: "cluster features", title: "Change the level of a feature",
		named: "Change the level of {feature}", subject: "feature",
		about: "Every broker must support the level. Many features cannot be downgraded.",
		fields: []field{
			{name: "feature", label: "Feature", required: true},
			{name: "level", label: "Level", kind: numberField, required: true},
			{name: "downgrade", label: "Allow a downgrade", kind: checkField},
		},
		line: func(in input) (flags, args []string) {
			return in.switches("downgrade"), []string{in.get("feature") + "=" + in.get("level")}
		},
		next: func(input) string { return "/features" },
	},
}

// Fields shared by several forms.
var (
	resourceKind = field{name: "kind", label: "Resource type", kind: choiceField, required: true, options: []option{
		{"topic", "Topic"}, {"broker", "Broker"}, {"group", "Group"}, {"client-metrics", "Client metrics subscription"},
	}}
	resourceName = field{
		name: "name", label: "Name", help: "For a broker, enter its id, or default for all brokers.", required: true, exact: true,
	}
	groupName     = field{name: "group", label: "Group", required: true, exact: true}
	userName      = field{name: "user", label: "Name", required: true, exact: true}
	settingKey    = field{name: "key", label: "Setting", required: true, suggest: suggestSettings}
	fewerReplicas = field{
		name: "fewer-replicas", label: "Reduce the replication factor if no other broker can take a replica", kind: checkField,
	}
	force         = field{name: "force", label: "Accept the risks", kind: checkField}
	partitionList = field{name: "partition", label: "Partitions", kind: numbersField, help: "Such as 0,3. Leave empty for all partitions."}
	nodeNumber    = field{name: "node", label: "Node id", kind: numberField, required: true}

	aclKinds    = []option{{"topic", "Topics"}, {"group", "Groups"}, {"transactional-id", "Transactional ids"}, {"cluster", "The cluster"}}
	aclPrefixed = field{name: "prefixed", label: "Match the name as a prefix", kind: checkField}

	quotaOwner = []field{
		{name: "user", label: "User", help: "<default> applies to all users without their own quota.", exact: true},
		{name: "client-id", label: "Client id", help: "Alone, or together with a user.", exact: true},
		{name: "ip", label: "IP address", help: "Cannot be combined with a user or a client id."},
	}
	quotaKey = field{name: "quota", label: "Quota", kind: choiceField, required: true, options: quotaOptions()}
)

func aclOperations(required bool) field {
	f := field{name: "operation", label: "Operations", kind: checksField, required: required}
	for _, name := range strings.Fields("all read write create delete alter describe describe_configs alter_configs " +
		"cluster_action idempotent_write") {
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

// withZone adds the console's zone, UTC, to a date. A command would read it in the zone of its machine.
func withZone(text string) string {
	if t, ok := client.ParseDate(strings.TrimPrefix(text, "@"), time.UTC); ok {
		return t.Format(time.RFC3339Nano)
	}
	return text
}

func resetHasTarget(in input) (field, problem string) {
	to, value := in.get("to"), client.PlainNumber(in.get("value"))
	switch needsValue := to != "earliest" && to != "latest"; {
	case needsValue && value == "":
		return "value", "Enter an offset, a time or a number of records."
	case !needsValue && value != "":
		return "to", "Choose whether the value below is an offset, a time or a number of records, or remove it."
	case to == "offset" && !isNumber(value, 63):
		return "value", "Enter an offset, such as 1200."
	case to == "shift-by" && !isNumber(strings.TrimPrefix(strings.TrimPrefix(value, "+"), "-"), 62):
		return "value", "Enter a number of records, such as 100 or -100."
	case to == "datetime":
		if _, err := client.ParseTime(strings.TrimPrefix(in.get("value"), "@"), time.Now()); err != nil {
			return "value", sentence(err.Error())
		}
		if isNumber(value, 20) { // as milliseconds since 1970, it would mean the earliest offset
			return "value", "Add a unit, as in 30m, or enter a whole date."
		}
	}
	return "", ""
}

func aclHasResource(in input) (field, problem string) {
	if in.get("kind") != "cluster" && in.get("resource") == "" {
		return "resource", "Enter a name, or * for all."
	}
	return "", ""
}

func quotaHasOwner(in input) (field, problem string) {
	if in.get("user") == "" && in.get("client-id") == "" && in.get("ip") == "" {
		return "user", "Enter a user, a client id, both, or an IP address."
	}
	return "", ""
}

// aclResource returns the flags that select the resource of an ACL.
func (in input) aclResource() []string {
	switch kind, name := in.get("kind"), in.get("resource"); {
	case kind == "":
		return nil
	case kind == "cluster":
		return []string{"--cluster"}
	case name == "":
		return []string{"--resource-type=" + kind}
	default:
		return append([]string{"--" + kind + "=" + name}, in.switches("prefixed")...)
	}
}

// topicOf returns a function that gives the page of the topic named in a field.
func topicOf(field string) func(in input) string {
	return func(in input) string { return "/topic?name=" + url.QueryEscape(in.get(field)) }
}

func groupOf(in input) string { return "/group?name=" + url.QueryEscape(in.get("group")) }

// settingsOf returns the page with the settings of a resource.
func settingsOf(in input) string {
	switch name := url.QueryEscape(in.get("name")); in.get("kind") {
	case "topic":
		return "/topic/settings?name=" + name
	case "group":
		return "/group?name=" + name
	}
	return "/brokers"
}

// suggestSettings returns the configuration keys of a resource.
func suggestSettings(v *visit, in input) (keys []string) {
	if in.get("kind") == "" || in.get("name") == "" {
		return nil
	}
	settings, err := query[struct{ Name string }](v, "config get --all", in.get("kind"), in.get("name"))
	if err != nil {
		v.handler.logger.Debug("console cannot list settings for autocompletion", "err", err)
	}
	for _, s := range settings {
		keys = append(keys, s.Name)
	}
	return keys
}
