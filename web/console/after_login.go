package console

import (
	"io"
	"net/http"
	"net/url"
	"slices"
)

// pageAfterLogin returns the page to show after the login that r needs, or "" for the overview. For a
// submitted form it is that form, filled in again. The page is fetched with GET, which changes nothing.
func pageAfterLogin(r *http.Request) string {
	if r.URL.Path == "/" {
		return ""
	}
	if r.Method != http.MethodPost {
		return r.URL.RequestURI()
	}
	filledIn := (&url.URL{Path: r.URL.Path, RawQuery: publicValues(r).Encode()}).RequestURI()
	if len(filledIn) > maxNextBytes {
		return r.URL.RequestURI()
	}
	return filledIn
}

// publicValues returns the values of a submitted form that may appear in a URL, and thus in the
// browser's history and a proxy's log.
func publicValues(r *http.Request) url.Values {
	values, names := r.URL.Query(), []string{"topic"} // of the forms that send a message, whose content is confidential
	if i := slices.IndexFunc(forms, func(f *form) bool { return f.path == r.URL.Path }); i >= 0 {
		values, names = url.Values{}, forms[i].publicFields() // the user may have cleared what the URL had filled in
	}
	submitted := startOfForm(r)
	for _, name := range names {
		if submitted.Get(name) != "" {
			values[name] = submitted[name]
		}
	}
	return values
}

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
