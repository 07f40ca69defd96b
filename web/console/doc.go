// Package console serves kserver's web UI: the state of a cluster, its problems, and forms that
// change it.
//
// The console is a Kafka client. It reads and changes everything through a broker's listener, with
// the permissions of the user who is logged in. Only schemas are read directly from the broker, after
// the same ACL check as in the registry. Package web provides the HTTP server, the sessions and the
// per-user clients. Pages are rendered by html/template and work without JavaScript; the optional
// scripts are in static/. No page loads anything from another host.
//
// # Add a page
//
//  1. Write a view, func(v *visit) (any, error), in its own file. The visit has the HTTP request,
//     v.cluster (Kafka clients and cached metadata) and v.ctx (with a timeout). The result becomes
//     .Data in the template. An error is shown as an error page; use problem() to word it yourself.
//  2. Write templates/NAME.html with {{define "main"}}, starting with an h1. table.html has the
//     shared parts of lists.
//  3. Add a line to the table in pages.go. With live(view), the whole page refreshes itself.
//
// Names of topics, groups and users are untrusted text. Put them in the query of a URL, as in
// /topic?name={{.Name}}: html/template escapes them there, and names such as "." or "a/b" stay
// intact. Never use template.HTML or similar types for untrusted text. Show a message that may quote a
// command with {{prose .}}.
//
// # Add a change
//
// A change is a kserver command, run through Config.Commands. Add an entry to the table in
// forms.go, with the path, the fields, and their mapping to flags and arguments. The console shows the
// form, then the command's plan, and runs the command if it still has the plan that is confirmed. The
// console thus has the same checks and messages as the command line. It refuses a field whose value
// does not reach the command. A link such as /topic/delete?topic={{.Name}} fills in a field.
//
// A change without a plan, such as sending a message, is a func(v *visit) error in the changes table
// in pages.go, and is served for POST. By then cross-site requests have been rejected, and the form
// has been limited in size and parsed into v.form. Finish with v.done(path, notice), which redirects
// to a page that shows the notice once. A returned error is shown as an error page. Put
// {{template "once"}} into the form, so that a double click makes the change only once.
//
// # Tests
//
// The Go tests fetch pages from a real broker with open and get (console_test.go). The tests in
// browser/ use Chromium: add a file NAME.test.js there, and run it with browser/run.sh NAME.test.js.
//
// # Files
//
//	server.go      start and stop
//	pages.go       routes, layout and rendering
//	login.go       login and logout, for listeners with SASL; after_login.go chooses the page after a login
//	sign_on.go     login through an identity provider; token_session.go refreshes its tokens
//	gate.go        the broker's checks of logins and subjects, and its audit log
//	schemas.go     subjects and their versions; diff.go compares two versions
//	connection.go  one user's Kafka clients and caches
//	messages.go    message search; message.go shows a message, send.go sends a message
//	send_schemas.go which schemas encode the message that is sent
//	form.go        forms that run commands; forms.go defines them
//	form_input.go  what a form accepts; form_plan.go previews and confirms, form_blame.go finds the field of an error
//	submission.go  one change for a form that is submitted twice
//	access.go      lists of users, ACLs, quotas, transactions, controllers and features
//	list.go        server-side search, sorting and pagination
//	status.go      the cluster's status, which health.go, moves.go and brokers.go show
//	links.go       cluster links and their mirrors
//	issues.go      the problems and warnings of the overview
//	blockers.go    the open transactions that block groups
//	volume.go      record counts and rates of topics
//	consumption.go the lag of all groups, by group and by topic
//	top.go         the load by user, client, topic, partition and broker; traffic.go has the rates of other tables
//	slowness.go    the warnings that follow from the load
//	node.go        pages of metrics; broker_plots.go combines the brokers' histories, plot.go draws them
//	problem.go     error messages for pages
package console
