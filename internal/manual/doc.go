// Package manual holds no code, only the tests that keep the documentation true: README.md and the pages below docs.
//
//	go test ./internal/manual                            all of it, but for examples whose tools are not installed
//	go test ./internal/manual -run TestExamples/README   the examples of one page
//	go test ./internal/manual -tools kafka               a missing tool of this name is a failure; interop/run.sh does this
//
// # What is checked
//
//   - Every kserver and kbench command exists, with its flags, in examples and in `code` within sentences.
//   - Every configuration key, environment variable and metric exists. Names of keys are written as `code`.
//   - Every link within the repository leads to a file and a heading that are there.
//   - The examples of a page run, in its order, and print what the page shows.
//
// # How a page is written
//
// An example is a block of the language sh. The reader pastes it into a shell, so it has no prompt. All examples of a
// page run one after the other, each in a bash of its own that goes on in the directory and with the exported variables of
// the last one. They begin in an empty directory, with kserver and kbench in the path. An example fails when its
// last command does, or one before.
//
// A block without a language shows what the example before it prints, on both outputs, but for the lines of the
// broker's log. Where the output differs from run to run the page has ...: within a line it stands for any text, alone in
// a line for any lines. The width of gaps does not count.
//
// 127.0.0.1, localhost and listeners on all interfaces become an address of the loopback network that no other page has, in
// examples, their files and their output. So a page uses the usual ports. A kserver that is told no address listens there,
// and its commands find it; kbench needs its -b.
//
// A comment directly before a block, which readers do not see, tells the test more:
//
//	<!-- serves -->              the example does not end. The page goes on in another terminal when it has printed
//	                             what the page shows, or else that it is ready. The next such example, or the end of the
//	                             page, stops it by Ctrl-C, and it has to end well.
//	<!-- serves beside -->       the same, but those before go on, too
//	<!-- file: NAME -->          the reader puts this block into the file NAME
//	<!-- on: HOST... -->         these settings start a node on each machine, such as kafka-1, with the directories of the
//	                             package. Each gets its own node.id and advertises its own name; its /etc is HOST/etc
//	<!-- added -->               those machines start a new cluster with these lines added to their settings
//	<!-- fails -->               the example's exit code is not 0
//	<!-- not run: REASON -->     the example is not run; its commands, flags and keys are checked nevertheless
//	<!-- before: COMMANDS -->    not for a block: does what the page takes for granted, such as making a topic
//	<!-- stop -->                not for a block: the reader types Ctrl-C in the terminal that was opened last
//	<!-- stop: TEXT -->          the same, in the terminal whose example contains TEXT
//	<!-- stop all -->            the same, in all terminals
//	<!-- checkout -->            not for a block: the page begins in a checkout of kserver instead of an empty directory
//	<!-- built checkout -->      the same, with ./kserver built
//
// Blocks in languages other than sh have to be a file, be started, or say why they are not run. An example that needs a
// tool of others, such as kcat or kafka-topics.sh, runs where that tool is installed; later examples must not
// depend on it.
package manual
