package registry

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"kserver/schema/catalog"
)

// route is one method on one path.
type route struct {
	// name is the request's name in the audit log.
	name string
	// method and path select the route. In path, S stands for a subject and * for another argument.
	method, path string
	needs        permission
	// aliased means that a subject stands for its alias, if it has one.
	aliased bool
	// known means that the schemas that this node knows are served while the log is unreachable.
	known bool
	// decode reads a body of up to maxBody bytes into the request.
	decode  func(*request, []byte) error
	maxBody int

	// A route has one of these handlers.
	fixed func(*request) any
	view  func(*request, *catalog.Catalog) (any, error)
	plan  func(*request, *catalog.Catalog) (any, []catalog.Record, error)
}

const (
	get  = http.MethodGet
	post = http.MethodPost
	put  = http.MethodPut
	del  = http.MethodDelete
)

// routes is searched in order, so it begins with the most frequent requests.
var routes = [...]route{
	{name: "GetSchema", method: get, path: "schemas/ids/*", needs: filtered, aliased: true, known: true, view: getByID},
	{name: "GetSchema", method: get, path: "schemas/guids/*", needs: filtered, known: true, view: getByGUID},
	{name: "GetVersion", method: get, path: "subjects/S/versions/*", needs: read, aliased: true, view: getVersion},
	{name: "LookUpSchema", method: post, path: "subjects/S", needs: read, aliased: true, known: true, view: lookUp,
		decode: decodeSchema, maxBody: maxSchemaBody},
	{name: "RegisterSchema", method: post, path: "subjects/S/versions", needs: write, aliased: true, plan: register,
		decode: decodeSchema, maxBody: maxSchemaBody},

	{name: "GetSchema", method: get, path: "schemas/ids/*/schema", needs: filtered, aliased: true, known: true, view: getTextByID},
	{name: "ListSchemaUses", method: get, path: "schemas/ids/*/subjects", needs: filtered, aliased: true, view: listSubjectsOfID},
	{name: "ListSchemaUses", method: get, path: "schemas/ids/*/versions", needs: filtered, aliased: true, view: listVersionsOfID},
	{name: "ListSchemaUses", method: get, path: "schemas/guids/*/ids", needs: filtered, view: listIDsOfGUID},
	{name: "ListSchemas", method: get, path: "schemas", needs: filtered, view: listSchemas},

	{name: "ListSubjects", method: get, path: "subjects", needs: filtered, view: listSubjects},
	{name: "ListVersions", method: get, path: "subjects/S/versions", needs: read, aliased: true, view: listVersions},
	{name: "GetVersion", method: get, path: "subjects/S/versions/*/schema", needs: read, aliased: true, view: getVersionText},
	{name: "GetVersion", method: get, path: "subjects/S/metadata", needs: read, aliased: true, view: getByMetadata},
	{name: "ListReferrers", method: get, path: "subjects/S/versions/*/referencedby", needs: read, aliased: true, view: listReferrers},
	{name: "DeleteSubject", method: del, path: "subjects/S", needs: remove, aliased: true, plan: deleteSubject},
	{name: "DeleteVersion", method: del, path: "subjects/S/versions/*", needs: remove, aliased: true, plan: deleteVersion},
	{name: "TestCompatibility", method: post, path: "compatibility/subjects/S/versions", needs: read, aliased: true,
		view: testCompatibility, decode: decodeSchema, maxBody: maxSchemaBody},
	{name: "TestCompatibility", method: post, path: "compatibility/subjects/S/versions/*", needs: read, aliased: true,
		view: testCompatibility, decode: decodeSchema, maxBody: maxSchemaBody},

	{name: "GetSchemaConfig", method: get, path: "config", needs: readSettings, view: getConfig},
	{name: "GetSchemaConfig", method: get, path: "config/S", needs: readSettings, view: getConfig},
	{name: "SetSchemaConfig", method: put, path: "config", needs: alterSettings, plan: setConfig, decode: decodeConfig, maxBody: maxBody},
	{name: "SetSchemaConfig", method: put, path: "config/S", needs: alterSettings, plan: setConfig, decode: decodeConfig, maxBody: maxBody},
	{name: "DeleteSchemaConfig", method: del, path: "config", needs: alterSettings, plan: deleteConfig},
	{name: "DeleteSchemaConfig", method: del, path: "config/S", needs: alterSettings, plan: deleteConfig},
	{name: "GetSchemaMode", method: get, path: "mode", needs: readSettings, view: getMode},
	{name: "GetSchemaMode", method: get, path: "mode/S", needs: readSettings, view: getMode},
	{name: "SetSchemaMode", method: put, path: "mode", needs: alterSettings, plan: setMode, decode: decodeMode, maxBody: maxBody},
	{name: "SetSchemaMode", method: put, path: "mode/S", needs: alterSettings, plan: setMode, decode: decodeMode, maxBody: maxBody},
	{name: "DeleteSchemaMode", method: del, path: "mode", needs: alterSettings, plan: deleteMode},
	{name: "DeleteSchemaMode", method: del, path: "mode/S", needs: alterSettings, plan: deleteMode},

	{name: "ListContexts", method: get, path: "contexts", needs: filtered, view: listContexts},
	{name: "DeleteContext", method: del, path: "contexts/*", needs: administer, plan: deleteContext},
	{name: "GetMaxSchemaId", method: get, path: "ids/max", needs: readSettings, view: getMaxID},
	{name: "SetMaxSchemaId", method: put, path: "ids/max", needs: administer, plan: setMaxID, decode: decodeMaxID, maxBody: maxBody},

	{method: get, path: "", needs: login, fixed: root},
	{method: post, path: "", needs: login, fixed: root},
	{method: get, path: "schemas/types", needs: login, fixed: listTypes},
	{method: get, path: "v1/metadata/id", needs: login, fixed: clusterID},
	{method: get, path: "v1/metadata/version", needs: login, fixed: serverVersion},
}

