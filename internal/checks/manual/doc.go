// Package manual contains only tests. They check that README.md and the pages in docs are correct.
//
//	go test ./internal/checks/manual                                      what needs no program: links, keys, metrics and figures
//	go test -tags e2e ./internal/checks/manual                            everything
//	go test -tags e2e ./internal/checks/manual -run TestExamples/README   the examples of one page
//
// An example whose tool is not installed is skipped. With REQUIRED_TOOLS='curl|kcat', as in .ci/run, it fails for these tools.
//
// # What is checked
//
//   - Every kserver and kbench command and flag exists, both in examples and in inline `code`.
//   - Every configuration key, environment variable and metric exists. Write keys as inline `code`.
//   - Every link within the repository points to an existing file and heading. A packaged page links only
//     to what release/manual.txt lists; name other files as `code`.
//   - Measured figures match bench/results, and leave out no scenario; -run 'TestFigures|TestOverview' -write copies them.
//   - The examples of a page run in order, and print the output that the page shows.
//
// # How to write a page
//
// An example is a code block in the language sh. Readers paste it into a shell, so it has no
// prompt. Each example runs in a new bash that inherits the directory and exported variables of the
// previous example. The first one starts in an empty directory, with kserver and kbench in PATH. An
// example fails if any of its commands fails.
//
// A block without a language shows the stdout and stderr of the preceding example, without the
// broker's log lines. Write ... for output that varies: within a line it matches any text, and on
// its own line it matches any number of lines. The amount of white space is ignored.
//
// Each page gets its own loopback address, which replaces 127.0.0.1, localhost and wildcard
// listeners in examples, files and output. Pages can therefore use the usual ports. By default,
// kserver listens on that address and its commands connect to it; kbench needs -b.
//
// The machines kafka-1 to kafka-4 and controller-1 to controller-3 each get a loopback address and
// a directory, which holds their /etc and /var. An example controls the service on a machine with
// "ssh kafka-1 sudo systemctl ...". testdata/machines.sh has the stand-in for these commands.
//
// An HTML comment directly before a block tells the test how to treat the block:
//
//	<!-- serves -->              the example keeps running. The page continues in another terminal once the example has
//	                             printed the output shown, or the broker is ready. The next such example, or the end of
//	                             the page, stops it with Ctrl-C, and it must exit cleanly.
//	<!-- file: NAME -->          write the block to the file NAME
//	<!-- installed: HOST... -->  install the package on each machine, with these settings. Each machine gets its own
//	                             node.id and broker.rack=zone-N, and advertises its own name.
//	<!-- edited: HOST... -->     set these keys in the settings of each machine
//	<!-- on: HOST... -->         like installed, and start each node in its own terminal
//	<!-- added -->               start a new cluster on the machines of the last "on", with these additional settings
//	<!-- fails -->               the example must exit with an error
//	<!-- not run: REASON -->     do not run the example; its commands, flags and keys are still checked
//
// These comments need no block:
//
//	<!-- before: COMMANDS -->    run hidden commands, for example to create a topic that the page assumes
//	<!-- cluster: PAGE -->       install the first "on" block of another page, and start its nodes as services
//	<!-- node: PAGE FROM TO -->  install on the machine TO the settings that another page installs on FROM
//	<!-- settings: PAGE -->      let "added" blocks add to the first "on" block of another page
//	<!-- stop -->                press Ctrl-C in the most recently opened terminal
//	<!-- stop all -->            press Ctrl-C in all terminals
//	<!-- checkout -->            start the page in a checkout of kserver instead of an empty directory
//	<!-- built checkout -->      the same, with ./kserver already built
//
// A block in a language other than sh must be written to a file, be used as settings, or say why it
// is not run. An example that needs a third-party tool, such as kcat or kafka-topics.sh, runs only
// if that tool is installed, so later examples must not depend on it.
package manual
