// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
)

func TestObserverLink(t *testing.T) {
	node, flags := shop(t)
	try(t, exitNotFound, "", flags, "observer")
	s, err := observer.Start(node, "127.0.0.1:0", observer.Options{})
	harness.Check(t, err)
	secret := strings.TrimPrefix(s.Link(), s.URL()+"#secret=")
	try(t, 0, regexp.QuoteMeta(s.Link())+"\n", flags, "observer")
	try(t, 0, secret+"\n", flags, "observer", "--secret")
	try(t, 0, "http://localhost:9464/#secret="+secret+"\n", flags, "observer", "--address", "localhost:9464")
	r, err := http.NewRequest("GET", s.URL(), nil)
	harness.Check(t, err)
	r.Header.Set("Authorization", "Bearer "+secret)
	response, err := http.DefaultClient.Do(r)
	harness.Check(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Error(response.Status)
	}
	harness.Check(t, s.Close())
	try(t, exitNotFound, "", flags, "observer")
}
