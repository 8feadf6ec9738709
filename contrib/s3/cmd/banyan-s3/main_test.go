// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan/contrib/s3/internal/bucket"
	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
)

func TestMain(m *testing.M) { s3test.Main(m) }

func TestCommands(t *testing.T) {
	url := s3test.New(t, nil).URL("prod")
	store, err := bucket.Open(url)
	if err == nil {
		err = store.Put(t.Context(), "a", strings.NewReader("tea"))
	}
	if err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		`{"Name":"a","Size":3,"Modified":"2`: {"list", url},
		"tea":                                {"get", url, "a"},
		"error: get s3://":                   {"get", url, "b"},
		"error: usage":                       {"get", url},
	} {
		var out strings.Builder
		if err := run(t.Context(), args, &out); err != nil {
			out.WriteString("error: " + err.Error())
		}
		if !strings.HasPrefix(out.String(), want) {
			t.Errorf("%q: got %q, want %q", args, out.String(), want)
		}
	}
}
