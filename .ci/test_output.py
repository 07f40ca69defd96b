"""Turns the events of "go test -json" back into the usual output of "go test", and records the time of each test.
It also names each test that skips itself, with the reason, and shows the lines that a test logs with "NOTE: " or "COUNTS: ".

Usage: go test -json ... | python3 test_output.py STEP TIMES_FILE

The exit code of "go test" decides whether the tests have passed, so the caller needs pipefail.
"""

import collections
import io
import json
import sys

FRAMING = ("=== RUN", "=== PAUSE", "=== CONT", "=== NAME")
SHOWN = ("NOTE", "COUNTS")
# The runtime prints these itself, so they can be attributed to a parallel test that passes.
CRASHES = ("WARNING: DATA RACE", "panic: ", "fatal error: ")


def main(step: str, times_file: str) -> None:
    # Both are keyed by package, then by test. The test "" is the package itself.
    output: dict[str, dict[str, list[str]]] = collections.defaultdict(dict)
    seconds: dict[str, dict[str, float]] = collections.defaultdict(dict)
    for line in sys.stdin:
        try:
            event = json.loads(line)
            action = event["Action"]
        except (ValueError, KeyError, TypeError):
            print(line, end="")
            continue
        package, test, text = event.get("Package"), event.get("Test", ""), event.get("Output", "")
        if action == "build-output":
            print(text, end="")
        elif action == "output" and not text.startswith(FRAMING):
            output[package].setdefault(test, []).append(text)
            for label in SHOWN:
                if f": {label}: " in text:
                    print(f"{label}\t{package} {test}:", text.partition(f": {label}: ")[2], end="")
        elif action in ("pass", "skip", "fail") and test:
            seconds[package][test] = event.get("Elapsed", 0)
            if action == "skip":
                said = [s.strip() for s in output[package].get(test, []) if "--- SKIP" not in s]
                print(f"SKIP\t{package} {test}:", *said[-1:])
            if action != "fail" and not any(s.startswith(CRASHES) for s in output[package].get(test, [])):
                output[package].pop(test, None)
        elif action in ("pass", "skip", "fail"):
            show(output.pop(package, {}), failed=action == "fail")
            record(times_file, step, package, seconds.pop(package, {}))
    for tests in output.values():  # go test was killed
        show(tests, failed=True)


def show(tests: dict[str, list[str]], failed: bool) -> None:
    """Prints the result line of a package, after the output of its failed and unfinished tests."""
    own = tests.pop("", [])
    if not failed:
        print("".join(own[-1:]), end="")
        return
    for test, lines in tests.items():
        print(f"=== NAME  {test}\n" + "".join(lines), end="")
    print("".join(own), end="")


def record(times_file: str, step: str, package: str, seconds: dict[str, float]) -> None:
    """Appends the times of a package's tests. A subtest is listed only if its parent's time does not include it."""
    with open(times_file, "a", encoding="utf-8") as times:
        for test, elapsed in seconds.items():
            if elapsed > seconds.get(test.rpartition("/")[0], 0):
                print(f"{elapsed:7.1f} s  {step:<14} {package} {test}", file=times)


if __name__ == "__main__":
    assert isinstance(sys.stdin, io.TextIOWrapper) and isinstance(sys.stdout, io.TextIOWrapper)
    sys.stdin.reconfigure(encoding="utf-8", errors="replace")
    sys.stdout.reconfigure(encoding="utf-8", errors="replace", line_buffering=True)
    main(*sys.argv[1:])
