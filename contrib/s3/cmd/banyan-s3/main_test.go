// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
)

func TestMain(m *testing.M) { s3test.Main(m) }

func TestCommands(t *testing.T) {
	url := s3test.New(t, nil).URL("prod")
	if err := run(t.Context(), []string{"put", url, "a"}, strings.NewReader("tea"), nil); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		`{"Name":"a","Size":3,"Modified":"2`: {"list", url},
		"tea":                                {"get", url, "a"},
		"error: get s3://":                   {"get", url, "b"},
		"error: usage":                       {"get", url},
	} {
		var out strings.Builder
		if err := run(t.Context(), args, nil, &out); err != nil {
			out.WriteString("error: " + err.Error())
		}
		if !strings.HasPrefix(out.String(), want) {
			t.Errorf("%q: got %q, want %q", args, out.String(), want)
		}
	}
}
