// SPDX-License-Identifier: Apache-2.0

package erltest

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// loop is an Erlang program that evaluates the lines of its standard input.
//
//go:embed testdata/erltest_loop.erl
var loop []byte

// Node is a running Erlang node.
type Node struct {
	// Name is its full name.
	Name    string
	process *harness.Process
	epmd    string // its port
}

// Start starts the node alive@127.0.0.1, with an epmd at epmdPort (one that runs there, or its own), and further arguments
// for erl. It ends with the test.
func Start(t testing.TB, alive string, epmdPort int, cookie string, args ...string) *Node {
	t.Helper()
	needs.Erlang(t)
	e := &Node{Name: alive + "@127.0.0.1", epmd: strconv.Itoa(epmdPort)}
	cmd, err := Command(t.TempDir(), e.Name, cookie, "erltest_loop", loop, args...)
	harness.Check(t, err)
	e.process = StartVM(t, cmd, epmdPort)
	if got := e.Eval(t, "1 + 1"); got != "2" {
		t.Fatalf("the node says %q", got)
	}
	return e
}

// Command writes the source of a module to dir, and returns a command for a node that runs its function main.
func Command(dir, name, cookie, module string, source []byte, args ...string) (harness.Command, error) {
	src := filepath.Join(dir, module+".erl")
	run := fmt.Sprintf(`{ok, M, B} = compile:file(%q, [binary]), code:load_binary(M, "%s", B), M:main().`, src, module)
	args = append([]string{"-noshell", "-name", name, "-setcookie", cookie, "-kernel", "logger_level", "error",
		"-kernel", "inet_dist_use_interface", "{127,0,0,1}", "-eval", run}, args...)
	return harness.Cmd("erl", args...), os.WriteFile(src, source, 0o600)
}

// Env returns the variables that give an Erlang VM its own home directory and epmd.
func Env(home string, epmdPort int) []string {
	return []string{"HOME=" + home, "ERL_EPMD_PORT=" + strconv.Itoa(epmdPort), "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_CRASH_DUMP_SECONDS=0"}
}

// StartVM starts an Erlang VM with Env. After the test it halts at the end of its input, and is killed if it does not.
func StartVM(t testing.TB, cmd harness.Command, epmdPort int) *harness.Process {
	t.Helper()
	p := harness.Start(t, cmd.WithEnv(Env(t.TempDir(), epmdPort)...))
	t.Cleanup(func() {
		p.CloseInput()
		_ = p.Wait(5 * time.Second) // how a killed node ended is no matter
		// The node may have started an epmd, which would outlive the test. One that still has nodes refuses, and so does ours.
		_ = exec.Command("epmd", "-port", strconv.Itoa(epmdPort), "-kill").Run()
	})
	return p
}

// EPMDPort is the port of the node's epmd.
func (e *Node) EPMDPort() string { return e.epmd }

// Kill ends the node at once, as kill -9 does.
func (e *Node) Kill(testing.TB) { e.process.Signal(os.Kill) }

// Tell starts an evaluation; the expression ends without a dot. Answer waits for its result.
func (e *Node) Tell(t testing.TB, expr string) {
	t.Helper()
	if strings.Contains(expr, "\n") {
		expr = strings.Join(strings.Fields(expr), " ")
	}
	harness.Check(t, e.process.Send(expr+"."))
}

// Answer waits for the result of Tell, printed by ~0p. Other lines that the node prints are logged if the test fails.
func (e *Node) Answer(t testing.TB) string {
	t.Helper()
	result, err := e.process.Expect("=> ", 40*time.Second)
	harness.Check(t, err)
	return result
}

// Eval evaluates an expression in a process that lives as long as the node, and gives its result as ~0p prints it; an
// exception is {Class, Reason}. Variables do not last; register processes, or use put and get.
func (e *Node) Eval(t testing.TB, expr string) string {
	t.Helper()
	e.Tell(t, expr)
	return e.Answer(t)
}

// Until evaluates again, for some seconds, until the result is want.
func (e *Node) Until(t testing.TB, expr, want string) {
	t.Helper()
	var got string
	for range 300 {
		if got = e.Eval(t, expr); got == want {
			return
		}
		e.Eval(t, "timer:sleep(20)")
	}
	t.Fatalf("%s stays %s, want %s", expr, got, want)
}
