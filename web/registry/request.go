package registry

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"kserver/schema/catalog"
	"kserver/web"
)

// request is the state of one HTTP request.
type request struct {
	*server
	ctx    context.Context
	caller web.Caller
	agent  string // the header User-Agent
	route  *route
	share  *share // nil until the login has succeeded
	held   int    // what hold has added to the quotas
	freed  int64  // Store.Freed when the request got its catalog

	// planned is set once an attempt has planned a change: one whose outcome was unknown may have made it.
	planned bool

	// context is the context in the base URL, as in ":.team:", or "".
	context string
	// namesContext means that the client has named a context, which may be the default context.
	namesContext bool
	// named is the qualified subject that the client has named, or else context. subject is what the
	// request acts on: the same, or its alias.
	named, subject string
	// argument is the id, GUID or version in the path.
	argument string

	query         url.Values
	flags         flags
	format        string
	offset, limit int // limit is 0 if there is none

	input
	response response
}

// input is the decoded body. The route selects the field.
type input struct {
	schema catalog.Request
	config catalog.Config
	mode   catalog.Mode
	maxID  int32
	// inputBytes is about the memory of all this.
	inputBytes int
}

// flags are the boolean parameters.
type flags struct {
	deleted, deletedOnly, deletedAsNegative, latestOnly, permanent, force bool
	normalize, verbose, defaultToGlobal, fetchMaxID, qualifyReferences    bool
	countsMaps                                                            bool // only kserver's commands send it
}

// setContext accepts the spellings team, .team and :.team:.
func (r *request) setContext(name string) (err error) {
	name = strings.TrimSuffix(strings.TrimPrefix(name, ":"), ":")
	if name == "" || strings.Contains(name, ":") {
		return refusal(http.StatusBadRequest, "The name of a context cannot be empty or contain a colon.")
	}
	r.namesContext = true
	r.context, err = catalog.Qualify(":." + strings.TrimPrefix(name, ".") + ":")
	return err
}

// inContext puts the context of the base URL in front of a subject or prefix that has none.
func (r *request) inContext(subject string) string {
	if strings.HasPrefix(subject, ":.") || strings.HasPrefix(subject, ":*:") {
		return subject
	}
	return r.context + subject
}

// setSubject is the only way in which a subject enters a request, so ACLs see one spelling of it.
func (r *request) setSubject(subject string) (err error) {
	r.namesContext = r.namesContext || strings.HasPrefix(subject, ":.")
	if subject = r.inContext(subject); subject != "" {
		subject, err = catalog.Qualify(subject)
	}
	r.named, r.subject = subject, subject
	return err
}

// maxParameters limits a query, which can take 20 times its size in memory once it is parsed.
const maxParameters = 100

// parseQuery reads the parameters. Like Confluent it ignores those that it does not know, because
// clients send more of them with each release. It refuses those that it knows and cannot obey.
func (r *request) parseQuery(raw string) (err error) {
	if raw == "" {
		return nil
	}
	if strings.Count(raw, "&") >= maxParameters {
		return refusal(http.StatusBadRequest, "The query has more than %d parameters.", maxParameters)
	}
	if r.query, err = url.ParseQuery(raw); err != nil {
		return refusal(http.StatusBadRequest, "The query is invalid: %v.", err)
	}
	for name, values := range r.query {
		if values[0] == "" && r.flags.named(name) == nil {
			continue
		}
		if err := r.setParameter(name, values[0]); err != nil {
			return err
		}
	}
	return nil
}

func (r *request) setParameter(name, value string) (err error) {
	if flag := r.flags.named(name); flag != nil {
		if *flag = strings.EqualFold(value, "true"); !*flag && !strings.EqualFold(value, "false") {
			return badParameter(name, value, "true or false")
		}
		return nil
	}
	switch name {
	case "subject":
		if strings.HasPrefix(r.route.path, "schemas/ids/") {
			return r.setSubject(value)
		}
		if needs := r.route.needs; needs == readSettings || needs == alterSettings || needs == administer {
			return refusal(http.StatusBadRequest, "The parameter subject is not supported here: name the subject or context in the path.")
		}
	case "format":
		if r.format = strings.ToLower(value); r.format == "default" {
			r.format = ""
		} else if r.format != serialized && r.format != resolved {
			return badParameter(name, value, serialized+" or "+resolved)
		}
	case "referenceFormat", "reference_format": // the second is the Python client's spelling
		if r.flags.qualifyReferences = value == "qualified"; !r.flags.qualifyReferences && value != "default" {
			return badParameter(name, value, "qualified")
		}
	case "offset":
		if r.offset, err = strconv.Atoi(value); err != nil || r.offset < 0 {
			return badParameter(name, value, "a number from 0")
		}
	case "limit":
		if r.limit, err = strconv.Atoi(value); err != nil {
			return badParameter(name, value, "a number")
		}
		r.limit = max(r.limit, 0)
	case "aliases", "recursive", "findTags", "resourceType", "associationType", "lifecycle":
		if !strings.EqualFold(value, "false") {
			return refusal(http.StatusBadRequest, "The parameter %s is not supported.", name)
		}
	}
	return nil
}

func (f *flags) named(name string) *bool {
	switch name {
	case "deleted":
		return &f.deleted
	case "deletedOnly", "deleted_only": // the second is the Python client's spelling
		return &f.deletedOnly
	case "deletedAsNegative":
		return &f.deletedAsNegative
	case "latestOnly":
		return &f.latestOnly
	case "permanent":
		return &f.permanent
	case "force":
		return &f.force
	case "countsMaps":
		return &f.countsMaps
	case "normalize":
		return &f.normalize
	case "verbose":
		return &f.verbose
	case "defaultToGlobal":
		return &f.defaultToGlobal
	case "fetchMaxId":
		return &f.fetchMaxID
	}
	return nil
}

func badParameter(name, value, want string) error {
	return refusal(http.StatusBadRequest, "The parameter %s is %.100q: use %s.", name, value, want)
}

func (r *request) filter() catalog.Filter {
	switch {
	case r.flags.deletedOnly:
		return catalog.OnlyDeleted
	case r.flags.deleted:
		return catalog.WithDeleted
	}
	return catalog.Live
}

// version returns the version in the path.
func (r *request) version() (int32, error) {
	if strings.EqualFold(r.argument, "latest") {
		return catalog.Latest, nil
	}
	n, err := strconv.ParseInt(r.argument, 10, 32)
	if err != nil || n < 1 && int32(n) != catalog.Latest {
		return 0, refusal(catalog.InvalidVersion, `The version %.100q is invalid: use a positive number, or "latest".`, r.argument)
	}
	return int32(n), nil
}

// id returns the schema id in the path.
func (r *request) id() (int32, error) {
	n, err := strconv.ParseInt(r.argument, 10, 32)
	if err != nil {
		return 0, refusal(http.StatusNotFound, "The schema id %.100q is not a number of 32 bits.", r.argument)
	}
	return int32(n), nil
}
