package console

import (
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/lazy"
)

// errorFields maps Kafka errors to the fields that can cause them. The first field that a form has is
// used.
var errorFields = map[error][]string{
	kerr.InvalidTopicException:    {"topic"},
	kerr.TopicAlreadyExists:       {"topic"},
	kerr.UnknownTopicOrPartition:  {"topic"},
	kerr.InvalidPartitions:        {"partitions"},
	kerr.InvalidReplicationFactor: {"replicas"},
	kerr.InvalidConfig:            {"value", "config"},
}

var flagInMessage = lazy.Regexp(`--([a-z-]+)`)

// adviceInMessage matches a whole command, or else a flag with the verb that advises it.
var adviceInMessage = lazy.Regexp(`kserver [^;]*|(?:give )?--[a-z-]+`)

// reword replaces the flags in a command's message by the labels of their fields, except in a whole command.
func (f *form) reword(message string) string {
	return adviceInMessage().ReplaceAllStringFunc(message, func(advice string) string {
		verb, name, _ := strings.Cut(advice, "--")
		i := slices.IndexFunc(f.fields, func(d field) bool { return d.name == name })
		if i < 0 || strings.HasPrefix(verb, "kserver") {
			return advice
		}
		return strings.Replace(verb, "give", "use", 1) + "“" + f.fields[i].label + "”"
	})
}

// blame returns the field that an error belongs to, or "", and the message to show.
func (f *form) blame(err error) (name, message string) {
	has := func(name string) bool {
		return slices.ContainsFunc(f.fields, func(d field) bool { return d.name == name })
	}
	if invalid, ok := errors.AsType[fieldError](err); ok {
		return invalid.field, err.Error()
	}
	message = errorMessage(err)
	for _, match := range flagInMessage().FindAllStringSubmatch(message, -1) {
		if has(match[1]) {
			if rest, found := strings.CutPrefix(message, match[0]); found { // the field's label replaces the flag name
				if _, reason, cut := strings.Cut(rest, ": "); cut {
					message = reason
				}
			}
			return match[1], f.reword(message)
		}
	}
	for cause, names := range errorFields {
		if i := slices.IndexFunc(names, has); errors.Is(err, cause) && i >= 0 {
			return names[i], message
		}
	}
	if failure, ok := errors.AsType[*client.Failure](err); ok && failure.Code == client.ExitUsage {
		for _, d := range slices.Backward(f.fields) { // the last field holds the value
			if d.kind != checkField {
				return d.name, message
			}
		}
	}
	return "", message
}

// errorMessage returns a command's own message for an error, or else the console's.
func errorMessage(err error) string {
	failure, worded := errors.AsType[*client.Failure](err)
	if worded && !errors.As(err, new(*command.Denied)) && !unreachable(err) {
		return forPage(failure)
	}
	return explain(err).message
}
