// Package differential sends the requests in testdata to a broker and compares its responses with
// those recorded from Apache Kafka.
//
// A file in testdata holds the scripts for one API. Requests are written as kmsg fields. Under each
// request, the lines that begin with "<" hold the response of Apache Kafka 4.4.0, so the scripts
// also document Kafka's behaviour. A script runs once for each of its versions, with its own topics
// and groups. A response that is the same in several versions is written once.
//
//	versions 3 9 13
//
//	case a topic nobody has created
//	> Produce put batch(a)
//	<3,9: Topics: {Topic: $t, Partitions: {ErrorCode: UNKNOWN_TOPIC_OR_PARTITION, ...}}
//	<13: ...
//
// Before responses are compared, run-specific values are replaced with placeholders: generated
// names, ids, timestamps, ports (normalise.go has the list). Fields at their default are left out,
// and lists whose order is arbitrary are sorted (see unordered in render.go).
//
// testdata/differences.md lists kserver's intended differences and their reasons. The test fails
// for an unlisted difference, and for a listed difference that no longer occurs.
//
// Running:
//
//	KSERVER_ENDPOINT=host:port go test ./differential            compare a running broker
//	KSERVER_BINARY=path        go test ./differential            compare kserver, started by the test
//	INTEROP_SERVER=apache      go test ./differential            compare Apache Kafka: finds unstable scripts
//	... go test ./differential -record                           write the responses into the scripts
//
// The scripts in testdata/acls run against a broker with an authorizer, from an address that has only
// the permissions that the script grants. They have a separate list of differences. So do the
// scripts in testdata/tiered, which run with tiered storage: on Kafka with its LocalTieredStorage, and
// on kserver with a file:// store. Those in testdata/kafka3 are recorded from Kafka 3.9, with KSERVER_ENDPOINT.
//
// The broker needs the settings in Settings. -run 'Differential/01_fetch/some_words' chooses scripts.
//
// # Script syntax
//
// A request is the name of an API and its fields, as kmsg names them; a struct is {Name: value, ...},
// a list [value, ...], and a list of one needs no brackets. Fields that are not given have kmsg's
// defaults. A line that begins with ">" and at least two spaces continues the one above.
//
// "define put = Acks: -1, Topics: {..., Records: %}" at the head of a file lets a request say
// "Produce put batch(a)"; a text with %1 and %2 takes the words that follow.
//
//	$t            a name, generated on first use, or a value that "let" has captured
//	$t.id         the id of topic $t; where a request takes names in old versions and ids in new
//	              ones, Topic: $t fills in both
//	$n+1          a captured number plus one
//	now, now-5000 the time in milliseconds
//	batch(a, b, pid: $p, epoch: 0, seq: 5, ...)   a record batch, see batchOf
//	repeat(x, 250), zeros(10), hex(00ff)          text and bytes
//
// Other steps:
//
//	> topic $t partitions=2 name=value...   create a topic and wait until it can be used
//	> wait $t | gone $t                     wait until it can be used, or is deleted
//	> state $g Stable                       wait until the group is in the state
//	> transaction $x CompleteCommit         wait until the transactional id is in the state
//	> produce $t n                          append n batches of one record each, at partition 0
//	> offload $t n                          wait until the offsets below n are only in the remote store (testdata/tiered only)
//	> member $m of $g                       a stable member on a connection of its own, @m
//	> sharer $m of $g $t                    a member of a share group that starts at the topic's earliest offset
//	> let $x = Path.0.Field                 capture a value of the previous response
//	> @a API ...                            on connection a instead of the script's first
//	> client $c                             the client id of connections that are made later
//	> allow READ TOPIC $t                   add an ACL for the script's client; deny adds a DENY ACL, and a final
//	                                        "prefixed" makes the name a prefix (testdata/acls only)
//	> catchup                               wait until a lagging broker has applied the changes it acknowledged
//	> send API ... | receive | idle         write only; read; report whether a response has arrived
//	> API v7 ...                            use this version instead of the script's
//	> send API joined=1 ...                 in one write with the next request
//	> API hide=Field ...                    omit a field of the response; may be repeated
//	> API until=Word ...                    repeat until the response contains the word
//	> API cut=3 ... | API pad=2 ...         with bytes cut from, or zeros added to, the end of the frame
//	> frame 0063 0000 ...                   a frame from hexadecimal digits, with a length prefix added
//	> bytes 7fffffff ...                    raw bytes
package differential
