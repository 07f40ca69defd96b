// Package obeyed holds only tests. They look for settings and request fields that the server accepts and then ignores.
//
// For each key that "kserver keys" calls obeyed, TestKeys checks that:
//
//   - another value changes the typed configuration (this is run, not analysed);
//   - the server uses every field that changes, outside cluster/configs;
//   - the key is marked ControllerOnly exactly if all those uses are in the quorum or the controller;
//   - a change at run time, where it is accepted, gives the same typed configuration as a start with that value;
//   - a test outside cluster/configs sets the key, or a field that its value is copied to.
//
// For each field of each advertised request version, TestRequestFields checks that the server uses it and that a test
// sets it. Whatever fails a check must be in testdata/exceptions.txt with the reason, and a line there that is no
// longer needed fails too.
//
// # What this does not prove
//
// "Uses" comes from the type-checked source (see program): the value is followed through assignments and arguments
// until something other than a copy or a log line reads it. The analysis does not know whether that code runs, on
// which request versions, or whether it does the right thing. It does not see a component that keeps the value it
// got at start although the key is dynamic. "A test sets it" does not prove that the test would fail if the value
// were ignored. So this package finds only unused settings and fields. Other tests must check their behaviour.
package obeyed
