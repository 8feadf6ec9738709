// SPDX-License-Identifier: Apache-2.0

//go:build linux

package service_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestReplaceEveryMachine follows docs/operations.md. Each node has a loopback address of its own, and all have the
// same ports.
func TestReplaceEveryMachine(t *testing.T) {
	needs.Time(t)
	needs.Loopback(t, "127.0.0.61")
	t.Parallel()
	page, err := os.ReadFile("../docs/operations.md")
	harness.Check(t, err)
	script := regexp.MustCompile("(?s)## Replace every machine.*?```sh\n(.*?)```").FindSubmatch(page)[1]
	tool := harness.Build(t, "../cmd/banyan")

	group := harness.New(t)
	cookie := filepath.Join(group.Dir, "cookie")
	harness.Check(t, os.WriteFile(cookie, []byte(rand.Text()), 0o600))
	env := []string{"BANYAN_COOKIE_FILE=" + cookie, fmt.Sprint("BANYAN_PORT=", group.Port())}
	gossip, web := group.Port(), group.Port()
	host := func(i int) string { return fmt.Sprint("127.0.0.", 61+i) }
	name := func(i int) string { return "shop@" + host(i) }
	var nodes [6]*harness.Process
	start := func(i, firstSeed int) {
		seeds := strings.Join([]string{name(firstSeed), name(firstSeed + 1), name(firstSeed + 2)}, ",")
		nodes[i], err = group.Start(harness.Self("-node", name(i), "-nodes", seeds, "-data", filepath.Join(group.Dir, host(i)),
			"-gossip", fmt.Sprint(host(i), ":", gossip), "-http", fmt.Sprint(host(i), ":", web), "-lease", "5s",
		).WithEnv("PROXIED_NODE=1").WithEnv(env...))
		harness.Check(t, err)
	}
	await := func(i int, method, path string) {
		harness.Check(t, group.Await(t.Context(), name(i)+path, func(ctx context.Context) error {
			_, err := harness.Request(ctx, http.DefaultClient, method, fmt.Sprint("http://", host(i), ":", web, path))
			return err
		}))
	}

	for i := range 3 {
		start(i, 0)
	}
	for old := range 3 {
		start(old+3, old)
		for i := old; i <= old+3; i++ {
			await(i, "GET", "/health/ready")
		}
		nodes[old].AllowExit() // it can exit before the last command does
		for line := range strings.Lines(strings.ReplaceAll(string(script), "$OLD", name(old))) {
			harness.Check(t, group.Await(t.Context(), line, func(ctx context.Context) error {
				_, err := harness.Cmd(tool, strings.Fields(line)[1:]...).WithEnv(env...).Run(ctx)
				return err
			}))
		}
		harness.Check(t, nodes[old].Wait(harness.Timeout))
	}

	// After a power cut, all start with a list of which no node is left.
	group.KillAll()
	for i := 3; i < 6; i++ {
		start(i, 0)
	}
	for i := 3; i < 6; i++ {
		await(i, "GET", "/health/ready")
		for _, key := range newKeys() {
			await(i, "POST", "/beacons/"+key+"/locate")
		}
		harness.Check(t, group.Await(t.Context(), "gossip", harness.Logged(nodes[i], "member.*"+name(3+(i+1)%3))))
	}
}
