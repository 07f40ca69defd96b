// Package console serves kserver's web pages: what runs in a cluster, what is wrong, and forms that change it.
//
// The console is a client of the cluster. It connects to a listener of a broker and asks and changes everything by Kafka's
// protocol, with the rights of the person who looks: see login.go. Pages are HTML made here by html/template. They work without
// JavaScript; what scripts add lies in static/. No page refers to another machine.
//
// # Add a page
//
//  1. Write a view in a file of its own, func (v *visit) (any, error). The visit has the HTTP request, v.cluster to ask the
//     cluster (kgo and kadm clients, and the metadata that all pages share), and v.ctx, which ends in time. What the view returns is .Data in
//     the template. An error becomes a page with one sentence; problem() makes one in your own words.
//  2. Write templates/NAME.html with {{define "main"}}. Begin with an h1. table.html has the parts that lists share.
//  3. Add a line to the table in pages.go.
//
// Names of topics, groups and users are text that anybody may choose. They belong into the query of an address, as in
// /topic?name={{.Name}}: html/template escapes them there, and "." or "a/b" stay whole. Never use template.HTML and its like
// for anything that came from outside.
//
// # Add a change
//
// A change is a command of package cli. Add an entry to the table in forms.go: its address, its fields, and how they become
// flags and arguments. The page shows the form, then the command's plan, and runs the command when the plan is confirmed;
// form.go does all of that. So the console says and refuses the same as the command line. A page links to a form as in
// /topic/delete?topic={{.Name}}, which fills the field in.
//
// What is no such command, as sending a message, is a func (v *visit) error in the table of changes in pages.go; it is served
// for POST. The frame has refused requests from other sites by then, bounded the form's size and parsed it: use v.form. End with
// v.done(address, sentence): the browser goes to that page, which shows the sentence once. A returned error is shown as a page,
// like that of a view.
//
// # Tests
//
// Tests in Go read pages by open and get (console_test.go), with a real broker. Those in browser/ look at them in Chromium: give each part
// of the console a file NAME.test.js there, and run it by browser/run.sh NAME.test.js.
//
// # Files
//
//	server.go   listeners, limits, start and stop
//	guard.go    which requests are refused, headers of all answers
//	pages.go    all addresses; layout and rendering
//	login.go    users and their sessions, for listeners with SASL
//	cluster.go  connections to the cluster, shared by those who log in alike
//	gathered.go answers about the whole cluster, kept for all pages
//	metadata.go brokers, topics and partitions
//	messages.go the search for messages; message.go shows one, send.go sends one. Packages records and payload do the work
//	form.go     forms that run commands; forms.go has them all
//	access.go   lists of users, rules, quotas, transactions, controllers and features, with links to forms
//	list.go     lists that the server searches, sorts and cuts into pages
//	problem.go  errors as sentences
package console
