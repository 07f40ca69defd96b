package schemas

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"kserver/schema"
)

// defaultContext is the prefix that names the default context.
const defaultContext = ":.:"

// cutContext splits a URL that ends in /contexts/NAME into the registry's URL and the prefix of the context.
func cutContext(u *url.URL) (base, prefix string) {
	registry := *u
	dir, name := path.Split(strings.TrimRight(u.EscapedPath(), "/"))
	if dir, ok := strings.CutSuffix(dir, "/contexts/"); ok {
		// EscapedPath has no invalid escapes.
		name, _ = url.PathUnescape(name)
		registry.Path, _ = url.PathUnescape(dir)
		registry.RawPath, prefix = dir, contextPrefix(name)
	}
	return registry.String(), prefix
}

// contextPrefix returns the prefix of a context, from any of the spellings team, .team and :.team:.
func contextPrefix(name string) string {
	return ":." + strings.TrimPrefix(strings.Trim(name, ":"), ".") + ":"
}

// Qualify puts a subject, a prefix or a scope that names no context into the context of the client's URL. The
// other methods take and return qualified names, in which no context means the default context.
func (c *Client) Qualify(subject string) string {
	if !strings.HasPrefix(subject, ":.") && !strings.HasPrefix(subject, ":*:") {
		subject = c.context + subject
	}
	return cmp.Or(strings.TrimPrefix(subject, defaultContext), subject)
}

// contextOf returns the prefix of a subject that names its context, such as ":.test:", or "" for the default context.
func contextOf(subject string) string {
	if name, _, ok := strings.Cut(strings.TrimPrefix(subject, ":."), ":"); ok && name != "" && strings.HasPrefix(subject, ":.") {
		return ":." + name + ":"
	}
	return ""
}

// ContextPath returns the end of a URL for the context of a subject, such as /contexts/.test.
func ContextPath(subject string) string {
	return "/contexts/" + url.PathEscape(strings.Trim(cmp.Or(contextOf(subject), defaultContext), ":"))
}

// Referenced returns the subject that a reference of a schema under parent means.
func Referenced(parent string, r schema.Reference) string {
	if strings.HasPrefix(r.Subject, ":.") {
		return strings.TrimPrefix(r.Subject, defaultContext)
	}
	return contextOf(parent) + r.Subject
}

// isNamesake reports whether a registry has answered a request for subject from the subject of that name in
// another context. It does so if the default context lacks what was asked for. The target of an alias is no namesake.
func (c *Client) isNamesake(ctx context.Context, subject string, answer Version) (bool, error) {
	if found := contextOf(answer.Subject); found == "" || found == contextOf(subject) {
		return false, nil
	}
	// The list of versions follows an alias, and never comes from a namesake.
	var first Version
	versions, err := c.Versions(ctx, subject, true)
	if len(versions) > 0 {
		first, err = c.version(ctx, versionRequest(subject, versions[0].Version, true))
	}
	if err != nil && !isRefusal(err) {
		return false, err
	}
	return contextOf(first.Subject) != contextOf(answer.Subject), nil
}

// ownVersion sends a request for a version of subject. That of a namesake counts as not found: in the subject's
// context, its id means another schema.
func (c *Client) ownVersion(ctx context.Context, subject string, r request) (Version, error) {
	v, err := c.version(ctx, r)
	if err != nil {
		return v, err
	}
	namesake, err := c.isNamesake(ctx, subject, v)
	if namesake {
		return Version{}, c.notFound(r.about, "not found in its context; only %s has it", v.Subject)
	}
	return v, err
}

// checkUnambiguous refuses a namesake's schema for an id that the default context also has.
func (c *Client) checkUnambiguous(ctx context.Context, id schema.ID, subject string, v Version) error {
	if namesake, err := c.isNamesake(ctx, subject, v); !namesake {
		return err
	}
	own, err := c.byID(ctx, id, "")
	switch {
	case IsNotFound(err):
		return nil
	case err != nil && status(err) != http.StatusForbidden:
		return err
	case contextOf(own.Subject) != "", own.Type == v.Type && own.Text == v.Text && len(own.References)+len(v.References) == 0:
		return nil
	}
	return DataError{fmt.Errorf("both the default context and %s have a schema %s: end the registry's URL with /contexts/. or %s",
		v.Subject, id, ContextPath(v.Subject))}
}

// notFound returns an error for which IsNotFound is true.
func (c *Client) notFound(about, format string, args ...any) error {
	e := &sr.ResponseError{StatusCode: http.StatusNotFound, ErrorCode: codeSchemaNotFound, Message: fmt.Sprintf(format, args...)}
	return c.explainRefusal(about, e)
}
