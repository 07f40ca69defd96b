// Package tools finds and runs third-party programs: Apache Kafka's command line tools, which are Java
// classes, and the programs that install.sh installs (programs.go).
//
// The jars come from Maven Central through interop/java/pom.xml and stay in Maven's cache. The class
// path is computed once per pom and kept in the user's cache directory. Every tool runs with a small
// heap and the quick JIT compiler, because the tests start many short-lived JVMs.
package tools
