// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
)

var updateInterface = flag.Bool("update-interface", false, "rewrite "+interfaceFile)

const interfaceFile = "testdata/interface.txt"

// TestInterface pins the flags, environment variables, exit codes and HTTP responses of a service, so that a diff
// shows each change that deployments would notice.
func TestInterface(t *testing.T) {
	t.Parallel()
	now := slices.Concat(listSettings(), listExitCodes(t), listRoutes(t), listAnswers())
	if *updateInterface {
		if err := os.WriteFile(interfaceFile, []byte(strings.Join(now, "\n")+"\n"), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	content, err := os.ReadFile(interfaceFile)
	if err != nil {
		t.Fatal(err)
	}
	const fix = "\n\tFix: if it is intended, run this test with -update-interface, and add it to the changelog."
	pinned := strings.Split(strings.TrimSpace(string(content)), "\n")
	for _, line := range pinned {
		if !slices.Contains(now, line) {
			t.Errorf("no longer true: %s%s", line, fix)
		}
	}
	for _, line := range now {
		if !slices.Contains(pinned, line) {
			t.Errorf("new: %s%s", line, fix)
		}
	}
}

// listSettings describes each flag: its default, the values that it accepts, and its environment variable.
func listSettings() (lines []string) {
	// read returns the value of a flag after the arguments and one variable have been read. It ignores validation
	// errors, which depend on the other flags; a value that does not parse leaves the flag with a different value.
	read := func(name, env, value string, args ...string) string {
		c := newConfig("shop", nil, io.Discard)
		_ = c.read(args, func(v string) (string, bool) { return value, v == env })
		return c.flags.Lookup(name).Value.String()
	}
	newConfig("shop", nil, io.Discard).flags.VisitAll(func(f *flag.Flag) {
		add := func(format string, args ...any) { lines = append(lines, "-"+f.Name+": "+fmt.Sprintf(format, args...)) }
		add("default %q", f.DefValue)
		if read(f.Name, "", "", "-"+f.Name) == "true" {
			add("needs no value")
		}
		for _, v := range []string{"text", "true", "7", "1m30s"} {
			if read(f.Name, "", "", "-"+f.Name+"="+v) != v {
				continue
			}
			add("accepts %s", v)
			if env := variable(f.Name); read(f.Name, env, v) == v {
				add("is set by %s", env)
				if read(f.Name, env, "0", "-"+f.Name+"="+v) == v {
					add("overrides %s", env)
				}
			}
			break
		}
	})
	return lines
}

// listExitCodes describes the exit codes of Main.
func listExitCodes(t *testing.T) (lines []string) {
	for _, c := range []struct {
		name string
		err  error
	}{
		{"graceful shutdown", nil},
		{"-help", newConfig("shop", nil, io.Discard).read([]string{"-help"}, os.LookupEnv)},
		{"startup failure", Run(t.Context(), "shop", alone(t, "-data", os.Args[0]))}, // a file, not a directory
		{"invalid flag value", Run(t.Context(), "shop", alone(t, "-drain", "-1s"))},
		{"positional argument", Run(t.Context(), "shop", alone(t, "extra"))},
	} {
		lines = append(lines, fmt.Sprintf("exit code %d: %s", status(c.err, io.Discard), c.name))
	}
	return lines
}

// listRoutes runs a service and describes its HTTP responses during and after startup.
func listRoutes(t *testing.T) (lines []string) {
	addr := free(t)
	probe := func(state string) {
		for _, path := range []string{"/health/live", "/health/ready", "/health/unknown", "/app"} {
			r, err := http.Get("http://" + addr + path)
			if err != nil {
				t.Error(err)
				continue
			}
			lines = append(lines, describeResponse(state+": GET "+path, r)...)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	args, exited := alone(t, "-http", addr), make(chan error, 1)
	starting := make(chan struct{})
	go func() {
		exited <- Run(ctx, "shop", args,
			Start(func(context.Context, *Service) error {
				probe("starting")
				close(starting)
				return nil
			}),
			HTTP(func(*Service) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { Answer(w, "app", nil) })
			}))
	}()
	defer func() {
		stop()
		if err := <-exited; err != nil {
			t.Error(err)
		}
	}()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		code, body := get("http://" + addr + "/health/ready")
		if code == http.StatusOK {
			break
		}
		if len(exited) > 0 || time.Now().After(deadline) {
			t.Fatalf("the service is not ready: %d %s", code, body)
		}
	}
	<-starting
	probe("running")
	return lines
}

// listAnswers describes the response that Answer writes for each class of error.
func listAnswers() (lines []string) {
	for _, c := range []struct {
		name string
		err  error
	}{
		{"application error", errors.New("x")},
		{"banyan.ErrDied", banyan.ErrDied},
		{"banyan.ErrNoConnection", banyan.ErrNoConnection},
		{"banyan.ErrNotDelivered", banyan.ErrNotDelivered},
		{"banyan.ErrNotRegistered", errors.Join(banyan.ErrNotRegistered, banyan.ErrNotDelivered)},
		{"banyan.ErrReplyLost", banyan.ErrReplyLost},
		{"banyan.ErrTimeout", banyan.ErrTimeout},
		{"context.Canceled", context.Canceled},
		{"context.DeadlineExceeded", context.DeadlineExceeded},
		{"db.ErrNoQuorum", db.ErrNoQuorum},
		{"db.ErrUnknown", db.ErrUnknown},
		{"place.ErrStale", place.ErrStale},
	} {
		w := httptest.NewRecorder()
		Answer(w, nil, c.err)
		lines = append(lines, describeResponse("Answer: "+c.name, w.Result())...)
	}
	return lines
}

// describeResponse lists the parts of a response that clients depend on, and closes its body. The wording of errors
// is not one of them.
func describeResponse(request string, r *http.Response) (lines []string) {
	defer r.Body.Close()
	add := func(format string, args ...any) { lines = append(lines, request+": "+fmt.Sprintf(format, args...)) }
	add("status %d", r.StatusCode)
	if r.StatusCode == http.StatusNotFound {
		return lines
	}
	for _, name := range []string{"Content-Type", "Cache-Control", "Retry-After"} {
		if v := r.Header.Get(name); v != "" {
			add("%s: %s", name, v)
		}
	}
	body, _ := io.ReadAll(r.Body) // a truncated body fails the comparison
	var problem map[string]any
	if json.Unmarshal(body, &problem) == nil {
		add(`"error" is a %T, "maybe" is %v`, problem["error"], problem["maybe"])
	} else {
		first, _, _ := strings.Cut(string(body), "\n")
		add("first line %s", first)
	}
	return lines
}