// maxSegments is more than the segments of any route, with a context in front.
const maxSegments = 12

// match finds the route, and the context, subject and argument in the path.
func (r *request) match(w http.ResponseWriter, hr *http.Request) error {
	segments := splitPath(hr.URL)
	for len(segments) >= 2 && segments[0] == "contexts" {
		if err := r.setContext(segments[1]); err != nil {
			return err
		}
		if len(segments) == 2 && hr.Method == del {
			break
		}
		// The context is the end of the client's base URL, which may have a trailing slash.
		if segments = segments[2:]; len(segments) > 0 && segments[0] == "" {
			segments = segments[1:]
		}
	}
	var allowed []string
	for i := range routes {
		route := &routes[i]
		subject, argument, ok := route.matches(segments)
		switch {
		case !ok:
		case route.method == hr.Method || route.method == get && hr.Method == http.MethodHead:
			r.route, r.argument = route, argument
			return r.setSubject(subject)
		default:
			allowed = append(allowed, route.method)
		}
	}
	if allowed == nil {
		return refusal(http.StatusNotFound, "HTTP 404 Not Found")
	}
	slices.Sort(allowed)
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	return refusal(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed")
}

// splitPath returns the decoded segments of a path. An escaped slash does not end a segment.
func splitPath(u *url.URL) []string {
	path := strings.Trim(cmp.Or(u.RawPath, u.Path), "/") // RawPath is empty unless Path has lost something
	if path == "" {
		return nil
	}
	segments := strings.SplitN(path, "/", maxSegments)
	if u.RawPath != "" {
		for i, segment := range segments {
			segments[i], _ = url.PathUnescape(segment) // net/http has checked the escapes
		}
	}
	return segments
}

func (rt *route) matches(segments []string) (subject, argument string, ok bool) {
	rest := rt.path
	for _, segment := range segments {
		var want string
		want, rest, _ = strings.Cut(rest, "/")
		switch {
		case segment == "":
			return "", "", false
		case want == "S":
			subject = segment
		case want == "*":
			argument = segment
		case want != segment:
			return "", "", false
		}
	}
	return subject, argument, rest == ""
}
