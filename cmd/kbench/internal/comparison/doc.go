// Package comparison runs a scenario on several systems in interleaved rounds, stores the result of
// every run, and generates tables and a report.
//
//	System    a broker, or a program that measures another product, and its durability   (system.go)
//	Compare   runs a scenario in the order A B C, C B A, ...                             (rounds.go)
//	          after a warm-up, and with concurrent runs                                  (warm_up.go, beside.go)
//	Outcome   the raw results of a scenario; Results is a file of outcomes               (outcome.go)
//	Figure    a named number in a run's result                                           (figure.go)
//	Line      one figure for all systems, with spreads, ratios and verdicts              (line.go, spread.go)
//	Advantage how many times better one system is, with a confidence interval            (advantage.go)
//
// table.go and page.go render lines as text, Markdown and HTML. facts.go adds what the runs have read
// from the clusters.
//
// Each run is a separate process, so it leaves no state for the next run. Only one system is under
// load at a time. Results are stored as JSON, and figures are extracted only for display, so any
// program can take part by writing the same fields as kbench.
//
// Concurrency: values belong to one goroutine.
package comparison
