// Kserver is a Kafka broker. Without arguments it runs a durable single node on 127.0.0.1:9092, with
// its data in ./kserver-data.
//
// Main builds the configuration from flags, environment and file (package configs), checks the open
// file limit and the data's file system, creates the broker (package cluster), prints a startup
// message, and stops the broker at SIGTERM, SIGINT or SIGHUP.
//
// The client commands, such as topic and consume, are in package client/cli and have their own exit
// codes.
//
// # Exit codes
//
//	0    clean shutdown
//	1    the broker could not start or had to stop
//	2    the command line or the configuration is wrong
//	130  a second SIGINT aborted the shutdown (143 for SIGTERM, 129 for SIGHUP)
package main
