package cli

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/lazy"
	"kserver/protocol/operations"
)

// linkSetting is a flag of link create and link alter. The type of the field that it points to selects the syntax.
type linkSetting struct {
	flag  string
	field any
	usage string
}

type (
	addressList []string
	unixMillis  int64
)

func linkSettings(s *operations.LinkSettings) []linkSetting {
	return []linkSetting{
		{"source", (*addressList)(&s.Source), "brokers of the source, as `host:port,...`, for plaintext without a login"},
		{"source-config", &s.SourceConfig, "`name` of a client properties file in cluster.link.config.dir on the brokers"},
		{"topics", &s.Topics, "mirror the topics that match this `pattern`"},
		{"exclude-topics", &s.ExcludeTopics, "leave out the topics that match this `pattern`"},
		{"forward", &s.Forward, "let the mirrors that match this `pattern` accept records, and pass them to the source"},
		{"groups", &s.Groups, "copy offsets only for the groups that match this `pattern`"},
		{"exclude-groups", &s.ExcludeGroups, "leave out the groups that match this `pattern`"},
		{"acls", &s.ACLs, "also copy ACLs"},
		{"rate", (*byteRate)(&s.Rate), "limit the `bytes` per second that each broker reads, such as 50MiB"},
		{"replication-factor", &s.ReplicationFactor, "`number` of replicas of new mirrors (default: as at the source)"},
		{"config", &s.Configs, "a topic setting for new mirrors, as `key=value`"},
		{"start-time", (*unixMillis)(&s.StartMs), "begin new mirrors at this `time` or age, unless they are compacted"},
		{"skip-deleted", &s.SkipDeleted, "in topics that match this `pattern`, skip records that the source deleted before the copy"},
		{"failback", &s.Failback, "turn local topics into mirrors in place, if the source has promoted its mirrors of them"},
	}
}

func addLinkFlags(cmd *cobra.Command) {
	cmd.Flags().SortFlags = false
	for _, s := range linkSettings(new(operations.LinkSettings)) {
		switch s.field.(type) {
		case *bool:
			cmd.Flags().Bool(s.flag, false, s.usage)
		case *addressList:
			cmd.Flags().StringSlice(s.flag, nil, s.usage)
		case *[]string, *map[string]string:
			cmd.Flags().StringArray(s.flag, nil, s.usage+"; repeatable")
		default:
			cmd.Flags().String(s.flag, "", s.usage)
		}
	}
}

// applyLinkFlags replaces the settings whose flags are given. One kind of source replaces the other.
func applyLinkFlags(cmd *cobra.Command, settings *operations.LinkSettings) error {
	given := slices.DeleteFunc(linkSettings(settings), func(s linkSetting) bool { return !cmd.Flags().Changed(s.flag) })
	if len(given) == 0 {
		return client.Usagef("%s: give settings, such as --source and --topics; see %s --help", short(cmd), cmd.CommandPath())
	}
	if cmd.Flags().Changed("source") || cmd.Flags().Changed("source-config") {
		settings.Source, settings.SourceConfig = nil, ""
	}
	for _, s := range given {
		if err := s.set(slices.DeleteFunc(flagValues(cmd, s.flag), func(v string) bool { return v == "" })); err != nil {
			return client.Usagef("--%s: %w", s.flag, err)
		}
	}
	return nil
}

func checkLinkSettings(s operations.LinkSettings) error {
	switch {
	case (len(s.Source) == 0) == (s.SourceConfig == ""):
		return client.Usagef("give either --source or --source-config; the file has the addresses too")
	case len(s.Topics) == 0:
		return client.Usagef("select the topics with --topics; '.*' selects all")
	}
	return nil
}

// set parses the values of the flag. Without values, it clears the setting.
func (s linkSetting) set(values []string) (err error) {
	text := strings.Join(values, "")
	switch field := s.field.(type) {
	case *bool:
		*field = text == "true"
	case *string:
		*field = text
	case *[]string:
		*field = splitPatterns(values)
		_, err = matchWhole(*field)
	case *map[string]string:
		_, *field, err = keyValues("setting", values)
	case *addressList:
		*field = values
		for i := 0; i < len(values) && err == nil; i++ {
			values[i], err = client.ParseAddress(values[i])
		}
	case *byteRate:
		if *field = 0; text != "" && text != "0" {
			err = field.Set(text)
		}
	case *int16:
		n, err := strconv.ParseInt(text, 10, 16)
		if *field = int16(n); text != "" && (err != nil || n < 1) {
			return errors.New("give a number of replicas, such as 3")
		}
	case *unixMillis:
		if *field = 0; text != "" {
			t, err := client.ParseTime(text, time.Now())
			*field = unixMillis(t.UnixMilli())
			return err
		}
	}
	return err
}

// String returns the value of the setting.
func (s linkSetting) String() string {
	switch field := s.field.(type) {
	case *bool:
		return fmt.Sprint(*field)
	case *string:
		return *field
	case *[]string:
		return strings.Join(*field, " ")
	case *map[string]string:
		pairs := slices.Sorted(maps.Keys(*field))
		for i, key := range pairs {
			pairs[i] += "=" + (*field)[key]
		}
		return strings.Join(pairs, " ")
	case *addressList:
		return strings.Join(*field, ",")
	case *byteRate:
		return byteSize(int64(*field)) + "/s"
	case *int16:
		return fmt.Sprint(*field)
	case *unixMillis:
		return time.UnixMilli(int64(*field)).UTC().Format(time.RFC3339Nano)
	}
	panic(fmt.Sprintf("cli: --%s has the type %T", s.flag, s.field))
}

// linkChanges lists the settings that differ.
func linkChanges(before, after operations.LinkSettings) []command.Change {
	var part command.PlanPart
	unset, old := linkSettings(new(operations.LinkSettings)), linkSettings(&before)
	for i, s := range linkSettings(&after) {
		switch none, was, is := unset[i].String(), old[i].String(), s.String(); {
		case was == is:
		case was == none:
			part.Add(s.flag, is)
		case is == none:
			part.Remove(s.flag, was)
		default:
			part.Change(s.flag, was, is)
		}
	}
	return part.Changes
}

// openRepetition matches a pattern that ends before the comma of a{1,2}.
var openRepetition = lazy.Regexp(`\{\d+$`)

// splitPatterns splits lists such as MirrorMaker's at each comma that follows a complete pattern. So a comma within brackets or
// after a backslash is part of its pattern.
func splitPatterns(lists []string) (patterns []string) {
	for _, list := range lists {
		parts := strings.Split(list, ",")
		for i, part := range parts {
			_, err := regexp.Compile(part)
			if incomplete := err != nil || openRepetition().MatchString(part); incomplete && i+1 < len(parts) {
				parts[i+1] = part + "," + parts[i+1]
			} else {
				patterns = append(patterns, strings.TrimSpace(part))
			}
		}
	}
	return patterns
}

// matchWhole compiles patterns that must match a whole name.
func matchWhole(patterns []string) (compiled []*regexp.Regexp, err error) {
	for _, p := range patterns {
		re, err := regexp.Compile(p)
		if err == nil {
			re, err = regexp.Compile("^(?:" + p + ")$")
		}
		if err != nil || p == "" {
			return nil, client.Usagef("%q is not a regular expression for names, such as 'orders.*'", p)
		}
		compiled = append(compiled, re)
	}
	return compiled, nil
}
