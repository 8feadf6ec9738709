// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/observerlink"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/workflow"
)

// TestFollowingTheRemedyShowsValues restarts a service with the flag that its refusal names.
func TestFollowingTheRemedyShowsValues(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	echo := workflow.Define("echo", func(_ *workflow.Run, text string) (string, error) { return text, nil })
	admin, alsoServed := free(t), free(t)
	args := alone(t, "-admin", admin, "-observer", alsoServed)
	openRun := func(want int, args ...string) (body string) {
		opened := errors.New("opened")
		err := Run(t.Context(), "laptop", args, echo, Start(func(ctx context.Context, s *Service) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
			defer cancel()
			if err := echo.Start(ctx, "1", "the input"); err != nil {
				return err
			}
			for i, address := range []string{admin, alsoServed} {
				var status int
				status, body = getWith(t, observerlink.Of(s.Node)[i].Secret, "http://"+address+"/workflow-run?run=echo/1")
				if status != want || want == http.StatusForbidden && !strings.Contains(body, "-admin-role") {
					t.Errorf("%s: got status %d, want %d:\n%s", address, status, want, body)
				}
			}
			return opened
		}))
		if !errors.Is(err, opened) {
			t.Fatal(err)
		}
		return body
	}
	remedy := regexp.MustCompile(`restart the node with (\S+) (\w+)`).FindStringSubmatch(openRun(http.StatusForbidden, args...))
	if remedy == nil {
		t.Fatal("the refusal names no flag")
	}
	if body := openRun(http.StatusOK, append(args, remedy[1:]...)...); !strings.Contains(body, "the input") {
		t.Errorf("the page lacks the input:\n%s", body)
	}
}

func getWith(t *testing.T, secret, url string) (status int, body string) {
	r, err := http.NewRequest("GET", url, nil)
	harness.Check(t, err)
	if secret != "" {
		r.Header.Set("Authorization", "Bearer "+secret)
	}
	response, err := http.DefaultClient.Do(r)
	harness.Check(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	harness.Check(t, err)
	return response.StatusCode, string(text)
}

// The clients of a proxy on the same machine look exactly like this test.
func TestAdminAddressNeedsASecretOnLoopback(t *testing.T) {
	t.Parallel()
	n := startNode(t, parts{}, alone(t, "-http", free(t), "-admin", "127.0.0.1:0", "-log-level", "debug")...)
	n.ready()
	url, secret, _ := strings.Cut(observerlink.Of(n.Node)[0].URL(""), "#secret=")
	for path, refusal := range map[string]int{
		"health/ready":          http.StatusOK,
		"metrics":               http.StatusOK,
		"processes?format=json": http.StatusForbidden,
		"debug/pprof/goroutine": http.StatusUnauthorized,
	} {
		for given, want := range map[string]int{"": refusal, "a-wrong-secret-of-some-length": refusal, secret: http.StatusOK} {
			if status, body := getWith(t, given, url+path); status != want || strings.Contains(body, secret) {
				t.Errorf("/%s with %q: got status %d, want %d:\n%s", path, given, status, want, body)
			}
		}
	}
	harness.Check(t, n.stop())
	if strings.Contains(n.log.String(), secret) {
		t.Error("the secret is in the log")
	}
}

func TestAdminRoleIsNeverIgnored(t *testing.T) {
	for args, want := range map[string]string{
		"-admin localhost:9464 -admin-role operator":                  "",
		"-observer [::1]:9464 -admin-role inspector":                  "",
		"-admin :9464 -admin-auth users -admin-role viewer":           "",
		"-admin :9464 -admin-role operator":                           "",
		"-admin 127.0.0.1:1 -observer 0.0.0.0:2 -admin-role operator": "",
		"-admin 127.0.0.1:1 -admin-auth users -admin-role operator":   "cannot be combined",
		"-admin-role operator":                                        "add -admin",
		"-admin 127.0.0.1:1 -admin-role root":                         "use viewer, inspector or operator",
	} {
		err := newConfig("shop", nil, io.Discard).read(strings.Fields(args), func(string) (string, bool) { return "", false })
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}
