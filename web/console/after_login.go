package console

import (
	"io"
	"net/http"
	"net/url"
	"slices"
)

// unsentParameter marks the page of a form that was submitted without a session, which then shows unsentNotice.
const (
	unsentParameter = "unsent"
	unsentNotice    = "Your form was not submitted. Messages and the values of settings could not be kept: enter them again, " +
		"or use the browser's Back button, and go back past the login."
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
	values := publicValues(r)
	values.Set(unsentParameter, "1")
	if filledIn := r.URL.EscapedPath() + "?" + values.Encode(); len(filledIn) <= maxNextBytes {
		return filledIn
	}
	return r.URL.EscapedPath() + "?" + unsentParameter + "=1"
}

// publicValues returns the values of a submitted form that may appear in a URL, and thus in the
// browser's history and a proxy's log.
func publicValues(r *http.Request) url.Values {
	values, names := url.Values{}, []string{"topic"}
	switch i := slices.IndexFunc(forms, func(f *form) bool { return f.path == r.URL.Path }); {
	case i >= 0:
		names = forms[i].publicFields()
	case r.URL.Path == "/message": // only here the URL says more than the form: it names the message
		values, names = r.URL.Query(), []string{"to"}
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
