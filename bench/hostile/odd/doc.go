// Package odd generates Kafka requests that are well-formed but odd, for every API and version.
//
// A request is built by reflection from its kmsg type, in three steps:
//
//  1. Every field gets the value that a client would send (values.go). Names come from a small
//     set, and ids and epochs from earlier responses, so most requests pass validation and meet
//     the state that earlier ones left.
//  2. A few fields or entries, anywhere in the request, are made odd (oddities.go): a repeated
//     entry, a very long string, a separator in a name, a number at its limit.
//  3. Now and then an array is chosen to grow to hundreds or thousands of entries (growth.go).
//
// Requests come in scenes (scene.go): a few clients that share a group, a transactional id and some
// topics, and mostly follow the order of a real client.
//
// The name of a topic, group or transactional id begins with Own, Shown or Hidden, and keeps that
// prefix when it is made odd, so that a test can grant permissions by prefix. Hidden names appear
// only in fields that name a resource. Host names end in .invalid, and nothing may dial them.
//
// Every choice is drawn from the source that is given. Nothing here is safe for concurrent
// use, not even different generators.
package odd
