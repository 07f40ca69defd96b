package protobuf

import (
	"slices"
	"strings"
	"testing"

	"kserver/schema/format"
)

const withOptions = `import "google/protobuf/descriptor.proto"; message R { repeated uint64 n = 1; optional float f = 2; extensions 9; }
	extend R { optional fixed32 x = 9; } extend google.protobuf.FileOptions { optional uint32 u = 5000; optional R r = 5001; } `

func TestWhatConfluentsProgramsWrite(t *testing.T) {
	for text, want := range map[string]string{
		proto3 + `package shop-db.orders; message V { .shop-db.orders.V v = 1; }`:                  "package shop-db.orders;",
		proto3 + `package db.2024_sales; message V { db.2024_sales.V v = 1; }`:                     "package db.2024_sales;",
		proto3 + `package 2024; service S { rpc R(.2024.V) returns (V); } message V {}`:            "package 2024;",
		proto3 + `message V { string line_1 = 1; string line1 = 2; }`:                              "string line1 = 2;",
		proto3 + `enum A { NONE = 0; } enum B { NONE = 0; }`:                                       "enum B {\n  NONE = 0;",
		proto3 + `message V { A a = 1; enum A { a = 0; A = 1; } }`:                                 "a = 0;\n    A = 1;",
		`enum A { X = 0; } enum B { Y = 0; X = 1; } message V { optional B b = 1 [default = X]; }`: "[default = X]",

		withOptions + `option (u) = -1;`:                             "(u) = 4294967295;",
		withOptions + `option (r) = { n: [1, -2], [x]: -1 };`:        "18446744073709551614\n  ],\n  [x]: 4294967295",
		withOptions + `option (r).f = -Infinity;`:                    "f: -inf",
		withOptions + `option (r).f = NaN;`:                          "f: nan",
		withOptions + `option (r).f = 1.0E7;`:                        "f: 10000000\n",
		withOptions + `option (r).f = 1.0E30;`:                       "f: 1e30\n",
		`option (undefined) = { low: -1, high: 1e+9, s: "- 1e+9" };`: `{ low : -1 , high : 1e9 , s : "- 1e+9" }`,
	} {
		t.Run(want, func(t *testing.T) {
			s := mustParse(t, text)
			if err := s.Validate(); err != nil || !strings.Contains(s.Text(), want) {
				t.Errorf("%v:\n%s", err, s.Text())
			}
			checkStable(t, text, s)
			if again := mustParse(t, s.Serialized()); again.Text() != s.Text() && !strings.Contains(text, "undefined") {
				t.Errorf("the descriptor gives\n%s", again.Text())
			}
		})
	}
}

func TestMistakesStayRefused(t *testing.T) {
	for _, text := range []string{
		proto3 + `message my-message {}`, proto3 + `message M { int32 1st = 1; }`, proto3 + `enum E { A = 0; A = 1; }`,
		proto3 + `enum E { A = 0; B = 0; }`, `message M { int32 n = 1; }`, `message M { optional uint32 n = 1 [default = -1]; }`,
		withOptions + `option (u) = -2147483649;`, `option optimize_for = 1;`, `message M { reserved 1, "a"; }`,
		proto3 + `package a-b; message M { a-b.Missing m = 1; }`,
	} {
		s, err := Parse(text, nil)
		if err == nil {
			err = s.(*Schema).Validate()
		}
		if err == nil || strings.Contains(err.Error(), "kserver") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestRecordsWithJavasNames(t *testing.T) {
	const head = proto3 + `package shop-db.2024; `
	s := mustParse(t, head+`import "a"; enum B { NONE = 0; SOME = 1; }
		message V { A a = 1; B b = 2; repeated B list = 3; map<string, V> by_name = 4; int32 line_1 = 5; int32 line1 = 6; }`,
		format.Dependency{Name: "a", Text: head + `enum A { SOME = 0; NONE = 1; }`})
	if got := s.Names(); !slices.Equal(got, []string{"shop-db.2024.V"}) {
		t.Errorf("the names are %q", got)
	}
	const inner = `{"a":"SOME","b":"SOME","list":[],"by_name":{},"line_1":0,"line1":0}`
	const value = `{"a":"NONE","b":"SOME","list":["NONE"],"by_name":{"NONE":` + inner + `},"line_1":1,"line1":2}`
	payload, err := s.FromJSON([]byte(value), "shop-db.2024.V")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.ToJSON(payload, 1000); string(got) != value {
		t.Errorf("got %s, %v", got, err)
	}
	reasons, _ := mustParse(t, proto3).Check(s, format.Strict)
	if len(reasons) != 2 || !strings.Contains(reasons[0].Text, `"shop-db.2024"`) {
		t.Errorf("the reasons are %q", reasons)
	}
}
