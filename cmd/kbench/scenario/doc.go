// Package scenario parses scenario files, which define the load that kbench compare runs on every
// system, the results that it shows, and their targets. Syntax describes them, and builtin/ has those
// that the program contains.
//
// Concurrency: a Scenario is immutable after Parse.
package scenario

// Syntax is the reference of scenario files.
const Syntax = `A scenario file has one directive per line. Blank lines and lines that start with # are ignored.

  title TEXT               a one-line description
  about TEXT               more details; may be repeated
  least DURATION           the minimum duration of a measured run, to cover several cycles of background work
  temporary                the default topic gets a new name that begins with kbench-, and is deleted at the end
  setup COMMAND...         runs once per system, before the rounds
  run NAME COMMAND...      a measured run in every round; several runs execute in order
  evict                    drops the system's files from the page cache before the next run
  beside NAME COMMAND...   a measured run that starts together with the preceding run
  show FIGURE[@RUN] [/ FIGURE[@RUN]]
                           a line of the result: a figure of a run, or the ratio of two figures
  headline TEXT            includes the preceding line in the summary, under this name; a leading "- " stands for
                           the last full headline up to its first comma
  systems NAME...          the systems that targets refer to
  target SYSTEM[/SYSTEM] OP NUMBER
                           the target of the preceding line, for one system or for the ratio of two; OP is <=, <, >= or >

COMMAND is a kbench command with its flags (produce, consume, e2e, capacity, rebalance, commit, compact), or a command for which
the system defines a program. {round} is replaced by the round number, 0 for the warm-up. By default, commands use the raw driver
and a topic named after the scenario and the system. With --temporary-topic, every run has a new topic, which is deleted after it.`
