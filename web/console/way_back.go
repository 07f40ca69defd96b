package console

import (
	"io"
	"net/http"
	"net/url"
	"slices"
)

// wayBack returns the page to show after the login that r needs, or "" for the overview. For a
// submitted form it is that form, filled in again. The page is fetched with GET, which changes nothing.
func wayBack(r *http.Request) string {
	if r.URL.Path == "/" {
		return ""
	}
	if r.Method != http.MethodPost {
		return r.URL.RequestURI()
	}
	query, submitted := r.URL.Query(), startOfForm(r)
	for _, name := range publicFields(r.URL.Path) {
		if submitted.Get(name) != "" {
			query[name] = submitted[name]
		}
	}
	filledIn := (&url.URL{Path: r.URL.Path, RawQuery: query.Encode()}).RequestURI()
	if len(filledIn) > maxNextBytes {
		return r.URL.RequestURI()
	}
	return filledIn
}

// publicFields returns the fields of the form at path that may appear in a URL, and thus in the
// browser's history and a proxy's log.
func publicFields(path string) (names []string) {
	i := slices.IndexFunc(forms, func(f *form) bool { return f.path == path })
	if i < 0 { // the form sends a message, whose content is confidential
		return []string{"topic"}
	}
	for _, d := range forms[i].fields {
		if !d.mayBeSecret() {
			names = append(names, d.name)
		}
	}
	return names
}

// mayBeSecret reports whether the field can hold the value of a setting, such as a password.
func (d field) mayBeSecret() bool { return d.name == "value" || d.name == "config" }

// startOfForm returns the first fields of a submitted form. Anybody can send one, so it takes no more memory than a login.
func startOfForm(r *http.Request) url.Values {
	if r.PostForm != nil {
		return r.PostForm
	}
	// An error only leaves more fields to fill in again.
	start, _ := io.ReadAll(io.LimitReader(r.Body, maxLoginBytes))
	fields, _ := url.ParseQuery(string(start))
	_, _ = io.CopyN(io.Discard, r.Body, maxFormBytes) // a browser that cannot finish its upload shows no response
	return fields
}
