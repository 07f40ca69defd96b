package upstream;

/**
 * How a case ended.
 *
 * @param kind a kind of README.md that needs no explanation by a person, or "nobroker" for a unit test
 * @param fingerprint tells two results of one kind apart, and is the same in every run
 */
record Outcome(String kind, String fingerprint) {}
